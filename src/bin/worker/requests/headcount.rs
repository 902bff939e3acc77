//! Works out from the broker's consumer counts how many replies are missing.

use super::timeouts::Awaited;
use std::fmt;
use work_queue::amqp::{Confirm, Connection, Declared};
use work_queue::base::{Fault, counted};
use work_queue::queues::{Auxiliary, QueueName, inspect_all};

/// The broker's counts, during one broadcast, of the workers and consumers that should reply.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Headcount {
    /// Consumers of the work queue; `None` if it cannot be counted.
    consumers: Option<u64>,
    /// Workers on the roster; `None` if the roster cannot be inspected.
    listeners: Option<u64>,
    /// The highest roster count so far. Workers may leave the roster after they have replied.
    peak_listeners: u64,
    /// Workers that neither consume nor listen.
    unlisted: u64,
    /// The caller counts the unlisted workers itself.
    skips_unlisted: bool,
    routing: Routing,
    /// The roster's node is down.
    has_lost_node: bool,
    /// Some count of the work queue has shown waiting tasks.
    pub saw_ready_tasks: bool,
}

/// What has become of the latest request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Routing {
    /// The request has reached no queue.
    #[default]
    Nowhere,
    /// The broker has not confirmed the request, as while a worker's queue is on a frozen node.
    Unconfirmed,
    Delivered,
    /// The broker has nacked the request, as RabbitMQ 4.3 does while a worker's queue is on a dead node.
    Nacked,
}

/// A cluster node that is down. A quorum queue counts its consumers until it returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LostNode {
    /// The consumers that did not reply, and that nothing else shows to be alive.
    pub consumers: u64,
    /// False if the node only does not respond, so that the cluster may not have noticed yet.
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

/// Totals over the replies so far.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Replied {
    pub workers: u64,
    pub consumers: u64,
}

impl Headcount {
    pub fn new(skips_unlisted: bool) -> Self {
        Self {
            skips_unlisted,
            ..Self::default()
        }
    }

    /// Asks the broker for the current counts.
    pub fn update(&mut self, connection: &Connection, queue: &QueueName) -> Result<(), Fault> {
        let mut names = vec![queue.as_str().to_owned(), Auxiliary::Roster.name(queue)];
        names.extend((!self.skips_unlisted).then(|| Auxiliary::Unlisted.name(queue)));
        let mut counts = inspect_all(connection, names).into_iter();
        let mut next = || counts.next().unwrap_or(Ok(None));
        let work = match next() {
            Err(fault) if fault.is_unavailable() => None,
            counted => Some(counted?.unwrap_or_default()),
        };
        self.consumers = work.map(|work| work.consumers.into());
        self.saw_ready_tasks |= work.is_some_and(|work| work.ready > 0);
        // The roster and the unlisted workers are optional: the user may lack the permission.
        let roster = next().map(consumers);
        self.has_lost_node = roster.as_ref().is_err_and(Fault::is_unavailable);
        self.listeners = roster.ok();
        self.peak_listeners = self.peak_listeners.max(self.listeners.unwrap_or(0));
        self.unlisted = next().map_or(0, consumers);
        Ok(())
    }

    pub fn has_counted_consumers(&self) -> bool {
        self.consumers.is_some()
    }

    pub fn routing(&self) -> Routing {
        self.routing
    }

    pub fn set_routing(&mut self, routing: Routing) {
        self.routing = routing;
    }

    /// Records the broker's `confirm`. An ack does not prove delivery, because an unroutable request is first
    /// returned and then acked.
    pub fn on_confirm(&mut self, confirm: Confirm) {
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

    /// Returns the number of consumers that did not reply, in addition to [`Self::silent_workers`].
    fn unexplained(&self, replied: Replied) -> u64 {
        let consumers = self.consumers.unwrap_or(0);
        consumers.saturating_sub(replied.consumers + self.silent_workers(replied))
    }

    /// Returns the number of missing replies. This is a lower bound, because a silent worker may be on the roster,
    /// consume from the work queue, or both.
    pub fn missing(&self, replied: Replied) -> u64 {
        self.silent_workers(replied) + self.unexplained(replied)
    }

    /// Returns which kind of client has not replied yet. While a node is down, even a worker on the roster may be
    /// gone, so it is awaited only like a consumer.
    pub fn awaited(&self, replied: Replied) -> Awaited {
        // A worker receives requests a few round trips before it is on the roster.
        let is_listed = self
            .listeners
            .is_some_and(|all| all.max(1) > replied.workers);
        if is_listed && self.routing == Routing::Delivered {
            Awaited::Worker
        } else {
            Awaited::Consumer
        }
    }

    /// Returns the lost node that explains the missing replies, if there are signs that a node is down.
    pub fn lost_node(&self, replied: Replied) -> Option<LostNode> {
        let consumers = self.unexplained(replied);
        let is_certain = self.routing != Routing::Unconfirmed;
        let is_down = self.has_lost_node || self.routing == Routing::Nacked;
        (!is_certain || (is_down && consumers > 0)).then_some(LostNode {
            consumers,
            is_certain,
        })
    }

    /// Whether no further reply is expected. More replies than listeners prove the roster incomplete.
    pub fn is_complete(&self, replied: Replied) -> bool {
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
