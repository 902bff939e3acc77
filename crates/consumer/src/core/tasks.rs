//! The table of all tasks that a worker holds, from delivery to acknowledgement.
//!
//! Each task is in one [`Stage`], and each stage is a FIFO queue. All tasks of a stage have the same timeout, so
//! only the first task needs a timer.

use super::settlement::Settlement;
use Stage::{
    AckPending, Copying, Duplicate, Publishing, PublishingSlowly, Ready, Redelivered,
    ResultPending, Returning, Running, Stuck, Unstarted, Withdrawing,
};
use std::collections::VecDeque;
use std::time::{Duration, Instant};
use strum::{EnumCount, VariantArray};
use wq_amqp::AckToken;
use wq_slots::{DeliveredTask, FilesId};

/// The state of a task inside the worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumCount, VariantArray)]
pub(super) enum Stage {
    /// The task waits for a free slot.
    Ready,
    /// The task was redelivered, and waits for a free slot. It may have killed its previous worker.
    Redelivered,
    /// The task was redelivered and looks the same as a task that is still running here, so it is postponed.
    Duplicate,
    /// The task has failed, but the broker refuses to store it as a dead letter. The worker keeps the task for a while
    /// instead of requeueing it, because a requeued task would be redelivered at once.
    Stuck,
    Running,
    /// The task has a slot, but its command could not be started. The start is tried again shortly.
    Unstarted,
    /// Under `--transfer`, the task's command has ended, and its output is on its way to the user's machine.
    Returning,
    /// The worker is publishing a copy that will replace the task in the queue. The copy either records a redelivery in
    /// a header, or makes the task available to other workers.
    Copying,
    /// Publishing a copy of the task took too long, and the publisher has been asked to drop the copy.
    Withdrawing,
    /// The task's result waits to be published in a batch with other results.
    ResultPending,
    /// The task's retry, dead letter or result is being published.
    Publishing,
    /// Publishing the task's retry, dead letter or result is taking long. The worker may meanwhile accept another
    /// delivery in this task's place, beyond its prefetch count.
    PublishingSlowly,
    /// The task's acknowledgement waits to be sent in a batch with other acknowledgements.
    AckPending,
}

pub(super) const STARTABLE: &[Stage] = &[Redelivered, Ready];
pub(super) const POSTPONED: &[Stage] = &[Duplicate, Stuck];
pub(super) const WAITING: &[Stage] = &[Redelivered, Ready, Duplicate, Stuck];
pub(super) const IN_SLOT: &[Stage] = &[Running, Unstarted];
pub(super) const STARTED: &[Stage] = &[Running, Unstarted, Returning];
pub(super) const COPYING: &[Stage] = &[Withdrawing, Copying];
pub(super) const SETTLING: &[Stage] = &[
    PublishingSlowly,
    Publishing,
    Withdrawing,
    Copying,
    ResultPending,
];

/// The longest time that a task stays in each stage. `Worker::expire` decides what happens to the task then.
const TIMEOUTS: [(Stage, Duration); 8] = [
    (Duplicate, Duration::from_secs(1)),
    (Stuck, Duration::from_secs(60)),
    // A failed start is tried again soon, because other commands free memory, processes and descriptors when they exit.
    (Unstarted, Duration::from_millis(100)),
    // The worker soon gives up publishing a copy of a task, so that tasks still run if the broker blocks publishers.
    (Copying, Duration::from_secs(2)),
    (Withdrawing, Duration::from_secs(2)),
    // A task whose message is still unconfirmed after this time stops counting towards the prefetch, so that no slot
    // stays idle. Such delays do occur: the first message to a new quorum queue takes over a second.
    (Publishing, Duration::from_millis(250)),
    // Results are batched to save the broker's CPU time. With `new_task --wait` and `echo`, RabbitMQ 4.3.6 spends 0.9
    // ms per task without batching, 0.42 ms with batches of 20 ms, and 0.21 ms with batches of 80 ms.
    (ResultPending, Duration::from_millis(80)),
    // Acknowledgements are batched for 20 ms to save the broker's CPU time: with the command `true` it spends 35 µs per
    // task, against 65 µs with 5 ms. The price is that up to 20 ms of finished work is repeated if the worker is
    // killed.
    (AckPending, Duration::from_millis(20)),
];

