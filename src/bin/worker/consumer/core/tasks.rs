//! The table of all tasks that a worker holds, from delivery to acknowledgement.
//!
//! Each task is in one [`Stage`], and each stage is a FIFO queue. All tasks of a stage have the same timeout, so
//! only the first task needs a timer.

use super::delivered_task::DeliveredTask;
use super::settlement::Settlement;
use Stage::{
    AckPending, Copying, Duplicate, Publishing, PublishingSlowly, Ready, Redelivered,
    ResultPending, Running, Stuck, Unstarted, Withdrawing,
};
use std::collections::VecDeque;
use std::time::{Duration, Instant};
use strum::{EnumCount, VariantArray};
use work_queue::amqp::AckToken;

/// The state of a task inside the worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumCount, VariantArray)]
pub(super) enum Stage {
    /// Waiting for a slot.
    Ready,
    /// Waiting for a slot after a redelivery. The task may have killed its previous worker.
    Redelivered,
    /// Redelivered, and indistinguishable from a task that is still running here.
    Duplicate,
    /// Failed, but the broker refuses its dead letter. Requeueing would redeliver it at once.
    Stuck,
    Running,
    /// Assigned to a slot whose command could not be started.
    Unstarted,
    /// A copy that stands for the same attempt is being published.
    Copying,
    /// Publishing the copy took too long, and it is being withdrawn.
    Withdrawing,
    /// The result waits to be published in a batch.
    ResultPending,
    /// The retry, dead letter or result is being published.
    Publishing,
    /// Publishing takes so long that the task no longer counts towards the prefetch.
    PublishingSlowly,
    /// The acknowledgement waits to be sent in a batch.
    AckPending,
}

pub(super) const STARTABLE: &[Stage] = &[Redelivered, Ready];
pub(super) const POSTPONED: &[Stage] = &[Duplicate, Stuck];
pub(super) const WAITING: &[Stage] = &[Redelivered, Ready, Duplicate, Stuck];
pub(super) const IN_SLOT: &[Stage] = &[Running, Unstarted];
pub(super) const COPYING: &[Stage] = &[Withdrawing, Copying];
pub(super) const SETTLING: &[Stage] = &[
    PublishingSlowly,
    Publishing,
    Withdrawing,
    Copying,
    ResultPending,
];

/// The longest time in each stage. `Worker::expire` decides what follows.
const TIMEOUTS: [(Stage, Duration); 8] = [
    (Duplicate, Duration::from_secs(1)),
    (Stuck, Duration::from_secs(60)),
    // Other commands free memory, processes and descriptors when they exit.
    (Unstarted, Duration::from_millis(100)),
    // A broker that blocks publishers must not keep healthy tasks from running.
    (Copying, Duration::from_secs(2)),
    (Withdrawing, Duration::from_secs(2)),
    // The first message to a new quorum queue takes over a second.
    (Publishing, Duration::from_millis(250)),
    // With `new_task --wait` and `echo`, RabbitMQ 4.3.6 spends 0.9 ms of CPU time per task without
    // batching, 0.42 ms with batches of 20 ms, and 0.21 ms with batches of 80 ms.
    (ResultPending, Duration::from_millis(80)),
    // With `true` the broker spends 35 µs per task, against 65 µs with batches of 5 ms. A killed
    // worker leaves this much finished work to be repeated.
    (AckPending, Duration::from_millis(20)),
];

/// A task that the worker holds, with its delivery and its progress.
#[derive(Debug)]
pub(super) struct Held {
    pub job: DeliveredTask,
    /// The token that acknowledges the delivery; `None` once the connection that delivered the task is lost.
    pub token: Option<AckToken>,
    pub delivered_at: Instant,
    /// When the task entered its stage.
    pub since: Instant,
    /// When starting the command first failed.
    pub unstarted_since: Option<Instant>,
    /// An unconfirmed copy of the task may be in the queue.
    pub has_copy: bool,
    /// The task was cancelled while running, and its command was signalled.
    pub is_terminated: bool,
    /// The circuit breaker runs this task to test the host.
    pub is_probe: bool,
    /// The task is to run here, and is not deferred.
    pub is_placed: bool,
    /// The task must run alone, because it has used half of its redeliveries and may be killing its workers.
    pub runs_alone: bool,
    pub settlement: Settlement,
}

