//! The errors, warnings and notes that `--resume COMMAND` prints.

use super::Call;
use super::decision::Refusal;
use crate::run::session::feed::too_long;
use std::path::Path;
use wq_base::{Fault, Kind, counted};
use wq_job::broker::Broker;
use wq_job::progress::figures::DOUBTFUL;
use wq_job::record::word::{Word, display};
use wq_job::store::Job;
use wq_job::store::lock::separate_job_tip;
use wq_ledger::Totals;
use wq_ledger::matching::Grouping;
use wq_queue::queues::QueueName;

/// Builds the error for `refusal`, whose index refers to `jobs`.
pub fn refusal(refusal: Refusal, jobs: &[Job], call: &Call) -> Fault {
    let text = match refusal {
        Refusal::Running(index) => return already_running(&jobs[index], call),
        Refusal::NoDigests(index) => return no_digests(&jobs[index], call.broker),
        Refusal::OtherGroups(index) => {
            let Job { name, record, .. } = &jobs[index];
            let grouping = match record.grouping() {
                Grouping::None => "neither -n nor -X".to_owned(),
                Grouping::Stdin(size) => format!("-n {size} with --stdin"),
                Grouping::Arguments => "-n or -X without --stdin".to_owned(),
            };
            format!(
                "job {name} has {grouping}, and this line would form other groups, so finished inputs would run again"
            )
        }
        Refusal::MissingCommand(index) => {
            let name = &jobs[index].name;
            format!(
                "COMMAND is missing; to give job {name} this list, add {}; if the inputs are commands, write {{}} as COMMAND",
                name.as_option("-q")
            )
        }
        Refusal::ForeignJoblog(owner) => {
            let path = call.request.output.joblog.clone().unwrap_or_default();
            foreign_joblog(&path, owner.map(|index| &jobs[index]))
        }
    };
    Fault::new(Kind::Config, text)
}

pub fn already_running(job: &Job, call: &Call) -> Fault {
    call.broker
        .already_running_fault_with_tip(job, separate_job_tip(call.name))
}

fn no_digests(job: &Job, broker: &Broker) -> Fault {
    let name = &job.name;
    let reason = match job.record.source {
        Some(_) => too_long(job),
        None => format!("job {name} is from an earlier release, which did not remember its inputs"),
    };

    let mut commands = vec![broker.job_hint("delete --yes", name)];
    let mut advice = "to start anew, discard it";
    if job.record.end.is_none() {
        commands.insert(0, broker.resume_hint(name));
        advice = "resume the job without giving a command, or discard the job";
    }

    Fault::new(Kind::Config, format!("{reason}; {advice}:")).with_commands(commands)
}

fn foreign_joblog(path: &Path, owner: Option<&Job>) -> String {
    let log = display(&[Word::from(path)]);
    match owner {
        Some(Job { name, .. }) => format!(
            "the job log {log} belongs to job {name}; to continue that job, give {}, or else choose another file",
            name.as_option("-q")
        ),
        None => format!(
            "the job log {log} exists, and belongs to no job of this directory; choose another file, or continue the log's \
             job with -q NAME"
        ),
    }
}

pub fn earlier_release(job: &Job) -> String {
    format!(
        "job {} has run this command line, but is from a release that did not remember its inputs; every input of the \
         list runs, even if it has succeeded in that job",
        job.name
    )
}

pub fn damaged_record(path: &Path) -> String {
    format!(
        "the record of the job in {} cannot be read, so its finished inputs are not skipped; you can delete that \
         directory",
        path.display()
    )
}

pub fn damaged_ledger(job: &Job, lost: u64) -> String {
    format!(
        "the files of job {} in {} are damaged, so the job has lost {}; those inputs run again if they are in the list",
        job.name,
        job.path().display(),
        counted(lost, "finished input")
    )
}

/// Returns the warning for a `job` that is about to get more work although its earlier results are doubtful.
pub fn earlier_doubt(job: &Job) -> String {
    format!("job {}: {DOUBTFUL}", job.name)
}

/// Returns the note that `--resume` has found no job to continue.
pub fn new_job(name: Option<&QueueName>) -> String {
    match name {
        Some(name) => format!("starting a new job, because there is no job {name}"),
        None => {
            "starting a new job, because no job in this directory has this command line".to_owned()
        }
    }
}

/// Returns the note that an empty list leaves `job` unchanged. `inputs` is the number of inputs that the job has had.
pub fn empty_list(job: &Job, inputs: u64, totals: Totals) -> String {
    let left = inputs.saturating_sub(totals.inputs.done + totals.inputs.unlisted);
    let left = match left {
        0 => String::new(),
        left => format!(", with {} left", counted(left, "input")),
    };

    format!(
        "the list is empty, so job {} stays as it is{left}",
        job.name
    )
}
