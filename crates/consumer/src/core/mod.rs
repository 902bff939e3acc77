//! The worker's decisions: deliveries in, starts and acknowledgements out.
//!
//! [`Worker`] is a state machine without I/O, threads, clock or randomness. The event loop passes
//! it each [`Input`] with the current [`Moment`], and executes the resulting [`WorkerAction`]s:
//!
//! ```text
//! loop {
//!     while let Some(action) = worker.poll() { execute(action) }
//!     let input = wait_until(worker.wakes_at()).unwrap_or(Input::Time);
//!     worker.handle(now(), input);
//! }
//! ```
//!
//! Every decision that could lose, repeat or strand a task is made here. `tasks` is the table of
//! held tasks. These modules move a task through it:
//!
//! 1. `consumer` sets the prefetch count.
//! 2. `arrivals` classifies a delivery as new, redelivered or `recently_finished`.
//! 3. `admission` decides whether a task may start, and `start` assigns it to a slot.
//! 4. `outcome` applies the failure `policy`.
//! 5. `settle` publishes the retry, dead letter or result ([`messages`]), then acknowledges.
//!
//! `transfers` adds the stages of `--transfer`. `stop`, `halt` and `auto_ack` shut the worker down, and `snapshot` describes its state.
//!
//! Each of the other decisions belongs to a *part*, a module that owns its state. A part receives facts, returns
//! decisions, and has no access to the worker. The module `parts` connects the parts to the worker.
//!
//! | part | question |
//! | --- | --- |
//! | `exit` | When does the worker exit by itself? |
//! | `health` | May a task start on this host, and does its failure count? |
//! | `budget` | How many more tasks may start? |
//! | `prefetch`, `long_tasks`, `lookahead` | How many tasks should wait in this worker? |
//! | `ramp` | How many slots may be in use under `--min-memory`? |
//! | `readiness` | When is a worker without a consumer reported as ready? |
//! | `permits` | Which slot can begin a task at the moment of its permit under `--rate`, and does the task need a permit? |
//! | `cancellations` | Is this task cancelled? |
//! | `finished_inputs` | Has `worker run` finished this input before? |
//! | `receipts` | Has `worker run` recorded this task's outcome, so that the task may be acknowledged? |

mod admission;
mod arrivals;
mod auto_ack;
mod budget;
mod cancellations;
mod consumer;
mod exit;
mod finished_inputs;
#[cfg(test)]
mod fuzz;
mod halt;
mod health;
mod interface;
mod long_tasks;
mod lookahead;
pub mod messages;
mod outcome;
mod parts;
mod permits;
mod policy;
mod prefetch;
mod ramp;
mod readiness;
mod receipts;
mod recently_finished;
mod settings;
mod settle;
mod settlement;
mod snapshot;
mod start;
mod stop;
mod tally;
mod tasks;
#[cfg(test)]
mod testing;
mod timers;
mod transfers;

use consumer::Phase;
use std::collections::VecDeque;
use std::time::{Instant, SystemTime};
use tasks::{Held, POSTPONED, Stage, Tasks};

pub(crate) use exit::DISTANT;
pub use exit::watcher_id;
pub use interface::{
    ConsumeOn, Counts, Event, HoldCause, Input, Occupation, Outgoing, PeerSurvey, PublishOutcome,
    QueueKind, TaskEvent, WorkerAction,
};
pub(crate) use interface::{Exit, StopReason};
pub(crate) use policy::Disposition;
pub use policy::{FailurePolicy, OnFailure};
pub use receipts::LedgerNews;
pub use settings::{Ack, BreakerMode, ExitSettings, PrefetchMode, Settings};
pub use wq_slots::{CannotRun, DeliveredTask, ExitStatus, Moment, Outcome, StopSignal};

/// The state machine of one worker.
#[derive(Debug)]
pub struct Worker {
    settings: Settings,
    /// The time of the input that is being handled.
    now: Instant,
    wall: SystemTime,
    tasks: Tasks,
    consumer: consumer::Consumer,
    readiness: readiness::Readiness,
    estimator: prefetch::Estimator,
    long_tasks: long_tasks::LongTasks,
    transfers: transfers::Transfers,
    admission: admission::Admission,
    ramp: ramp::Ramp,
    prepared: permits::PreparedSlots,
    output_check: permits::OutputCheck,
    health: health::HostHealth,
    budget: budget::TaskBudget,
    cancelled: cancellations::CancelledTasks,
    finished_inputs: finished_inputs::FinishedInputs,
    receipts: receipts::Receipts,
    recently_finished: recently_finished::RecentlyFinished,
    exit: exit::ExitWatch,
    stop: stop::Stop,
    tally: tally::Tally,
    actions: VecDeque<WorkerAction>,
}

