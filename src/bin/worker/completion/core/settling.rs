//! Judges repeated observations: is no task waiting, running or delayed on any worker?
//!
//! [`crate::completion`] says why these rules suffice.
//!
//! `--exit-when-empty` (`worker/core/exit`) asks a narrower question: is anything left for this
//! worker? It ignores the tasks and retries of other workers, and rules out a delivery in transit by
//! cancelling its own consumer. An observer can do neither, so the two share only their distrust of
//! counts (`amqp/count.rs`).

use crate::observe::Observation;
use crate::observe::history::SENDER_TIMEOUT;
use crate::requests::LostNode;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};
use work_queue::amqp::ELECTION_TIME;

/// How long a queue must stay idle, unless an election could hide tasks.
const SETTLE_TIME: Duration = Duration::from_millis(500);

/// How long a queue must stay idle if the management API is used, whose counts lag by up to 5 s.
const SETTLE_TIME_WITH_STATS: Duration = Duration::from_millis(7500);

/// How long after a reconnect the broker may still be recovering its queues.
const RECOVERY_TIME: Duration = Duration::from_millis(7500);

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

/// Returns how long the job must stay idle after the observation `seen`.
fn settle_time(seen: &Observation) -> Duration {
    if seen.has_dead_reader {
        DEAD_READER_TIMEOUT
    } else if seen.unacknowledged.is_some() {
        SETTLE_TIME_WITH_STATS
    } else if seen.has_no_consumers || seen.delay_queues > 0 {
        // Only a consumer in its count proves that a queue has a leader, and delay queues have none.
        ELECTION_TIME
    } else {
        SETTLE_TIME
    }
}

/// How much an observation covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Depth {
    /// The workers, and the queues that are known to exist.
    Survey,
    /// The workers, the senders and all queues.
    Search,
}

/// What follows from the observations so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobState {
    /// Tasks are left, or may be.
    Unfinished,
    /// No task was seen, but not every queue was looked for.
    NeedsSearch,
    /// No task was found. A search that starts at `until` or later can end the wait.
    Settling {
        until: Instant,
    },
    Finished,
}

/// The state machine that decides whether the job has been idle for long enough to be finished.
pub struct Settling {
    on_unknown: OnUnknown,
    idle: Option<Idle>,
    /// Maps a number of consumers on a lost node to the time since which every observation has shown at least that
    /// number. A worker whose reply is late counts as such a consumer, but only for one observation.
    lost_since: BTreeMap<u64, Instant>,
    /// The connection was lost, and nothing has been observed since.
    is_disconnected: bool,
    reconnected_at: Option<Instant>,
    has_senders: bool,
    /// Since when the history has been unreadable.
    misses_senders_since: Option<Instant>,
}

/// Consecutive observations without any task, of which the first was a search.
struct Idle {
    counters: Counters,
    settled_at: Instant,
    /// The later of `settled_at` and the time by which any hidden tasks must be visible again.
    until: Instant,
    /// The previous observation has shown no consumers.
    had_no_consumers: bool,
}

/// What must not change while the queue settles.
struct Counters {
    /// The delivery counters by worker ID. Workers that never had a task may come and go.
    deliveries: BTreeMap<String, u64>,
    delay_queues: usize,
    dead: Option<u64>,
}

impl Counters {
    fn of(seen: &Observation) -> Self {
        let workers = seen.workers.iter().filter(|worker| worker.deliveries > 0);
        Self {
            deliveries: workers
                .map(|worker| (worker.id.clone(), worker.deliveries))
                .collect(),
            delay_queues: seen.delay_queues,
            dead: seen.dead,
        }
    }

    /// Whether nothing has changed since `earlier`, except that workers may have left.
    fn follow(&self, earlier: &Self) -> bool {
        let is_same = |(id, count)| earlier.deliveries.get(id) == Some(count);
        self.deliveries.iter().all(is_same)
            && (self.delay_queues, self.dead) == (earlier.delay_queues, earlier.dead)
    }
}

impl Settling {
    pub fn new(on_unknown: OnUnknown) -> Self {
        Self {
            on_unknown,
            idle: None,
            lost_since: BTreeMap::new(),
            is_disconnected: false,
            reconnected_at: None,
            has_senders: false,
            misses_senders_since: None,
        }
    }

    pub fn is_unfinished(&self) -> bool {
        self.idle.is_none()
    }

