//! Finds a job among the recorded jobs of all brokers, for `--job` and `--resume COMMAND`.
//!
//! `choice` finds the job for `--resume` without a command.

pub mod choice;

use super::broker::store_of;
use super::destination;
use super::store::{Job, Store};
use super::whole_line::whole_line;
use std::fs;
use std::path::{Path, PathBuf};
use work_queue::cli::Common;
use wq_base::output::Report;
use wq_base::{Fault, Kind, private_broker, state_home, working_directory};
use wq_options::GivenOption;
use wq_options::name::Name;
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

/// Returns the job `name`, and a copy of `common` that selects the job's queue and broker. Starts the private broker if
/// the job is there.
pub fn select_job(
    name: &QueueName,
    common: &Common,
    given: &[GivenOption],
    report: &Report,
) -> anyhow::Result<(Job, Common)> {
    let (job, reach, mut common) = locate_job(name, common, given, report)?;
    if reach == Reach::Private {
        common = common.for_queue(job.name.clone(), private::running_url(report)?);
    }
    Ok((job, common))
}

/// Like [`select_job`], but starts no broker.
pub fn locate_job(
    name: &QueueName,
    common: &Common,
    given: &[GivenOption],
    report: &Report,
) -> Result<(Job, Reach, Common), Fault> {
    let (job, reach) = find_job(name, common, report)?.ok_or_else(|| no_job(name))?;
    announce(name, &job, report);
    let common = options_to_reach(&job, reach, common, given, report)?;
    Ok((job, reach, common))
}

/// Finds the job that `--job` selects with `name`, and how to reach its broker.
pub fn find_job(
    name: &QueueName,
    common: &Common,
    report: &Report,
) -> Result<Option<(Job, Reach)>, Fault> {
    let stores = stores(common, report)?;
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
        format!("there is no job `{name}`")
    };
    Fault::new(Kind::Queue, text + "; `worker jobs` lists your jobs")
}

/// Returns a copy of `common` that selects the queue and the broker of `job`. Starts no broker.
pub fn options_to_reach(
    job: &Job,
    reach: Reach,
    common: &Common,
    given: &[GivenOption],
    report: &Report,
) -> Result<Common, Fault> {
    let name = job.name.clone();
    let has_url_option = Name::Url.is_in(given);

    let url = match reach {
        Reach::GivenUrl => common.url(),
        // The job is on the user's private local broker, so fail if `--url` names another broker. Another broker in
        // `AMQP_URL` is no error, because that variable is only a default.
        Reach::Private if has_url_option && private::saved_url(report) != Some(common.url()) => {
            let text = format!("job {name} is on the private broker; leave out --url");
            return Err(Fault::new(Kind::Config, text));
        }
        Reach::Private => private::saved_url(report).unwrap_or_default(),
        Reach::OtherMachine => return Err(on_other_machine(job, Kind::Config)),
        Reach::NeedsUrl => {
            let text =
                format!("job {name} is on another broker; give its URL with --url or AMQP_URL");
            return Err(Fault::new(Kind::Config, text));
        }
    };

    name.hint_as_job();
    Ok(common.for_queue(name, url))
}

/// Builds the error for a job whose tasks are in the private broker of another machine.
pub fn on_other_machine(job: &Job, kind: Kind) -> Fault {
    let text = format!(
        "job {} is in the private broker of {}",
        job.name, job.record.host
    );

    match whole_line(job, "", &destination::redirection(job)) {
        Some(line) if !job.record.has_succeeded() => {
            Fault::new(kind, text + "; to continue it on this machine:").with_commands(vec![line])
        }
        _ => Fault::new(kind, text),
    }
}

/// Returns the jobs in the private local brokers of other machines that share this home directory, the latest first.
pub fn jobs_elsewhere(common: &Common, report: &Report) -> Result<Vec<Job>, Fault> {
    let mut stores = stores(common, report)?;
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
pub fn latest_here(common: &Common, report: &Report) -> Option<(QueueName, bool)> {
    let (job, reach) = latest(&stores(common, report).ok()?).ok()??;
    Some((job.name, reach == Reach::Private))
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
fn stores(common: &Common, report: &Report) -> Result<Vec<(Store, Reach)>, Fault> {
    let private_url = private::saved_url(report);
    let has_other_url = common.has_url() && private_url != Some(common.url());

    let mut stores = Vec::new();
    if has_other_url {
        stores.push((store_of(Some(&common.url()), report)?, Reach::GivenUrl));
    }
    if private_url.is_some() {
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
