//! Every change to the record of a job. `Job::advance` applies a transition and saves the record. No I/O.
//!
//! ```text
//!            ListSent              Concluded            Pruned
//! incomplete ────────► unfinished ──────────► ended ──────────► ended, without queues
//!     ▲                    │                    │                  │
//!     └────────────────────┴─── ListReplaced ───┴──────────────────┘
//! ```

use super::needs::Needs;
use super::place::Place;
use super::record::{End, Record};
use super::word::Word;
use crate::run::line::work::Work;

/// The reason that stays in the record if a session never concludes.
const NO_CONCLUSION: &str = "it was killed, or its machine went down";

/// The maximum number of earlier job logs in a record. It suffices for a log per day of the month or per week of the
/// year.
const MAX_JOBLOGS: usize = 64;

pub enum Transition {
    /// A session starts. `stdout` is the file to which it prints, if stdout is a file.
    Started {
        stdout: Option<Word>,
    },
    /// The whole list has been sent. The value is the number of inputs that the job now has.
    ListSent(u64),
    /// The job takes the record of a later command line, whose list is still to be sent.
    ListReplaced(Box<Record>),
    /// The ledger has begun the later list, so that list gets the next batch ID.
    BatchBegun {
        has_leftovers: bool,
    },
    /// The job takes the record of a later command line, whose list has nothing left to run.
    ListFoundDone {
        line: Box<Record>,
        inputs: u64,
        unlisted: u64,
    },
    /// The short form of `--resume` gives the job its options, and perhaps another command or job log.
    Resumed {
        work: Work,
        correction: Option<Correction>,
        joblog: Option<Word>,
    },
    /// The job's working directory has moved.
    Relocated {
        directory: Word,
        work: Work,
        joblog: Option<Word>,
    },
    /// The job moves to the store of another broker. The value is the path of the store that it leaves.
    LeftStore(Word),
    Concluded(Outcome),
    /// The job's queues are deleted, and its ledger stays.
    Pruned,
}

/// The changes to the record that follow from a corrected command.
pub struct Correction {
    pub needs: Needs,
    pub keeps_ledger: bool,
}

/// What the end of a session has found out. A field without a value leaves the record as it is.
#[derive(Default)]
pub struct Outcome {
    pub end: Option<End>,
    pub successes: Option<u64>,
    /// The number of tasks that the broker still has, although every input has an outcome.
    pub stale_tasks: Option<u64>,
    /// The options to go back to, because no worker could start with the new options.
    pub earlier_options: Option<Vec<Word>>,
    /// Why the session stopped early, or `None` if it reached the end of the job.
    pub stop_reason: Option<String>,
}

impl Record {
    pub fn apply(&mut self, transition: Transition) {
        match transition {
            Transition::Started { stdout } => {
                self.stop_reason = Some(NO_CONCLUSION.to_owned());
                self.stdout = stdout;
            }
            Transition::ListSent(inputs) => self.sent = Some(inputs),
            Transition::ListReplaced(line) => {
                self.take_line(*line);
                self.sent = None;
                self.end = None;
            }
            Transition::BatchBegun { has_leftovers } => {
                self.queues.later_lists += 1;
                self.queues.has_stale_tasks = has_leftovers;
                self.queues.is_pruned = false;
            }
            Transition::ListFoundDone {
                line,
                inputs,
                unlisted,
            } => {
                if self.end.is_none() {
                    // No worker has removed the inputs that this list lacks.
                    self.queues.has_stale_tasks = true;
                    self.queues.stale_tasks = self.queues.stale_tasks.max(unlisted);
                }
                self.take_line(*line);
                self.sent = Some(inputs);
                // The job has succeeded again only when its held output is printed.
                self.end.take_if(|end| *end == End::Succeeded);
            }
            Transition::Resumed {
                work,
                correction,
                joblog,
            } => {
                self.change_work(|record| record.set_work(work));
                if let Some(correction) = correction {
                    self.needs = correction.needs;
                    self.hides_before_ms = self.hides_before();
                    self.keeps_ledger = correction.keeps_ledger;
                }
                self.change_joblog(joblog);
            }
            Transition::Relocated {
                directory,
                work,
                joblog,
            } => {
                self.directory = directory;
                self.set_work(work);
                self.joblog = joblog;
                self.locate();
            }
            Transition::LeftStore(store) => {
                if !self.queues.earlier_stores.contains(&store) {
                    self.queues.earlier_stores.push(store);
                }
            }
            Transition::Concluded(outcome) => self.conclude(outcome),
            Transition::Pruned => {
                self.queues.is_pruned = true;
                self.keeps_ledger = true;
            }
        }
    }

    /// Replaces this record with `line`, the record of a later command line, but keeps the job's name, history and
    /// progress.
    fn take_line(&mut self, line: Self) {
        let old = std::mem::replace(self, line);
        self.places.directory = Some(old.place().followed_by(self.place()));
        if let Some((earlier, call)) = old.workdir_place().zip(self.workdir_place()) {
            self.places.workdir = Some(earlier.followed_by(call));
        }
        self.hides_before_ms = old.hides_before();
        self.successes = old.successes;
        let joblog = std::mem::replace(&mut self.joblog, old.joblog);
        self.earlier_joblogs = old.earlier_joblogs;
        self.change_joblog(joblog);
        self.name = old.name;
        self.batch = old.batch;
        self.queues = old.queues;
        self.sent = old.sent;
        self.end = old.end;
    }

    fn change_joblog(&mut self, joblog: Option<Word>) {
        let logs = &mut self.earlier_joblogs;
        logs.extend(std::mem::replace(&mut self.joblog, joblog));
        logs.retain(|log| Some(log) != self.joblog.as_ref());
        logs.drain(..logs.len().saturating_sub(MAX_JOBLOGS));
    }

    fn conclude(&mut self, outcome: Outcome) {
        self.end = outcome.end.or(self.end);
        self.successes = outcome.successes.or(self.successes);
        self.stop_reason = outcome.stop_reason;
        if let Some(count) = outcome.stale_tasks {
            self.queues.stale_tasks = count;
            self.queues.has_stale_tasks &= count > 0;
        }
        if let Some(options) = outcome.earlier_options {
            self.change_work(|record| record.options = options);
        }
    }

    /// Makes a `change` to the options, and keeps the place of `--workdir` in step with it.
    fn change_work(&mut self, change: impl FnOnce(&mut Self)) {
        let earlier = self.workdir();
        change(self);
        if self.workdir() != earlier {
            self.places.workdir = self.workdir().as_deref().map(Place::of);
        }
    }
}
