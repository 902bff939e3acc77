//! Collects the facts for the decision, from the records and locks of the stored jobs.

use super::Call;
use super::decision::{Facts, JobFacts, LineFacts, Memory};
use crate::run::job::lookup;
use crate::run::job::record::{Kinship, Record};
use crate::run::job::source::Source;
use crate::run::job::store::{Job, Lock};
use std::path::Path;
use work_queue::base::Fault;
use work_queue::new_task::joblog::has_content;
use work_queue::output::Report;

pub struct Gathered {
    pub facts: Facts,
    /// The jobs that the facts describe, in the same order.
    pub jobs: Vec<Job>,
    /// The lock of the line's latest job, unless that job is running or this is a dry run.
    pub lock: Option<Lock>,
}

impl Gathered {
    pub fn new(call: &Call, report: &Report) -> Result<Self, Fault> {
        let joblog = call.request.output.joblog.as_deref();
        let joblog = joblog.filter(|path| has_content(path));
        let (mut jobs, latest) = candidates(call, joblog.is_some())?;
        let (mut lock, mut is_locked) = (None, false);
        if let Some(index) = latest.filter(|_| !call.request.is_dry_run) {
            match (jobs[index].lock_with_note(report)?, jobs[index].reload()?) {
                (Some(own), Some(job)) => (lock, jobs[index]) = (Some(own), job),
                _ => is_locked = true,
            }
        }
        let describe = |(index, job): (usize, &Job)| {
            let is_latest = Some(index) == latest;
            let is_here = job.record.belongs_to(&call.line.directory());
            let has_ended = job.record.end.is_some();
            JobFacts {
                is_of_line: is_latest,
                is_here,
                has_same_command: job.record.command == call.line.command,
                memory: memory(job),
                has_ended,
                is_running: if is_latest {
                    is_locked
                } else {
                    !has_ended && job.is_running()
                },
                group: group(&job.record),
                owns_joblog: joblog.is_some_and(|path| owns_joblog(job, path)),
            }
        };
        let facts = Facts {
            line: LineFacts {
                is_named: call.name.is_some(),
                lacks_command: !call.request.has_command(),
                group: group(&call.line),
                has_used_joblog: joblog.is_some(),
            },
            jobs: jobs.iter().enumerate().map(describe).collect(),
        };
        Ok(Self { facts, jobs, lock })
    }
}

/// The jobs that may concern the line, and the index of its own latest job. A line that names its job needs the
/// other jobs only to find the owner of a job log.
fn candidates(call: &Call, has_used_joblog: bool) -> Result<(Vec<Job>, Option<usize>), Fault> {
    let directory = call.line.directory();
    let needs_others = call.name.is_none() || has_used_joblog;
    let mut jobs = needs_others.then(lookup::all_jobs).unwrap_or_default();
    jobs.retain(|job| job.record.runs_in(&directory));
    let Some(name) = call.name else {
        let latest = jobs
            .iter()
            .position(|job| job.record.kinship(&call.line) == Some(Kinship::SameLine));
        return Ok((jobs, latest));
    };
    let named = lookup::named_job(name, &directory, &call.broker.store)?;
    let latest = named.is_some().then_some(0);
    jobs.splice(..0, named);
    Ok((jobs, latest))
}

fn memory(job: &Job) -> Memory {
    match job.record.source {
        None => Memory::EarlierRelease,
        Some(_) if job.has_digests() => Memory::Digests,
        Some(_) => Memory::TooLong,
    }
}

pub fn group(record: &Record) -> Option<u32> {
    record.source.as_ref().and_then(Source::group)
}

fn owns_joblog(job: &Job, path: &Path) -> bool {
    let own = job.record.joblog();
    own.is_some_and(|own| own.canonicalize().ok() == path.canonicalize().ok())
}
