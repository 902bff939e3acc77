//! Finds a job among the recorded jobs of all brokers, for `--job` and `--resume COMMAND`.
//!
//! `choice` finds the job for `--resume` without a command. A parameter `url` is the URL that the user has given, if any.

pub mod choice;

use super::broker::store_of;
use super::destination;
use super::store::{Job, Store};
use super::whole_line::{introduce, whole_line};
use std::fs;
use std::path::{Path, PathBuf};
use wq_base::output::Report;
use wq_base::{Fault, Kind, private_broker, state_home, working_directory};
use wq_private_broker as private;
use wq_queue::queues::QueueName;

/// The value of `--job` that selects the working directory's latest job, unless a job has this name.
const LAST: &str = "last";

/// How this process can reach the broker of a job.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Reach {
    GivenUrl,
    Private,
    /// The job is in the private broker of another machine that shares this home directory.
    OtherMachine,
    NeedsUrl,
}

/// Finds the job that `--job` selects with `name`, and how to reach its broker.
pub fn find_job(
    name: &QueueName,
    url: Option<&str>,
    report: &Report,
) -> Result<Option<(Job, Reach)>, Fault> {
    let stores = stores(url, report)?;
    match named(name, &stores)? {
        None if is_last(name) => latest(&stores),
        found => Ok(found),
    }
}

pub fn is_last(name: &QueueName) -> bool {
    name.as_str() == LAST
}

/// Prints the name of `job` if the user selected it with `--job last`.
pub fn announce(name: &QueueName, job: &Job, report: &Report) {
    if job.name != *name {
        report.note(&format!("the last job is {}", job.name));
    }
}

pub fn no_job(name: &QueueName) -> Fault {
    let text = if is_last(name) {
        "no job was started in this directory".to_owned()
    } else {
        format!("there is no job `{name}` (for a plain queue, use -q)")
    };
    Fault::new(Kind::Queue, text + "; `worker jobs` lists your jobs")
}

/// Builds the error for a job whose tasks are in the private broker of another machine.
pub fn on_other_machine(job: &Job, kind: Kind) -> Fault {
    let text = format!(
        "job {} is in the private broker of {}",
        job.name, job.record.host
    );

    match whole_line(job, "", &destination::redirection(job)) {
        Some(line) if !job.record.has_succeeded() => {
            let text = text + "; to continue it on this machine";
            Fault::new(kind, introduce(&text, &line, job, "")).with_commands(vec![line])
        }
        _ => Fault::new(kind, text),
    }
}

/// Returns the jobs in the private local brokers of other machines that share this home directory, the latest first.
pub(crate) fn jobs_elsewhere(url: Option<&str>, report: &Report) -> Result<Vec<Job>, Fault> {
    let mut stores = stores(url, report)?;
    stores.retain(|(_, reach)| *reach == Reach::OtherMachine);

    let mut jobs: Vec<_> = stores.iter().flat_map(|(store, _)| store.jobs()).collect();
    jobs.sort_by_key(|job| std::cmp::Reverse(job.record.started_ms));
    Ok(jobs)
}

/// Finds the job `name` for `--resume COMMAND`. Looks first in `home`, which has the job records of the chosen broker,
/// and then among the jobs of other brokers. `directory` is the current working directory.
pub fn named_job(name: &QueueName, directory: &Path, home: &Store) -> Result<Option<Job>, Fault> {
    // Accept a job of this name from another broker only if the job's working directory is `directory`, or if both that
    // broker and the chosen one are this user's private local brokers (on different machines).
    let is_meant =
        |job: &Job| (is_private(home) && is_private(&job.store())) || job.record.runs_in(directory);

    let others = all_stores().filter_map(|store| store.find(name).ok()?);
    let latest = || {
        others
            .filter(is_meant)
            .max_by_key(|job| job.record.started_ms)
    };
    Ok(home.find(name)?.or_else(latest))
}

/// Returns the jobs on all brokers, the latest first, and the state directories of jobs whose record cannot be read.
pub fn all_jobs() -> (Vec<Job>, Vec<PathBuf>) {
    let (jobs, damaged): (Vec<_>, Vec<_>) = all_stores().map(|store| store.scan()).unzip();
    let mut jobs: Vec<Job> = jobs.into_iter().flatten().collect();
    jobs.sort_by_key(|job| std::cmp::Reverse(job.record.started_ms));
    (jobs, damaged.concat())
}

/// Returns the name of the working directory's latest job, and whether that job is in this machine's private broker.
pub fn latest_here(url: Option<&str>, report: &Report) -> Option<(QueueName, bool)> {
    let (job, reach) = latest(&stores(url, report).ok()?).ok()??;
    Some((job.name, reach == Reach::Private))
}

/// Returns the working directory's jobs that have not ended, on the broker that `worker run` would use, the latest first.
pub fn unfinished_here(url: Option<&str>, report: &Report) -> Result<Vec<Job>, Fault> {
    let directory = working_directory()?;

    let mut jobs = store_of(url, report)?.jobs();
    jobs.retain(|job| job.record.end.is_none() && job.record.belongs_to(&directory));
    Ok(jobs)
}

/// Whether the user has a job on any broker.
pub fn has_jobs() -> bool {
    all_stores().any(|store| !store.jobs().is_empty())
}

/// Whether a job on any broker has this name.
pub fn is_job(name: &QueueName) -> bool {
    all_stores().any(|store| !matches!(store.find(name), Ok(None)))
}

fn is_private(store: &Store) -> bool {
    store.0.ends_with("jobs")
}

/// Returns each broker's directory of job records, with the way to reach that broker. The broker of the given URL comes
/// first, then the user's private local broker, then all others.
fn stores(url: Option<&str>, report: &Report) -> Result<Vec<(Store, Reach)>, Fault> {
    let private_url = private::saved_url(report);
    let has_other_url = url.is_some() && url != private_url.as_deref();

    let mut stores = Vec::new();
    if has_other_url {
        stores.push((store_of(url, report)?, Reach::GivenUrl));
    }
    // A call with nothing to do records its job without ever starting the private broker.
    if private_url.is_some()
        || private::directory(report).is_ok_and(|directory| directory.join("jobs").is_dir())
    {
        stores.push((store_of(None, report)?, Reach::Private));
    }

    for other in all_stores() {
        if stores.iter().all(|(known, _)| known.0 != other.0) {
            let reach = if is_private(&other) {
                Reach::OtherMachine
            } else {
                Reach::NeedsUrl
            };
            stores.push((other, reach));
        }
    }
    Ok(stores)
}

fn all_stores() -> impl Iterator<Item = Store> {
    let entries = state_home().map(|home| fs::read_dir(home.join("jobs")));
    let entries = entries.into_iter().flatten().flatten().flatten();
    let private = private_broker::directories().into_iter();
    let private = private.map(|directory| directory.join("jobs"));
    entries.map(|entry| entry.path()).chain(private).map(Store)
}

fn named(name: &QueueName, stores: &[(Store, Reach)]) -> Result<Option<(Job, Reach)>, Fault> {
    for (store, reach) in stores {
        if let Some(job) = store.find(name)? {
            return Ok(Some((job, *reach)));
        }
    }
    Ok(None)
}

fn latest(stores: &[(Store, Reach)]) -> Result<Option<(Job, Reach)>, Fault> {
    let directory = working_directory()?;
    let is_own = |job: &Job| job.record.belongs_to(&directory);

    let latest = stores
        .iter()
        .filter_map(|(store, reach)| Some((store.jobs().into_iter().find(is_own)?, *reach)))
        .max_by_key(|(job, _)| job.record.started_ms);
    Ok(latest)
}
