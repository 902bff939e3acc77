//! Reports the worker's state to a service manager, as described in `sd_notify(3)`.

use super::Snapshot;
use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::{Duration, Instant};
use std::{env, io};
use wq_observer::requests::WorkerState;

/// The longest time between two notifications to systemd.
const MAX_INTERVAL: Duration = Duration::from_secs(10);

/// The shortest time between two notifications to systemd that only update the counters, or that retry a failed one.
const MIN_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Notifier {
    socket: OsString,
    /// How often to notify the service manager even if nothing has changed.
    keepalive: Duration,
    /// The last snapshot that the service manager received.
    delivered: Option<Snapshot>,
    has_sent_ready: bool,
    last_attempt: Option<Instant>,
    next_due: Option<Instant>,
    last_attempt_failed: bool,
    has_reported_failure: bool,
}

impl Notifier {
    /// Creates a notifier from the environment. Returns `None` unless a service manager has set `NOTIFY_SOCKET`.
    pub(super) fn from_environment() -> Option<Self> {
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

    pub(super) fn next_due(&self) -> Option<Instant> {
        self.next_due
    }

    /// Notifies the service manager of `snapshot` if a notification is due. Returns an error only for the first failure
    /// to notify it.
    pub(super) fn update(&mut self, snapshot: &Snapshot, now: Instant) -> io::Result<()> {
        let interval = self.interval_before(snapshot);
        let due = self.last_attempt.map_or(now, |last| last + interval);
        if due > now {
            self.next_due = Some(due);
            return Ok(());
        }

        let sent = self.send(&self.notification(snapshot));
        self.last_attempt = Some(now);
        self.last_attempt_failed = sent.is_err();
        if sent.is_err() {
            self.next_due = Some(now + MIN_INTERVAL);
            if self.has_reported_failure {
                return Ok(());
            }
            self.has_reported_failure = true;
            return sent;
        }

        self.next_due = Some(now + self.keepalive);
        self.has_sent_ready |= is_ready(snapshot);
        self.delivered = Some(snapshot.clone());
        Ok(())
    }

    /// Returns how long after the last attempt to notify the service manager `snapshot` is due to be sent.
    fn interval_before(&self, snapshot: &Snapshot) -> Duration {
        if self.last_attempt_failed {
            return MIN_INTERVAL;
        }

        match &self.delivered {
            // Nothing has changed.
            Some(last) if last == snapshot => self.keepalive,
            // Only details such as the counters have changed.
            Some(last) if state_label(last) == state_label(snapshot) => {
                MIN_INTERVAL.min(self.keepalive)
            }
            // The state is new.
            _ => Duration::ZERO,
        }
    }

    fn notification(&self, snapshot: &Snapshot) -> String {
        let is_draining = |snapshot: &Snapshot| snapshot.state == WorkerState::Draining;
        let mut text = format!("STATUS={}\nWATCHDOG=1", describe(snapshot));

        if is_ready(snapshot) && !self.has_sent_ready {
            text.push_str("\nREADY=1");
        }
        if is_draining(snapshot) && !self.delivered.as_ref().is_some_and(is_draining) {
            text.push_str("\nSTOPPING=1");
        }
        let is_starting = !self.has_sent_ready && !is_ready(snapshot);
        if is_starting || is_draining(snapshot) {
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

fn is_ready(snapshot: &Snapshot) -> bool {
    !matches!(
        snapshot.state,
        WorkerState::Starting | WorkerState::Disconnected | WorkerState::Draining
    )
}

/// Describes the state in a few words. Returns `None` during normal work.
fn state_label(snapshot: &Snapshot) -> Option<&'static str> {
    Some(match snapshot.state {
        WorkerState::Active | WorkerState::RateLimited | WorkerState::Unknown => return None,
        WorkerState::Starting if snapshot.connected => "starting",
        WorkerState::Starting => "waiting for the broker",
        WorkerState::Disconnected if snapshot.connected => "not consuming",
        WorkerState::Disconnected => "not connected",
        WorkerState::Paused => "paused",
        WorkerState::HostBusy => "the host is busy",
        WorkerState::BackingOff => "backing off",
        WorkerState::Draining => "draining",
    })
}

/// Builds the line that `systemctl status` shows.
fn describe(snapshot: &Snapshot) -> String {
    let Snapshot {
        running,
        slots,
        counters,
        ..
    } = snapshot;
    let numbers = format!(
        "{running} of {slots} slots busy, {} done, {} dead",
        counters.done, counters.dead_lettered
    );

    match state_label(snapshot) {
        Some(label) if snapshot.state == WorkerState::Starting => label.to_owned(),
        Some(label) => format!("{label}, {numbers}"),
        None => numbers,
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
        let state = Snapshot {
            state: WorkerState::Active,
            ..Snapshot::default()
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
