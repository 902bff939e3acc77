//! Holds the tunnels of broken sessions open. An open tunnel keeps the broker from requeuing the session's tasks
//! until their commands have ended or are suspended.

use super::keeper::Keeper;
use super::session::Session;
use super::supervisor::{REQUEUE_TIME, TICK};
use super::tunnel::Tunnel;
use std::process::Child;
use std::thread;
use std::time::{Duration, Instant};
use work_queue::base::spawn;

struct Held {
    /// The host's position, and the process ID of its worker.
    worker: (usize, Option<u32>),
    until: Instant,
    /// The process of a session that is being shut down cleanly. Its exit shows that the commands have ended.
    process: Option<Child>,
    _tunnel: Tunnel,
}

impl Held {
    fn is_needed(&mut self) -> bool {
        let is_running = |child: &mut Child| matches!(child.try_wait(), Ok(None));
        Instant::now() < self.until && self.process.as_mut().is_none_or(is_running)
    }
}

#[derive(Default)]
pub(super) struct Abandoned(Vec<Held>);

impl Abandoned {
    /// Closes `session`, and holds its `tunnel` open until the `lease` has ended and the host has had time to
    /// terminate the commands. The host may learn of the closed session just before the lease ends.
    pub fn hold(
        &mut self,
        worker: (usize, Option<u32>),
        (session, tunnel): (Session, Tunnel),
        lease: Duration,
        keeper: Option<&Keeper>,
    ) {
        let suspended_at = session.end_renewals() + lease;
        let until = suspended_at.max(Instant::now()) + REQUEUE_TIME.saturating_sub(2 * TICK);
        if let Some((keeper, pid)) = keeper.zip(session.pid()) {
            keeper.hold(pid, until.saturating_duration_since(Instant::now()));
        }
        self.0.push(Held {
            worker,
            until,
            process: None,
            _tunnel: tunnel,
        });
    }

    /// Ends a `session` that still works, and holds its tunnel until its worker has exited or its `lease` is over.
    pub fn hold_until_exit(
        &mut self,
        host: usize,
        (session, tunnel): (Session, Tunnel),
        lease: Duration,
    ) {
        self.0.push(Held {
            worker: (host, None),
            until: session.end_renewals() + lease + REQUEUE_TIME,
            process: session.detach(),
            _tunnel: tunnel,
        });
    }

    /// Requeues the tasks of a worker that is known to be gone.
    pub fn release(&mut self, worker: (usize, Option<u32>)) {
        self.0.retain(|held| held.worker != worker);
    }

    pub fn release_expired(&mut self) {
        self.0.retain_mut(Held::is_needed);
    }

    /// Keeps releasing expired tunnels on a thread after the launcher has returned. If this process exits first,
    /// the keeper process releases them.
    pub fn release_in_background(mut self) {
        let _ = spawn("tunnels", move || {
            while !self.0.is_empty() {
                thread::sleep(TICK);
                self.release_expired();
            }
        });
    }
}
