//! The tunnels of broken sessions. Each keeps its tasks from other workers until their commands have ended or
//! are suspended.

use super::keeper::Keeper;
use super::session::Session;
use super::supervisor::{REQUEUE_TIME, TICK};
use super::tunnel::Tunnel;
use std::time::{Duration, Instant};

struct Held {
    /// The host's position, and the process ID of its worker.
    worker: (usize, Option<u32>),
    until: Instant,
    _tunnel: Tunnel,
}

#[derive(Default)]
pub(super) struct Abandoned(Vec<Held>);

impl Abandoned {
    /// Closes `session`. Its host may learn of that just before the `lease` ends, and then terminates the commands.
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
            _tunnel: tunnel,
        });
    }

    /// Requeues the tasks of a worker that is known to be gone.
    pub fn release(&mut self, worker: (usize, Option<u32>)) {
        self.0.retain(|held| held.worker != worker);
    }

    pub fn release_expired(&mut self) {
        self.0.retain(|held| Instant::now() < held.until);
    }

    /// Leaves the connections open when the launcher exits, so that the keeper holds them for the rest of the lease.
    pub fn leave_to_keeper(&mut self) {
        std::mem::forget(std::mem::take(&mut self.0));
    }
}