impl Worker {
    /// Creates a worker whose first action is to connect.
    pub fn new(settings: Settings, now: Moment) -> Self {
        Self {
            now: now.instant,
            wall: now.wall,
            tasks: Tasks::default(),
            consumer: consumer::Consumer::default(),
            readiness: readiness::Readiness::default(),
            estimator: prefetch::Estimator::new(settings.prefetch_mode),
            long_tasks: long_tasks::LongTasks::default(),
            transfers: transfers::Transfers::default(),
            admission: admission::Admission::default(),
            ramp: ramp::Ramp::default(),
            prepared: permits::PreparedSlots::default(),
            output_check: permits::OutputCheck::default(),
            health: health::HostHealth::new(&settings),
            budget: budget::TaskBudget::new(settings.exit.max_tasks),
            cancelled: cancellations::CancelledTasks::default(),
            finished_inputs: finished_inputs::FinishedInputs::default(),
            receipts: receipts::Receipts::default(),
            recently_finished: recently_finished::RecentlyFinished::new(
                settings.loss_detection_time,
            ),
            exit: exit::ExitWatch::new(&settings.exit, now.instant),
            stop: stop::Stop::default(),
            tally: tally::Tally::default(),
            actions: VecDeque::from([WorkerAction::Connect]),
            settings,
        }
    }

    /// Removes and returns the next action that the event loop must execute. An acknowledgement is returned only when
    /// the outcomes that were reported before it are recorded, so it may even follow [`WorkerAction::Exit`].
    pub fn poll(&mut self) -> Option<WorkerAction> {
        loop {
            if let Some(tokens) = self.receipts.release() {
                return Some(WorkerAction::Acknowledge(tokens));
            }

            match self.actions.pop_front()? {
                WorkerAction::Acknowledge(tokens) => self.receipts.hold(tokens),
                action => return Some(action),
            }
        }
    }

    /// Whether a `worker run` has yet to record an outcome that this worker has reported.
    pub fn awaits_ledger(&self) -> bool {
        self.receipts.is_awaited()
    }

    /// Whether an acknowledgement waits for a `worker run` to record its task's outcome.
    pub fn holds_acks(&self) -> bool {
        self.receipts.holds_acks()
    }

    /// Removes the pending `WorkerAction::Report`s and returns their events. The other actions stay queued, in order.
    pub fn take_events(&mut self) -> Vec<Event> {
        let mut events = Vec::new();
        for _ in 0..self.actions.len() {
            match self.actions.pop_front() {
                Some(WorkerAction::Report(event)) => events.push(event),
                other => self.actions.extend(other),
            }
        }
        events
    }

