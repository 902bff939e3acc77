//! Reports this process's state to a service manager, as described in `sd_notify(3)`.

use anyhow::{Context as _, Result};
use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::{Duration, Instant};
use std::{env, io};

/// The environment variables through which a service manager talks to its main process. Child processes must not
/// inherit them.
pub const VARIABLES: [&str; 3] = ["NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID"];

/// The longest time between two notifications to systemd.
const MAX_INTERVAL: Duration = Duration::from_secs(10);

/// The shortest time between two notifications to systemd that only update the status line, or that retry a failed one.
const MIN_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Readiness {
    NotReady,
    Ready,
    Stopping,
}

/// What the service manager is told about this process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    pub readiness: Readiness,
    /// The name of an unusual state, such as `paused`. A change is sent at once, unlike a change of `line` alone.
    pub label: Option<&'static str>,
    /// The line that `systemctl status` shows.
    pub line: String,
}

/// Sends notifications to the service manager. Call [`Self::update`] from the main loop, so that the watchdog detects
/// a hang.
#[derive(Default)]
pub struct Notifier {
    socket: OsString,
    /// How often to notify the service manager even if nothing has changed.
    keepalive: Duration,
    /// The last status that the service manager received.
    delivered: Option<Status>,
    has_sent_ready: bool,
    last_attempt: Option<Instant>,
    next_due: Option<Instant>,
    last_attempt_failed: bool,
    has_reported_failure: bool,
}

impl Notifier {
    /// Creates a notifier from the environment. Returns `None` unless a service manager has set `NOTIFY_SOCKET`.
    pub fn from_environment() -> Option<Self> {
        let socket = env::var_os("NOTIFY_SOCKET").filter(|name| !name.is_empty())?;

        let number = |name: &str| env::var(name).ok()?.parse::<u64>().ok();
        let own_pid = u64::from(std::process::id());
        let is_watched = number("WATCHDOG_PID").is_none_or(|pid| pid == own_pid);
        let watchdog = number("WATCHDOG_USEC").filter(|usec| is_watched && *usec > 0);
        let keepalive = watchdog.map_or(MAX_INTERVAL, |usec| {
            MAX_INTERVAL.min(Duration::from_micros(usec) / 2)
        });

        Some(Self {
            socket,
            keepalive,
            ..Self::default()
        })
    }

    /// Returns when [`Self::update`] must next be called.
    pub fn next_due(&self) -> Option<Instant> {
        self.next_due
    }

    /// Notifies the service manager of `status` if a notification is due. Returns an error only for the first failure
    /// to notify it.
    pub fn update(&mut self, status: &Status, now: Instant) -> Result<()> {
        let interval = self.interval_before(status);
        let due = self.last_attempt.map_or(now, |last| last + interval);
        if due > now {
            self.next_due = Some(due);
            return Ok(());
        }

        let sent = self.send(&self.notification(status));
        self.last_attempt = Some(now);
        self.last_attempt_failed = sent.is_err();
        if sent.is_err() {
            self.next_due = Some(now + MIN_INTERVAL);
            if self.has_reported_failure {
                return Ok(());
            }
            self.has_reported_failure = true;
            return sent.context("cannot notify the service manager (NOTIFY_SOCKET)");
        }

        self.next_due = Some(now + self.keepalive);
        self.has_sent_ready |= status.readiness == Readiness::Ready;
        self.delivered = Some(status.clone());
        Ok(())
    }

    /// Returns how long after the last attempt to notify the service manager `status` is due to be sent.
    fn interval_before(&self, status: &Status) -> Duration {
        if self.last_attempt_failed {
            return MIN_INTERVAL;
        }

        match &self.delivered {
            // Nothing has changed.
            Some(last) if last == status => self.keepalive,
            // Only details such as the counters have changed.
            Some(last) if last.readiness == status.readiness && last.label == status.label => {
                MIN_INTERVAL.min(self.keepalive)
            }
            // The state is new.
            _ => Duration::ZERO,
        }
    }

    fn notification(&self, status: &Status) -> String {
        let is_ready = status.readiness == Readiness::Ready;
        let is_starting = !is_ready && !self.has_sent_ready;
        let is_stopping = status.readiness == Readiness::Stopping;
        let delivered = self.delivered.as_ref().map(|last| last.readiness);

        let mut text = format!("STATUS={}\nWATCHDOG=1", status.line);
        if is_ready && !self.has_sent_ready {
            text.push_str("\nREADY=1");
        }
        if is_stopping && delivered != Some(Readiness::Stopping) {
            text.push_str("\nSTOPPING=1");
        }
        if is_starting || is_stopping {
            text.push_str("\nEXTEND_TIMEOUT_USEC=30000000");
        }
        text
    }

    fn send(&self, notification: &str) -> io::Result<()> {
        let manager = match self.socket.as_bytes() {
            #[cfg(target_os = "linux")]
            [b'@', name @ ..] => {
                use std::os::linux::net::SocketAddrExt as _;
                SocketAddr::from_abstract_name(name)?
            }
            _ => SocketAddr::from_pathname(&self.socket)?,
        };

        let socket = UnixDatagram::unbound()?;
        // The socket is non-blocking, so that a service manager that does not read cannot block the worker.
        socket.set_nonblocking(true)?;
        socket.send_to_addr(notification.as_bytes(), &manager)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_notification_is_repeated_when_the_socket_was_full() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("notify");
        let manager = UnixDatagram::bind(&path).unwrap();
        manager.set_nonblocking(true).unwrap();
        // Under systemd the queue holds 512 messages, more than the buffer of a single sender.
        let fill = || {
            let filler = UnixDatagram::unbound()?;
            filler.set_nonblocking(true)?;
            filler.send_to(b"x", &path)
        };
        while fill().is_ok() {}
        let mut notifier = Notifier {
            socket: path.into(),
            keepalive: MAX_INTERVAL,
            ..Notifier::default()
        };
        let state = Status {
            readiness: Readiness::Ready,
            label: None,
            line: String::new(),
        };
        let now = Instant::now();
        assert!(notifier.update(&state, now).is_err());
        assert!(
            notifier.update(&state, now + MIN_INTERVAL).is_ok(),
            "reported once"
        );
        let mut message = [0; 200];
        while manager.recv(&mut message).is_ok_and(|count| count == 1) {}
        notifier.update(&state, now + MIN_INTERVAL * 2).unwrap();
        let count = manager.recv(&mut message).unwrap();
        let received = std::str::from_utf8(&message[..count]).unwrap();
        assert!(received.contains("\nREADY=1"), "{received}");
    }
}
