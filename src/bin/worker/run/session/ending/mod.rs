//! Decides how a run ends: first what becomes of the job, and then the exit code. No I/O.

use super::Origin;
use super::halting::Halted;
use wq_base::{ExitCode, Fault, Kind};
use wq_job::progress::figures::{Figures, JobStatus};
use wq_job::record::End;
use wq_job::record::transition::Outcome;
use wq_observer::observe::Leftovers;

/// The evidence that a job is finished.
#[derive(Clone, Copy, Default)]
pub struct Verdict {
    /// The counts of the job's queue, if `worker run` fetched them to confirm that no task is left. `None` if it relied
    /// on the workers to detect the end of the job.
    pub leftovers: Option<Leftovers>,
    /// Whether a persistent command may have given wrong replies, so that the job's successes cannot be trusted.
    pub is_doubtful: bool,
}

/// How the workers and the sender of a run have stopped.
#[derive(Default)]
pub struct Stop {
    /// The evidence that the job is finished, or `None` if the workers stopped before the end of the job.
    pub verdict: Option<Verdict>,
    pub halted: Option<Halted>,
    pub signal_reason: Option<&'static str>,
    /// Whether no worker could start with the job's command line.
    pub cannot_start: bool,
    /// Whether the run had a list to send, and has neither published a task nor skipped an input for its output.
    pub has_sent_nothing: bool,
}

impl Stop {
    /// Whether `--halt` has stopped the job with a success.
    pub fn has_halted_on_success(&self) -> bool {
        self.halted.as_ref().is_some_and(Halted::is_success)
    }
}

/// What has gone wrong in a run, apart from failed inputs.
#[derive(Default)]
pub struct Errors {
    /// The first error from running the tasks or from sending the list.
    pub first: Option<Kind>,
    /// The exit code of the first error that the user sees. It does not follow from `first` if that error is only a
    /// symptom of losing the private broker.
    pub code: Option<ExitCode>,
    /// Why an outcome could not be printed, logged or stored.
    pub of_sink: Option<Fault>,
}

/// Everything that the ending of a run depends on.
pub struct Facts {
    pub origin: Origin,
    pub stop: Stop,
    pub errors: Errors,
    /// False if every input had already succeeded, so that the run did not contact the broker.
    pub has_used_broker: bool,
    pub figures: Result<Figures, Fault>,
    /// The number of the job's inputs that have succeeded.
    pub successes: u64,
    /// The number of inputs whose success this run has revoked.
    pub suspects: u64,
}

/// Why a job that this run has created is not worth keeping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deletion {
    /// The job's list was empty. The job stays if its queue has received a task from elsewhere.
    Empty,
    /// No worker could start with its command line, so the user will correct the line instead of resuming the job.
    Mistyped,
}

/// What is to become of the job.
pub struct Plan {
    pub deletion: Option<Deletion>,
    /// The change to the job's record, which is saved unless the job has been deleted.
    pub outcome: Outcome,
}

/// What has come of a [`Plan`].
pub enum Disposal {
    Deleted,
    Saved,
    NotSaved(Fault),
}

pub struct RunEnding {
    pub code: ExitCode,
    /// The job's figures for the summary.
    pub figures: Result<Figures, Fault>,
    /// The failure to write the outcomes or the record, which is reported before any other error.
    pub write_error: Option<Fault>,
}

pub fn plan(facts: &Facts) -> Plan {
    Plan {
        deletion: facts.deletion(),
        outcome: facts.outcome(facts.end()),
    }
}

/// Returns the run's final result.
pub fn decide(facts: &Facts, disposal: &Disposal) -> RunEnding {
    let mut figures = facts.figures.clone();
    if let (Ok(figures), Some(End::Failed)) = (&mut figures, facts.end()) {
        figures.state = JobStatus::Failed;
    }

    let write_error = match disposal {
        Disposal::Deleted => None,
        Disposal::Saved => facts.errors.of_sink.clone(),
        Disposal::NotSaved(fault) => facts.errors.of_sink.clone().or(Some(fault.clone())),
    };

    let code = match (disposal, &write_error) {
        (Disposal::Deleted, _) => facts.exit_code_without_job(),
        (_, Some(fault)) => fault.exit_code(),
        (_, None) => facts.exit_code(figures.as_ref()),
    };

    RunEnding {
        code,
        figures,
        write_error,
    }
}

