//! Judges repeated observations: is no task waiting, running or delayed on any worker?
//!
//! One empty observation proves nothing, because a task in transit is counted nowhere:
//!
//! - From the work queue to a worker. The worker's delivery counter then differs in a later one.
//! - From a delay queue to the work queue. The broker takes milliseconds for that.
//! - From the dead-letter queue to the work queue. The number of dead letters then differs.
//!
//! So the observations must stay empty for a while, with the same workers and counters. A task that
//! leaves a worker is never missed: the worker reports it until the broker has confirmed its copy.
//!
//! A cluster node that is down hides more: the tasks that were delivered through it, until the broker
//! requeues them, and its classic queues. The decision waits until the former must be back. It also
//! waits for the delayed tasks that a restarted broker may hold back.
//!
//! `--exit-when-empty` (`worker/core/exit`) asks a narrower question: is anything left for this
//! worker? It ignores the tasks and retries of other workers, and rules out a delivery in transit by
//! cancelling its own consumer. An observer can do neither, so the two share only their distrust of
//! counts (`amqp/count.rs`).

use crate::amqp::ELECTION_TIME;
use crate::completion::held_delays::{HOLD_TIME, HeldDelays};
use crate::control::{LostNode, WorkerStatus};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

/// How long a queue without delay queues must stay idle.
const SETTLE_TIME: Duration = Duration::from_millis(500);

/// How long a queue with delay queues must stay idle.
const SETTLE_TIME_WITH_DELAYS: Duration = Duration::from_millis(1500);

/// How long a queue must stay idle if the management API is used, whose counts lag by up to 5 s,
/// or if the connection was lost, since the broker may still be recovering its queues.
const LONG_SETTLE_TIME: Duration = Duration::from_millis(7500);

/// How long to wait for a client that reads the dead letters, and may be replaying them. Another
/// program may consume them for ever.
const DEAD_READER_TIMEOUT: Duration = Duration::from_secs(10);

/// How long tasks stay hidden after a node has died: RabbitMQ 4.3 requeues its deliveries after a
/// minute (`consumer_disconnected_timeout`).
const DEAD_NODE_TIME: Duration = Duration::from_secs(75);

/// What to do about consumers and queues that cannot be observed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnUnknown {
    KeepWaiting,
    Ignore,
}

/// What was seen of a queue. The fields are read in their order, which is that of a failing task.
#[derive(Clone, Copy, Debug, Default)]
pub struct Observation<'a> {
    /// The workers that replied.
    pub workers: &'a [WorkerStatus],
    /// Some consumer did not reply, or could not be asked.
    pub misses_workers: bool,
    /// A cluster node that is down, and hides consumers or queues.
    pub lost_node: Option<LostNode>,
    /// Tasks in the delay queues that were found.
    pub delayed: u64,
    pub has_delay_queues: bool,
    /// There may be further delay queues.
    pub misses_delay_queues: bool,
    /// Tasks that are ready in the work queue.
    pub ready: u64,
    /// The work queue has reported no consumers, as it also does while it has no leader.
    pub has_no_consumers: bool,
    /// The work queue or a delay queue could not be counted.
    pub has_unknown_count: bool,
    /// The number of dead letters, if it is known.
    pub dead: Option<u64>,
    /// Another client consumes dead letters.
    pub has_dead_reader: bool,
    /// Unacknowledged deliveries to all consumers, if the management API is used.
    pub unacknowledged: Option<u64>,
}

impl Observation<'_> {
    /// Whether tasks may exist that neither the workers nor the management API have reported.
    pub fn has_blind_spot(&self) -> bool {
        let misses_workers = self.misses_workers || self.is_request_stuck();
        (misses_workers && self.unacknowledged.is_none()) || self.misses_delay_queues
    }

    /// Whether the request may have reached no worker, because of a frozen node that the cluster has
    /// not given up yet.
    pub fn is_request_stuck(&self) -> bool {
        self.lost_node.is_some_and(|node| !node.is_certain)
    }

    pub fn may_have_tasks(&self) -> bool {
        self.ready > 0
            || self.delayed > 0
            || self.has_unknown_count
            || self.unacknowledged.is_some_and(|count| count > 0)
            || self.workers.iter().any(WorkerStatus::holds_tasks)
    }

    fn settle_time(&self, reconnects: u64) -> Duration {
        if self.has_dead_reader {
            DEAD_READER_TIMEOUT
        } else if self.unacknowledged.is_some() || reconnects > 0 {
            LONG_SETTLE_TIME
        } else if self.has_delay_queues {
            SETTLE_TIME_WITH_DELAYS
        } else if self.has_no_consumers {
            ELECTION_TIME
        } else {
            SETTLE_TIME
        }
    }
}

