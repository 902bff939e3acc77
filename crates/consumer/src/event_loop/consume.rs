//! The nested loops: over connections, over the channels of a connection, over the consumers of a
//! channel, and over the events of a consumer.

use super::EventLoop;
use super::actions::Transition;
use crate::connection::{QueueConnection, Subscription};
use crate::core::{Ack, ConsumeOn, Exit, Input, StopReason};
use crate::fleet::core::Notice;
use crate::inbox::Incoming;
use crate::outcomes::Outcomes;
use crossbeam_channel::{RecvError, after, never, select};
use std::ops::ControlFlow::{self, Break, Continue};
use std::time::Duration;
use wq_amqp::connector::Connecting;
use wq_amqp::origin::record_delivery;
use wq_amqp::{Channel, Connection, ConsumerEvent, Delivery};
use wq_base::{Backoff, Fault, concurrently};
use wq_observer::observe::hold_time;
use wq_observer::requests::Distance;
use wq_queue::queues::{Index, KnownQueue};
use wq_slots::DeliveredTask;

/// The maximum number of deliveries that the event loop handles in a row before it attends to anything else.
const MAX_DELIVERY_BATCH: usize = 1000;

impl EventLoop<'_> {
    /// Consumes tasks until the worker exits, reconnecting after each lost connection.
    pub(super) fn run_connections(&mut self) -> Exit {
        loop {
            let mut connection = match self.connect() {
                Continue(connection) => connection,
                Break(exit) => return exit,
            };

            match self.run_channels(&mut connection) {
                Ok(exit) => {
                    self.remainder = self.count_remainder(&connection, &exit);
                    self.close(connection, exit.reason);
                    return exit;
                }
                Err(fault) => self.on_connection_lost(&mut connection, fault),
            }
        }
    }

    fn on_connection_lost(&mut self, connection: &mut Connection, fault: Fault) {
        self.hold_lost_tasks();

        let fault = connection.diagnose(fault);
        self.reconnector.disconnected(fault.clone());
        self.statistics.forget_queue_length();

        self.input(Input::ConnectionLost(fault.clone()));
        self.notify_fleet(Notice::Disconnected);
        self.notify_fleet(Notice::Failed(fault));
    }

    /// Waits for a connection while running tasks continue.
    fn connect(&mut self) -> ControlFlow<Exit, Connection> {
        // When `attempt_timer` fires, an attempt to connect starts in the background and reports on `progress`.
        // `never()` disables an arm of the `select!` below.
        let mut attempt_timer = never();
        let mut progress = never();

        loop {
            self.handle_control_timers();
            while let Some(transition) = self.execute_without_consumer() {
                match transition {
                    Transition::Connect => match self.reconnector.fault_if_expired() {
                        // `--retry-for` has expired.
                        Some(fault) => self.input(Input::Failed(fault)),
                        None => attempt_timer = after(Duration::ZERO),
                    },
                    Transition::Exit(exit) => return Break(exit),
                    // A request for a consumer is ignored here, because it was meant for the connection that has been
                    // lost.
                    Transition::Consume(_) => {}
                }
            }

            self.show_state();
            select! {
                recv(attempt_timer) -> _ => match self.reconnector.start() {
                    Ok(receiver) => progress = receiver,
                    Err(fault) => {
                        self.reporter.warn(&format!("{fault}; retrying"));
                        attempt_timer = after(Backoff::MAX);
                    }
                },
                recv(progress) -> step => match step {
                    Ok(Connecting::Retrying(fault)) => self.on_connect_retry(&fault),
                    Ok(Connecting::Failed(fault)) => self.input(Input::Failed(fault)),
                    // A stopping worker has no use for the new connection: it only waits for its running tasks.
                    Ok(Connecting::Done(_)) if self.core.is_stopping() => progress = never(),
                    Ok(Connecting::Done(connection)) => return Continue(connection),
                    // The attempt has ended, and has nothing more to report.
                    Err(RecvError) => progress = never(),
                },
                recv(self.inbox) -> incoming => if let Ok(incoming) = incoming {
                    self.receive(incoming);
                },
                default(self.timeout()) => self.input(Input::Time),
            }
        }
    }

    /// Reports that connecting has failed with `fault`, and is being retried.
    fn on_connect_retry(&mut self, fault: &Fault) {
        self.reporter.warn(&self.reconnector.retry_warning(fault));
        if fault.is_outage() {
            self.input(Input::Unreachable);
        }
    }

    /// Works over one connection until the worker exits or the connection fails.
    fn run_channels(&mut self, connection: &mut Connection) -> Result<Exit, Fault> {
        self.reconnector.connected(connection);
        if !self.core.has_consumed() {
            self.preflight(connection)?;
        }

        self.input(Input::HoldTime(hold_time(connection)));
        self.input(Input::Connected);
        // Only an exit matters here, because the code below starts the consumer anyway.
        if let Some(Transition::Exit(exit)) = self.execute_without_consumer() {
            return Ok(exit);
        }

        let route = &self.config.connector.options.route;
        self.input(Input::Distance(Distance {
            round_trip: connection.round_trip(),
            connect_time: route.connect_time(),
        }));
        if self.core.has_seen_outage() {
            self.read_delay_index(connection);
        }

        let mut connection = QueueConnection::new(connection, &self.config.queue, self.queue_type);
        let mut channel = self.open_channel(&mut connection)?;
        self.fleet_threads
            .set_connection(connection.amqp(), self.queue_type);
        // Start to listen for control requests, cancellations and pauses.
        self.notify_fleet(Notice::Connected);
        self.check_for_takeover();

        loop {
            match self.run_consumer(&mut connection, &channel)? {
                Transition::Exit(exit) => {
                    connection.await_settlements(&channel);
                    if exit.reason == StopReason::Done && route.is_slow() {
                        channel.close_in_background();
                    }
                    return Ok(exit);
                }
                Transition::Consume(ConsumeOn::Same) => {}
                Transition::Consume(ConsumeOn::New) | Transition::Connect => {
                    connection.retire(channel);
                    channel = self.open_channel(&mut connection)?;
                }
            }
        }
    }

    /// Tells the worker's state machine which delay queues (where retries wait) exist just after a broker outage, since
    /// only those can hold tasks from before the outage. Call this before the worker can create more of them. An error
    /// is ignored, because its only effect is that `worker wait` takes longer.
    fn read_delay_index(&mut self, connection: &mut Connection) {
        if let Ok(entries) = Index::Delays.read(connection, &self.config.queue.name) {
            let delays = entries.iter().flatten().flat_map(|entry| entry.parse());
            self.input(Input::Indexed(delays.collect()));
        }
    }

    fn open_channel(&mut self, connection: &mut QueueConnection) -> Result<Channel, Fault> {
        if self.queue_has_other_owner() && !connection.has_queue()? {
            self.start_awaiting_queue();
            self.input(connection.opened(&KnownQueue::default()));
            return connection.open_channel_without_queue();
        }

        let (channel, known) = connection.open_channel()?;
        self.queue_type = connection.queue_type();
        self.queue_missed_at = None;

        let earlier_arguments = self
            .known_queue
            .as_ref()
            .map(|earlier| &earlier.found_arguments);
        if earlier_arguments != Some(&known.found_arguments) || known.was_created {
            self.describe_queue(&known);
        }

        self.input(connection.opened(&known));
        self.known_queue = Some(known);
        Ok(channel)
    }

    /// Starts a consumer if the worker's state machine allows it, and handles events until the state machine wants
    /// another consumer or exits.
    fn run_consumer(
        &mut self,
        connection: &mut QueueConnection,
        channel: &Channel,
    ) -> Result<Transition, Fault> {
        let mut subscription = if self.core.may_consume() {
            let warn = |text: &str| self.reporter.warn_always(text);
            let started =
                connection.subscribe(channel, self.core.prefetch(), self.config.core.ack, warn)?;
            // `None` means that the broker has refused the consumer timeout and closed the channel, so a new channel is
            // needed.
            let Some(subscription) = started else {
                return Ok(Transition::Consume(ConsumeOn::New));
            };
            self.input(Input::Consuming);
            subscription
        } else {
            self.input(Input::ConsumerWithheld);
            connection.without_consumer(channel)
        };

        loop {
            if let Some(transition) = self.execute_actions(Some(&mut subscription))? {
                return Ok(transition);
            }

            // The actions above may have changed the state of the worker, so update the thread that listens for control
            // requests (such as `worker status`).
            self.tell_fleet_if_uncounted();
            self.execute_fleet_actions();
            self.update_queue_length(&subscription)?;
            self.show_state();

            self.offer_ready_tasks();
            let event = subscription.wait(self.inbox, self.timeout());
            // The tasks that slots have started by themselves must be recorded before any other input is handled,
            // because an input may change which tasks are next.
            self.collect_continued_tasks();

            self.on_consumer_event(&mut subscription, event)?;
            self.receive_deliveries(&mut subscription, MAX_DELIVERY_BATCH)?;
            self.drain_inbox();
            self.handle_control_timers();
            self.check_awaited_queue(&mut subscription)?;
        }
    }

    /// Offers the next prefetched tasks to the slots, which can then start them without a trip through the event loop.
    /// Sleeps briefly while the slots work through those tasks.
    fn offer_ready_tasks(&self) {
        // If the outcome of a task may halt the whole job, slots must not start prefetched tasks on their own: each
        // task has to wait until the previous task's outcome is recorded.
        let may_halt = self.outcomes.as_ref().is_some_and(Outcomes::may_halt);
        if may_halt {
            return;
        }
        let Some(slots) = self.executor.slots() else {
            return;
        };

        if slots.offer(self.core.next_tasks()) {
            slots.wait_for_progress(self.timeout());
        }
    }

    /// Takes back the prefetched tasks that the slots were allowed to start on their own but have not started. Tells
    /// the worker's state machine which tasks the slots have finished and started in the meantime.
    fn collect_continued_tasks(&mut self) {
        let Some(slots) = self.executor.slots() else {
            return;
        };

        for (slot, at, output) in slots.reclaim() {
            let outcome = self.forward_output(slot, output);
            self.core
                .handle(at, Input::FinishedAndContinued(slot, outcome));
        }

        self.report_pending_events();
        self.reporter.flush();
        if let Some(slots) = self.executor.slots() {
            slots.mark_announced();
        }
    }

    /// Handles up to `limit` events of the consumer that have already arrived.
    pub(super) fn receive_deliveries(
        &mut self,
        subscription: &mut Subscription,
        limit: usize,
    ) -> Result<(), Fault> {
        for _ in 0..limit {
            let Some(event) = subscription.try_receive() else {
                break;
            };
            self.on_consumer_event(subscription, event)?;
        }
        Ok(())
    }

    fn on_consumer_event(
        &mut self,
        subscription: &mut Subscription,
        event: ConsumerEvent<Incoming>,
    ) -> Result<(), Fault> {
        match event {
            ConsumerEvent::Delivery(delivery) => self.on_delivery(delivery),
            ConsumerEvent::Inbox(incoming) => self.receive(incoming),
            ConsumerEvent::Timeout => self.input(Input::Time),
            ConsumerEvent::Ended(fault) => return Err(fault),
            ConsumerEvent::Cancelled => {
                subscription.await_deletion()?;
                let reason = subscription.explain_cancellation()?;
                self.input(Input::ConsumerCancelled(reason));
            }
        }
        Ok(())
    }

    pub(super) fn on_delivery(&mut self, delivery: Delivery) {
        let Delivery {
            token, redelivered, ..
        } = delivery;
        let job = DeliveredTask::new(record_delivery(delivery).into(), redelivered);
        self.count_delivery(&job);
        self.input(Input::Delivery(job, token));
    }

    /// Closes the connection. The broker's reply proves that it has read all acknowledgements.
    fn close(&mut self, mut connection: Connection, reason: StopReason) {
        let closed = if reason == StopReason::Done {
            // The last `--history` records are written, over a connection of their own, while this connection closes.
            // Both connections fit even under a connection limit of the broker, because the thread that watched for the
            // end of the job has already closed its connections.
            concurrently(move || connection.close(), || self.close_history(reason)).0
        } else {
            connection.close()
        };

        let Err(fault) = closed else {
            return;
        };
        let may_repeat = self.config.core.ack == Ack::After && !self.config.role.belongs_to_run();
        if reason != StopReason::Interrupted && may_repeat {
            self.reporter.warn(&format!(
                "{fault}; the last acknowledgements may not have arrived, so those tasks may run again"
            ));
        }
    }
}
