//! Tells a service manager where the worker stands: `sd_notify(3)`.

use super::{Phase, State};
use std::env;
use std::ffi::OsString;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::{Duration, Instant};

/// A manager is told this often at least, and of changes, or once more of what it did not take, this often at most.
const EVERY: Duration = Duration::from_secs(10);
const CHANGES: Duration = Duration::from_secs(1);

/// By how much its time-outs are put off each time, while the worker starts or stops.
const EXTEND: &str = "\nEXTEND_TIMEOUT_USEC=30000000";

/// Tells the service manager where the worker stands.
#[derive(Default)]
pub(super) struct Notifier {
    socket: OsString,
    /// How often it is told at least.
    every: Duration,
    /// What it has taken last.
    told: Option<State>,
    is_ready: bool,
    /// When it was told last, whether it took that or not, and when it is told next.
    last: Option<Instant>,
    pub(super) next: Option<Instant>,
    /// It did not take that; that was said.
    is_deaf: bool,
    has_failed: bool,
}

impl Notifier {
    /// As the environment asks for it, if it does.
    pub(super) fn from_environment() -> Option<Self> {
        let socket = env::var_os("NOTIFY_SOCKET").filter(|name| !name.is_empty())?;
        let number = |name: &str| env::var(name).ok()?.parse::<u64>().ok();
        let own = u64::from(std::process::id());
        let is_meant = number("WATCHDOG_PID").is_none_or(|pid| pid == own);
        let watchdog = number("WATCHDOG_USEC").filter(|usec| is_meant && *usec > 0);
        // The manager takes a worker for stuck that is silent for as long as that.
        let every = watchdog.map_or(EVERY, |usec| EVERY.min(Duration::from_micros(usec) / 2));
        Some(Self {
            socket,
            every,
            ..Self::default()
        })
    }

    /// The main loop has come round. The first time that the manager cannot be told is an error.
    pub(super) fn tick(&mut self, state: State, now: Instant) -> io::Result<()> {
        let before = self.told.map(|told| told.phase);
        let pause = match self.told {
            _ if self.is_deaf => CHANGES,
            Some(told) if told == state => self.every,
            _ if before == Some(state.phase) => CHANGES.min(self.every),
            _ => Duration::ZERO,
        };
        let due = self.last.map_or(now, |last| last + pause);
        if due > now {
            self.next = Some(due);
            return Ok(());
        }
        (self.last, self.next) = (Some(now), Some(now + self.every));
        let is_ready = self.is_ready || matches!(state.phase, Phase::Consuming | Phase::Busy);
        let is_draining = state.phase == Phase::Draining;
        let mut news = format!("STATUS={}\nWATCHDOG=1", describe(state));
        news.extend((is_ready && !self.is_ready).then_some("\nREADY=1"));
        news.extend((is_draining && before != Some(Phase::Draining)).then_some("\nSTOPPING=1"));
        news.extend((is_draining || !is_ready).then_some(EXTEND));
        let sent = self.send(&news);
        self.is_deaf = sent.is_err();
        if self.is_deaf {
            self.next = Some(now + CHANGES);
            let is_new = !std::mem::replace(&mut self.has_failed, true);
            return if is_new { sent } else { Ok(()) };
        }
        (self.told, self.is_ready) = (Some(state), is_ready);
        Ok(())
    }

    fn send(&self, news: &str) -> io::Result<()> {
        let manager = match self.socket.as_bytes() {
            #[cfg(target_os = "linux")]
            [b'@', name @ ..] => {
                use std::os::linux::net::SocketAddrExt as _;
                SocketAddr::from_abstract_name(name)?
            }
            _ => SocketAddr::from_pathname(&self.socket)?,
        };
        let socket = UnixDatagram::unbound()?;
        // One that does not read must not hold up the worker.
        socket.set_nonblocking(true)?;
        socket.send_to_addr(news.as_bytes(), &manager)?;
        Ok(())
    }
}

/// The state in a few words, for people.
fn describe(state: State) -> String {
    let before = match (state.phase, state.connected) {
        (Phase::Starting, false) => return "waiting for the broker".to_owned(),
        (Phase::Starting, true) => return "starting".to_owned(),
        (Phase::Consuming, _) => "",
        (Phase::Away, true) => "not consuming, ",
        (Phase::Away, false) => "not connected, ",
        (Phase::Busy, _) => "the host is busy, ",
        (Phase::Draining, _) => "draining, ",
    };
    let (running, slots, done, dead) = (state.running, state.slots, state.done, state.dead);
    format!("{before}{running} of {slots} slots busy, {done} done, {dead} dead")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A manager that reads nothing for a while holds nobody up, and hears later that the worker is ready.
    #[test]
    fn what_a_manager_did_not_take_is_said_again() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("notify");
        let manager = UnixDatagram::bind(&path).unwrap();
        manager.set_nonblocking(true).unwrap();
        let filler = UnixDatagram::unbound().unwrap();
        filler.set_nonblocking(true).unwrap();
        while filler.send_to(b"x", &path).is_ok() {}
        let mut notifier = Notifier {
            socket: path.into(),
            every: EVERY,
            ..Notifier::default()
        };
        let state = State {
            phase: Phase::Consuming,
            ..State::default()
        };
        let now = Instant::now();
        assert!(notifier.tick(state, now).is_err());
        assert!(notifier.tick(state, now + CHANGES).is_ok(), "said once");
        let mut message = [0; 200];
        while manager.recv(&mut message).is_ok_and(|count| count == 1) {}
        notifier.tick(state, now + CHANGES * 2).unwrap();
        let count = manager.recv(&mut message).unwrap();
        let told = std::str::from_utf8(&message[..count]).unwrap();
        assert!(told.contains("\nREADY=1"), "{told}");
    }
}