/// A task that the worker holds, with its delivery and its progress.
#[derive(Debug)]
pub(super) struct Held {
    pub job: DeliveredTask,
    /// The token that acknowledges the delivery; `None` once the connection that delivered the task is lost.
    pub token: Option<AckToken>,
    pub delivered_at: Instant,
    /// When the task entered its current `Stage`.
    pub since: Instant,
    /// When the first try to start the task's command failed; `None` if no try has failed.
    pub unstarted_since: Option<Instant>,
    /// Under `--transfer`, for how long the task's command has run, once it has ended.
    pub ran_for: Option<Duration>,
    /// Whether a copy of the task may be in the queue, because the worker published one but got no confirm.
    pub has_copy: bool,
    /// Whether the task was cancelled while it was running, and its command was signalled.
    pub is_terminated: bool,
    /// Whether the open circuit breaker runs this task as a trial, to test whether the host works.
    pub is_probe: bool,
    /// Whether the worker has decided to run the task itself, instead of leaving it for another worker or a later time.
    pub is_placed: bool,
    /// Whether the task must be the only task in the worker. This is set once the task has used half of its allowed
    /// redeliveries, which suggests that it kills the workers that run it.
    pub runs_alone: bool,
    pub settlement: Settlement,
}

impl Held {
    pub(super) fn new(job: DeliveredTask, token: AckToken, now: Instant) -> Self {
        Self {
            job,
            token: Some(token),
            delivered_at: now,
            since: now,
            unstarted_since: None,
            ran_for: None,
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
    /// The extra time that the worker allows for publishing its first message, for which it must connect to the broker.
    first_message_time: Duration,
}

impl Tasks {
    /// Sets the estimate of how long publishing the worker's first message takes: three times the `time` needed to open
    /// a connection, because the publisher must connect, declare a queue and publish.
    pub(super) fn set_connect_time(&mut self, time: Duration) {
        self.first_message_time = 3 * time;
    }

    pub(super) fn first_message_time(&self) -> Duration {
        self.first_message_time
    }

    /// Appends a task to the queue of the tasks that are in `stage`.
    pub(super) fn put(&mut self, stage: Stage, mut held: Held, now: Instant) {
        if let Some(slot) = held.job.slot.filter(|_| IN_SLOT.contains(&stage)) {
            if slot >= self.occupied.len() {
                self.occupied.resize(slot + 1, false);
            }
            self.occupied[slot] = true;
        }

        // A task that waits again, or for something else, must fetch its files anew.
        if !STARTED.contains(&stage) {
            held.job.files = None;
            held.ran_for = None;
        }

        // The `redelivered` flag is set here because the broker may not have set it. A worker counts a redelivery by
        // publishing a copy of the task, and the broker treats that copy as a new message.
        held.job.redelivered |= stage == Redelivered;
        held.since = now;
        self.stages[stage as usize].push_back(held);
    }

    /// Puts a task back at the front of the tasks that wait for a slot, so that it starts next.
    pub(super) fn put_back(&mut self, held: Held) {
        self.stages[Redelivered as usize].push_front(held);
    }

    /// Removes and returns the first task that `find` selects. `find` is called with the tasks of each of `stages` in
    /// turn, and returns the index of the task to remove, if any.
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

    pub(super) fn take_first(&mut self, stages: &[Stage]) -> Option<Held> {
        self.take(stages, |_| Some(0))
    }

    pub(super) fn take_from_slot(&mut self, slot: usize) -> Option<Held> {
        let is_in_slot = |held: &Held| held.job.slot == Some(slot);
        self.take(IN_SLOT, |tasks| tasks.iter().position(is_in_slot))
    }

    pub(super) fn take_with_files(&mut self, stages: &[Stage], files: FilesId) -> Option<Held> {
        self.take(stages, |tasks| {
            tasks.iter().position(|held| held.job.files == Some(files))
        })
    }

    /// Sorts the tasks within each of `stages`, and keeps the order of equal ones.
    pub(super) fn sort<K: Ord>(&mut self, stages: &[Stage], key: impl Fn(&Held) -> K) {
        for stage in stages {
            self.stages[*stage as usize]
                .make_contiguous()
                .sort_by_key(&key);
        }
    }

    /// Removes and returns the task that waits for the confirm of the message with this `number`. A binary search works
    /// because the tasks of each stage are sorted by message number.
    pub(super) fn take_by_message(&mut self, number: u64) -> Option<Held> {
        let compare = |held: &Held| held.settlement.number.cmp(&number);
        self.take(SETTLING, |tasks| tasks.binary_search_by(compare).ok())
    }

    pub(super) fn take_all(&mut self, stages: &[Stage]) -> Vec<Held> {
        std::iter::from_fn(|| self.take_first(stages)).collect()
    }

    pub(super) fn iter(&self, stages: &'static [Stage]) -> impl Iterator<Item = &Held> {
        stages
            .iter()
            .flat_map(|stage| &self.stages[*stage as usize])
    }

    /// Returns the tasks that wait for a slot, in the order of [`STARTABLE`].
    pub(super) fn startable_mut(&mut self) -> impl Iterator<Item = &mut Held> {
        let (ready, later) = self.stages.split_at_mut(Redelivered as usize);
        later[0].iter_mut().chain(&mut ready[Ready as usize])
    }

    pub(super) fn first(&self, stages: &'static [Stage]) -> Option<&Held> {
        self.iter(stages).next()
    }

    pub(super) fn first_mut(&mut self, stages: &[Stage]) -> Option<&mut Held> {
        let stage = stages.iter().find(|stage| self.has(&[**stage]))?;
        self.stages[*stage as usize].front_mut()
    }

    /// Returns the tasks in all stages except `Ready` and `AckPending`. These are the tasks that a new delivery is
    /// compared with, to detect a duplicate.
    pub(super) fn in_progress(&mut self) -> impl Iterator<Item = &mut Held> {
        Stage::VARIANTS
            .iter()
            .zip(&mut self.stages)
            .filter(|(stage, _)| !matches!(stage, Ready | AckPending))
            .flat_map(|(_, tasks)| tasks)
    }

    pub(super) fn running(&mut self) -> impl Iterator<Item = &mut Held> {
        self.stages[Running as usize].iter_mut()
    }

    pub(super) fn count(&self, stages: &[Stage]) -> usize {
        let count = |stage: &Stage| self.stages[*stage as usize].len();
        stages.iter().map(count).sum()
    }

    pub(super) fn has(&self, stages: &[Stage]) -> bool {
        self.count(stages) > 0
    }

    /// Returns the lowest slot number without a task.
    pub(super) fn free_slot(&self) -> usize {
        let free = self.occupied.iter().position(|occupied| !occupied);
        free.unwrap_or(self.occupied.len())
    }

    pub(super) fn occupies(&self, slot: usize) -> bool {
        self.occupied.get(slot) == Some(&true)
    }

    /// Whether a task runs outside the first `slots` slots, as after lowering the concurrency.
    pub(super) fn occupies_beyond(&self, slots: usize) -> bool {
        self.occupied.iter().skip(slots).any(|occupied| *occupied)
    }

    /// Returns when the first task of each stage times out, for the stages that have a timeout.
    pub(super) fn deadlines(&self) -> impl Iterator<Item = (Stage, Instant)> {
        TIMEOUTS.iter().filter_map(|&(stage, timeout)| {
            let deadline = self.stages[stage as usize].front()?.since + timeout;
            Some(match stage {
                Copying => (stage, deadline + self.first_message_time),
                _ => (stage, deadline),
            })
        })
    }
}