/// What follows from the observations so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobState {
    /// Tasks are left, or may be.
    Unfinished,
    /// No task was seen. An observation that starts at `until` or later can confirm that.
    Settling {
        until: Instant,
    },
    Finished,
}

/// The state machine.
pub struct Settling {
    on_unknown: OnUnknown,
    /// The counters of the consecutive observations without any task, and when they have settled.
    idle: Option<(Counters, Instant)>,
    /// For numbers of a lost node's consumers, since when every observation has shown at least that
    /// many. A worker whose reply is late counts among them, but only for that observation.
    lost_since: BTreeMap<u64, Instant>,
    /// From this observer's own outages, and from what workers have reported.
    held_delays: HeldDelays,
}

/// What must not change while the queue settles.
#[derive(PartialEq, Eq)]
struct Counters {
    /// The delivery counters by worker ID. Workers that never had a task may come and go.
    deliveries: BTreeMap<String, u64>,
    dead: Option<u64>,
    reconnects: u64,
}

impl Settling {
    pub fn new(on_unknown: OnUnknown) -> Self {
        Self {
            on_unknown,
            idle: None,
            lost_since: BTreeMap::new(),
            held_delays: HeldDelays::default(),
        }
    }

    /// Whether the last observation showed no task.
    pub fn is_settling(&self) -> bool {
        self.idle.is_some()
    }

    /// Applies the knowledge that tasks are left, which needed no whole observation. Meanwhile a lost
    /// node may return unseen, and be lost again with these tasks.
    pub fn record_tasks(&mut self) {
        self.idle = None;
        self.lost_since.clear();
    }

    /// Applies the knowledge that this observer has just reconnected after an outage.
    pub fn record_outage(&mut self, now: Instant) {
        self.held_delays.extend(now, HOLD_TIME);
    }

    /// Applies what `worker` has just reported of an outage. It may exit before the next observation.
    pub fn record_outage_of(&mut self, worker: &WorkerStatus, now: Instant) {
        let remaining = Duration::from_millis(worker.delays_held_ms);
        self.held_delays.extend(now, remaining);
    }

    /// Whether the broker may be holding back the tasks of any delay queue.
    pub fn may_hold_delays(&self, now: Instant) -> bool {
        !self.held_delays.remaining(now).is_zero()
    }

    /// Applies an observation that was made `during` this time, by an observer that has lost its
    /// connection `reconnects` times so far.
    pub fn handle(
        &mut self,
        during: Range<Instant>,
        reconnects: u64,
        seen: &Observation,
    ) -> JobState {
        let hidden_until = self
            .hidden_until(seen.lost_node, during.end)
            .max(self.held_until(&during, seen));
        let is_blind = self.on_unknown == OnUnknown::KeepWaiting && seen.has_blind_spot();
        if is_blind || seen.may_have_tasks() {
            self.idle = None;
            return JobState::Unfinished;
        }
        let workers = seen.workers.iter().filter(|worker| worker.deliveries > 0);
        let counters = Counters {
            deliveries: workers
                .map(|worker| (worker.id.clone(), worker.deliveries))
                .collect(),
            dead: seen.dead,
            reconnects,
        };
        self.idle.take_if(|(earlier, _)| *earlier != counters);
        let settled_at = during.end + seen.settle_time(reconnects);
        let &mut (_, until) = self.idle.get_or_insert((counters, settled_at));
        let until = hidden_until.map_or(until, |hidden| hidden.max(until));
        if during.start >= until {
            JobState::Finished
        } else {
            JobState::Settling { until }
        }
    }

    /// Until when delayed tasks may be held back, unless that is to be ignored or the management API
    /// counts them.
    fn held_until(&mut self, during: &Range<Instant>, seen: &Observation) -> Option<Instant> {
        for worker in seen.workers {
            self.record_outage_of(worker, during.end);
        }
        let is_blind = self.on_unknown == OnUnknown::KeepWaiting
            && seen.has_delay_queues
            && seen.unacknowledged.is_none();
        is_blind.then(|| during.start + self.held_delays.remaining(during.start))
    }

    /// Until when a lost node may hide tasks, unless that is to be ignored.
    fn hidden_until(&mut self, node: Option<LostNode>, now: Instant) -> Option<Instant> {
        let Some(node) = node.filter(|_| self.on_unknown == OnUnknown::KeepWaiting) else {
            self.lost_since.clear();
            return None;
        };
        if !node.is_certain {
            // The broker's minute starts only when the cluster gives the node up.
            return Some(now + DEAD_NODE_TIME);
        }
        let at_least_as_many = self.lost_since.split_off(&node.consumers);
        let since = at_least_as_many.into_values().min().unwrap_or(now);
        self.lost_since.insert(node.consumers, since);
        Some(since + DEAD_NODE_TIME)
    }
}

#[cfg(test)]
mod tests;
