//! Keeps a remote worker's tunnelled broker connections open after its ssh session has broken. This keeps the broker
//! from requeuing the worker's tasks until their commands have ended or are suspended.

use crate::keeper::Keeper;
use crate::session::Session;
use crate::supervisor::{REQUEUE_TIME, TICK};
use crate::tunnel::Tunnel;
use std::process::Child;
use std::thread;
use std::time::{Duration, Instant};
use wq_base::spawn;

struct Held {
    /// The index of the host, and the process ID of its worker.
    worker: (usize, Option<u32>),
    until: Instant,
    /// The `ssh` process that runs the remote worker, or `None` if it was killed. Its exit shows that the host's
    /// commands have ended, so that the broker connections need not stay open any longer.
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
    /// Closes the ssh `session`, but keeps the broker connections in its `tunnel` open while the host may still run
    /// commands. The host may do so for `lease` after its permission to run commands was last renewed. The time to
    /// terminate the commands is added, because the host may notice the closed session just before `lease` is over.
    pub(crate) fn hold(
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

    /// Ends an ssh `session` that still works, but keeps the broker connections in its `tunnel` open so that running
    /// tasks are not requeued. They close when the remote worker has exited, or at the latest after `lease` (how long
    /// the host may run commands without hearing from this machine) plus the time to terminate the commands.
    pub(crate) fn hold_until_exit(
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

    /// Closes the broker connections that were kept open for a `worker` that is known to be gone, which requeues its
    /// tasks.
    pub(crate) fn release(&mut self, worker: (usize, Option<u32>)) {
        self.0.retain(|held| held.worker != worker);
    }

    pub(crate) fn release_expired(&mut self) {
        self.0.retain_mut(Held::is_needed);
    }

    /// Starts a thread that closes the tunnelled broker connections of each ended ssh session once its host can no
    /// longer be running commands. Call this when the main loop of `worker -S` has ended. If this process exits before
    /// the thread is done, a helper process (see `keeper`) closes the connections instead.
    pub(crate) fn release_in_background(mut self) {
        let _ = spawn("tunnels", move || {
            while !self.0.is_empty() {
                thread::sleep(TICK);
                self.release_expired();
            }
        });
    }
}
