//! Shuts the worker down. Consuming stops, prefetched tasks are released, and running tasks finish
//! unless further signals or `--grace` terminate them.

mod escalation;

use super::consumer::Phase;
use super::tasks::{Held, POSTPONED, SETTLING, Stage, WAITING};
use super::{Ack, Action, Disposition, Event, Exit, StopReason, Worker};
use crate::terms::{TASK, TERMINATES};
use escalation::Escalation;
use std::time::{Duration, Instant};
use work_queue::base::{Fault, Kind, counted};

/// How long a drained worker waits for outstanding confirms. Except with `--ack auto`, their tasks
/// are not acknowledged yet, so giving up loses nothing.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a draining worker keeps starting prefetched tasks, which are usually 40 ms of work.
const START_WINDOW: Duration = Duration::from_secs(1);

/// A draining worker starts no more tasks after a task took longer than this, since the next task may be long too.
const SHORT_TASK: Duration = Duration::from_millis(250);

/// How long prefetched tasks wait for a free slot during a shutdown with `--ack auto`, where they cannot be
/// requeued. The value stays below the ten seconds after which `docker stop` kills the worker.
const AUTO_ACK_SLOT_WAIT: Duration = Duration::from_secs(5);

/// The progress of the shutdown.
#[derive(Debug, Default)]
pub(super) struct Stop {
    /// `None` until the shutdown starts.
    reason: Option<StopReason>,
    /// The first error, before or during the shutdown.
    fault: Option<Fault>,
    /// Why the connection was lost during the shutdown.
    connection_loss: Option<Fault>,
    has_lost_output: bool,
    signals: u32,
    escalation: Escalation,
    escalates_at: Option<Instant>,
    /// Prefetched tasks may start until this time.
    starts_until: Option<Instant>,
    confirm_deadline: Option<Instant>,
    /// [`Action::Exit`] has been queued.
    has_exited: bool,
}

impl Stop {
    pub fn allows_starts(&self) -> bool {
        self.reason.is_none() || self.starts_until.is_some()
    }

    /// Keeps a draining worker from starting further prefetched tasks.
    pub fn forbid_starts(&mut self) {
        self.starts_until = None;
    }

    pub fn on_task_start(&mut self, now: Instant) {
        self.restart_confirm_timeout();
        self.starts_until = self.starts_until.map(|until| until.min(now + START_WINDOW));
    }

    /// Gives the outstanding confirms the full timeout again.
    pub fn restart_confirm_timeout(&mut self) {
        self.confirm_deadline = None;
    }

    pub fn record_connection_loss(&mut self, fault: Fault) {
        self.connection_loss.get_or_insert(fault);
    }

    /// Whether running commands are being terminated.
    pub fn is_forced(&self) -> bool {
        !matches!(self.escalation, Escalation::None | Escalation::Idle)
    }

    pub fn has_exited(&self) -> bool {
        self.has_exited
    }

    /// Whether the broker is usable and there is time to publish copies of unfinished tasks.
    fn is_orderly(&self) -> bool {
        let is_local = |fault: &Fault| fault.kind == Kind::Config;
        self.reason.is_some() && self.fault.as_ref().is_none_or(is_local) && self.signals < 2
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        let deadlines = [self.escalates_at, self.confirm_deadline, self.starts_until];
        deadlines.into_iter().flatten().min()
    }
}

impl Worker {
    pub fn is_stopping(&self) -> bool {
        self.stop.reason.is_some()
    }

    /// Whether the process has received a signal to stop.
    pub fn was_signalled(&self) -> bool {
        self.stop.signals > 0
    }

    /// Whether the core has been informed that stdout can no longer be written.
    pub fn has_lost_output(&self) -> bool {
        self.stop.has_lost_output
    }

    /// Starts the shutdown, unless it has started.
    pub(super) fn stop(&mut self, reason: StopReason) {
        if self.is_stopping() {
            return;
        }
        self.stop.reason = Some(reason);
        if reason == StopReason::Empty && self.tasks.has(POSTPONED) {
            let tasks = counted(self.tasks.count(POSTPONED) as u64, "failed task");
            let text = format!(
                "{tasks} could not be moved to a delay queue or the dead-letter queue, \
                and stayed in the work queue"
            );
            self.stop.fault = Some(Fault::new(Kind::NotAccepted, text));
        }
        self.stop.starts_until = match self.settings.ack {
            _ if reason != StopReason::Signal => None,
            Ack::After => Some(self.now + START_WINDOW),
            Ack::Auto => Some(self.now + AUTO_ACK_SLOT_WAIT),
            // The tasks are redelivered whether they run or not.
            Ack::Never => None,
        };
        if !self.stop.is_forced() {
            self.stop.escalates_at = self.settings.exit.grace.map(|grace| self.now + grace);
        }
        if self.is_connected() && (self.running() > 0 || self.phase() != Phase::Stopped) {
            self.report(Event::Draining {
                running: self.running(),
            });
        }
        self.send_results();
        // Cancel before settling anything, or the broker would deliver replacements.
        self.cancel_consumer();
    }

