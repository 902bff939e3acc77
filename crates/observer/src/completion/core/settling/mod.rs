//! Decides from repeated observations whether a job is finished: no task is waiting, delayed, or running on any worker.
//!
//! [`crate::completion`] says why these rules suffice.
//!
//! `--exit-when-empty` (`consumer/core/exit`) does not use this module, because it only asks whether anything is left
//! for one worker. It can ignore the tasks and retries of other workers, and can rule out a delivery in transit by
//! cancelling its own consumer. An observer of the whole job can do neither. The two share only the check of whether a
//! queue's count can be trusted (`amqp/count.rs`).

use crate::observe::Observation;
use crate::observe::history_reader::SENDER_TIMEOUT;
use crate::requests::LostNode;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};
use wq_amqp::ELECTION_TIME;

/// The time that must pass without any task being seen before the job counts as finished. A longer time is used instead
/// if the broker may be electing a queue's leader node, because the queue then falsely reports no tasks.
const SETTLE_TIME: Duration = Duration::from_millis(500);

/// The time that must pass without any task being seen before the job counts as finished, if RabbitMQ's management API
/// is used. It is this long because the API's counts lag by up to 5 s.
const SETTLE_TIME_WITH_STATS: Duration = Duration::from_millis(7500);

/// How long after a reconnect the broker may still be recovering its queues.
const RECOVERY_TIME: Duration = Duration::from_millis(7500);

/// How long to wait before declaring the job finished while some client is reading the dead letters (failed tasks),
/// since that client may be sending them back to the work queue. The wait is limited because the client may also be an
/// unrelated program that reads them for ever.
const DEAD_READER_TIMEOUT: Duration = Duration::from_secs(10);

/// How long tasks may stay invisible after a node of the cluster has died. RabbitMQ 4.3 requeues the tasks that the
/// node had delivered only after a minute (`consumer_disconnected_timeout`).
const DEAD_NODE_TIME: Duration = Duration::from_secs(75);

/// Whether to keep waiting when tasks may be hidden in a consumer or queue that cannot be observed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnUnknown {
    KeepWaiting,
    Ignore,
}

/// Returns the time that must pass without any task being seen, after the observation `seen`, before the job counts as
/// finished.
fn settle_time(seen: &Observation) -> Duration {
    if seen.has_dead_reader {
        DEAD_READER_TIMEOUT
    } else if seen.unacknowledged.is_some() {
        SETTLE_TIME_WITH_STATS
    } else if seen.has_no_consumers || seen.delay_queues > 0 {
        // Wait long enough for a leader election to end, because a quorum queue falsely reports zero tasks and zero
        // consumers during one. An election cannot be ruled out here: the work queue shows no consumers, or there are
        // delay queues, which never have any.
        ELECTION_TIME
    } else {
        SETTLE_TIME
    }
}

/// How thoroughly an observation looks for unfinished tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Depth {
    /// Ask the workers for their status, and count the queues that are known to exist.
    Survey,
    /// Ask the workers for their status, look for all delay queues, and check for senders that are still sending.
    Search,
}

/// Whether the job is finished, according to the observations so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum JobState {
    /// Tasks are left, or may be.
    Unfinished,
    /// No task was seen, but only the known queues were counted, so a full search must follow.
    NeedsSearch,
    /// No task was found, but that must be confirmed by another search that starts at `until` or later.
    Settling {
        until: Instant,
    },
    Finished,
}

/// The state machine that decides whether the job has been idle for long enough to be finished.
pub(super) struct Settling {
    on_unknown: OnUnknown,
    idle: Option<Idle>,
    /// For each number N, the time since which every observation has shown at least N consumers on a cluster node that
    /// is down. A time is kept per number because a worker whose reply is merely late also raises N for one
    /// observation, which must not restart the wait for the other consumers' tasks.
    lost_since: BTreeMap<u64, Instant>,
    /// Whether the connection to the broker was lost, and nothing has been observed since.
    is_disconnected: bool,
    reconnected_at: Option<Instant>,
    has_senders: bool,
    /// Since when the job's history stream, which shows the active senders, has been unreadable.
    misses_senders_since: Option<Instant>,
}