    /// Applies an input and queues the actions that follow from it.
    pub fn handle(&mut self, now: Moment, input: Input) {
        self.now = now.instant;
        self.wall = now.wall;

        // These inputs report that an earlier action has failed, so a clean exit that is still queued must be decided
        // again.
        if matches!(input, Input::NotAcknowledged(_) | Input::OutputLost(_)) {
            self.retract_exit();
        }
        // The last outcomes may be recorded after the exit.
        if self.stop.has_exited() && !matches!(input, Input::Ledger(_)) {
            return;
        }

        match input {
            Input::Ledger(news) => return self.receipts.on_news(news),
            Input::Connected if !self.is_stopping() => {
                self.exit.on_connected(self.now);
                self.apply_exit_decisions();
                self.consume(ConsumeOn::New);
            }
            Input::Unreachable => self.exit.on_unreachable(),
            Input::HoldTime(time) => self.exit.set_hold_time(time),
            Input::HasDelayQueues => self.exit.on_delay_queue(),
            Input::Indexed(delays) => self.exit.on_index(delays),
            Input::Distance(distance) => {
                self.tasks.set_connect_time(distance.connect_time);
                self.exit.on_round_trip(distance.round_trip);
            }
            Input::LimitReached => {
                self.exit.on_limit();
                self.readiness.on_limit();
            }
            Input::Failed(fault) => self.fail(fault),
            Input::OutputLost(fault) => self.on_output_lost(fault),
            Input::Opened {
                allows_prefetching,
                requeue_is_free,
                kind,
            } => self.on_opened(allows_prefetching, requeue_is_free, kind),
            Input::Consuming => self.on_consuming(),
            Input::ConsumerWithheld => self.on_consumer_withheld(),
            Input::Delivery(job, token) => self.on_delivery(job, token),
            Input::ConsumerStopped => self.consumer.stopped(),
            Input::ConsumerCancelled(reason) => self.on_consumer_cancelled(reason),
            Input::ConnectionLost(fault) => self.on_connection_lost(fault),
            Input::NotAcknowledged(count) => self.on_not_acknowledged(count),
            Input::Finished(slot, outcome) => self.on_finished(slot, outcome),
            Input::FinishedAndContinued(slot, outcome) => {
                self.on_finished(slot, outcome);
                self.on_continued(slot);
                // Return without calling `step`, which may reorder the waiting tasks. The order must stay as it is,
                // because slots start those tasks by themselves and may already have started more of them.
                return;
            }
            Input::NotStarted(slot, cause) => self.on_not_started(slot, cause),
            Input::Fetched(files, end) => self.on_fetched(files, end),
            Input::GiveUp(files) => self.on_give_up(files),
            Input::Returning(slot) => self.on_returning(slot),
            Input::Returned(files, result) => self.on_returned(files, result),
            Input::PublishOutcome(number, outcome) => self.on_publish_outcome(number, outcome),
            Input::Cancelled(cancellation) => self.on_cancellation(cancellation),
            Input::Counts(counts) => self.on_counts(counts),
            Input::CountsUnknown => self.on_counts_unknown(),
            Input::Peers(survey) => self.on_peers(survey),
            Input::Permit { expires } => self.on_permit(expires),
            Input::PeerRecovered => self.health.on_peer_recovered(self.now),
            Input::Watched {
                by,
                workers,
                marker,
            } => self.exit.on_watched(by, workers, marker, self.now),
            Input::JobFinished { watcher, dead } => {
                self.exit.on_verdict(watcher, dead, self.situation());
            }
            Input::FinishedInputs(batches, positions) => {
                self.finished_inputs.extend(batches, positions);
            }
            Input::FailedEarlier(positions) => self.finished_inputs.add_failed(positions),
            Input::Complete => self.exit.on_complete(),
            Input::Halt(halt) => self.on_halt(halt),
            Input::Prepared(slot) => self.prepared.on_prepared(slot),
            Input::OutputChecked {
                task,
                needs_process,
            } => self.output_check.on_reply(&task, needs_process),
            Input::Signal => self.on_signal(),
            Input::Drain => self.on_drain(),
            Input::Concurrency(slots) => self.on_concurrency(slots),
            Input::MemoryRoom(room) => self.ramp.on_check(room, self.running(), self.now),
            Input::Hold(cause, reason) => self.on_hold(cause, reason),
            Input::EndHold(cause) => self.on_end_hold(cause),
            Input::Stalled => self.exit.reset_idle_timer(self.now),
            Input::Connected | Input::Time => {}
        }

        self.apply_exit_decisions();
        if self.settings.transfers {
            self.step_with_files();
        } else {
            self.step();
        }

        if !self.stop.has_exited() {
            self.exit.check_election(self.situation());
            self.apply_exit_decisions();
        }
    }

    /// Like [`Self::step`], under `--transfer`. Starting a task makes room for the files of another.
    fn step_with_files(&mut self) {
        self.adjust_lookahead();
        self.reconcile_files();
        self.let_fetched_tasks_overtake();
        self.step();

        if !self.stop.has_exited() {
            self.reconcile_files();
        }
    }