impl Facts {
    /// Returns how the job has ended for good, or `None` if it can be resumed.
    fn end(&self) -> Option<End> {
        let verdict = self.stop.verdict?;
        let figures = self.figures.as_ref().ok()?;

        // An outdated input has no task that the job could continue with. The next call of the line finds it again.
        let is_settled = matches!(figures.state, JobStatus::Done | JobStatus::Outdated);
        if !is_settled || self.errors.of_sink.is_some() {
            None
        } else if verdict.is_doubtful {
            Some(End::Failed)
        } else {
            Some(End::Succeeded)
        }
    }

    fn exit_code_without_job(&self) -> ExitCode {
        match (self.errors.code, self.stop.verdict) {
            (Some(code), _) => code,
            (None, None) => ExitCode::NOT_ACCEPTED,
            (None, Some(_)) => ExitCode::DONE,
        }
    }

    fn exit_code(&self, figures: Result<&Figures, &Fault>) -> ExitCode {
        if let Some(code) = self.errors.code {
            return code;
        }
        if let Some(halted) = &self.stop.halted {
            let has_outdated = figures.is_ok_and(|figures| figures.outdated > 0);
            return if has_outdated && halted.is_success() {
                ExitCode::FAILURE
            } else {
                halted.code
            };
        }

        match (self.stop.verdict, figures) {
            (None, _) => ExitCode::NOT_ACCEPTED,
            (Some(_), Err(fault)) => fault.exit_code(),
            (Some(_), Ok(figures)) => figures.state.exit_code(),
        }
    }

    /// Returns what the job's record is to keep of this run. `end` is how the job has ended, or `None` if it has not.
    fn outcome(&self, end: Option<End>) -> Outcome {
        // The record must not claim results that may not be on disk.
        let successes = match self.errors.of_sink {
            None => Some(self.successes),
            Some(_) => None,
        };

        // Tasks that are still in the queue of a finished job are stale.
        let stale_tasks = match self.stop.verdict {
            Some(verdict) if self.has_used_broker => {
                Some(verdict.leftovers.unwrap_or_default().tasks)
            }
            _ => None,
        };

        // If no worker could start with the options of `--resume`, the job gets its earlier options back.
        let earlier_options = match &self.origin {
            Origin::Resumed { earlier_options } if self.stop.cannot_start => {
                Some(earlier_options.clone())
            }
            _ => None,
        };

        Outcome {
            end,
            successes,
            stale_tasks,
            earlier_options,
            stop_reason: self.stop_reason(),
        }
    }

    /// Returns the reason to record if the run stopped early.
    fn stop_reason(&self) -> Option<String> {
        let is_early = self.stop.verdict.is_none();
        let of_sink = self.errors.of_sink.as_ref().map(|fault| fault.kind);
        let error = of_sink.or(self.errors.first);

        match (self.stop.signal_reason, error, &self.stop.halted) {
            (Some(reason), ..) if is_early => Some(reason.to_owned()),
            (_, Some(kind), _) => Some(error_reason(kind).to_owned()),
            (.., Some(halted)) => Some(format!("{} (--halt)", halted.reason)),
            _ if is_early => Some("it was told to stop early".to_owned()),
            _ => None,
        }
    }

    fn deletion(&self) -> Option<Deletion> {
        match self.origin {
            Origin::Later { .. } | Origin::Resumed { .. } => None,
            _ if self.stop.cannot_start && self.is_untouched() => Some(Deletion::Mistyped),
            // A script may go on to use the name, even on a day without inputs.
            Origin::Replacement if self.end().is_some() => None,
            _ => self.stop.has_sent_nothing.then_some(Deletion::Empty),
        }
    }

    /// Whether the job is known to have no outcome.
    fn is_untouched(&self) -> bool {
        let Ok(figures) = &self.figures else {
            return false;
        };
        figures.done + figures.dead + figures.discarded + self.suspects == 0
    }
}

/// Describes an error for the job's record. Its own text is not recorded, because it may contain an input or an
/// address.
fn error_reason(kind: Kind) -> &'static str {
    match kind {
        Kind::StdoutClosed => "its stdout was closed",
        Kind::InputOutput => "a file could not be read or written",
        Kind::Lost | Kind::Unreachable | Kind::Unavailable => "its broker was lost",
        _ => "of an error",
    }
}

#[cfg(test)]
mod tests;
