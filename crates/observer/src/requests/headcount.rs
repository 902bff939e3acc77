//! Works out from the broker's consumer counts how many replies are missing.

use super::timeouts::Awaited;
use std::fmt;
use wq_amqp::{Confirm, Connection, Declared};
use wq_base::{Fault, counted};
use wq_queue::queues::{Auxiliary, QueueName, inspect_all};

/// The broker's counts of the workers and consumers that should reply to a request, from which the
/// number of missing replies is computed.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Headcount {
    /// The number of consumers of the work queue, or `None` if it cannot be counted.
    consumers: Option<u64>,
    /// The number of workers that listen for requests, or `None` if the queue that counts them cannot be inspected.
    listeners: Option<u64>,
    /// The highest value of `listeners` so far. It is kept because workers may exit after they have replied.
    peak_listeners: u64,
    /// The number of connected workers that neither consume tasks nor listen for requests.
    unlisted: u64,
    /// Whether `unlisted` is left at 0, because the caller counts those workers itself.
    skips_unlisted: bool,
    routing: Routing,
    /// Whether the listening workers cannot be counted because the queue on which they register is on a cluster node
    /// that is down.
    has_lost_node: bool,
    /// Whether the work queue had waiting tasks at any time that it was counted during this request.
    pub saw_ready_tasks: bool,
}

/// What the broker has done with the latest request that was published to the workers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Routing {
    /// The request has reached no worker's queue.
    #[default]
    Nowhere,
    /// The broker has not confirmed the request. This happens, for example, while a worker's queue is on a frozen node.
    Unconfirmed,
    Delivered,
    /// The broker has nacked the request, as RabbitMQ 4.3 does while a worker's queue is on a dead node.
    Nacked,
}

/// A cluster node that is down. It explains missing replies, because a quorum queue keeps counting
/// the consumers that were connected to that node until the node returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LostNode {
    /// The number of consumers that did not reply and show no other sign of life, so that they were probably connected
    /// to the node that is down.
    pub consumers: u64,
    /// Whether the node is known to be down. False if the node only fails to respond, in which case the cluster may not
    /// have declared it dead yet.
    pub is_certain: bool,
}

impl fmt::Display for LostNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = if self.is_certain {
            "is down"
        } else {
            "does not respond"
        };
        write!(f, "a node of the cluster {state}")?;
        if self.consumers > 0 {
            let consumers = counted(self.consumers, "consumer");
            write!(f, ", which probably had the {consumers} that did not reply")?;
        }
        Ok(())
    }
}

/// The number of workers that have replied so far, and the number of consumers that they have on the work queue.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Replied {
    pub workers: u64,
    pub consumers: u64,
}

impl Headcount {
    pub(super) fn new(skips_unlisted: bool) -> Self {
        Self {
            skips_unlisted,
            ..Self::default()
        }
    }

    /// Asks the broker for the current numbers of consumers and workers of `queue`.
    pub(super) fn update(
        &mut self,
        connection: &Connection,
        queue: &QueueName,
    ) -> Result<(), Fault> {
        let mut names = vec![queue.as_str().to_owned(), Auxiliary::Roster.name(queue)];
        if !self.skips_unlisted {
            names.push(Auxiliary::Unlisted.name(queue));
        }
        let mut counts = inspect_all(connection, names).into_iter();
        let mut next = || counts.next().unwrap_or(Ok(None));

        let work = match next() {
            Err(fault) if fault.is_unavailable() => None,
            counted => Some(counted?.unwrap_or_default()),
        };
        self.consumers = work.map(|work| work.consumers.into());
        self.saw_ready_tasks |= work.is_some_and(|work| work.ready > 0);

        // Errors from the two auxiliary queues that count workers are not fatal: the user may lack permission for them.
        let roster = next().map(consumers);
        self.has_lost_node = roster.as_ref().is_err_and(Fault::is_unavailable);
        self.listeners = roster.ok();
        self.peak_listeners = self.peak_listeners.max(self.listeners.unwrap_or(0));
        self.unlisted = next().map_or(0, consumers);
        Ok(())
    }

    pub(super) fn has_counted_consumers(&self) -> bool {
        self.consumers.is_some()
    }

    pub(super) fn routing(&self) -> Routing {
        self.routing
    }

    pub(super) fn set_routing(&mut self, routing: Routing) {
        self.routing = routing;
    }

