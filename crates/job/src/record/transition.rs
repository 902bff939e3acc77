//! Every change to the record of a job. `Job::advance` applies a transition and saves the record. No I/O.
//!
//! ```text
//!            ListSent              Concluded            Pruned
//! incomplete ────────► unfinished ──────────► ended ──────────► ended, without queues
//!     ▲                    │                    │                  │
//!     └────────────────────┴─── ListReplaced ───┴──────────────────┘
//! ```

use super::environment::Needs;
use super::place::Place;
use super::word::Word;
use super::{End, Record};
use crate::record::work::Work;

/// The reason why a job has stopped, as written to its record in advance when a run starts. The end of the run replaces
/// it, so users see this text only if the run was killed.
const NO_CONCLUSION: &str = "it was killed, or its machine went down";

/// The maximum number of earlier `--joblog` paths in a job's record. It is enough for a user who rotates through one
/// log file per day of the month, or per week of the year.
const MAX_JOBLOGS: usize = 64;

pub enum Transition {
    /// A run of the job starts. `stdout` is the file to which it prints, if stdout is a file.
    Started {
        stdout: Option<Word>,
    },
    /// The file of stdout has got output of inputs that will run again, so a later run should not append to it.
    StdoutAbandoned,
    /// The whole list has been sent. The value is the number of inputs that the job now has.
    ListSent(u64),
    /// This many inputs of the list are outdated, because their files or their groups have changed since a success.
    ChangesFound(u64),
    /// A call with a list has stopped before anything ran, because the job's earlier work is outdated.
    CallRefused,
    /// The user has accepted what the job has done with other values of its variables.
    VariablesAccepted(Needs),
    /// `--resume COMMAND` gives the job a new input list, which is still to be sent. The value is a job record built
    /// from the new command line, and the job takes over that record's command and options.
    ListReplaced(Box<Record>),
    /// The job's file of outcomes has recorded that a new input list begins, so the job switches to a new batch ID for
    /// that list's tasks. `has_leftovers` says whether the broker still has tasks of the previous list.
    BatchBegun {
        has_leftovers: bool,
    },
    /// The running tasks with these IDs, which come from an earlier list, count as part of the new list.
    Carried(Vec<String>),
    /// `--resume COMMAND` gives the job a new input list in which every input has already succeeded. `line` is a job
    /// record built from the new command line, and the job takes over that record's command and options.
    ListFoundDone {
        line: Box<Record>,
        inputs: u64,
        unlisted: u64,
    },
    /// `--resume` without an input list gives the job new options, and perhaps another command or job log.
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
    /// The job moves to another broker. The value is the directory with the job records of the broker that it leaves.
    LeftStore(Word),
    Concluded(Outcome),
    /// The job's queues have been deleted, and the recorded outcomes of its inputs are kept.
    Pruned,
    /// The job's queues have been deleted to make room in the broker. The job may be unfinished.
    QueuesDeleted,
    /// A job that has had nothing to send has got a queue after all.
    QueueDeclared,
}

/// The fields of a job's record that change when `--resume` replaces the job's command.
pub struct Correction {
    pub needs: Needs,
    pub keeps_ledger: bool,
}

/// The changes to a job's record at the end of a run. A field without a value leaves the record as it is.
#[derive(Default)]
pub struct Outcome {
    pub end: Option<End>,
    pub successes: Option<u64>,
    /// The number of tasks that the broker still has, although every input has an outcome.
    pub stale_tasks: Option<u64>,
    /// The job's previous options, which are restored because no worker could start with the options given to
    /// `--resume`.
    pub earlier_options: Option<Vec<Word>>,
    /// Why the run stopped early, or `None` if it reached the end of the job.
    pub stop_reason: Option<String>,
}

impl Record {
    /// Whether the job's latest run has not reached its conclusion. That run may still be going on.
    pub(crate) fn lacks_conclusion(&self) -> bool {
        self.stop_reason.as_deref() == Some(NO_CONCLUSION)
    }

    /// Changes the fields that `transition` affects. This does not save the record.
    pub fn apply(&mut self, transition: Transition) {
        match transition {
            Transition::Started { stdout } => {
                self.stop_reason = Some(NO_CONCLUSION.to_owned());
                self.stdout = stdout;
                self.is_refused = false;
            }
            Transition::StdoutAbandoned => self.stdout = None,
            Transition::ListSent(inputs) => self.sent = Some(inputs),
            Transition::ChangesFound(inputs) => self.changed_inputs = inputs,
            Transition::CallRefused => self.is_refused = true,
            Transition::VariablesAccepted(needs) => self.needs = needs,
            Transition::ListReplaced(line) => {
                self.replace_with_line(*line);
                self.sent = None;
                self.end = None;
            }
            Transition::BatchBegun { has_leftovers } => {
                self.queues.later_lists += 1;
                self.queues.has_stale_tasks = has_leftovers;
                self.queues.is_pruned = false;
                self.queues.carried.clear();
            }
            Transition::Carried(tasks) => self.queues.carried = tasks,
            Transition::ListFoundDone {
                line,
                inputs,
                unlisted,
            } => {
                if self.end.is_none() {
                    // No worker has run, so the tasks of inputs that the new list omits are still in the queue.
                    self.queues.has_stale_tasks = true;
                    self.queues.stale_tasks = self.queues.stale_tasks.max(unlisted);
                }
                self.replace_with_line(*line);
                self.sent = Some(inputs);
                // Clear an earlier success: the job counts as succeeded again only once its stored output has been
                // printed.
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
                self.resolve_places();
            }
            Transition::LeftStore(store) => {
                if !self.queues.earlier_stores.contains(&store) {
                    self.queues.earlier_stores.push(store);
                }
            }
            Transition::Concluded(outcome) => self.conclude(outcome),
            Transition::QueuesDeleted => self.queues.is_pruned = true,
            Transition::QueueDeclared => {
                self.queues.is_pruned = false;
                self.queues.are_inherited = false;
            }
            Transition::Pruned => {
                self.queues.is_pruned = true;
                self.keeps_ledger = true;
            }
        }
    }

    /// Replaces this record with `line`, the record built from a later `--resume COMMAND`, but keeps the job's name,
    /// history and progress.
    fn replace_with_line(&mut self, line: Self) {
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
        self.is_anonymous &= old.is_anonymous;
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

    /// Applies `change` to the record. If that changes `--workdir`, resolves the new directory into `places.workdir`.
    fn change_work(&mut self, change: impl FnOnce(&mut Self)) {
        let earlier = self.workdir();
        change(self);
        if self.workdir() != earlier {
            self.places.workdir = self.workdir().as_deref().map(Place::of);
        }
    }
}
