//! Finds the broker's work queues that belong to no job.

use super::rows::Row;
use super::running::{Delivered, has_workers};
use crate::broker::Broker;
use std::collections::BTreeSet;
use wq_admin::management::{Address, Management};
use wq_amqp::Connection;
use wq_amqp::connector::Connector;
use wq_base::output::Report;
use wq_base::{Fault, Kind, interruptible};
use wq_observer::observe::Leftovers;
use wq_private_broker as private;
use wq_queue::queues::{Auxiliary, QueueName};

/// A work queue that belongs to no job.
pub(super) struct OtherQueue {
    pub name: QueueName,
    pub leftovers: Leftovers,
    pub delivered: Delivered,
    /// Whether a worker listens for requests.
    has_workers: bool,
}

impl OtherQueue {
    /// Returns the number of tasks that are waiting, running or delayed.
    pub(super) fn left(&self) -> u64 {
        self.leftovers.tasks + self.delivered.total()
    }
}

pub(super) fn queue_names(
    broker: &Broker,
    api: Option<&Address>,
    connector: &Connector,
    report: Report,
) -> Result<Vec<String>, Fault> {
    match api.zip(connector.endpoints.first()) {
        Some((api, node)) => Management::new(api, node, &connector.options)?.queue_names(),
        None if broker.is_private => {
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
    connector: &Connector,
    connection: &mut Connection,
) -> Result<Vec<OtherQueue>, Fault> {
    let names: BTreeSet<&str> = names.map(String::as_str).collect();
    let own: BTreeSet<&str> = jobs
        .iter()
        .filter(|row| row.has_queue)
        .map(|row| row.job.name.as_str())
        .collect();
    let is_auxiliary = |name| Auxiliary::possible_owners(name).any(|owner| names.contains(owner));
    let others = names.difference(&own).filter(|name| !is_auxiliary(name));

    let mut queues: Vec<OtherQueue> = Vec::new();
    for name in others.filter_map(|name| name.parse::<QueueName>().ok()) {
        match count(name, connection) {
            Ok(queue) => queues.extend(queue),
            Err(fault) if !connection.is_alive() => return Err(fault),
            Err(_) => {}
        }
    }

    let busy: Vec<&mut OtherQueue> = queues
        .iter_mut()
        .filter(|queue| queue.has_workers)
        .collect();
    let names: Vec<_> = busy.iter().map(|queue| &queue.name).collect();
    let replies = Delivered::ask_all(&names, connector);
    for (queue, delivered) in busy.into_iter().zip(replies) {
        queue.delivered = delivered;
    }
    Ok(queues)
}

/// Returns what the broker knows about the queue `name`, or `None` if it is gone.
fn count(name: QueueName, connection: &mut Connection) -> Result<Option<OtherQueue>, Fault> {
    let Some(leftovers) = Leftovers::count(connection, &name)? else {
        return Ok(None);
    };

    // An application's consumer never replies.
    let has_workers = has_workers(&name, connection);
    let delivered = if leftovers.consumers > 0 {
        Delivered::UNKNOWN
    } else {
        Delivered::NONE
    };

    Ok(Some(OtherQueue {
        name,
        leftovers,
        delivered,
        has_workers,
    }))
}
