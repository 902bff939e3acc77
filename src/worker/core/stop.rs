//! The worker stops, why and how: no new tasks, those that have not begun go back, those that run finish, or are ended by
//! further signals, or after `--grace` and `--kill-after`.

use super::consumer::Phase;
use super::tasks::{BUSY, Held, IN_SLOT, POSTPONED, SETTLING, Stage, WAITING};
use super::{Ack, Action, Event, StopSignal, Worker};
use crate::base::{Fault, Kind, counted};
use std::time::{Duration, Instant};

/// How long a worker that has nothing else to do waits for retries and dead letters to be taken.
/// Their tasks are not acknowledged before, so nothing is lost when the wait ends.
const SETTLING_LIMIT: Duration = Duration::from_secs(10);

/// How long after the signal a worker may begin what it had taken ahead: mostly 40 ms of work, but a long
/// task may run before it. `docker stop` kills after ten seconds.
const WAITS: Duration = Duration::from_secs(5);

/// How long it may begin such tasks once one has begun, which shows that a slot is free.
const WORKS_OFF: Duration = Duration::from_secs(1);

/// A killed process ends within milliseconds, unless it hangs in the kernel.
const AFTER_KILL: Duration = Duration::from_secs(2);

/// What was done to running commands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Force {
    /// Nothing: they finish.
    #[default]
    No,
    /// They were told to end.
    Term,
    /// They were killed.
    Kill,
    /// They were left alone, as they do not end.
    Left,
}

/// Why a worker stops. The names are those in the event `stopped`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Reason {
    /// The first signal.
    Signal,
    /// A second signal, or the end of `--grace`: what ran was ended.
    Interrupted,
    /// `--max-tasks` were done.
    MaxTasks,
    /// `--exit-when-empty`, and the queue is empty.
    Empty,
    /// `--idle-timeout` has passed.
    Idle,
    /// It cannot go on.
    Failed,
}

/// How a worker has stopped.
#[derive(Clone, Debug)]
pub struct End {
    /// Why.
    pub reason: Reason,
    /// What was wrong, if anything was.
    pub fault: Option<Fault>,
}

/// The stop that is under way.
#[derive(Debug, Default)]
pub(super) struct Stop {
    pub reason: Option<Reason>,
    /// The first thing that was wrong, also while it stops.
    fault: Option<Fault>,
    /// Why the connection was lost on the way.
    pub(super) lost: Option<Fault>,
    /// Stdout cannot be written any more.
    pub(super) has_lost_output: bool,
    pub(super) signals: u32,
    force: Force,
    /// When the next step is taken against running commands.
    forces_at: Option<Instant>,
    /// Until when what was taken ahead may begin.
    pub(super) begins_until: Option<Instant>,
    /// When no message is waited for any longer.
    settled_by: Option<Instant>,
}

impl Stop {
    pub fn lets_begin(&self) -> bool {
        self.reason.is_none() || self.begins_until.is_some()
    }

    /// What the task comes to is waited for like any other.
    pub fn task_begins(&mut self, now: Instant) {
        self.settled_by = None;
        self.begins_until = self.begins_until.map(|until| until.min(now + WORKS_OFF));
    }

    /// Whether what runs is being ended.
    pub fn is_forced(&self) -> bool {
        self.force != Force::No
    }

    /// Whether it stops in good order: nothing is wrong but the command, and there is time for messages.
    fn is_planned(&self) -> bool {
        let is_sound = |fault: &Fault| fault.kind == Kind::SetUp;
        self.reason.is_some() && self.fault.as_ref().is_none_or(is_sound) && self.signals < 2
    }

    pub fn deadlines(&self) -> [Option<Instant>; 3] {
        [self.forces_at, self.settled_by, self.begins_until]
    }
}