    /// Starts the shutdown because of an error.
    pub(super) fn fail(&mut self, fault: Fault) {
        self.stop.fault.get_or_insert(fault);
        self.stop(StopReason::Failed);
    }

    /// Handles a stop signal. The first signal drains the worker, the second terminates commands, and the third
    /// kills them.
    pub(super) fn on_signal(&mut self) {
        self.stop.signals += 1;
        match self.stop.escalation {
            Escalation::None | Escalation::Idle if self.stop.signals == 1 => {
                let again = format!("Ctrl+C again {TERMINATES}");
                self.report(Event::Note(match self.running() {
                    0 => "stopping".to_owned(),
                    n if self.settings.ack == Ack::Auto => format!(
                        "stopping after {}; Ctrl+C again loses all unfinished tasks (--ack auto)",
                        counted(n as u64, "running task")
                    ),
                    1 => format!("stopping after 1 running {TASK}; {again} it"),
                    n => format!("stopping after {n} running {TASK}s; {again} them"),
                }));
                self.stop(StopReason::Signal);
            }
            Escalation::None | Escalation::Idle | Escalation::Term => self.escalate(),
            Escalation::Kill | Escalation::Abandoned => {}
        }
    }

    pub(super) fn on_drain(&mut self) {
        if !self.is_stopping() {
            let tasks = counted(self.running() as u64, &format!("running {TASK}"));
            self.report(Event::Note(format!(
                "stopping after {tasks}, as requested by `worker stop`"
            )));
            self.stop(StopReason::Signal);
        }
    }

    /// Forbids further starts in a draining worker if the attempt that has just finished took longer than
    /// [`SHORT_TASK`].
    pub(super) fn stop_starts_after_long_task(&mut self, started: Instant) {
        if self.settings.ack == Ack::After && self.now > started + SHORT_TASK {
            self.stop.forbid_starts();
        }
    }

    /// Stops because stdout failed. A task is acknowledged only after its outcome is written, so
    /// running commands would work in vain. Tasks that wait for a confirm were reported earlier.
    pub(super) fn on_output_lost(&mut self, fault: Fault) {
        self.stop.has_lost_output = true;
        self.stop.forbid_starts();
        // Ctrl+C on `worker … | tee log` stops both programs, which is not an error.
        if !self.was_signalled() {
            self.discard_pending_acks();
            // With `--ack auto`, no other worker would run a terminated task.
            if self.settings.ack != Ack::Auto && !self.stop.is_forced() {
                if self.running() > 0 {
                    self.report(Event::Note("stdout is no longer writable".to_owned()));
                }
                self.escalate();
            }
        }
        self.fail(fault);
    }

    /// Drops the acknowledgements of tasks whose output may not have been written.
    fn discard_pending_acks(&mut self) {
        let mut count = self.tasks.take_all(&[Stage::AckPending]).len();
        for action in std::mem::take(&mut self.actions) {
            match action {
                Action::Acknowledge(tokens) => count += tokens.len(),
                other => self.act(other),
            }
        }
        self.on_not_acknowledged(count);
    }

    pub(super) fn on_not_acknowledged(&mut self, count: usize) {
        if count > 0 {
            self.tally.unacknowledged += count as u64;
            let tasks = counted(count as u64, "finished task");
            self.warn(tasks + " could not be acknowledged; the broker will deliver them again");
        }
    }

