//! The words for the decisions of the long form.

use super::Call;
use super::decision::Refusal;
use super::gather::group;
use crate::run::job::broker::Broker;
use crate::run::job::ledger::Totals;
use crate::run::job::store::Job;
use crate::run::job::word::{Word, display};
use crate::run::session::feed::too_long;
use std::path::Path;
use work_queue::base::{Fault, Kind, counted};

/// `jobs` are those that the refusal's index refers to.
pub fn refusal(refusal: Refusal, jobs: &[Job], call: &Call) -> Fault {
    let text = match refusal {
        Refusal::Running(index) => return call.broker.is_running(&jobs[index]),
        Refusal::NoDigests(index) => return no_digests(&jobs[index], call.broker),
        Refusal::OtherGroups(index) => {
            let Job { name, record, .. } = &jobs[index];
            let size = group(record).map_or("no -n".to_owned(), |size| format!("-n {size}"));
            format!("job {name} has {size}, and other groups would run its lines again")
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
        advice = "continue it without a command, or discard it";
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

/// The user may have corrected a command, and expect its `job` to go on.
pub fn may_correct(job: &Job) -> String {
    format!(
        "starting a new job; if this line corrects job {} ({}), give {} to skip what that has done",
        job.name,
        display(&job.record.command),
        job.name.as_option("-q")
    )
}

/// `job` has had so many `inputs`.
pub fn empty_list(job: &Job, inputs: u64, totals: Totals) -> String {
    let left = inputs.saturating_sub(totals.inputs.done + totals.inputs.unlisted);
    let left = (left > 0).then(|| format!(", with {} left", counted(left, "input")));
    format!(
        "the list is empty, so job {} stays as it is{}",
        job.name,
        left.unwrap_or_default()
    )
}
