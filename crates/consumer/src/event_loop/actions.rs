//! Executes the actions that the worker's state machine returns.
//!
//! Output is flushed before anything that others can observe: starting a command, publishing and acknowledging. A task
//! whose outcome could not be written therefore stays in the queue.

use super::EventLoop;
use crate::connection::Subscription;
use crate::core::{Ack, ConsumeOn, Exit, Input, Outgoing, PublishOutcome, WorkerAction};
use std::time::Duration;
use wq_amqp::AckToken;
use wq_base::Fault;
use wq_queue::queues::Destination;
use wq_slots::{CannotRun, DeliveredTask, ExitStatus};

/// How long the worker waits for a signal after a write to stdout has failed. The cause may be Ctrl+C, which can
/// terminate the process that reads stdout a moment before the signal reaches the worker.
const SIGNAL_DELAY: Duration = Duration::from_millis(100);

/// An action that cannot be executed while the current consumer runs: reconnecting, starting another consumer, or
/// exiting. It is returned to the code that owns the connection.
pub(super) enum Transition {
    Connect,
    Consume(ConsumeOn),
    Exit(Exit),
}

impl EventLoop<'_> {
    /// Executes the state machine's pending actions until none is left, or until one is a [`Transition`], which is
    /// returned for the caller to execute. Fails only if the subscription's connection fails.
    pub(super) fn execute_actions(
        &mut self,
        mut subscription: Option<&mut Subscription>,
    ) -> Result<Option<Transition>, Fault> {
        loop {
            self.apply_run_instructions();

            let action = self.core.poll();
            // The publisher is flushed only at the end of a series of `Publish` actions, so that they form one batch.
            if !matches!(action, Some(WorkerAction::Publish(_))) {
                self.publishing.flush();
            }

            if let Some(action) = action {
                let transition = self.execute(action, subscription.as_deref_mut())?;
                if transition.is_some() {
                    return Ok(transition);
                }
                continue;
            }

            let may_have_new_actions = self.feed_pending_input();
            if !may_have_new_actions {
                return Ok(None);
            }
        }
    }

    /// Passes the state machine an input that has waited until no action is left: the end of a simulated task, or else
    /// the loss of stdout, which a flush reveals. Returns whether there was such an input.
    fn feed_pending_input(&mut self) -> bool {
        if let Some(slot) = self.executor.take_finished_simulation() {
            self.reporter.clear_slot(slot);
            self.input(Input::Finished(slot, ExitStatus::Exit(0).into()));
            return true;
        }

        self.flush_and_detect_loss()
    }

    /// Executes actions while there is no consumer, and skips the actions that need a consumer.
    pub(super) fn execute_without_consumer(&mut self) -> Option<Transition> {
        self.execute_actions(None).unwrap_or(None)
    }

    /// Executes `action`, unless it is a [`Transition`], which is returned for the caller to execute. `subscription` is
    /// `None` while the worker has no channel.
    fn execute(
        &mut self,
        action: WorkerAction,
        subscription: Option<&mut Subscription>,
    ) -> Result<Option<Transition>, Fault> {
        match action {
            WorkerAction::Connect => return Ok(Some(Transition::Connect)),
            WorkerAction::Consume(on) => return Ok(Some(Transition::Consume(on))),
            WorkerAction::Exit(exit) => {
                if let Some(subscription) = subscription {
                    self.await_and_acknowledge_last(subscription);
                }
                return Ok(Some(Transition::Exit(exit)));
            }

            WorkerAction::Report(event) => self.report(event),
            WorkerAction::Prepare(slot) => self.executor.prepare(slot),
            WorkerAction::CheckOutput(slot, task) => self.executor.check_output(slot, task),
            WorkerAction::Fetch(files, job) => self.executor.fetch(files, job),
            WorkerAction::DiscardFiles(files) => self.executor.discard_files(files),
            WorkerAction::Start(slot, job) => self.start(slot, job),
            WorkerAction::TerminateTask(slot, task) => self.executor.terminate_task(slot, task),
            WorkerAction::Signal(signal) => self.executor.signal(signal),
            WorkerAction::Publish(outgoing) => self.publish(*outgoing),
            WorkerAction::Withdraw(number) => self.publishing.withdraw(number),
            WorkerAction::CheckPeers => self.peers.check(),
            WorkerAction::Watch(occupation) => {
                self.watcher
                    .watch(self.config, self.core.watcher_id(), occupation);
            }
            WorkerAction::StopWatching => self.watcher.stop(),
            WorkerAction::RequestPermit => {
                if let Some(limiter) = &self.rate_limiter {
                    limiter.request();
                }
            }

            // The remaining actions need a channel.
            WorkerAction::Acknowledge(tokens) => match subscription {
                Some(subscription) => self.acknowledge(&tokens, subscription)?,
                None => self.on_acks_unsent(tokens.len()),
            },
            WorkerAction::Requeue(token) => {
                if let Some(subscription) = subscription {
                    subscription.requeue(token)?;
                }
            }
            WorkerAction::CancelConsumer => {
                if let Some(subscription) = subscription {
                    self.cancel_consumer(subscription)?;
                }
            }
            WorkerAction::Count(queues) => {
                if let Some(subscription) = subscription {
                    self.count(&queues, subscription)?;
                }
            }
        }
        Ok(None)
    }

    /// Tells the state machine that `count` tasks could not be acknowledged for lack of a working channel. A `worker run` need
    /// not know: it records finished inputs itself, and skips them when it is resumed.
    fn on_acks_unsent(&mut self, count: usize) {
        let belongs_to_run = self.outcomes.is_some();
        if !belongs_to_run {
            self.input(Input::NotAcknowledged(count));
        }
    }

    fn start(&mut self, slot: usize, job: DeliveredTask) {
        // Stdout is flushed before a real command starts. Simulated work has no effects, so its lines can wait.
        if !self.config.core.is_simulated {
            self.flush_and_detect_loss();
            if let Some(fault) = self.reporter.write_error() {
                self.reporter.clear_slot(slot);
                self.input(Input::NotStarted(slot, CannotRun::Ever(fault)));
                return;
            }
        }

        self.executor.start(slot, job);
    }

    fn publish(&mut self, outgoing: Outgoing) {
        self.flush_and_detect_loss();

        // If Ctrl+C has closed stdout, results are still published, so that a finished task stays finished. Retries and
        // dead letters are not published then, since the closed pipe may be why the task failed.
        let is_result = matches!(outgoing.to, Destination::Reply(_) | Destination::Results(_));
        // With `--ack auto` the message is the only copy of a task that has not run, so it is published even if stdout
        // has failed.
        let is_only_copy = self.config.core.ack == Ack::Auto;

        let number = outgoing.number;
        let published = match self.reporter.write_error() {
            Some(fault) if !(is_only_copy || (is_result && self.core.was_signalled())) => {
                Err(fault)
            }
            _ => self.publishing.publish(outgoing, self.queue_type),
        };
        if let Err(fault) = published {
            self.input(Input::PublishOutcome(
                number,
                PublishOutcome::Undecided(fault),
            ));
        }
    }

    fn acknowledge(
        &mut self,
        tokens: &[AckToken],
        subscription: &mut Subscription,
    ) -> Result<(), Fault> {
        let has_lost_output = self.flush_and_detect_loss();
        // `worker run` promises a JSON event for every task. If stdout has failed, the tasks therefore stay
        // unacknowledged, so that a resumed job runs them again.
        let must_repeat =
            self.config.role.belongs_to_run() && self.reporter.write_error().is_some();
        if must_repeat || (has_lost_output && !self.core.was_signalled()) {
            self.input(Input::NotAcknowledged(tokens.len()));
            return Ok(());
        }

        let sent = subscription.acknowledge(tokens);
        if sent.is_err() {
            self.on_acks_unsent(tokens.len());
        }
        sent
    }

    fn cancel_consumer(&mut self, subscription: &mut Subscription) -> Result<(), Fault> {
        // Monitoring is updated first, so that it shows a shutdown even if the broker is slow to confirm the cancel.
        self.show_state();

        for delivery in subscription.cancel()? {
            self.on_delivery(delivery);
        }
        self.input(Input::ConsumerStopped);
        Ok(())
    }

    fn count(
        &mut self,
        delay_queues: &[String],
        subscription: &mut Subscription,
    ) -> Result<(), Fault> {
        let mut counts = subscription.count(delay_queues)?;
        if let (Some(counts), true) = (&mut counts, self.awaits_queue()) {
            // The state machine distrusts counts that lack its own consumer, which a missing queue cannot have.
            counts.consumers = u32::from(self.core.own_consumers(counts.includes_cancelled) > 0);
        }

        // Pending deliveries are handled before the counts, because the broker no longer counts those tasks as waiting.
        self.receive_deliveries(subscription, usize::MAX)?;
        self.input(counts.map_or(Input::CountsUnknown, Input::Counts));
        Ok(())
    }

    /// Flushes stdout. The first time that this fails, informs the worker's state machine and returns `true`.
    fn flush_and_detect_loss(&mut self) -> bool {
        self.reporter.flush();
        match self.reporter.write_error() {
            Some(fault) if !self.core.has_lost_output() => {
                self.wait_until(SIGNAL_DELAY, |event_loop| event_loop.core.was_signalled());
                self.input(Input::OutputLost(fault));
                true
            }
            _ => false,
        }
    }
}