impl Worker {
    /// Begins to stop, unless that has begun.
    pub(super) fn stop(&mut self, reason: Reason) {
        if self.is_stopping() {
            return;
        }
        self.stop.reason = Some(reason);
        if reason == Reason::Empty && self.tasks.has(POSTPONED) {
            let tasks = counted(self.tasks.count(POSTPONED) as u64, "failed task");
            let text = format!("{tasks} could not be moved; left in the queue");
            self.stop.fault = Some(Fault::new(Kind::NotTaken, text));
        }
        // With `--ack never` they come back in any case.
        let may_begin = reason == Reason::Signal && self.settings.ack != Ack::Never;
        self.stop.begins_until = may_begin.then(|| self.now + WAITS);
        if !self.stop.is_forced() {
            self.stop.forces_at = self.settings.ending.grace.map(|grace| self.now + grace);
        }
        if self.is_connected() && (self.running() > 0 || self.consumer.phase != Phase::Stopped) {
            self.report(Event::Draining(self.running()));
        }
        self.send_results();
        // Before anything is acknowledged or goes back: the broker would fill its place.
        self.cancel_consumer();
    }

    /// Begins to stop since the worker cannot go on.
    pub(super) fn fail(&mut self, fault: Fault) {
        self.stop.fault.get_or_insert(fault);
        self.stop(Reason::Failed);
    }

    /// The first signal begins to stop, the second one ends what runs, the third one kills it.
    pub(super) fn signalled(&mut self) {
        self.stop.signals += 1;
        match self.stop.force {
            Force::No if self.stop.signals == 1 => {
                let again = "Ctrl+C again returns";
                self.report(Event::Note(match self.running() {
                    0 => "stopping".to_owned(),
                    1 => format!("stopping after 1 running task; {again} it to the queue"),
                    n => format!("stopping after {n} running tasks; {again} them to the queue"),
                }));
                self.stop(Reason::Signal);
            }
            Force::No | Force::Term => self.force(),
            Force::Kill | Force::Left => {}
        }
    }

    /// Stdout cannot be written any more. A task is acknowledged only once its outcome was written, so
    /// running commands would work for nothing. Tasks that wait for a message were written about before.
    pub(super) fn output_lost(&mut self, fault: Fault) {
        (self.stop.has_lost_output, self.stop.begins_until) = (true, None);
        // Who stops `worker … | tee log` by Ctrl+C stops both.
        if !self.is_told_to_stop() {
            // Which of these tasks were written about is not known.
            let mut untold = self.tasks.take_all(&[Stage::Done]).len();
            for action in std::mem::take(&mut self.actions) {
                match action {
                    Action::Acknowledge(tokens) => untold += tokens.len(),
                    other => self.act(other),
                }
            }
            self.not_acknowledged(untold);
            // Without acknowledgements nobody else would run it.
            if self.settings.ack != Ack::Auto && !self.stop.is_forced() {
                if self.running() > 0 {
                    self.report(Event::Note("stdout cannot be written any more".to_owned()));
                }
                self.force();
            }
        }
        self.fail(fault);
    }

    /// Acknowledgements could not be sent, as the connection is gone, or must not be, as the output is.
    pub(super) fn not_acknowledged(&mut self, count: usize) {
        if count > 0 {
            self.tally.unacknowledged += count as u64;
            let tasks = counted(count as u64, "finished task");
            self.warn(tasks + " could not be acknowledged; the broker will deliver them again");
        }
    }

    /// What follows from the time and from what has ended, while it stops.
    pub(super) fn step_stop(&mut self) {
        self.clear_slots(&[Stage::Unstarted]);
        self.stop.begins_until.take_if(|at| *at <= self.now);
        if self.stop.forces_at.is_some_and(|at| at <= self.now) {
            if !self.stop.is_forced() && self.running() > 0 {
                self.warn("the grace is over".to_owned());
            }
            self.force();
        }
        self.expire();
        self.send_results();
        // What was taken ahead begins, for a while. The rest goes back once no more comes.
        self.begin_tasks();
        if self.may_begin() == 0 && self.consumer.phase == Phase::Stopped {
            if self.may_count() && self.stop.is_planned() {
                self.hand_on_waiting();
            }
            self.return_waiting();
        }
        self.send_acks();
        // A broker that does not answer is not waited for when all else is over.
        let has_stopped = self.stop.force == Force::Left
            || matches!(self.consumer.phase, Phase::Stopped | Phase::Disconnected);
        if has_stopped && self.running() == 0 && !self.waits_for_messages() {
            self.end();
        }
    }