/// An unbroken series of observations that found no task. It starts with a full search (`Depth::Search`).
struct Idle {
    counters: Counters,
    settled_at: Instant,
    /// The earliest time for the search that confirms the end of the job: `settled_at`, or later if a broker fault may
    /// hide tasks for longer.
    until: Instant,
    /// Whether the previous observation found no consumers on the work queue.
    had_no_consumers: bool,
}

impl Idle {
    /// Returns when the job will have settled, taking into account the new observation `seen` and its `counters`.
    fn settled_at_after(&self, seen: &Observation, counters: &Counters, now: Instant) -> Instant {
        if self.must_settle_again(seen, counters) {
            self.settled_at.max(now + settle_time(seen))
        } else {
            self.settled_at
        }
    }

    /// Whether the wait for the job to settle must start again, because the observation `seen`, with its `counters`,
    /// may have missed a task.
    fn must_settle_again(&self, seen: &Observation, counters: &Counters) -> bool {
        // A worker that has exited may have requeued a task that is now on its way to another worker. The exception is
        // when no worker or consumer remains: a requeued task would then show in the queue's count.
        let has_worker_exited = counters.deliveries.len() < self.counters.deliveries.len();
        let is_deserted = self.had_no_consumers && seen.has_no_consumers && seen.workers.is_empty();
        let may_have_task_in_transit = has_worker_exited && !is_deserted;

        seen.may_lack_leader || seen.has_unsurveyed_consumers || may_have_task_in_transit
    }
}

/// The numbers that must stay the same between observations for the job to count as finished.
struct Counters {
    /// The number of tasks that each worker has received, by worker ID. Workers that never had a task are left out, so
    /// that their arrival or exit is not a change.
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

    /// Whether these counters equal the `earlier` counters, except that workers may have left.
    fn is_unchanged_since(&self, earlier: &Self) -> bool {
        let is_same = |(id, count)| earlier.deliveries.get(id) == Some(count);
        self.deliveries.iter().all(is_same)
            && (self.delay_queues, self.dead) == (earlier.delay_queues, earlier.dead)
    }
}

