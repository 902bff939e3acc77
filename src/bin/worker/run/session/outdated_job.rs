//! Finds the causes that concern a whole job: another command, another value of a variable, or an
//! emptied stdout. Until the user has decided, such a cause stops the call before anything runs. Otherwise the new inputs
//! would be done in a call that fails, and a script that loads their output only after a success would lose it.

use std::ops::Range;
use wq_base::outdated::Cause;
use wq_base::{Fault, Kind, escape};
use wq_job::destination::{self, EmptiedFile};
use wq_job::record::Record;
use wq_job::store::Job;
use wq_ledger::Totals;

const SLURM_ADVICE: &str = "; if that is Slurm's output file, give sbatch --open-mode=append";

pub struct Finding {
    pub cause: Cause,
    subject: String,
    count: u64,
    /// The positions of the finished inputs that are not outdated.
    pub unaffected: Vec<Range<u64>>,
    /// Whether stdout has been emptied, even if the finding names another cause.
    pub has_lost_stdout: bool,
}

impl Finding {
    /// Compares `job`, whose ledger has these `totals`, with the current call, which `line` describes.
    pub fn of(job: &Job, line: &Record, totals: Totals) -> Result<Option<Self>, Fault> {
        let old = &job.record;
        let count = totals.inputs.done;
        if count == 0 {
            return Ok(None);
        }
        let emptied = destination::emptied_file(job, totals);

        // A job that is not finished may get a corrected command.
        let has_other_command =
            old.end.is_some() && (!old.has_command_of(line) || old.output() != line.output());
        let finding = if has_other_command {
            Self::new(Cause::JobCommand, job.name.to_string(), count)
        } else if let Some(variable) = line.needs.changed_since(&old.needs) {
            // The user may have pasted the line into a shell that lacks the job's variables.
            if old.end.is_none() && old.command == line.command {
                old.needs.require_in_environment(&job.name)?;
            }
            Self::new(Cause::Variable, variable, count)
        } else {
            return Ok(emptied.map(Self::of_stdout));
        };

        Ok(Some(Self {
            has_lost_stdout: emptied.is_some(),
            ..finding
        }))
    }

    /// Describes `count` outdated inputs. `subject` names the job, the variable or the file.
    pub fn new(cause: Cause, subject: String, count: u64) -> Self {
        Self {
            cause,
            subject,
            count,
            unaffected: Vec::new(),
            has_lost_stdout: false,
        }
    }

    fn of_stdout(file: EmptiedFile) -> Self {
        let name = escape(file.path.as_os_str().as_encoded_bytes());
        Self {
            unaffected: file.unaffected,
            has_lost_stdout: true,
            ..Self::new(Cause::Stdout, name, file.count)
        }
    }

    /// Makes sure that later calls find the cause too, even if this call has written to an emptied file.
    pub fn remember(&self, job: &Job) {
        if self.has_lost_stdout {
            destination::remember_as_emptied(job);
        }
    }

    pub fn error(&self) -> Fault {
        let text = self.cause.report(self.count, &self.subject);
        let is_requeued = self.cause == Cause::Stdout && destination::is_requeued();
        let advice = if is_requeued { SLURM_ADVICE } else { "" };
        Fault::new(Kind::Other, format!("{text}{advice}; nothing has run"))
    }
}
