//! Looks at each input of a list, to warn after work is skipped. `changes` notices a skipped input whose file is new or
//! has changed, by the `fingerprints` that it has taken after each success.

mod changes;
mod fingerprints;

pub use changes::Changes;
pub use fingerprints::Fingerprints;

use std::sync::{Arc, Mutex, MutexGuard};
use wq_base::lock;
use wq_base::output::{Report, Verbosity};
use wq_job::store::Job;
use wq_ledger::matching::Match;
use wq_sender::ListRecord;

/// The check that warns if an input is skipped although its file has changed.
/// Clones share their state, and both the thread that reads the input list and the ledger's sink have a clone.
#[derive(Clone)]
pub struct Review(Arc<Mutex<State>>);

struct State {
    changes: Changes,
    report: Report,
}

impl Review {
    pub fn new(changes: Changes, report: &Report) -> Self {
        Self(Arc::new(Mutex::new(State {
            changes,
            report: report.for_thread(Verbosity::Verbose),
        })))
    }

    /// Returns a function that checks each input passed to it. The shared state stays locked until that function is
    /// dropped.
    pub fn observer(&self) -> impl FnMut(&ListRecord, Match) {
        let mut state = self.state();
        move |record, found| state.changes.observe(record, found)
    }

    /// Prepares `job` for the fingerprints of this run. Call this before any input runs.
    pub fn begin(&self, job: &Job) {
        self.state().changes.save(job);
    }

    pub fn on_success(&self, position: u64) {
        self.state().changes.on_success(position);
    }

    /// Warns about inputs that `--resume` has skipped although their files have changed. Each call reports only the
    /// inputs that were found since the previous call.
    pub fn warn_about_changes(&self) {
        let state = &mut *self.state();
        state.changes.warn(&state.report);
    }

    /// Prints any remaining warning, and stores in `job` what the next run needs to detect changed files. Call this
    /// when the input list has ended or has been abandoned.
    pub fn finish(&self, job: &Job) {
        self.warn_about_changes();
        self.state().changes.save(job);
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.0)
    }
}
