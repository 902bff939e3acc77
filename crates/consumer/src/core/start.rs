//! Assigns waiting tasks to slots. Cancelled tasks are discarded or terminated instead.

use super::admission::Blocker;
use super::consumer::Phase;
use super::health::{IMMEDIATE_DEFERRALS, Placement};
use super::permits::Need;
use super::settlement::{AttemptReport, Settlement};
use super::snapshot::body_preview;
use super::tasks::{COPYING, Held, IN_SLOT, STARTABLE, Stage};
use super::{Ack, Disposition, Event, TaskEvent, Worker, WorkerAction};
use std::ops::ControlFlow;
use std::time::Duration;
use wq_base::Fault;
use wq_base::terms::WORKER;
use wq_observer::requests::TerminatedTask;
use wq_queue::queues::Cancellation;
use wq_queue::task::headers;
use wq_slots::{CannotRun, DeliveredTask, FetchEnd};

/// How long the worker keeps trying to start a command whose executable is busy or missing, as during a deployment.
const REPLACEMENT_TIMEOUT: Duration = Duration::from_secs(5);

impl Worker {
    /// Starts waiting tasks while slots are free and [`Self::may_start`] allows it.
    pub(super) fn start_tasks(&mut self) {
        while !self.is_full() {
            if self.advance_first(self.startable_stages()).is_break() {
                return;
            }
        }
    }

