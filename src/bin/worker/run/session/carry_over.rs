//! Lets the running commands of added workers (`worker --job`) finish when their job gets a new list.
//!
//! Added workers see the new list in the job's record, and then start no task of the earlier list. The tasks that they
//! are still running are *carried over*: they count as part of the new list, which leaves out their inputs.

use crate::run::join::DEPARTURE_TIME;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use wq_admin as admin;
use wq_amqp::connector::Connector;
use wq_base::output::Report;
use wq_base::{Fault, sleep_until};
use wq_job::broker::admin_config;
use wq_job::progress::added_workers::AddedWorkers;
use wq_job::progress::arrivals::MissingFiles;
use wq_job::progress::other_workers::Others;
use wq_job::record::transition::Transition;
use wq_job::store::Job;
use wq_observer::requests::{Client, Survey, WorkerRequest};
use wq_queue::queues::Cancelled;
use wq_queue::task::position_of_id;

/// How long to wait for the workers' replies. It is long, because a missed reply costs that worker's running commands.
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);

/// Whether all workers of `job` are added workers. Any other worker would go on with the tasks of the earlier list.
pub fn is_possible(job: &Job, config: &admin::Config) -> bool {
    if !AddedWorkers::of(job).are_working() {
        return false;
    }

    survey(config).is_ok_and(|survey| {
        let is_complete = survey.unreached() == 0 && !survey.is_uncounted;
        is_complete && survey.workers().all(|worker| worker.is_added)
    })
}

/// Carries the running tasks over into the new list of `job`. Call this once the added workers have seen that list.
/// Returns the output files of the added workers that this machine cannot see.
pub fn record(job: &mut Job, config: &admin::Config) -> Result<MissingFiles, Fault> {
    let mut carried = running_tasks(job, config);
    job.advance(Transition::Carried(carried.clone()))?;

    // Until a worker has read the record, it discards a task that fails and returns. Such an input must be sent again.
    if !carried.is_empty() {
        let interrupt = &config.connector.options.when_interrupted;
        sleep_until(Instant::now() + DEPARTURE_TIME, interrupt)?;

        let running = running_tasks(job, config);
        carried.retain(|id| running.contains(id));
        job.advance(Transition::Carried(carried))?;
    }

    // Commands that have succeeded since the list began are neither running nor in the ledger.
    let (mut ledger, mut journal) = job.open_ledger()?;
    let others = Others::default().with_added_workers(job);
    others.add_to_ledger(&mut ledger, &mut |_| {});
    journal
        .rewrite(&ledger)
        .map_err(|error| job.cannot_write(&error))?;
    Ok(others.missing)
}

fn running_tasks(job: &Job, config: &admin::Config) -> Vec<String> {
    // Without the replies, the running inputs are merely sent again.
    let Ok(survey) = survey(config) else {
        return Vec::new();
    };

    let batches = job.record.batches();
    let tasks = survey.workers().flat_map(|worker| &worker.tasks);
    let inputs = tasks.filter(|task| !task.cancelled && batches.is_replaced(batch_of(&task.id)));
    inputs.map(|task| task.id.clone()).collect()
}

/// Returns the IDs of the tasks that `job` has carried over, by the positions of their inputs.
pub fn by_position(job: &Job) -> BTreeMap<u64, String> {
    let ids = job.record.queues.carried.iter();
    ids.filter_map(|id| Some((position_of_id(id, batch_of(id))?, id.clone())))
        .collect()
}

/// Cancels the carried tasks with these `ids`, whose inputs the new list has turned out not to have.
pub fn cancel(ids: Vec<String>, job: &Job, connector: &Connector, report: &Report) {
    if ids.is_empty() {
        return;
    }

    let config = admin_config(&connector.without_retries(), &job.name);
    // After an error, those commands simply run to their end.
    let _ = config.and_then(|config| admin::cancel(&config, Cancelled::Ids(ids), report));
}

fn survey(config: &admin::Config) -> Result<Survey, Fault> {
    let connector = config.connector.without_retries();
    Client::new(connector, config.queue.name.clone())
        .broadcast(&WorkerRequest::STATUS, REPLY_TIMEOUT)
}

fn batch_of(id: &str) -> &str {
    id.rsplit('-').next().unwrap_or_default()
}
