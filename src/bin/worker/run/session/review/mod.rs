//! Watches the files that the inputs of a list name, so that `--resume` does not skip an input whose file has changed.
//!
//! `changes` has the rules. It finds the `input_files`, and compares each `file_state` with the `fingerprints` that it has
//! taken after each success.

mod changes;
mod file_state;
mod fingerprints;
mod input_files;

use crate::consume::CommandArgs;
use crate::run::reporting::outdated::Outdated;
use changes::Changes;
use fingerprints::Fingerprints;
use input_files::InputFiles;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};
use wq_base::lock;
use wq_base::outdated::Cause;
use wq_base::output::Report;
use wq_job::record::Record;
use wq_job::store::Job;
use wq_ledger::matching::{Match, Success};
use wq_sender::ListRecord;

/// Clones share their state. Both the thread that reads the input list and the ledger's sink have a clone.
#[derive(Clone)]
pub struct Review(Arc<Mutex<Changes>>);

impl Review {
    /// Creates the review for a new job, which only takes fingerprints. `line` describes the current command line.
    pub fn new(line: &Record, command: &CommandArgs) -> Self {
        Self::with(Fingerprints::default(), line, command)
    }

    /// Creates the review for a call that continues `job`, which is one of the `consulted` jobs.
    pub fn since(job: &Job, consulted: &[&Job], line: &Record, command: &CommandArgs) -> Self {
        Self::with(Fingerprints::load(job, consulted), line, command)
    }

    fn with(fingerprints: Fingerprints, line: &Record, command: &CommandArgs) -> Self {
        let resolution = Cause::File.resolve(command.changed);
        let changes = Changes::new(InputFiles::new(line, command), fingerprints, resolution);
        Self(Arc::new(Mutex::new(changes)))
    }

    /// Returns a function that says for each of the `records` whether it stays done. The shared state stays locked until
    /// that function is dropped.
    pub fn observer<'a>(
        &'a self,
        records: &VecDeque<ListRecord>,
    ) -> impl FnMut(&ListRecord, Match) -> Success + use<'a> {
        let mut changes = self.changes();
        changes.find_shared(records.iter());

        move |record, found| match found {
            Match::Done | Match::Inherited => changes.check_done(&[&record.body]),
            Match::New | Match::Unfinished => Success::Stands,
        }
    }

    /// Notes which files the inputs in `records` share. Call this before [`Self::check_group`].
    pub fn find_shared(&self, records: &VecDeque<ListRecord>) {
        self.changes().find_shared(records.iter());
    }

    /// Returns whether the `inputs` of a group stay done, all of them or none.
    pub fn check_group(&self, inputs: &[&[u8]]) -> Success {
        self.changes().check_done(inputs)
    }

    /// Counts a changed group of `count` inputs as outdated. `example` is one of its inputs.
    pub fn add_outdated(&self, cause: Cause, count: usize, example: &[u8]) {
        let outdated = &mut self.changes().regrouped;
        outdated.add_inputs(cause, count as u64, example);
    }

    /// Stores with `job` what the review has found, and what it finds from now on. Call this before any input runs.
    pub fn begin(&self, job: &Job) {
        self.changes().fingerprints.open(job);
    }

    /// Call this before `records` are sent, and after the ledger has revoked their earlier successes.
    pub fn await_successes(&self, records: &VecDeque<ListRecord>) {
        let mut changes = self.changes();
        for record in records {
            changes.await_success(record);
        }
        changes.fingerprints.flush();
    }

    pub fn on_success(&self, position: u64, body: Option<&[u8]>) {
        self.changes().on_success(position, body);
    }

    pub fn outdated(&self) -> Outdated {
        self.changes().outdated()
    }

    /// Whether the input `body` names a file that another input names too.
    pub fn names_shared_file(&self, body: &[u8]) -> bool {
        self.changes().names_shared_file(body)
    }

    pub fn note_gone_output(&self, report: &Report) {
        if let Some(output) = self.changes().gone_output.take() {
            report.note(&format!(
                "`{}` is gone, but --resume skips what has succeeded; to make deleted outputs again, run the line \
                 without --resume",
                output.display()
            ));
        }
    }

    fn changes(&self) -> MutexGuard<'_, Changes> {
        lock(&self.0)
    }
}
