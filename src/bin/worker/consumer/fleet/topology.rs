//! Declares, consumes from and deletes the listener's queues.

use std::collections::BTreeSet;
use work_queue::amqp::connector::Connector;
use work_queue::amqp::{Channel, Connection, ConsumeOptions, Consuming, ExchangeKind, Prefetch};
use work_queue::base::Fault;
use work_queue::queues::{Auxiliary, QueueName, QueueType, inspect_briefly};

/// The prefetch count of the listener's consumers. With a lower count, a distant worker would receive requests more
/// slowly than nearby clients repeat them.
const PREFETCH: u16 = 100;

pub struct Topology {
    connector: Connector,
    queue: QueueName,
    request_queue: String,
    /// The broker may be a cluster: the work queue is a quorum queue, or several endpoints are given.
    may_be_clustered: bool,
    /// Declared queues that outlive their consumer.
    declared: BTreeSet<String>,
    to_delete: BTreeSet<String>,
}

impl Topology {
    pub fn new(connector: Connector, queue: QueueName) -> Self {
        Self {
            request_queue: new_request_queue(&queue),
            connector,
            queue,
            may_be_clustered: false,
            declared: BTreeSet::new(),
            to_delete: BTreeSet::new(),
        }
    }

    pub fn reconnected(&mut self, queue_type: Option<QueueType>) {
        self.may_be_clustered =
            queue_type == Some(QueueType::Quorum) || self.connector.endpoints.len() > 1;
        // The broker may still hold the previous connection, and with it the exclusive queue.
        self.declared.remove(&self.request_queue);
        self.request_queue = new_request_queue(&self.queue);
    }

    /// Declares this worker's request queue, and consumes from it.
    pub fn open_requests<'a>(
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

    /// Consumes from the request queue, which exists already.
    pub fn resume_requests<'a>(
        &self,
        connection: &Connection,
        channel: &'a Channel,
    ) -> Result<Consuming<'a>, Fault> {
        consume(connection, channel, &self.request_queue)
    }

    /// Declares a queue that counts workers, and consumes from it.
    pub fn join<'a>(
        &mut self,
        list: Auxiliary,
        connection: &Connection,
        channel: &'a Channel,
    ) -> Result<Consuming<'a>, Fault> {
        let name = list.name(&self.queue);
        let may_be_elsewhere = self.check_node(&name)?;
        let mut join = || {
            let arguments = list.arguments(&self.queue);
            if matches!(list, Auxiliary::Paused) {
                channel.declare(&name, &arguments)?;
                self.declared.insert(name.clone());
            } else {
                channel.declare_auto_delete(&name, &arguments)?;
            }
            consume(connection, channel, &name)
        };
        if may_be_elsewhere {
            // If the queue's node has frozen since the check, the channel stalls permanently. Unless the worker
            // reconnects, it sends no replies, and `worker wait` considers it lost.
            channel.with_usual_timeout(join)
        } else {
            // Creating a queue may have to wait until the cluster has given up a frozen node.
            join()
        }
    }

    /// Returns whether the shared `queue` exists on a broker that may be a cluster. Fails if the queue's node is
    /// down. The check uses a separate connection, because declaring such a queue would stall the listener's
    /// channel.
    fn check_node(&self, queue: &str) -> Result<bool, Fault> {
        if !self.may_be_clustered {
            return Ok(false);
        }
        let mut connection = self.connector.connect()?;
        let counts = inspect_briefly(&connection, queue)?;
        connection.close()?;
        Ok(counts.is_some())
    }

    pub fn schedule_deletions(&mut self) {
        self.to_delete.append(&mut self.declared);
    }

    pub fn has_deletions(&self) -> bool {
        !self.to_delete.is_empty()
    }

    /// Deletes the scheduled queues. Each is tried once.
    pub fn delete_scheduled(&mut self, channel: &Channel) -> Result<(), Fault> {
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