    /// The next step against what runs. A task goes back when its command has ended, so that it does not run twice at once.
    fn force(&mut self) {
        let kill_after = self.settings.ending.kill_after;
        let (force, time) = match self.stop.force {
            Force::No => (Force::Term, Some(kill_after.unwrap_or_default())),
            Force::Term => (Force::Kill, Some(AFTER_KILL)),
            Force::Kill | Force::Left => (Force::Left, None),
        };
        (self.stop.force, self.stop.begins_until) = (force, None);
        self.stop.forces_at = time.map(|time| self.now + time);
        if force == Force::Kill {
            return self.act(Action::Signal(StopSignal::Kill));
        }
        if self.running() == 0 {
            return;
        }
        let tasks = counted(self.tasks.count(IN_SLOT) as u64, "unfinished task");
        let ending = "ending the commands; Ctrl+C again kills them at once, otherwise in";
        self.report(Event::Note(match (force, kill_after) {
            (Force::Term, Some(time)) => format!("{ending} {}", humantime::format_duration(time)),
            _ => format!("returning {tasks} to the queue"),
        }));
        match force {
            Force::Term => self.act(Action::Signal(StopSignal::Term)),
            _ => self.clear_slots(BUSY),
        }
    }

    /// A task that had a slot goes back. If the worker was told to stop, that is no sign that the task kills workers.
    pub(super) fn interrupt(&mut self, held: Held) {
        if self.may_count() && self.stop.is_planned() {
            return self.hand_on(held);
        }
        self.put_back(held);
    }

    /// All tasks in a slot go back, and none of them is to begin.
    pub(super) fn clear_slot(&mut self, slot: usize) {
        while let Some(held) = self.tasks.take_from_slot(slot) {
            self.interrupt(held);
        }
        self.actions.retain(|action| match action {
            Action::Start(at, _) | Action::WriteAhead(at, _) => *at != slot,
            _ => true,
        });
    }

    /// The same for each slot with a task in one of these stages.
    fn clear_slots(&mut self, stages: &'static [Stage]) {
        let slots = self.tasks.iter(stages).filter_map(|held| held.job.slot);
        for slot in slots.collect::<Vec<_>>() {
            self.clear_slot(slot);
        }
    }

    /// What has not begun goes back, in its order.
    fn return_waiting(&mut self) {
        let waiting = self.tasks.take_all(WAITING);
        if self.settings.ack == Ack::Auto && !waiting.is_empty() {
            let tasks = counted(waiting.len() as u64, "prefetched task");
            return self.warn(format!("{tasks} lost (--ack auto)"));
        }
        for held in waiting {
            self.put_back(held);
        }
    }

    /// Whether messages are still under way, and waited for.
    fn waits_for_messages(&mut self) -> bool {
        let limit = self.now + SETTLING_LIMIT;
        self.tasks.has(SETTLING)
            && self.is_connected()
            && (self.stop.signals < 2 || self.stop.has_lost_output)
            && self.now < *self.stop.settled_by.get_or_insert(limit)
    }

    /// One of the last actions has failed. An end that was to be clean is decided anew.
    pub(super) fn retract_end(&mut self) {
        let is_clean = matches!(self.actions.back(), Some(Action::End(end)) if end.fault.is_none());
        if is_clean && !self.stop.is_forced() {
            self.actions.pop_back();
            self.tally.is_over = false;
        }
    }

    fn end(&mut self) {
        let is_forced = self.stop.is_forced();
        if self.tasks.has(SETTLING) && self.is_connected() && !is_forced {
            let text = "the broker does not accept retries and dead letters";
            self.warn(format!("{text}; their tasks go back to the queue"));
        }
        for held in self.tasks.take_all(SETTLING) {
            self.act(Action::Withdraw(held.settlement.number));
            self.requeue(held.token);
        }
        self.return_waiting();
        self.tally.is_over = true;
        let mut fault = self.stop.fault.take();
        if self.tally.unacknowledged > 0 && !is_forced {
            let tasks = counted(self.tally.unacknowledged, "finished task");
            let text = format!("{tasks} could not be acknowledged and will run again");
            fault = Some(match fault.or(self.stop.lost.take()) {
                Some(cause) => Fault::new(cause.kind, format!("{cause}; {text}")),
                None => Fault::new(Kind::Lost, text),
            });
        }
        let reason = match self.stop.reason {
            _ if fault.is_some() => Reason::Failed,
            Some(reason) if !is_forced => reason,
            _ => Reason::Interrupted,
        };
        self.act(Action::End(End { reason, fault }));
    }
}
