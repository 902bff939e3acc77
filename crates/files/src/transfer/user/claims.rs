//! Lets only one host at a time have an input. A lost session can leave a task and its retry in the queue together.
//!
//! A claim lapses with the lease of its session: that host has suspended its commands, and may never be heard of again.

use super::dispatch::SessionId;
use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};
use wq_base::lock;
use wq_base::number_map::NumberMap;

/// How long a second copy of an input waits, so that it does not circle through the queue without pause.
const MAX_WAIT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// How far this call has got with an input.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Progress {
    #[default]
    Open,
    /// The command has succeeded, and any output file is stored. Its stdout follows with its outcome.
    Succeeded {
        session: SessionId,
        has_stdout: bool,
    },
}

/// A function that says whether a session has its lease.
pub(super) type HasLease = Arc<dyn Fn() -> bool + Send + Sync>;

#[derive(Default)]
pub(super) struct Claims(Mutex<State>);

#[derive(Default)]
struct State {
    progress: NumberMap<Progress>,
    /// The session that has claimed each input, by the input's position.
    holders: HashMap<u64, SessionId>,
    /// The leases of the connected sessions.
    leases: HashMap<SessionId, HasLease>,
}

impl Claims {
    pub(super) fn connect(&self, session: SessionId, has_lease: HasLease) {
        lock(&self.0).leases.insert(session, has_lease);
    }

    pub(super) fn disconnect(&self, session: SessionId) {
        lock(&self.0).leases.remove(&session);
    }

    /// Claims the input at `position` for `session`, and returns its progress so far. Returns `None` if another attempt
    /// keeps the input, or if its success is still on its way. The hosts soon learn of such a success, and skip the input.
    pub(super) fn claim(&self, position: u64, session: SessionId) -> Option<Progress> {
        let mut state = lock(&self.0);
        if state.is_available(position, session) {
            return Some(state.grant(position, session));
        }
        drop(state);

        let deadline = Instant::now() + MAX_WAIT;
        while Instant::now() < deadline {
            thread::sleep(POLL_INTERVAL);

            let mut state = lock(&self.0);
            if state.progress.get(position) == Progress::Open
                && state.is_available(position, session)
            {
                return Some(state.grant(position, session));
            }
        }
        None
    }

    pub(super) fn is_held_by(&self, position: u64, session: SessionId) -> bool {
        lock(&self.0).holders.get(&position) == Some(&session)
    }

    /// Ends the claim of `session`, unless another session has taken the input over.
    pub(super) fn release(&self, position: u64, session: SessionId, progress: Progress) {
        let mut state = lock(&self.0);
        if state.holders.get(&position) == Some(&session) {
            state.holders.remove(&position);
            state.progress.set(position, progress);
        }
    }
}

impl State {
    fn is_available(&self, position: u64, claimant: SessionId) -> bool {
        // A session that has ended releases its claims itself, once any commit is complete.
        if let Some(holder) = self.holders.get(&position) {
            let has_lapsed = self
                .leases
                .get(holder)
                .is_some_and(|has_lease| !has_lease());
            return *holder != claimant && has_lapsed;
        }

        let Progress::Succeeded { session, .. } = self.progress.get(position) else {
            return true;
        };
        let may_report = self
            .leases
            .get(&session)
            .is_some_and(|has_lease| has_lease());
        session == claimant || !may_report
    }

    fn grant(&mut self, position: u64, session: SessionId) -> Progress {
        self.holders.insert(position, session);
        self.progress.get(position)
    }
}
