//! Shuts the worker down. Consuming stops, prefetched tasks go back to the queue, and running tasks finish unless
//! further signals or `--grace` terminate them.

mod escalation;

use super::consumer::Phase;
use super::tasks::{Held, SETTLING, Stage, WAITING};
use super::{Ack, Disposition, Event, Exit, StopReason, Worker, WorkerAction};
use escalation::Escalation;
use std::time::{Duration, Instant};
use wq_base::terms::{TASK, TERMINATES};
use wq_base::{Fault, Kind, counted};

/// How long a stopping worker waits for the broker to confirm its last messages (retries, dead letters, results).
/// Giving up loses no task, because the broker still has the unacknowledged originals, except with `--ack auto`.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a stopping worker keeps starting the tasks that it has prefetched. These usually amount to 40 ms of work.
const START_WINDOW: Duration = Duration::from_secs(1);

/// If a task that took longer than this finishes while the worker is stopping, the worker starts no further prefetched
/// task, since that task may be long too.
const SHORT_TASK: Duration = Duration::from_millis(250);

/// How long a stopping worker with `--ack auto` waits for a free slot to run its prefetched tasks, which it cannot
/// requeue. The value stays below the ten seconds after which `docker stop` kills the worker.
const AUTO_ACK_SLOT_WAIT: Duration = Duration::from_secs(5);

/// The progress of the shutdown.
#[derive(Debug, Default)]
pub(super) struct Stop {
    /// Why the worker is stopping; `None` until the shutdown starts.
    reason: Option<StopReason>,
    /// The first error, before or during the shutdown.
    fault: Option<Fault>,
    /// Why the connection was lost during the shutdown.
    connection_loss: Option<Fault>,
    has_lost_output: bool,
    /// Whether a task was requeued during the shutdown.
    has_requeued: bool,
    /// The number of tasks that the worker leaves in the queue, because the broker has not accepted the retry, dead
    /// letter or result.
    unaccepted_outcomes: u64,
    signals: u32,
    escalation: Escalation,
    escalates_at: Option<Instant>,
    /// Until when the stopping worker may still start prefetched tasks; `None` if it may not, or is not stopping.
    starts_until: Option<Instant>,
    confirm_deadline: Option<Instant>,
    /// Whether [`WorkerAction::Exit`] has been queued.
    has_exited: bool,
}

impl Stop {
    pub(super) fn allows_starts(&self) -> bool {
        self.reason.is_none() || self.starts_until.is_some()
    }

    /// Keeps a stopping worker from starting further prefetched tasks.
    pub(super) fn forbid_starts(&mut self) {
        self.starts_until = None;
    }

    pub(super) fn on_task_start(&mut self, now: Instant) {
        self.restart_confirm_timeout();
        self.starts_until = self.starts_until.map(|until| until.min(now + START_WINDOW));
    }

    /// Restarts the time limit for which a stopping worker waits for the broker to confirm its published messages.
    pub(super) fn restart_confirm_timeout(&mut self) {
        self.confirm_deadline = None;
    }

    pub(super) fn on_requeue(&mut self) {
        self.has_requeued |= self.reason.is_some();
    }

    pub(super) fn record_connection_loss(&mut self, fault: Fault) {
        self.connection_loss.get_or_insert(fault);
    }

    /// Whether running commands are being terminated.
    pub(super) fn is_forced(&self) -> bool {
        !matches!(self.escalation, Escalation::None | Escalation::Idle)
    }

    pub(super) fn has_exited(&self) -> bool {
        self.has_exited
    }

    /// Whether the worker is stopping in a way that lets it publish copies of its unfinished tasks: no error suggests
    /// that the broker is unusable, and no second signal demands a quick exit.
    fn is_orderly(&self) -> bool {
        let is_local = |fault: &Fault| fault.kind == Kind::Config;
        self.reason.is_some() && self.fault.as_ref().is_none_or(is_local) && self.signals < 2
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let deadlines = [self.escalates_at, self.confirm_deadline, self.starts_until];
        deadlines.into_iter().flatten().min()
    }
}

impl Worker {
    pub(crate) fn is_stopping(&self) -> bool {
        self.stop.reason.is_some()
    }

    /// Whether the process has received a signal to stop.
    pub(crate) fn was_signalled(&self) -> bool {
        self.stop.signals > 0
    }

    /// Whether the worker has learned that stdout can no longer be written.
    pub(crate) fn has_lost_output(&self) -> bool {
        self.stop.has_lost_output
    }

    /// Starts the worker's shutdown, unless it is already stopping.
    pub(super) fn stop(&mut self, reason: StopReason) {
        if self.is_stopping() {
            return;
        }
        self.stop.reason = Some(reason);
        self.stop.starts_until = self.start_window(reason).map(|window| self.now + window);

        if !self.stop.is_forced() {
            self.stop.escalates_at = self.settings.exit.grace.map(|grace| self.now + grace);
        }

        if self.is_connected() && (self.started() > 0 || self.phase() != Phase::Stopped) {
            self.report(Event::Draining {
                running: self.started(),
            });
        }

        self.send_results();
        // The consumer is cancelled before any task is acknowledged or requeued, or the broker would deliver new tasks.
        self.cancel_consumer();
    }