impl Held {
    pub fn new(job: DeliveredTask, token: AckToken, now: Instant) -> Self {
        Self {
            job,
            token: Some(token),
            delivered_at: now,
            since: now,
            unstarted_since: None,
            has_copy: false,
            is_terminated: false,
            is_probe: false,
            is_placed: false,
            runs_alone: false,
            settlement: Settlement::default(),
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Tasks {
    stages: [VecDeque<Held>; Stage::COUNT],
    /// Whether each slot has a task. Grows as slots are first used.
    occupied: Vec<bool>,
    /// The extra time that the publisher's first message needs because of the distance to the broker.
    first_message_time: Duration,
}

impl Tasks {
    /// Estimates the extra time of the first message from the `time` that opening a connection takes. For that
    /// message the publisher must connect, declare and publish.
    pub fn set_connect_time(&mut self, time: Duration) {
        self.first_message_time = 3 * time;
    }

    pub fn first_message_time(&self) -> Duration {
        self.first_message_time
    }

    /// Appends a task to a stage.
    pub fn put(&mut self, stage: Stage, mut held: Held, now: Instant) {
        if let Some(slot) = held.job.slot.filter(|_| IN_SLOT.contains(&stage)) {
            if slot >= self.occupied.len() {
                self.occupied.resize(slot + 1, false);
            }
            self.occupied[slot] = true;
        }
        // The broker does not flag the copy that counts a redelivery.
        held.job.redelivered |= stage == Redelivered;
        held.since = now;
        self.stages[stage as usize].push_back(held);
    }

    /// Puts a task back at the front of the startable tasks, from where it was taken.
    pub fn put_back(&mut self, held: Held) {
        self.stages[Redelivered as usize].push_front(held);
    }

    /// Removes the task at the position that `find` returns, from the first of `stages` in which `find` succeeds.
    fn take(
        &mut self,
        stages: &[Stage],
        find: impl Fn(&VecDeque<Held>) -> Option<usize>,
    ) -> Option<Held> {
        stages.iter().find_map(|stage| {
            let tasks = &mut self.stages[*stage as usize];
            let held = tasks.remove(find(tasks)?)?;
            if let Some(slot) = held.job.slot.filter(|_| IN_SLOT.contains(stage)) {
                self.occupied[slot] = false;
            }
            Some(held)
        })
    }

    pub fn take_first(&mut self, stages: &[Stage]) -> Option<Held> {
        self.take(stages, |_| Some(0))
    }

    pub fn take_from_slot(&mut self, slot: usize) -> Option<Held> {
        let is_in_slot = |held: &Held| held.job.slot == Some(slot);
        self.take(IN_SLOT, |tasks| tasks.iter().position(is_in_slot))
    }

    /// Removes the task that waits for this message. Message numbers ascend within a stage.
    pub fn take_by_message(&mut self, number: u64) -> Option<Held> {
        let compare = |held: &Held| held.settlement.number.cmp(&number);
        self.take(SETTLING, |tasks| tasks.binary_search_by(compare).ok())
    }

    pub fn take_all(&mut self, stages: &[Stage]) -> Vec<Held> {
        std::iter::from_fn(|| self.take_first(stages)).collect()
    }

    pub fn iter(&self, stages: &'static [Stage]) -> impl Iterator<Item = &Held> {
        stages
            .iter()
            .flat_map(|stage| &self.stages[*stage as usize])
    }

    pub fn first(&self, stages: &'static [Stage]) -> Option<&Held> {
        self.iter(stages).next()
    }

    pub fn first_mut(&mut self, stages: &[Stage]) -> Option<&mut Held> {
        let stage = stages.iter().find(|stage| self.has(&[**stage]))?;
        self.stages[*stage as usize].front_mut()
    }

    /// Returns the tasks that a redelivery may duplicate.
    pub fn in_progress(&mut self) -> impl Iterator<Item = &mut Held> {
        Stage::VARIANTS
            .iter()
            .zip(&mut self.stages)
            .filter(|(stage, _)| !matches!(stage, Ready | AckPending))
            .flat_map(|(_, tasks)| tasks)
    }

    pub fn running(&mut self) -> impl Iterator<Item = &mut Held> {
        self.stages[Running as usize].iter_mut()
    }

    pub fn count(&self, stages: &[Stage]) -> usize {
        let count = |stage: &Stage| self.stages[*stage as usize].len();
        stages.iter().map(count).sum()
    }

    pub fn has(&self, stages: &[Stage]) -> bool {
        self.count(stages) > 0
    }

    /// Returns the lowest slot number without a task.
    pub fn free_slot(&self) -> usize {
        let free = self.occupied.iter().position(|occupied| !occupied);
        free.unwrap_or(self.occupied.len())
    }

    pub fn occupies(&self, slot: usize) -> bool {
        self.occupied.get(slot) == Some(&true)
    }

    /// Whether a task runs outside the first `slots` slots, as after lowering the concurrency.
    pub fn occupies_beyond(&self, slots: usize) -> bool {
        self.occupied.iter().skip(slots).any(|occupied| *occupied)
    }

    /// Returns the next timeout of each stage.
    pub fn deadlines(&self) -> impl Iterator<Item = (Stage, Instant)> {
        TIMEOUTS.iter().filter_map(|&(stage, timeout)| {
            let deadline = self.stages[stage as usize].front()?.since + timeout;
            Some(match stage {
                Copying => (stage, deadline + self.first_message_time),
                _ => (stage, deadline),
            })
        })
    }
}
