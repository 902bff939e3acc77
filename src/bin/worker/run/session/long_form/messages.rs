//! The errors, warnings and notes that `--resume COMMAND` prints.

use super::Call;
use super::decision::{Refusal, Similarity};
use super::gather::group;
use crate::run::session::feed::too_long;
use crate::run::session::review::Explanation;
use std::path::Path;
use wq_base::{Fault, Kind, counted};
use wq_job::broker::Broker;
use wq_job::progress::figures::DOUBTFUL;
use wq_job::record::word::{Word, display};
use wq_job::shown_command::in_parentheses;
use wq_job::store::Job;
use wq_job::store::lock::separate_job_tip;
use wq_ledger::Totals;

/// Builds the error for `refusal`, whose index refers to `jobs`.
pub fn refusal(refusal: Refusal, jobs: &[Job], call: &Call) -> Fault {
    let text = match refusal {
        Refusal::Running(index) => return already_running(&jobs[index], call),
        Refusal::NoDigests(index) => return no_digests(&jobs[index], call.broker),
        Refusal::OtherGroups(index) => {
            let Job { name, record, .. } = &jobs[index];
            let size = group(record).map_or("no -n".to_owned(), |size| format!("-n {size}"));
            format!(
                "job {name} has {size}, and a different -n would form other groups, so finished lines would run \
                again"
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
            "the job log {log} exists, and belongs to no job; remove it, or choose another file"
        ),
    }
}

/// Explains why an input that `job` has done runs again, and how to avoid that. `is_continued` says whether `job` is
/// the job that this run continues.
pub fn explain(similarity: Similarity, job: &Job, is_continued: bool) -> Explanation {
    let name = &job.name;
    let add_name = format!("add {}", name.as_option("-q"));
    let advice = format!("to skip what job {name} has done, interrupt this run and");

    // One explanation is for an input that `job` had under the same name, and one for an input that it had under
    // another spelling, such as `./a` for `a`.
    let same_spelling = match similarity {
        Similarity::Spelling | Similarity::EarlierRelease => None,
        Similarity::StartedOver if is_continued => Some(
            "the input has failed or was interrupted in a later run without --resume".to_owned(),
        ),
        Similarity::StartedOver => Some(format!(
            "this command line was started again without --resume after job {name}; {advice} {add_name}"
        )),
        Similarity::HeldOutput => Some(format!(
            "job {name} has not printed its output yet; {advice} {add_name}"
        )),
        Similarity::OtherReading => Some(format!(
            "job {name} has the same command, but with other quotes or other options for its inputs; \
             {advice} type the line as before, or {add_name}"
        )),
        Similarity::SameDirectory => Some(format!(
            "job {name} has reached this directory through a link or with --workdir; {advice} {add_name}"
        )),
        Similarity::Edited => Some(format!(
            "job {name} has nearly the same command{}; {advice} {add_name}",
            in_parentheses(&job.record.command)
        )),
        Similarity::Moved => Some(format!(
            "job {name} has run the same command in {}; if that directory has moved here, interrupt this run and {add_name}",
            job.record.commands_place().latest().display()
        )),
    };

    let respell = format!("inputs are compared as text; {advice} spell the list as before");
    let other_spelling = match similarity {
        Similarity::Moved => "inputs are compared as text, and the directory seems to have moved; \
            to skip finished inputs, interrupt this run and remove them from the list"
            .to_owned(),
        Similarity::OtherReading | Similarity::SameDirectory | Similarity::Edited => {
            format!("{respell}, and {add_name}")
        }
        _ => respell,
    };

    Explanation {
        same_spelling,
        other_spelling,
    }
}

pub fn earlier_release(job: &Job) -> String {
    format!(
        "job {} has run this command line, but is from a release that did not remember its inputs; every input of the \
         list runs, even if it has succeeded in that job",
        job.name
    )
}

pub fn damaged_record(path: &Path) -> Explanation {
    let text = format!(
        "the input succeeded in a job whose record in {} cannot be read, so that job's command is unknown; you can \
         delete that directory",
        path.display()
    );
    Explanation {
        same_spelling: Some(text.clone()),
        other_spelling: text,
    }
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

/// Returns the warning that `job` has done the skipped inputs with other values of these `variables`.
pub fn other_values(job: &Job, variables: &[String]) -> String {
    format!(
        "skipping inputs that job {} has done with another value of ${}; if the inputs must run for each value, give \
         each value its own job with -q NAME; this warning appears only once",
        job.name,
        variables.join(" and $")
    )
}

/// Returns the warning that the results of older jobs count, although `latest` was started without `--resume`.
pub fn older_jobs(latest: &Job) -> String {
    format!(
        "skipping inputs that succeeded before job {}, which ran this command without --resume; to start over, run \
         the whole list without --resume, or use a new job name with -q NAME, both with and without --resume; this \
         warning appears only once",
        latest.name
    )
}

/// Returns the note that a new job starts, for a user who may have meant to correct the command of `job`.
pub fn may_correct(job: &Job) -> String {
    format!(
        "starting a new job; if this line corrects job {}{}, give {} to skip the inputs that have succeeded in that \
         job",
        job.name,
        in_parentheses(&job.record.command),
        job.name.as_option("-q")
    )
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