    /// Makes the decisions that follow from the current state and time.
    fn step(&mut self) {
        if self.is_stopping() {
            self.cancel_consumer();
            self.step_stop();
            return;
        }

        self.report_consuming_if_due();
        self.health.on_time(self.probe_state(), self.now);
        self.apply_health_decisions();

        if self.is_suspended() {
            self.cancel_consumer();
            self.free_slots_of_unstarted();
        }

        self.handle_overdue_tasks();
        self.start_tasks();
        self.vacate_for_lone_task();
        self.flush_batches();

        // `is_suspended` is checked a second time because `start_tasks` may have just started the open circuit
        // breaker's trial task. The worker takes no other task while a trial task runs.
        if self.is_suspended() {
            self.cancel_consumer();
            self.release_prefetched();
            return self.check_for_exit_if_idle();
        }
        // The consumer stays cancelled while a task must run alone.
        if self.has_lone_task() {
            return;
        }

        self.release_overdue();
        self.check_long_tasks();
        if self.long_tasks.blocks_prefetch() {
            self.release_prefetched();
        }
        let must_stay_cancelled =
            self.transfers.is_yielding() || (self.is_idle() && self.exit.is_confirming_empty());
        if !must_stay_cancelled {
            self.adjust_consumer();
        }

        self.check_for_exit_if_idle();
    }

    fn check_for_exit_if_idle(&mut self) {
        if self.is_idle() {
            self.exit.check_idle(self.situation());
            self.apply_exit_decisions();
        }
    }

    /// Sends the pending results and acknowledgements, unless it is worth waiting for more to send in one batch.
    fn flush_batches(&mut self) {
        if !self.is_full() || self.tasks.count(&[Stage::ResultPending]) >= self.batch_size() {
            self.send_results();
        }
        if self.running() == 0
            || self.settings.transfers
            || self.tasks.count(&[Stage::AckPending]) >= self.batch_size()
        {
            self.send_acks();
        }
    }

    /// Returns, for each `Stage` that has a timeout, when its oldest task times out. A stopping worker leaves out the
    /// `POSTPONED` stages, because it will not try the tasks in them again.
    fn stage_deadlines(&self) -> impl Iterator<Item = (Stage, Instant)> {
        self.tasks
            .deadlines()
            .filter(|(stage, _)| !(self.is_stopping() && POSTPONED.contains(stage)))
    }

    fn overdue_stage(&self) -> Option<Stage> {
        let (stage, _) = self.stage_deadlines().find(|(_, at)| *at <= self.now)?;
        Some(stage)
    }

    /// Handles every task that has been in its current `Stage` for longer than the timeout of that stage.
    fn handle_overdue_tasks(&mut self) {
        while let Some(stage) = self.overdue_stage() {
            match stage {
                Stage::ResultPending => self.send_results(),
                Stage::AckPending => self.send_acks(),
                // The publisher is asked again to drop each task's unconfirmed copy, since it cannot drop a message
                // that is in flight. All tasks of the stage are handled together so that they stay sorted by message
                // number.
                Stage::Withdrawing => {
                    for held in self.tasks.take_all(&[stage]) {
                        self.withdraw(held);
                    }
                }
                _ => self.expire_first(stage),
            }
        }
    }

    fn expire_first(&mut self, stage: Stage) {
        let Some(held) = self.tasks.take_first(&[stage]) else {
            return;
        };

        match stage {
            Stage::Duplicate => self.classify_redelivery(held),
            Stage::Stuck => self.retry_stuck(held),
            Stage::Unstarted => self.retry_start(held),
            Stage::Copying => self.withdraw(held),
            _ => self.put(Stage::PublishingSlowly, held),
        }
    }

    fn withdraw(&mut self, held: Held) {
        self.act(WorkerAction::Withdraw(held.settlement.number));
        self.put(Stage::Withdrawing, held);
    }

    fn put(&mut self, stage: Stage, held: Held) {
        self.tasks.put(stage, held, self.now);
    }

    fn act(&mut self, action: WorkerAction) {
        self.actions.push_back(action);
    }

    fn report(&mut self, event: Event) {
        self.act(WorkerAction::Report(event));
    }

    fn report_task(&mut self, held: &Held, event: TaskEvent) {
        self.report(Event::Task(held.job.clone(), event));
    }

    fn warn(&mut self, text: String) {
        self.report(Event::Warning(text));
    }

    /// Warns only the first time for each `text`, since the problem may affect many tasks.
    fn warn_once(&mut self, text: &'static str, details: &str) {
        if self.tally.warned.insert(text) {
            self.warn(format!("{text}{details}"));
        }
    }

    fn warn_about(&mut self, held: &Held, text: &str) {
        self.warn(format!("{text}: {}", held.job.task.line()));
    }

    fn moment(&self) -> Moment {
        Moment {
            instant: self.now,
            wall: self.wall,
        }
    }

    fn phase(&self) -> Phase {
        self.consumer.phase()
    }
}

#[cfg(test)]
mod tests;
