//! Lets only one host at a time have an input. A lost session can leave a task and its retry in the queue together.

use super::dispatch::SessionId;
use std::sync::Mutex;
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
    Claimed,
    /// The command has succeeded, and any output file is stored. Its stdout follows with its outcome.
    Succeeded {
        session: SessionId,
        has_stdout: bool,
    },
}

#[derive(Default)]
pub(super) struct Claims(Mutex<NumberMap<Progress>>);

impl Claims {
    /// Claims the input at `position`, and returns its progress so far. Returns `None` if another attempt keeps the input,
    /// or if its success is still on its way from a session that `may_report`. The hosts soon learn of such a success, and
    /// skip the input.
    pub(super) fn claim(
        &self,
        position: u64,
        may_report: impl Fn(SessionId) -> bool,
    ) -> Option<Progress> {
        let mut inputs = lock(&self.0);
        match inputs.get(position) {
            Progress::Claimed => drop(inputs),
            Progress::Succeeded { session, .. } if may_report(session) => drop(inputs),
            _ => return Some(inputs.set(position, Progress::Claimed)),
        }

        let deadline = Instant::now() + MAX_WAIT;
        while Instant::now() < deadline {
            thread::sleep(POLL_INTERVAL);

            let mut inputs = lock(&self.0);
            if inputs.get(position) == Progress::Open {
                return Some(inputs.set(position, Progress::Claimed));
            }
        }
        None
    }

    pub(super) fn release(&self, position: u64, progress: Progress) {
        lock(&self.0).set(position, progress);
    }
}
