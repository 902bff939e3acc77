//! `--job`: finds a job among those of all brokers.

use super::broker::store;
use super::record::is_inside_task;
use super::store::{Job, Store};
use crate::broker as private;
use std::fs;
use work_queue::base::{Fault, Kind, private_broker, state_home, working_directory};
use work_queue::cli::{Common, GivenOption};
use work_queue::output::Report;
use work_queue::queues::QueueName;

/// Stands for the working directory's latest job, unless a job has this name.
const LAST: &str = "last";

/// How a call can reach the broker of a job.
#[derive(Clone, Copy)]
enum Reach {
    GivenUrl,
    Private,
    NeedsUrl,
}

/// `common` with the queue and the broker of the job `name`. Starts the private broker if the job is there.
pub fn select_job(
    name: &QueueName,
    common: &Common,
    given: &[GivenOption],
    report: &Report,
) -> anyhow::Result<Common> {
    let stores = stores(common, report)?;
    let (job, reach) = match named(name, &stores)? {
        Some(found) => found,
        None if name.as_str() == LAST => latest(&stores, report)?,
        None => {
            let text = format!("there is no job `{name}`; `worker jobs` lists yours");
            return Err(Fault::new(Kind::Queue, text).into());
        }
    };
    let name = job.name;
    let has_url_option = given.iter().any(|option| option.name == "url");
    let url = match reach {
        Reach::GivenUrl => common.url(),
        // `AMQP_URL` is only a default, whereas `--url` is meant for this call.
        Reach::Private if has_url_option && private::saved_url(report) != Some(common.url()) => {
            let text = format!("job {name} is on the private broker; leave out --url");
            return Err(Fault::new(Kind::Config, text).into());
        }
        Reach::Private => private::running_url(report)?,
        Reach::NeedsUrl => {
            let text =
                format!("job {name} is on another broker; give its URL with --url or AMQP_URL");
            return Err(Fault::new(Kind::Config, text).into());
        }
    };
    name.hint_as_job();
    Ok(common.for_queue(name, url))
}

/// Whether the user has a job on any broker.
pub fn has_jobs() -> bool {
    all_stores().any(|store| !store.jobs().is_empty())
}

/// Each store once, in the order of preference.
fn stores(common: &Common, report: &Report) -> Result<Vec<(Store, Reach)>, Fault> {
    let private_url = private::saved_url(report);
    let given_url = common.has_url().then(|| common.url());
    let given_url = given_url.filter(|url| Some(url) != private_url.as_ref());
    let mut stores = Vec::new();
    if let Some(url) = given_url {
        stores.push((store(&url, report)?, Reach::GivenUrl));
    }
    if let Some(url) = private_url {
        stores.push((store(&url, report)?, Reach::Private));
    }
    for other in all_stores() {
        if stores.iter().all(|(known, _)| known.0 != other.0) {
            stores.push((other, Reach::NeedsUrl));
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

fn latest(stores: &[(Store, Reach)], report: &Report) -> Result<(Job, Reach), Fault> {
    let directory = working_directory()?;
    let is_own =
        |job: &Job| job.record.runs_in(&directory) && (!job.record.is_nested || is_inside_task());
    let latest = stores
        .iter()
        .filter_map(|(store, reach)| Some((store.jobs().into_iter().find(is_own)?, *reach)))
        .max_by_key(|(job, _)| job.record.started_ms);
    let text = "no job was started in this directory; `worker jobs` lists yours";
    let (job, reach) = latest.ok_or_else(|| Fault::new(Kind::Queue, text))?;
    report.note(&format!("the last job is {}", job.name));
    Ok((job, reach))
}