    /// Advances the shutdown.
    pub(super) fn step_stop(&mut self) {
        self.interrupt_all(&[Stage::Unstarted]);
        let is_window_over = self.stop.starts_until.is_some_and(|at| at <= self.now);
        let has_nothing_to_start = self.phase() == Phase::Stopped && !self.tasks.has(WAITING);
        if is_window_over || has_nothing_to_start || self.may_start().is_err() {
            self.stop.forbid_starts();
        }
        if self.stop.escalates_at.is_some_and(|at| at <= self.now) {
            self.on_escalation_due();
        }
        self.expire();
        self.send_results();
        self.start_tasks();
        if self.settings.ack == Ack::Auto {
            self.republish_waiting();
        } else if self.may_start().is_err() && self.phase() == Phase::Stopped {
            if self.counts_redeliveries() && self.stop.is_orderly() {
                self.release_prefetched();
            }
            self.requeue_waiting();
        }
        self.send_acks();
        // After the last escalation, an unresponsive broker is not waited for either.
        let has_stopped = self.stop.escalation == Escalation::Abandoned
            || matches!(self.phase(), Phase::Stopped | Phase::Disconnected);
        if has_stopped && self.running() == 0 && !self.keep_waiting_for_confirms() {
            self.exit();
        }
    }

    /// Returns a task that had a slot to the queue. An orderly stop is no sign that the task kills workers, so it
    /// does not count as a redelivery.
    pub(super) fn interrupt(&mut self, held: Held) {
        if self.settings.ack == Ack::Auto {
            self.republish(held);
        } else if self.counts_redeliveries() && self.stop.is_orderly() {
            self.release(held);
        } else {
            self.requeue(held);
        }
    }

    /// Returns all tasks in `stages` to the queue, and removes their pending starts.
    fn interrupt_all(&mut self, stages: &[Stage]) {
        for held in self.tasks.take_all(stages) {
            let is_its_start = |action: &Action| matches!(action, Action::Start(slot, _) if Some(*slot) == held.job.slot);
            self.actions.retain(|action| !is_its_start(action));
            self.interrupt(held);
        }
    }

    /// Requeues the tasks that have not started, in order.
    fn requeue_waiting(&mut self) {
        for held in self.tasks.take_all(WAITING) {
            self.requeue(held);
        }
    }

    /// Returns whether outstanding confirms are worth waiting for, and starts their timeout.
    fn keep_waiting_for_confirms(&mut self) -> bool {
        let is_hurried = self.stop.signals >= 2 && !self.stop.has_lost_output;
        // With `--ack auto` no acknowledgement follows, so the publisher's connection is enough.
        let can_settle = self.is_connected() || self.settings.ack == Ack::Auto;
        if !self.tasks.has(SETTLING) || !can_settle || is_hurried {
            return false;
        }
        let deadline = self
            .stop
            .confirm_deadline
            .get_or_insert(self.now + CONFIRM_TIMEOUT + self.tasks.first_message_time());
        self.now < *deadline
    }

    /// Withdraws a queued clean exit, because an action before it has failed.
    pub(super) fn retract_exit(&mut self) {
        let is_clean =
            matches!(self.actions.back(), Some(Action::Exit(exit)) if exit.fault.is_none());
        if is_clean && !self.stop.is_forced() {
            self.actions.pop_back();
            self.stop.has_exited = false;
        }
    }

    fn exit(&mut self) {
        let is_forced = self.stop.is_forced();
        if self.settings.ack == Ack::Auto {
            self.report_lost_tasks();
        }
        if self.tasks.has(SETTLING) && self.is_connected() && !is_forced {
            let text = "the broker does not accept retries and dead letters";
            self.warn(format!("{text}; the failed tasks are requeued"));
        }
        for held in self.tasks.take_all(SETTLING) {
            if held.settlement.disposition == Disposition::Done {
                self.tally.requeued_done += 1;
            }
            self.act(Action::Withdraw(held.settlement.number));
            self.nack(held.token);
        }
        self.requeue_waiting();
        self.stop.has_exited = true;
        let mut fault = self.stop.fault.take();
        if self.tally.unacknowledged > 0 && !is_forced {
            let tasks = counted(self.tally.unacknowledged, "finished task");
            let text = format!("{tasks} could not be acknowledged and will run again");
            fault = Some(match fault.or(self.stop.connection_loss.take()) {
                Some(cause) => Fault::new(cause.kind, format!("{cause}; {text}")),
                None => Fault::new(Kind::Lost, text),
            });
        }
        let reason = match self.stop.reason {
            _ if fault.is_some() => StopReason::Failed,
            Some(reason) if !is_forced => reason,
            _ => StopReason::Interrupted,
        };
        self.act(Action::Exit(Exit {
            reason,
            fault,
            requeued_done: self.tally.requeued_done,
        }));
    }
}