    /// Whether the job is waiting for a sender or for an unreadable history. If so, every survey must read the
    /// senders again.
    pub fn awaits_senders(&self) -> bool {
        self.has_senders || self.misses_senders_since.is_some()
    }

    pub fn is_recovering(&self, now: Instant) -> bool {
        self.reconnected_at
            .is_some_and(|at| now < at + RECOVERY_TIME)
    }

    pub fn is_confirmation_due(&self, now: Instant) -> bool {
        self.idle.as_ref().is_some_and(|idle| idle.until <= now)
    }

    /// Records that tasks are left, which was found without a full observation. This resets the wait for a lost
    /// node, because the node may return unnoticed and be lost again while it holds these tasks.
    pub fn record_tasks(&mut self) {
        self.idle = None;
        self.lost_since.clear();
        self.misses_senders_since = None;
    }

    pub fn on_connection_lost(&mut self) {
        self.idle = None;
        self.is_disconnected = true;
    }

    /// Records that the broker has answered a question.
    pub fn on_answer(&mut self, now: Instant) {
        if std::mem::take(&mut self.is_disconnected) {
            self.reconnected_at = Some(now);
        }
    }

    /// Applies an observation that was made `during` this time.
    pub fn handle(
        &mut self,
        during: &Range<Instant>,
        depth: Depth,
        seen: &Observation,
    ) -> JobState {
        let now = during.end;
        self.reconnected_at = self.reconnected_at.max(seen.reconnected_at);
        let waits_for_unknown = self.on_unknown == OnUnknown::KeepWaiting;
        let hidden_until = [
            self.hidden_until(seen.lost_node, now),
            // The management API counts the tasks that are held back.
            seen.held_until
                .filter(|_| waits_for_unknown && seen.unacknowledged.is_none()),
            self.senders_hidden_until(seen, now),
            self.reconnected_at.map(|at| at + RECOVERY_TIME),
        ];
        if (waits_for_unknown && seen.has_blind_spot()) || seen.may_have_tasks() {
            (self.idle, self.misses_senders_since) = (None, None);
            return JobState::Unfinished;
        }
        let counters = Counters::of(seen);
        self.idle.take_if(|idle| !counters.follow(&idle.counters));
        let idle = match &mut self.idle {
            Some(idle) => {
                // A worker that has left may have passed on a task. If no worker or consumer remains to take the
                // task, the queue counts show it.
                let has_left = counters.deliveries.len() < idle.counters.deliveries.len();
                let is_deserted =
                    idle.had_no_consumers && seen.has_no_consumers && seen.workers.is_empty();
                if seen.may_lack_leader
                    || seen.has_unsurveyed_consumers
                    || (has_left && !is_deserted)
                {
                    idle.settled_at = idle.settled_at.max(now + settle_time(seen));
                }
                (idle.counters, idle.had_no_consumers) = (counters, seen.has_no_consumers);
                idle
            }
            None if depth == Depth::Search => self.idle.insert(Idle {
                counters,
                settled_at: now + settle_time(seen),
                until: now,
                had_no_consumers: seen.has_no_consumers,
            }),
            None => return JobState::NeedsSearch,
        };
        let hidden_until = hidden_until.into_iter().flatten();
        idle.until = hidden_until.fold(idle.settled_at, Instant::max);
        if depth == Depth::Search && during.start >= idle.until {
            JobState::Finished
        } else {
            JobState::Settling { until: idle.until }
        }
    }

    /// Returns until when to wait because the history is unreadable. The wait is as long as for a silent sender.
    fn senders_hidden_until(&mut self, seen: &Observation, now: Instant) -> Option<Instant> {
        self.has_senders = seen.has_senders;
        let since = self.misses_senders_since.unwrap_or(now);
        self.misses_senders_since = seen.misses_senders.then_some(since);
        Some(self.misses_senders_since? + SENDER_TIMEOUT)
    }

    /// Returns the time until which a lost `node` may hide tasks, or `None` if no node is lost or hidden tasks are
    /// ignored.
    fn hidden_until(&mut self, node: Option<LostNode>, now: Instant) -> Option<Instant> {
        let Some(node) = node.filter(|_| self.on_unknown == OnUnknown::KeepWaiting) else {
            self.lost_since.clear();
            return None;
        };
        if !node.is_certain {
            // The broker's one-minute timeout starts only when the cluster declares the node dead.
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
