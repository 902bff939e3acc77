//! Declares and deletes the queues that the listener consumes from.

use crate::amqp::connector::Connector;
use crate::amqp::{Channel, ExchangeKind};
use crate::base::Fault;
use crate::queues::{Auxiliary, QueueName, QueueType, inspect_briefly};
use std::collections::BTreeSet;

pub struct Topology {
    connector: Connector,
    queue: QueueName,
    request_queue: String,
    /// The work is expected to survive the loss of a broker node.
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

    pub fn request_queue(&self) -> &str {
        &self.request_queue
    }

    pub fn declare_request_queue(&mut self, channel: &Channel) -> Result<String, Fault> {
        let name = self.request_queue.clone();
        let exchange = Auxiliary::ControlExchange.name(&self.queue);
        channel.declare_exclusive_with(&name, &Auxiliary::Requests(0).arguments(&self.queue))?;
        self.declared.insert(name.clone());
        channel.declare_exchange(&exchange, ExchangeKind::Fanout)?;
        channel.bind(&name, &exchange)?;
        Ok(name)
    }

    /// Declares a queue that counts workers, and goes with the last of them.
    pub fn declare_shared(&self, list: Auxiliary, channel: &Channel) -> Result<String, Fault> {
        let name = list.name(&self.queue);
        self.check_node(&name)?;
        channel.declare_auto_delete(&name, &list.arguments(&self.queue))?;
        Ok(name)
    }

    pub fn declare_paused_mark(&mut self, channel: &Channel) -> Result<String, Fault> {
        let name = Auxiliary::Paused.name(&self.queue);
        self.check_node(&name)?;
        channel.declare(&name, &Auxiliary::Paused.arguments(&self.queue))?;
        self.declared.insert(name.clone());
        Ok(name)
    }

    /// Fails if the node of a shared queue is down. Declaring the queue would stall the listener's
    /// channel for a minute, so a disposable connection goes first.
    fn check_node(&self, queue: &str) -> Result<(), Fault> {
        if !self.may_be_clustered {
            return Ok(());
        }
        let mut connection = self.connector.connect()?;
        inspect_briefly(&connection, queue)?;
        connection.close()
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