    /// Returns for how long a worker that stops for `reason` may still start its prefetched tasks, or `None` if it
    /// starts no more tasks.
    fn start_window(&self, reason: StopReason) -> Option<Duration> {
        if reason != StopReason::Signal || self.settings.transfers {
            return None;
        }

        match self.settings.ack {
            Ack::After => Some(START_WINDOW),
            Ack::Auto => Some(AUTO_ACK_SLOT_WAIT),
            // With `--ack never` the prefetched tasks are redelivered anyway, so running them first gains nothing.
            Ack::Never => None,
        }
    }

    /// Starts the shutdown because of an error.
    pub(super) fn fail(&mut self, fault: Fault) {
        self.stop.fault.get_or_insert(fault);
        self.stop(StopReason::Failed);
    }

    /// Handles a stop signal. After the first signal the worker finishes its running tasks and exits. The second signal
    /// terminates the running commands, and the third kills them.
    pub(super) fn on_signal(&mut self) {
        self.stop.signals += 1;
        match self.stop.escalation {
            Escalation::None | Escalation::Idle if self.stop.signals == 1 => {
                let signal = wq_base::stop_signal_name();
                let again = format!("{signal} again {TERMINATES}");
                self.report(Event::Note(match self.started() {
                    0 => "stopping".to_owned(),
                    n if self.settings.ack == Ack::Auto => format!(
                        "stopping after {}; {signal} again loses all unfinished tasks (--ack auto)",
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
            let tasks = counted(self.started() as u64, &format!("running {TASK}"));
            self.report(Event::Note(format!(
                "stopping after {tasks}, as requested by `worker stop`"
            )));
            self.stop(StopReason::Signal);
        }
    }

    /// Keeps a stopping worker from starting further prefetched tasks if the attempt that has just finished, which
    /// began at `started`, took longer than [`SHORT_TASK`].
    pub(super) fn stop_starts_after_long_task(&mut self, started: Instant) {
        if self.settings.ack == Ack::After && self.now > started + SHORT_TASK {
            self.stop.forbid_starts();
        }
    }

    /// Stops the worker because stdout can no longer be written. Running commands are normally terminated: a task is
    /// acknowledged only after its outcome is printed, so their work would be in vain. Tasks that only wait for the
    /// broker's confirm are not affected, because their outcomes were printed earlier.
    pub(super) fn on_output_lost(&mut self, fault: Fault) {
        self.stop.has_lost_output = true;
        self.stop.forbid_starts();

        // Ctrl+C on `worker … | tee log` stops both programs, which is not an error.
        if !self.was_signalled() {
            self.discard_pending_acks();
            // With `--ack auto` the commands are left running, because no other worker would run a terminated task.
            if self.settings.ack != Ack::Auto && !self.stop.is_forced() {
                if self.started() > 0 {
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
                WorkerAction::Acknowledge(tokens) => count += tokens.len(),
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

    /// Advances the shutdown: starts the tasks that may still start, returns the others to the queue, and exits once no
    /// command runs and no confirm is awaited.
    pub(super) fn step_stop(&mut self) {
        self.interrupt_all(&[Stage::Unstarted]);

        self.close_start_window_if_due();
        if self.stop.escalates_at.is_some_and(|at| at <= self.now) {
            self.on_escalation_due();
        }

        self.handle_overdue_tasks();
        self.send_results();
        self.start_tasks();

        self.return_tasks_that_cannot_start();
        self.send_acks();

        // A worker that has given up waiting for its commands does not wait for the broker to cancel its consumer
        // either.
        let has_stopped = self.stop.escalation == Escalation::Abandoned
            || matches!(self.phase(), Phase::Stopped | Phase::Disconnected);
        if !has_stopped || self.started() > 0 {
            return;
        }

        let awaits_confirms = self.keep_waiting_for_confirms();
        if !awaits_confirms {
            self.exit();
        }
    }

    /// Ends the time in which a stopping worker still starts delivered tasks, once it is over or of no more use.
    fn close_start_window_if_due(&mut self) {
        let is_window_over = self.stop.starts_until.is_some_and(|at| at <= self.now);
        let has_nothing_to_start = self.phase() == Phase::Stopped && !self.tasks.has(WAITING);
        if is_window_over || has_nothing_to_start || self.may_start().is_err() {
            self.stop.forbid_starts();
        }
    }

    /// Returns to the queue the waiting tasks that will not start on this stopping worker.
    fn return_tasks_that_cannot_start(&mut self) {
        if self.settings.ack == Ack::Auto {
            return self.republish_waiting();
        }

        // Until the consumer is cancelled, the broker could deliver a requeued task here again.
        let is_consumer_cancelled = self.phase() == Phase::Stopped;
        if self.may_start().is_ok() || !is_consumer_cancelled {
            return;
        }

        // An orderly shutdown should not count as a redelivery of the prefetched tasks.
        if self.counts_redeliveries() && self.stop.is_orderly() {
            self.release_prefetched();
        }
        self.requeue_waiting();
    }

    /// Returns a task to the queue whose attempt was cut short by the worker's shutdown. If the shutdown is orderly,
    /// this is done without counting a redelivery, since that count is meant for tasks that kill their workers.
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
            let is_its_start = |action: &WorkerAction| match action {
                WorkerAction::Start(slot, _) => Some(*slot) == held.job.slot,
                _ => false,
            };
            self.actions.retain(|action| !is_its_start(action));
            self.interrupt(held);
        }
    }

    /// Requeues the tasks that have not started, in order.
    fn requeue_waiting(&mut self) {
        self.stop.unaccepted_outcomes += self.tasks.count(&[Stage::Stuck]) as u64;

        for held in self.tasks.take_all(WAITING) {
            self.requeue(held);
        }
    }

    /// Records that a task returns to the queue because the broker has not accepted a message about it. A worker that
    /// goes on can make up for that, but a worker that is ending cannot.
    pub(super) fn on_unaccepted_outcome(&mut self, held: &Held) {
        let is_ending = self.is_stopping() || self.budget.is_spent();
        if is_ending && held.settlement.disposition.ends_attempt() {
            self.stop.unaccepted_outcomes += 1;
        }
    }

    /// Returns whether the stopping worker should keep waiting for the broker to confirm its published messages. Starts
    /// the time limit for that wait if it is not running yet.
    fn keep_waiting_for_confirms(&mut self) -> bool {
        let is_hurried = self.stop.signals >= 2 && !self.stop.has_lost_output;
        // A confirm is useful only if the task can then be acknowledged, which needs the consuming connection. With
        // `--ack auto` nothing is acknowledged, so the separate connection for publishing is enough.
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

    /// Takes back a queued `WorkerAction::Exit` that reports no error. Called when an earlier action (an
    /// acknowledgement or a write to stdout) has failed, so that the worker can exit with that error instead.
    pub(super) fn retract_exit(&mut self) {
        let is_clean =
            matches!(self.actions.back(), Some(WorkerAction::Exit(exit)) if exit.fault.is_none());
        if is_clean && !self.stop.is_forced() {
            self.actions.pop_back();
            self.stop.has_exited = false;
        }
    }

    /// Requeues the tasks that the worker still holds, and queues the final action, `Exit`.
    fn exit(&mut self) {
        let is_forced = self.stop.is_forced();

        if self.settings.ack == Ack::Auto {
            self.report_lost_tasks();
        }
        if self.tasks.has(SETTLING) && self.is_connected() && !is_forced && !self.ends_by_itself() {
            let text = "the broker does not accept retries and dead letters";
            self.warn(format!("{text}; the failed tasks are requeued"));
        }

        for held in self.tasks.take_all(SETTLING) {
            if held.settlement.disposition == Disposition::Done {
                self.tally.requeued_done += 1;
            }
            self.on_unaccepted_outcome(&held);
            self.act(WorkerAction::Withdraw(held.settlement.number));
            self.nack(held.token);
        }
        self.requeue_waiting();

        self.stop.has_exited = true;
        let fault = self.take_exit_fault().or_else(|| self.unaccepted_fault());

        let reason = if fault.is_some() {
            StopReason::Failed
        } else if is_forced {
            StopReason::Interrupted
        } else {
            self.stop.reason.unwrap_or(StopReason::Interrupted)
        };
        self.act(WorkerAction::Exit(Exit {
            reason,
            fault,
            requeued_done: self.tally.requeued_done,
            leaves_tasks: self.stop.has_requeued || self.exit.awaits_retry(self.now),
        }));
    }

    fn ends_by_itself(&self) -> bool {
        self.stop.reason.is_some_and(StopReason::is_voluntary) && !self.stop.is_forced()
    }

    /// Returns the fault of a worker that ends by itself, and leaves tasks whose outcomes the broker has not accepted.
    fn unaccepted_fault(&self) -> Option<Fault> {
        if !self.ends_by_itself() || self.stop.unaccepted_outcomes == 0 {
            return None;
        }

        let tasks = counted(self.stop.unaccepted_outcomes, "task");
        let cause = "the broker has not accepted the retry, dead letter or result";
        let text = format!("{tasks} will run again, because {cause}");
        Some(Fault::new(Kind::NotAccepted, text))
    }

    /// Returns the fault to exit with. Tasks that could not be acknowledged are one, unless the stop was forced.
    fn take_exit_fault(&mut self) -> Option<Fault> {
        let fault = self.stop.fault.take();
        if self.tally.unacknowledged == 0 || self.stop.is_forced() {
            return fault;
        }

        let tasks = counted(self.tally.unacknowledged, "finished task");
        let text = format!("{tasks} could not be acknowledged and will run again");
        Some(match fault.or(self.stop.connection_loss.take()) {
            Some(cause) => Fault::new(cause.kind, format!("{cause}; {text}")),
            None => Fault::new(Kind::Lost, text),
        })
    }
}
