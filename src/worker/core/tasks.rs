//! The table of all tasks that a worker holds, from delivery to acknowledgement. Each is in one [`Stage`].
//!
//! The tasks of a stage stand in the order in which they entered it. A stage may have a time limit, so only its first
//! task needs a timer.

use super::Job;
use super::settle::Settlement;
use crate::amqp::AckToken;
use Stage::{
    Answering, Behind, Copying, Done, Duplicate, Publishing, Ready, Returned, Running, Slow, Stuck,
    Unstarted, Withdrawing,
};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Where a task stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// It waits for a slot.
    Ready,
    /// The same, but it came back: it may have killed its worker.
    Returned,
    /// It came back, and cannot be told from one that runs here.
    Duplicate,
    /// It has failed and can be moved nowhere. It waits here, or it would come back at once.
    Stuck,
    /// It was written ahead to a command that reads lines.
    Behind,
    Running,
    /// It has a slot, but its command could not be started.
    Unstarted,
    /// It has no outcome. A copy that counts its return, or goes to other workers, is being published.
    Copying,
    /// That copy is not wanted any more.
    Withdrawing,
    /// Its result waits for others, to be published with them.
    Answering,
    /// Its retry, dead letter or result is being published.
    Publishing,
    /// The same and it takes long: another task may have its place.
    Slow,
    /// Its acknowledgement waits for others.
    Done,
}

pub(super) const STARTABLE: &[Stage] = &[Returned, Ready];
pub(super) const POSTPONED: &[Stage] = &[Duplicate, Stuck];
pub(super) const WAITING: &[Stage] = &[Returned, Ready, Duplicate, Stuck];
/// The first task of each slot that is not free.
pub(super) const BUSY: &[Stage] = &[Running, Unstarted];
pub(super) const IN_SLOT: &[Stage] = &[Running, Unstarted, Behind];
pub(super) const COPIED: &[Stage] = &[Withdrawing, Copying];
pub(super) const SETTLING: &[Stage] = &[Slow, Publishing, Withdrawing, Copying, Answering];

/// How long a task stays in a stage at most. `Worker::expire` says what follows.
const LIMITS: [(Stage, Duration); 8] = [
    (Duplicate, Duration::from_secs(1)),
    (Stuck, Duration::from_secs(60)),
    // Other commands give back memory, processes and descriptors when they end.
    (Unstarted, Duration::from_millis(100)),
    // A broker that takes nothing for now must not keep sound tasks from being done.
    (Copying, Duration::from_secs(2)),
    (Withdrawing, Duration::from_secs(2)),
    // The first message to a new quorum queue takes two seconds.
    (Publishing, Duration::from_millis(250)),
    // With `new_task --wait` and `echo`, RabbitMQ 4.3.6 spends 0.9 ms of CPU time on a task without this wait, 0.42 ms
    // with 20 ms, 0.21 ms with 80 ms.
    (Answering, Duration::from_millis(80)),
    // With `true` the broker spends 35 µs on a task, at 5 ms 65 µs. A worker that is killed leaves this much work to be
    // done again.
    (Done, Duration::from_millis(20)),
];

/// A task in this worker.
#[derive(Debug)]
pub(super) struct Held {
    pub job: Job,
    /// What it is settled with. `None` once the connection is gone over which it came.
    pub token: Option<AckToken>,
    /// When it was delivered, and when it entered its stage.
    pub came: Instant,
    pub since: Instant,
    /// Since when its command cannot be started.
    pub unstarted: Option<Instant>,
    /// There may be a copy of it, which counts one more return.
    pub has_copy: bool,
    /// Its command was told to end, as it was cancelled.
    pub is_ended: bool,
    pub settlement: Settlement,
}

#[derive(Debug, Default)]
pub(super) struct Tasks {
    stages: [VecDeque<Held>; Done as usize + 1],
    /// How many tasks each slot holds.
    load: Vec<usize>,
}

impl Tasks {
    pub fn new(slots: usize) -> Self {
        let (stages, load) = (Default::default(), vec![0; slots]);
        Self { stages, load }
    }

    /// The only way into a stage.
    pub fn put(&mut self, stage: Stage, mut held: Held, now: Instant) {
        if let Some(slot) = held.job.slot.filter(|_| IN_SLOT.contains(&stage)) {
            self.load[slot] += 1;
        }
        // The broker does not mark a copy that counts returns.
        held.job.redelivered |= stage == Returned;
        held.since = now;
        self.stages[stage as usize].push_back(held);
    }

    /// The only way out of one: takes the task that `find` points at, in the first of `stages` that has it.
    fn take(
        &mut self,
        stages: &[Stage],
        find: impl Fn(&VecDeque<Held>) -> Option<usize>,
    ) -> Option<Held> {
        stages.iter().find_map(|stage| {
            let tasks = &mut self.stages[*stage as usize];
            let held = tasks.remove(find(tasks)?)?;
            if let Some(slot) = held.job.slot.filter(|_| IN_SLOT.contains(stage)) {
                self.load[slot] -= 1;
            }
            Some(held)
        })
    }

    pub fn take_first(&mut self, stages: &[Stage]) -> Option<Held> {
        self.take(stages, |_| Some(0))
    }

    /// Takes the first task in a slot.
    pub fn take_from_slot(&mut self, slot: usize) -> Option<Held> {
        let is_there = |held: &Held| held.job.slot == Some(slot);
        self.take(IN_SLOT, |tasks| tasks.iter().position(is_there))
    }

    /// Takes the task that waits for the message of this number. Within a stage the numbers ascend.
    pub fn take_by_message(&mut self, number: u64) -> Option<Held> {
        let compare = |held: &Held| held.settlement.number.cmp(&number);
        self.take(SETTLING, |tasks| tasks.binary_search_by(compare).ok())
    }

    pub fn take_all(&mut self, stages: &[Stage]) -> Vec<Held> {
        std::iter::from_fn(|| self.take_first(stages)).collect()
    }

    pub fn iter(&self, stages: &'static [Stage]) -> impl Iterator<Item = &Held> {
        stages.iter().flat_map(|at| &self.stages[*at as usize])
    }

    /// The tasks that may be delivered once more while they are here: all but the first stage and the last.
    pub fn under_way(&mut self) -> impl Iterator<Item = &mut Held> {
        let stages = Returned as usize..Done as usize;
        self.stages[stages].iter_mut().flatten()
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

    /// The first slot with the fewest tasks, and how many it holds.
    pub fn emptiest_slot(&self) -> (usize, usize) {
        let slots = self.load.iter().copied().enumerate();
        slots.min_by_key(|(_, load)| *load).unwrap_or_default()
    }

    /// When the time of the first task is up, for each stage with a limit.
    pub fn deadlines(&self) -> impl Iterator<Item = (Stage, Instant)> {
        LIMITS.iter().filter_map(|&(stage, limit)| {
            Some((stage, self.stages[stage as usize].front()?.since + limit))
        })
    }
}
