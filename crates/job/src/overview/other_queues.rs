//! Finds the broker's work queues that belong to no job.

use super::rows::Row;
use crate::broker::Broker;
use std::collections::BTreeSet;
use wq_admin::management::{Address, Management};
use wq_amqp::Connection;
use wq_amqp::connector::Connector;
use wq_base::output::{Report, Verbosity};
use wq_base::{Fault, Kind, interruptible};
use wq_observer::observe::Leftovers;
use wq_private_broker as private;
use wq_queue::queues::{Auxiliary, QueueName};

pub(super) fn queue_names(
    broker: &Broker,
    api: Option<&Address>,
    connector: &Connector,
    report: &Report,
) -> Result<Vec<String>, Fault> {
    match api.zip(connector.endpoints.first()) {
        Some((api, node)) => Management::new(api, node, &connector.options)?.queue_names(),
        None if broker.is_private => {
            let report = report.for_thread(Verbosity::Normal);
            interruptible(&connector.options.when_interrupted, move || {
                let names = private::queue_names(&report);
                names.map_err(|error| Fault::new(Kind::Other, format!("{error:#}")))
            })
        }
        None => Err(Fault::new(
            Kind::Config,
            "listing them needs --management URL",
        )),
    }
}

/// Returns the counts of the queues in `names` that are neither a job's queue nor an auxiliary queue. Queues that
/// cannot be counted are left out.
pub(super) fn other_queues<'a>(
    names: impl Iterator<Item = &'a String>,
    jobs: &[Row],
    connection: &mut Connection,
) -> Result<Vec<(QueueName, Leftovers)>, Fault> {
    let names: BTreeSet<&str> = names.map(String::as_str).collect();
    let own: BTreeSet<&str> = jobs.iter().map(|row| row.job.name.as_str()).collect();
    let is_auxiliary = |name| Auxiliary::possible_owners(name).any(|owner| names.contains(owner));
    let others = names.difference(&own).filter(|name| !is_auxiliary(name));

    let mut queues = Vec::new();
    for name in others.filter_map(|name| name.parse::<QueueName>().ok()) {
        match Leftovers::count(connection, &name) {
            Ok(leftovers) => queues.extend(leftovers.map(|leftovers| (name, leftovers))),
            Err(fault) if !connection.is_alive() => return Err(fault),
            Err(_) => {}
        }
    }
    Ok(queues)
}
