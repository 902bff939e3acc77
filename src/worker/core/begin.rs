//! Which task begins next, and in which slot. Tasks that users have cancelled are acknowledged instead, and ended where
//! they run.

use super::consumer::Phase;
use super::messages::AttemptReport;
use super::tasks::{BUSY, COPIED, Held, STARTABLE, Stage};
use super::{Ack, Action, CannotRun, Disposition, Job, Outcome, Step, Worker};
use crate::queues::Cancellation;
use std::time::Duration;

/// How many tasks are written ahead to a command that reads lines. More would save little, and all of them would wait
/// for one that takes long.
const LINES_AHEAD: usize = 16;

/// How long the command's file may be busy or absent, as while it is replaced.
const REPLACED: Duration = Duration::from_secs(5);

impl Worker {
    /// Begins tasks while there are any and slots are free.
    pub(super) fn begin_tasks(&mut self) {
        while self.may_begin() > 0 {
            let (slot, load) = self.tasks.emptiest_slot();
            // One that came back may kill this worker, too. Each task whose return is being counted would then exist twice.
            let is_counting = self.tasks.has(COPIED);
            let from = if is_counting {
                &[Stage::Ready]
            } else {
                STARTABLE
            };
            let next = (load <= self.lines_ahead()).then(|| self.tasks.take_first(from));
            let Some(mut held) = next.flatten() else {
                return;
            };
            if self.cancelled.has(&held.job.task) {
                self.cancel(held);
                continue;
            }
            self.tally.begun += 1;
            held.job.slot = Some(slot);
            let job = held.job.clone();
            if load == 0 {
                self.runs(held);
                self.act(Action::Start(slot, job));
            } else {
                self.put(Stage::Behind, held);
                self.act(Action::WriteAhead(slot, job));
            }
        }
    }

    /// How many more tasks may begin, as slots get free.
    pub(super) fn may_begin(&self) -> usize {
        let is_open = !self.is_paused && self.stop.lets_begin();
        let most = if is_open { self.max_tasks() } else { 0 };
        most.saturating_sub(self.tally.begun)
    }

    /// How many tasks may stand behind one that runs: none where they would wait for long.
    fn lines_ahead(&self) -> usize {
        let is_sound = || self.tasks.iter(BUSY).all(|held| held.unstarted.is_none());
        let is_ahead = self.settings.reads_lines && !self.ahead.has_long_run && is_sound();
        let held = if is_ahead { self.ahead.wanted } else { 0 };
        LINES_AHEAD.min(held / self.settings.slots)
    }

    /// The tasks that slots may begin by themselves, in this order, until this worker is told of anything else.
    pub fn next_tasks(&self) -> impl Iterator<Item = &Job> {
        let is_certain = self.consumer.phase == Phase::Consuming
            && self.settings.ack == Ack::After
            && !self.settings.reads_lines
            && self.is_full()
            && self.waiting() == self.tasks.count(&[Stage::Ready]);
        let next = self.tasks.iter(&[Stage::Ready]).map(|held| &held.job);
        let next = next.take(if is_certain { self.may_begin() } else { 0 });
        next.take_while(|job| !self.cancelled.has(&job.task))
    }

    /// The first task in a slot has ended. The one behind it runs from now on.
    pub(super) fn slot_ended(&mut self, slot: usize, outcome: Outcome) {
        if let Some(held) = self.tasks.take_from_slot(slot) {
            self.ended(held, outcome);
        }
        if let Some(behind) = self.tasks.take_from_slot(slot) {
            self.runs(behind);
        }
    }

    /// The same where the slot has begun the first of [`Self::next_tasks`].
    pub(super) fn went_on(&mut self, slot: usize, outcome: Outcome) {
        self.slot_ended(slot, outcome);
        if let Some(mut next) = self.tasks.take_first(&[Stage::Ready]) {
            self.tally.begun += 1;
            next.job.slot = Some(slot);
            self.runs(next);
        }
    }

    /// The turn of a task in its slot has come.
    pub(super) fn runs(&mut self, mut held: Held) {
        self.stop.task_begins(self.now);
        self.tell(&held, Step::Received);
        held.unstarted = None;
        self.put(Stage::Running, held);
    }

    /// A command could not be started. Its task keeps the slot, unless the worker stops.
    pub(super) fn not_started(&mut self, slot: usize, why: CannotRun) {
        let is_news = self.tasks.iter(BUSY).all(|held| held.unstarted.is_none());
        let Some(mut held) = self.tasks.take_from_slot(slot) else {
            return;
        };
        let may_be_back = self.now < *held.unstarted.get_or_insert(self.now) + REPLACED;
        self.put(Stage::Unstarted, held);
        let why = match why {
            CannotRun::ForNow(why) => format!("cannot start a command for now: {why}"),
            CannotRun::Missing(fault) if may_be_back => fault.to_string(),
            CannotRun::Missing(fault) | CannotRun::Ever(fault) => {
                self.stop.begins_until = None;
                return self.fail(fault);
            }
        };
        if is_news && !self.is_stopping() {
            self.warn(format!("{why}; its task is waiting, retrying"));
        }
    }

    /// Tries again to start the command for a task.
    pub(super) fn start_again(&mut self, held: Held) {
        let slot = held.job.slot.unwrap_or_default();
        if self.cancelled.has(&held.job.task) {
            self.tally.begun -= 1;
            self.cancel(held);
            return self.clear_slot(slot);
        }
        self.act(Action::Start(slot, held.job.clone()));
        self.put(Stage::Running, held);
    }

    /// Users have cancelled tasks. Those that run are ended, once.
    pub(super) fn heard_of_cancelled(&mut self, cancellation: Cancellation) {
        self.cancelled.add(cancellation);
        for held in self.tasks.running() {
            if !held.is_ended && self.cancelled.has(&held.job.task) {
                held.is_ended = true;
                let end = |slot| Action::TerminateTask(slot, held.job.task.clone());
                self.actions.extend(held.job.slot.map(end));
            }
        }
    }

    /// A task is not done, or not again, as it was cancelled.
    pub(super) fn cancel(&mut self, held: Held) {
        self.tell(&held, Step::Cancelled);
        let account = AttemptReport::not_run("a user has cancelled it".to_owned());
        self.settle(held, Disposition::Cancel, account);
    }
}