    /// Records the broker's `confirm`. An ack does not prove delivery, because an unroutable request is first
    /// returned and then acked.
    pub(super) fn on_confirm(&mut self, confirm: Confirm) {
        self.routing = match confirm {
            Confirm::Nack => Routing::Nacked,
            Confirm::Ack if self.routing == Routing::Nowhere => Routing::Nowhere,
            Confirm::Ack => Routing::Delivered,
        };
    }

    /// Returns the number of workers that did not reply although they are certainly connected.
    fn silent_workers(&self, replied: Replied) -> u64 {
        let reached = u64::from(self.routing == Routing::Delivered);
        let listeners = self.listeners.unwrap_or(0).max(reached);
        listeners.saturating_sub(replied.workers) + self.unlisted
    }

    /// Returns the number of the work queue's consumers that are left after subtracting those of the workers that
    /// replied, and one for each worker that is known to be connected but did not reply.
    fn unexplained(&self, replied: Replied) -> u64 {
        let consumers = self.consumers.unwrap_or(0);
        consumers.saturating_sub(replied.consumers + self.silent_workers(replied))
    }

    /// Returns a lower bound for the number of missing replies. The broker counts the workers that listen for requests
    /// and the consumers of the work queue separately. If both counts exceed the replies, the two surpluses are assumed
    /// to be the same workers, although they might not be.
    pub(super) fn missing(&self, replied: Replied) -> u64 {
        self.silent_workers(replied) + self.unexplained(replied)
    }

    /// Returns whether the missing reply is expected from a listening worker or only from an unknown consumer, which
    /// gets a shorter timeout. Returns `Consumer` unless the broker has confirmed delivery of the request, because
    /// while a cluster node is down, even a worker that is counted as listening may be gone.
    pub(super) fn awaited(&self, replied: Replied) -> Awaited {
        // At least one worker is assumed, because a new worker receives requests a few round trips
        // before it is counted.
        let is_listed = self
            .listeners
            .is_some_and(|all| all.max(1) > replied.workers);
        if is_listed && self.routing == Routing::Delivered {
            Awaited::Worker
        } else {
            Awaited::Consumer
        }
    }

    /// If a cluster node seems to be down, returns the number of consumers that probably did not reply for that reason,
    /// and whether the node is certainly down.
    pub(super) fn lost_node(&self, replied: Replied) -> Option<LostNode> {
        let consumers = self.unexplained(replied);
        let is_certain = self.routing != Routing::Unconfirmed;
        let is_down = self.has_lost_node || self.routing == Routing::Nacked;
        if is_certain && !(is_down && consumers > 0) {
            return None;
        }
        Some(LostNode {
            consumers,
            is_certain,
        })
    }

    /// Whether no further reply is expected. False if more workers have replied than were ever
    /// counted as listening, because that count is then too low and other workers may still reply.
    pub(super) fn is_complete(&self, replied: Replied) -> bool {
        self.listeners.is_some()
            && replied.workers <= self.peak_listeners
            && self.missing(replied) == 0
    }
}

fn consumers(counts: Option<Declared>) -> u64 {
    counts.unwrap_or_default().consumers.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count(consumers: u64, listeners: u64, routing: Routing) -> Headcount {
        Headcount {
            consumers: Some(consumers),
            listeners: Some(listeners),
            peak_listeners: listeners,
            routing,
            ..Headcount::default()
        }
    }

    fn replied(workers: u64, consumers: u64) -> Replied {
        Replied { workers, consumers }
    }

    #[test]
    fn workers_that_do_not_consume_are_awaited() {
        assert!(count(0, 0, Routing::Nowhere).is_complete(replied(0, 0)));
        let routed = count(0, 0, Routing::Delivered);
        assert_eq!(routed.missing(replied(0, 0)), 1);
        assert!(!routed.is_complete(replied(1, 0)));
        let three = count(0, 3, Routing::Delivered);
        assert_eq!(three.missing(replied(1, 0)), 2);
        assert!(three.is_complete(replied(3, 0)));
    }

    #[test]
    fn a_lost_node_explains_only_consumers_that_are_not_on_the_roster() {
        let lost = |count: Headcount| {
            let node = count.lost_node(replied(1, 1));
            node.map(|node| (node.consumers, node.is_certain))
        };
        assert_eq!(lost(count(3, 1, Routing::Delivered)), None);
        assert_eq!(lost(count(3, 1, Routing::Nacked)), Some((2, true)));
        assert_eq!(lost(count(3, 2, Routing::Nacked)), Some((1, true)));
        assert_eq!(lost(count(3, 3, Routing::Nacked)), None);
        assert_eq!(lost(count(3, 1, Routing::Unconfirmed)), Some((2, false)));
    }
}
