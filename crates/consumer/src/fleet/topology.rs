//! Declares, consumes from and deletes the control queues: the worker's queue for requests, and the queues that count
//! workers.

use std::collections::BTreeSet;
use wq_amqp::connector::Connector;
use wq_amqp::{Channel, Connection, ConsumeOptions, Consuming, ExchangeKind, Prefetch};
use wq_base::Fault;
use wq_queue::queues::{Auxiliary, QueueName, QueueType, inspect_briefly};

/// The prefetch count for control requests. With a lower count, a worker far from the broker would receive requests
/// more slowly than nearby clients repeat them.
const PREFETCH: u16 = 100;

pub(super) struct Topology {
    connector: Connector,
    queue: QueueName,
    request_queue: String,
    /// Whether the broker may be a cluster, because the work queue is a quorum queue or several endpoints are given.
    may_be_clustered: bool,
    /// The declared control queues that the broker does not delete when their consumer is cancelled.
    declared: BTreeSet<String>,
    to_delete: BTreeSet<String>,
}

impl Topology {
    pub(super) fn new(connector: Connector, queue: QueueName) -> Self {
        Self {
            request_queue: new_request_queue(&queue),
            connector,
            queue,
            may_be_clustered: false,
            declared: BTreeSet::new(),
            to_delete: BTreeSet::new(),
        }
    }

    pub(super) fn reconnected(&mut self, queue_type: Option<QueueType>) {
        self.may_be_clustered =
            queue_type == Some(QueueType::Quorum) || self.connector.endpoints.len() > 1;
        // The request queue gets a new name, because the old one is exclusive to the previous connection, which the
        // broker may still consider open.
        self.declared.remove(&self.request_queue);
        self.request_queue = new_request_queue(&self.queue);
    }

    /// Declares the queue on which this worker receives control requests, and consumes from it.
    pub(super) fn open_requests<'a>(
        &mut self,
        connection: &Connection,
        channel: &'a Channel,
    ) -> Result<Consuming<'a>, Fault> {
        let name = &self.request_queue;
        let exchange = Auxiliary::ControlExchange.name(&self.queue);

        channel.declare_exclusive_with(name, &Auxiliary::Requests(0).arguments(&self.queue))?;
        self.declared.insert(name.clone());

        channel.declare_exchange(&exchange, ExchangeKind::Fanout)?;
        channel.bind(name, &exchange)?;

        self.resume_requests(connection, channel)
    }

    /// Consumes again from this worker's existing queue for control requests.
    pub(super) fn resume_requests<'a>(
        &self,
        connection: &Connection,
        channel: &'a Channel,
    ) -> Result<Consuming<'a>, Fault> {
        consume(connection, channel, &self.request_queue)
    }

    /// Declares the queue `list` and consumes from it. The queue holds no messages: clients read its consumer count to
    /// learn how many workers are in some state (such as paused), and consuming adds this worker to that count.
    pub(super) fn join<'a>(
        &mut self,
        list: Auxiliary,
        connection: &Connection,
        channel: &'a Channel,
    ) -> Result<Consuming<'a>, Fault> {
        let name = list.name(&self.queue);
        // This fails if the queue exists on a cluster node that is down.
        let may_be_elsewhere = self.may_be_on_other_node(&name)?;

        let mut declare_and_consume = || {
            self.declare_list(list, &name, channel)?;
            consume(connection, channel, &name)
        };

        if may_be_elsewhere {
            // The queue exists, so the broker replies at once unless the queue's node has just frozen. A long wait for
            // that node would make `worker wait` consider this worker lost, so use the usual, shorter timeout.
            channel.with_usual_timeout(declare_and_consume)
        } else {
            // Keep the channel's long timeout, because creating a queue may have to wait until the cluster has given up
            // on a frozen node.
            declare_and_consume()
        }
    }

    /// Declares the queue `list`, whose name is `name`.
    fn declare_list(
        &mut self,
        list: Auxiliary,
        name: &str,
        channel: &Channel,
    ) -> Result<(), Fault> {
        let arguments = list.arguments(&self.queue);
        if matches!(list, Auxiliary::Paused) {
            // The broker does not delete this queue with its last consumer, so remember it for `schedule_deletions`.
            channel.declare(name, &arguments)?;
            self.declared.insert(name.to_owned());
        } else {
            channel.declare_auto_delete(name, &arguments)?;
        }
        Ok(())
    }

    /// Returns whether `queue` already exists and may be on another node of a cluster. Fails if the queue's node is
    /// down. The check uses a separate connection, because a call about a queue on a dead node would hang the
    /// listener's channel.
    fn may_be_on_other_node(&self, queue: &str) -> Result<bool, Fault> {
        if !self.may_be_clustered {
            return Ok(false);
        }

        let mut connection = self.connector.connect()?;
        let counts = inspect_briefly(&connection, queue)?;
        connection.close()?;
        Ok(counts.is_some())
    }

    pub(super) fn schedule_deletions(&mut self) {
        self.to_delete.append(&mut self.declared);
    }

    pub(super) fn has_deletions(&self) -> bool {
        !self.to_delete.is_empty()
    }

    /// Deletes the queues that were scheduled for deletion. A failed deletion is not repeated.
    pub(super) fn delete_scheduled(&mut self, channel: &Channel) -> Result<(), Fault> {
        while let Some(queue) = self.to_delete.pop_first() {
            channel.delete(&queue)?;
        }
        Ok(())
    }
}

fn new_request_queue(work: &QueueName) -> String {
    let (_, random) = uuid::Uuid::now_v7().as_u64_pair();
    Auxiliary::Requests(random).name(work)
}

fn consume<'a>(
    connection: &Connection,
    channel: &'a Channel,
    queue: &str,
) -> Result<Consuming<'a>, Fault> {
    channel.consume(
        connection,
        queue,
        ConsumeOptions::new(Prefetch::from(PREFETCH)),
    )
}