impl Settling {
    pub(super) fn new(on_unknown: OnUnknown) -> Self {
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

    pub(super) fn is_unfinished(&self) -> bool {
        self.idle.is_none()
    }

    /// Whether the job cannot be declared finished because of its senders (such as `new_task`): one is still sending,
    /// or the history stream that lists them is unreadable. While this is true, every check must read that stream
    /// again.
    pub(super) fn awaits_senders(&self) -> bool {
        self.has_senders || self.misses_senders_since.is_some()
    }

    pub(super) fn is_recovering(&self, now: Instant) -> bool {
        self.reconnected_at
            .is_some_and(|at| now < at + RECOVERY_TIME)
    }

    pub(super) fn is_confirmation_due(&self, now: Instant) -> bool {
        self.idle.as_ref().is_some_and(|idle| idle.until <= now)
    }

    /// Records that a quick check has found unfinished tasks. Also resets the time that has been waited for the tasks
    /// of a lost cluster node, because the node may come back unnoticed, receive some of these tasks, and be lost
    /// again.
    pub(super) fn record_tasks(&mut self) {
        self.idle = None;
        self.lost_since.clear();
        self.misses_senders_since = None;
    }

    pub(super) fn on_connection_lost(&mut self) {
        self.idle = None;
        self.is_disconnected = true;
    }

    /// Records that the broker has replied. If the connection had been lost, `now` becomes the time of the reconnect.
    pub(super) fn on_answer(&mut self, now: Instant) {
        if std::mem::take(&mut self.is_disconnected) {
            self.reconnected_at = Some(now);
        }
    }

    /// Applies the observation `seen`, which was made within `during`, and returns whether the job is finished.
    pub(super) fn handle(
        &mut self,
        during: &Range<Instant>,
        depth: Depth,
        seen: &Observation,
    ) -> JobState {
        let now = during.end;
        self.reconnected_at = self.reconnected_at.max(seen.reconnected_at);
        let hidden_until = self.track_hidden_tasks(seen, now);

        if self.suspects_tasks(seen) {
            self.idle = None;
            self.misses_senders_since = None;
            return JobState::Unfinished;
        }

        let counters = Counters::of(seen);
        let ongoing_idle = self.take_unbroken_idle(&counters);
        // Only a search can start an idle period.
        if ongoing_idle.is_none() && depth != Depth::Search {
            return JobState::NeedsSearch;
        }

        let settled_at = match ongoing_idle {
            Some(idle) => idle.settled_at_after(seen, &counters, now),
            None => now + settle_time(seen),
        };

        // The final search must begin after the job has settled, and after any hidden task would have reappeared.
        let final_search_at = match hidden_until {
            Some(hidden_until) => settled_at.max(hidden_until),
            None => settled_at,
        };
        self.idle = Some(Idle {
            counters,
            settled_at,
            until: final_search_at,
            had_no_consumers: seen.has_no_consumers,
        });

        let was_final_search = depth == Depth::Search && during.start >= final_search_at;
        if was_final_search {
            JobState::Finished
        } else {
            JobState::Settling {
                until: final_search_at,
            }
        }
    }

    /// Whether `seen` shows that tasks may remain, or has a blind spot that must be waited out.
    fn suspects_tasks(&self, seen: &Observation) -> bool {
        let waits_for_unknown = self.on_unknown == OnUnknown::KeepWaiting;
        (waits_for_unknown && seen.has_blind_spot()) || seen.may_have_tasks()
    }

    /// Removes the current idle period, and returns it unless `counters` show activity since the last observation.
    fn take_unbroken_idle(&mut self, counters: &Counters) -> Option<Idle> {
        let idle = self.idle.take()?;
        counters.is_unchanged_since(&idle.counters).then_some(idle)
    }

    /// Updates the timers of everything that can keep tasks invisible: a lost cluster node, a restarted broker, unseen
    /// senders and a recent reconnect. Returns the time by which all such tasks would have reappeared, or `None` if
    /// nothing hides tasks.
    fn track_hidden_tasks(&mut self, seen: &Observation, now: Instant) -> Option<Instant> {
        // With the management API, there is no need to wait for delayed tasks that a restarted broker holds back,
        // because the API counts them.
        let has_management_counts = seen.unacknowledged.is_some();
        let held_until = if self.on_unknown == OnUnknown::KeepWaiting && !has_management_counts {
            seen.held_until
        } else {
            None
        };

        let hidden_until = [
            self.lost_node_hides_until(seen.lost_node, now),
            held_until,
            self.senders_hidden_until(seen, now),
            self.reconnected_at.map(|at| at + RECOVERY_TIME),
        ];
        hidden_until.into_iter().flatten().max()
    }

    /// If the job's history stream is unreadable, so that active senders of tasks cannot be seen, returns the time
    /// before which the job must not count as finished. That is `SENDER_TIMEOUT` after the first failed read, the same
    /// wait as for a sender that has stopped reporting.
    fn senders_hidden_until(&mut self, seen: &Observation, now: Instant) -> Option<Instant> {
        self.has_senders = seen.has_senders;
        if !seen.misses_senders {
            self.misses_senders_since = None;
            return None;
        }

        let since = *self.misses_senders_since.get_or_insert(now);
        Some(since + SENDER_TIMEOUT)
    }

    /// Returns the time until which the lost cluster `node` may hide tasks, or `None` if no node is lost or hidden
    /// tasks are ignored.
    fn lost_node_hides_until(&mut self, node: Option<LostNode>, now: Instant) -> Option<Instant> {
        let (Some(node), OnUnknown::KeepWaiting) = (node, self.on_unknown) else {
            self.lost_since.clear();
            return None;
        };
        if !node.is_certain {
            // Keep extending the wait: the broker requeues the node's tasks a minute after the cluster declares the
            // node dead, which may not have happened yet.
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