    /// Returns the stages from which a task may start now.
    fn startable_stages(&self) -> &'static [Stage] {
        // No redelivered task starts while the worker is replacing other tasks by copies. The redelivered task may
        // kill the worker, and the queue would then hold both the original and the copy of each of those tasks.
        let redelivered = self.tasks.first(&[Stage::Redelivered]);
        let is_overtaken =
            redelivered.is_some_and(|held| !held.runs_alone && self.transfers.is_fetching(held));
        if self.tasks.has(COPYING) || is_overtaken {
            &[Stage::Ready]
        } else {
            STARTABLE
        }
    }

    /// Takes one step with the first task in `stages`: discards it, decides where it runs, or starts it. Returns
    /// `Break` if no task may start for now.
    fn advance_first(&mut self, stages: &'static [Stage]) -> ControlFlow<()> {
        let Some(first) = self.tasks.first(stages) else {
            return ControlFlow::Break(());
        };

        if self.finished_inputs.has(&first.job.task) {
            self.remove_first(stages, Self::skip_finished);
            return ControlFlow::Continue(());
        }

        // `--rate` limits only the start of commands, so the task may still be discarded or left to another worker.
        if let Some(blocker) = self.blocker_other_than_rate() {
            if matches!(blocker, Blocker::Memory) {
                self.note_memory_ramp_once();
            }
            return ControlFlow::Break(());
        }

        if self.cancelled.has(&first.job.task) {
            self.remove_first(stages, Self::skip_cancelled);
            return ControlFlow::Continue(());
        }

        // A task that is placed here stays first, and passes this check next time.
        if self.needs_placement(first) {
            let placement = self.health.placement(&first.job.task, self.moment());
            return self.place_first(stages, placement);
        }

        if self.lacks_files(first) {
            return ControlFlow::Break(());
        }
        self.start_first_or_wait(stages)
    }

    /// Returns the reason why no task may start, unless the only reason is a missing permit of `--rate`.
    fn blocker_other_than_rate(&self) -> Option<Blocker> {
        match self.may_start() {
            Ok(_) | Err(Blocker::RateLimit) => None,
            Err(blocker) => Some(blocker),
        }
    }

    /// Starts the first task in `stages`. Returns `Break` instead if the task must wait because of `--rate`.
    fn start_first_or_wait(&mut self, stages: &'static [Stage]) -> ControlFlow<()> {
        // Under `--rate`, persistent commands start in advance. The task waits until one of them is ready.
        let has_ready_slot = self.prepare_slots();
        if !has_ready_slot {
            return ControlFlow::Break(());
        }

        if self.lacks_permit() {
            return self.start_first_if_up_to_date(stages);
        }
        self.start_first(stages);
        ControlFlow::Continue(())
    }

    /// Removes the first task in `stages`, and passes it to `dispose`.
    fn remove_first(&mut self, stages: &[Stage], dispose: impl FnOnce(&mut Self, Held)) {
        if let Some(held) = self.tasks.take_first(stages) {
            dispose(self, held);
        }
    }

    /// Starts the first task in `stages` without a permit of `--rate` if its `--output` file is up to date, because no
    /// command starts then. Otherwise requests the check of that file or a permit, and returns `Break`.
    fn start_first_if_up_to_date(&mut self, stages: &'static [Stage]) -> ControlFlow<()> {
        let need = self
            .tasks
            .first(stages)
            .and_then(|held| match self.transfers.end_of(held) {
                Some(FetchEnd::Decided) => Some(Need::Nothing),
                None if self.settings.has_outputs => self.output_check.need(&held.job.task),
                _ => Some(Need::Turn),
            });

        match need {
            // No slot has been asked to check the file yet.
            None => self.request_output_check(stages),
            // A slot is still checking the file.
            Some(Need::Unknown) => {}
            Some(Need::Turn) => self.request_permit(),
            Some(Need::Nothing) => {
                self.start_first(stages);
                return ControlFlow::Continue(());
            }
        }
        ControlFlow::Break(())
    }

    /// Starts the first task in `stages`, preferably in a slot whose persistent command is ready.
    fn start_first(&mut self, stages: &[Stage]) {
        let Some(held) = self.tasks.take_first(stages) else {
            return;
        };

        let prepared = self.prepared.take_ready();
        let slot = prepared.unwrap_or_else(|| self.tasks.free_slot());
        let job = self.mark_running(held, slot);
        self.act(WorkerAction::Start(slot, job));
    }

    fn note_memory_ramp_once(&mut self) {
        const RAMP: &str =
            "raising the number of running tasks in steps, as the memory allows (--min-memory)";
        if self.tally.warned.insert(RAMP) {
            self.report(Event::Note(RAMP.to_owned()));
        }
    }

    /// Asks a free slot whether the `--output` file of the first task in `stages` is up to date. If it is, the task
    /// starts no process and need not wait for `--rate`.
    fn request_output_check(&mut self, stages: &'static [Stage]) {
        if let Some(task) = self.tasks.first(stages).map(|held| held.job.task.clone()) {
            self.output_check.on_request(task.clone());
            self.act(WorkerAction::CheckOutput(self.tasks.free_slot(), task));
        }
    }

    /// Under `--rate`, tells one free slot per waiting task to start its persistent command in advance. Returns whether
    /// a slot is ready to take a task at once.
    fn prepare_slots(&mut self) -> bool {
        if !self.settings.is_persistent || self.settings.start_interval.is_none() {
            return true;
        }

        if !self.is_stopping() {
            let room = self.settings.slots.saturating_sub(self.running());
            let wanted = room.min(self.tasks.count(STARTABLE));
            let free = (0..self.settings.slots).filter(|slot| !self.tasks.occupies(*slot));
            let slots = self.prepared.prepare(free, wanted);
            self.actions
                .extend(slots.into_iter().map(WorkerAction::Prepare));
        }

        self.prepared.first_ready().is_some()
    }

    pub(super) fn needs_placement(&self, held: &Held) -> bool {
        !held.is_placed && self.health.needs_placement(&held.job.task)
    }

    /// Carries out `placement`, the decision whether the first task in `stages` runs here, on another worker or later.
    /// Returns `Break` if no task may start for now.
    fn place_first(&mut self, stages: &[Stage], placement: Placement) -> ControlFlow<()> {
        match placement {
            Placement::Here => {
                if let Some(held) = self.tasks.first_mut(stages) {
                    held.is_placed = true;
                }
            }
            // The arms below publish a deferred copy of the task, or wait for the status of the other workers. A worker
            // that is shutting down does neither, and returns the task to the queue.
            _ if self.is_stopping() => self.remove_first(stages, Self::release),
            Placement::Peer => self.remove_first(stages, Self::defer),
            Placement::Later(delay) => self.remove_first(stages, |worker, held| {
                let deferral = Disposition::Defer { delay: Some(delay) };
                worker.settle(held, deferral, AttemptReport::default());
            }),
            // The decision needs the status of the other workers.
            Placement::Unknown => {
                self.health.start_survey(self.now);
                self.apply_health_decisions();
                return ControlFlow::Break(());
            }
        }
        ControlFlow::Continue(())
    }

    /// Puts a copy of the task back in the queue, so that another worker makes its last attempt.
    fn defer(&mut self, held: Held) {
        let deferrals = headers::count(&held.job.task, headers::DEFERRALS);
        if deferrals == IMMEDIATE_DEFERRALS {
            let text = format!(
                "leaving the last attempt to another {WORKER}, and waiting until that {WORKER} is free"
            );
            self.report(Event::Note(format!("{text}: {}", held.job.task.line())));
        }

        let delay = if deferrals >= IMMEDIATE_DEFERRALS {
            Some(self.settings.policy.delay_after(1))
        } else {
            None
        };
        self.settle(held, Disposition::Defer { delay }, AttemptReport::default());
    }

    /// Handles the broker's refusal of the copy that would have left a task to another worker or a later time. The task
    /// runs on this worker instead.
    pub(super) fn on_deferral_refused(&mut self, mut held: Held, fault: &Fault) {
        let text = "cannot leave the last attempt of a task to another worker: ";
        self.warn_once(text, &fault.to_string());

        held.settlement = Settlement::default();
        held.is_placed = true;
        if held.token.is_some() {
            self.put(Stage::Ready, held);
        }
    }

    /// Returns, in order, the waiting tasks that a slot may start by itself when its task finishes, without waiting for
    /// the event loop. The list is valid until the worker handles its next `Input`.
    pub fn next_tasks(&self) -> impl Iterator<Item = &DeliveredTask> {
        let is_order_certain = self.phase() == Phase::Consuming
            && self.settings.ack == Ack::After
            && !self.settings.transfers
            && self.is_full()
            && !self.tasks.occupies_beyond(self.settings.slots)
            && self.prefetched() == self.tasks.count(&[Stage::Ready]);

        let count = match self.may_start() {
            Ok(count) if is_order_certain => count,
            _ => 0,
        };

        self.tasks
            .iter(&[Stage::Ready])
            .take(count)
            .take_while(|held| !held.runs_alone && !self.needs_placement(held))
            .map(|held| &held.job)
            .take_while(|job| {
                !self.cancelled.has(&job.task) && !self.finished_inputs.has(&job.task)
            })
    }

    /// Records that `slot` has started the first of [`Self::next_tasks`] without waiting for the event loop.
    pub(super) fn on_continued(&mut self, slot: usize) {
        if let Some(next) = self.tasks.take_first(&[Stage::Ready]) {
            self.mark_running(next, slot);
        }
    }

    fn mark_running(&mut self, mut held: Held, slot: usize) -> DeliveredTask {
        self.budget.on_start();
        self.spend_permit();
        self.stop.on_task_start(self.now);
        self.ramp.on_start(self.running() + 1, self.now);

        held.job.slot = Some(slot);
        held.is_probe = self.health.on_start(slot);
        let job = held.job.clone();

        let followed = std::mem::replace(&mut self.admission.follows_lone_task, held.runs_alone);
        if followed && !held.runs_alone {
            self.consumer.request_resize();
        }
        if held.runs_alone {
            let text = "running a task alone, because it was redelivered often \
                        and may be killing the workers that run it";
            self.warn_about(&held, text);
        }

        self.report_task(&held, TaskEvent::Received);
        self.put(Stage::Running, held);
        job
    }

    /// Handles a command that could not be started. The task keeps its slot for another try, but the worker fails if
    /// `cause` is permanent.
    pub(super) fn on_not_started(&mut self, slot: usize, cause: CannotRun) {
        let was_already_retrying = self.is_retrying_a_start();

        let Some(mut held) = self.tasks.take_from_slot(slot) else {
            return;
        };
        if matches!(cause, CannotRun::NotHere) {
            return self.release_uncounted(held);
        }

        let first_failed_at = *held.unstarted_since.get_or_insert(self.now);
        self.put(Stage::Unstarted, held);

        // A program may be missing only briefly, while it is being replaced.
        let may_be_replacement = self.now < first_failed_at + REPLACEMENT_TIMEOUT;
        let reason = match cause {
            CannotRun::ForNow(reason) => format!("cannot start a command for now: {reason}"),
            CannotRun::NotHere => return,
            CannotRun::Missing(fault) if may_be_replacement => fault.to_string(),
            CannotRun::Missing(fault) | CannotRun::Ever(fault) => {
                self.stop.forbid_starts();
                self.fail(fault);
                return;
            }
        };

        // Warn only about the first failure to start, not about further tries or other slots that fail meanwhile.
        if !was_already_retrying && !self.is_stopping() {
            self.warn(format!("{reason}; the task waits while the worker retries"));
        }
    }

    /// Whether any slot holds a task whose command has failed to start.
    fn is_retrying_a_start(&self) -> bool {
        self.tasks
            .iter(IN_SLOT)
            .any(|held| held.unstarted_since.is_some())
    }

    /// Tries again to start the command for a task that has a slot.
    pub(super) fn retry_start(&mut self, held: Held) {
        if self.cancelled.has(&held.job.task) {
            self.budget.refund();
            self.cancel(held);
            return;
        }

        // The failed start has used up the task's files.
        if self.settings.transfers {
            return self.wait_again(held);
        }

        if self.lacks_permit() {
            self.request_permit();
            return self.put(Stage::Unstarted, held);
        }

        self.spend_permit();
        let slot = held.job.slot.unwrap_or_default();
        self.act(WorkerAction::Start(slot, held.job.clone()));
        self.put(Stage::Running, held);
    }

    /// Frees the slots of the tasks whose command could not be started. Those tasks wait for a slot again.
    pub(super) fn free_slots_of_unstarted(&mut self) {
        for mut held in self.tasks.take_all(&[Stage::Unstarted]) {
            held.unstarted_since = None;
            self.wait_again(held);
        }
    }

    /// Lets a task whose command has not started wait for a slot again.
    fn wait_again(&mut self, mut held: Held) {
        self.budget.refund();
        held.job.slot = None;
        if held.token.is_some() {
            self.put(Stage::Ready, held);
        }
    }

    /// Records a cancellation, and terminates the running tasks that it matches.
    pub(super) fn on_cancellation(&mut self, cancellation: Cancellation) {
        let cancelled_at = cancellation.at;
        self.cancelled.add(cancellation);
        self.abort_cancelled_returns();

        for held in self.tasks.running() {
            if !held.is_terminated && self.cancelled.has(&held.job.task) {
                held.is_terminated = true;
                let terminate = |slot| WorkerAction::TerminateTask(slot, held.job.task.clone());
                self.actions.extend(held.job.slot.map(terminate));

                let task = TerminatedTask {
                    id: held.job.task.id().to_owned(),
                    body: body_preview(&held.job.task),
                };
                let event = Event::Terminated { cancelled_at, task };
                self.actions.push_back(WorkerAction::Report(event));
            }
        }
    }

    /// Discards a cancelled task that has not started. Its run time is recorded as zero, so that `--prefetch auto`
    /// prefetches more during a long series of cancelled tasks. Otherwise each would cost a round trip to the broker.
    fn skip_cancelled(&mut self, held: Held) {
        self.estimator
            .record_run(self.now, Duration::ZERO, self.settings.slots);
        self.cancel(held);
    }

    /// Reports a task as cancelled and acknowledges it, after sending a result if its sender wants one.
    pub(super) fn cancel(&mut self, held: Held) {
        self.report_task(&held, TaskEvent::Cancelled);
        let report = AttemptReport::not_run("a user has cancelled it".to_owned());
        self.settle(held, Disposition::Cancel, report);
    }
}
