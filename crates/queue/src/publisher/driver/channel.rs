//! The event loop of one publishing channel.

use super::results::{ResultConsumer, await_write};
use super::{Driver, Exit, NextStep, interrupted};
use crate::publisher::Client;
use crate::publisher::core::Input;
use crossbeam_channel::never;
use std::ops::ControlFlow;
use std::time::Instant;
use wq_amqp::{Channel, Confirms, ConfirmsEvent, Connection, PublishEvent};
use wq_base::{Fault, Kind};

/// The maximum number of broker events that are handled before the clock is checked again, so that a flood of events
/// cannot delay a timeout.
const MAX_EVENTS_PER_TURN: usize = 1024;

impl<C: Client> Driver<'_, C> {
    /// Sets up `channel` for results and confirms, publishes on it until the client has finished or the channel must be
    /// replaced, and then winds it down. Returns why publishing has ended.
    pub(super) fn run_channel(
        &mut self,
        connection: &mut Connection,
        channel: &Channel,
    ) -> Result<Exit, Fault> {
        self.last_result_tag = 0;
        let mut consumer = match self.start_consumer(connection, channel)? {
            ControlFlow::Continue(consumer) => consumer,
            ControlFlow::Break(exit) => return Ok(exit),
        };
        let mut confirms = match channel.confirms(connection) {
            Ok(confirms) => confirms,
            Err(fault) => return Ok(Exit::Broken(fault)),
        };
        if let Some(consumer) = &consumer {
            confirms.receive_replies_from(&consumer.consuming);
        }

        self.core.handle(Input::ChannelOpened, Instant::now());
        let mut exit = self.publish_loop(connection, channel, &mut confirms, &mut consumer);

        // Process the confirms and results that arrived before the loop ended, because they are still valid.
        let drain_result = self.drain_events(&mut confirms);

        match (&exit, &drain_result) {
            // The channel is unusable, so no result can be acknowledged.
            (Ok(Exit::Broken(_) | Exit::Abandoned), _) => {}
            (Ok(_), Ok(())) => {
                let _ = self.ack_results(channel, None);
            }
            (Err(_), _) | (_, Err(_)) => self.ack_results_before_drop(connection, channel),
        }

        if exit.is_err() && self.core.is_blocked() {
            // Abort, because a broker that blocks the connection would never reply to the closing of the channel.
            connection.abort();
        }
        drain_result?;

        if consumer.is_some() {
            add_consumer_cause(&mut exit, &mut confirms);

            // Returning drops the consumer, which cancels it and would wait for an unresponsive broker.
            if !is_broker_responsive(&exit) {
                connection.abort();
            }
        }

        if matches!(exit, Ok(Exit::Done)) {
            self.delete_results(channel);
        }
        exit
    }

    /// Acknowledges the last results, and waits until the acknowledgements are written. They would otherwise be lost
    /// when an error drops the connection without a close handshake.
    fn ack_results_before_drop(&mut self, connection: &Connection, channel: &Channel) {
        let written_before = connection.written();
        let has_acked = self.ack_results(channel, None).unwrap_or(false);
        if has_acked {
            await_write(connection, written_before);
        }
    }

    /// Publishes messages, and handles confirms and results, until there is a reason to leave `channel`.
    fn publish_loop<'c>(
        &mut self,
        connection: &mut Connection,
        channel: &'c Channel,
        confirms: &mut Confirms<'_>,
        consumer: &mut Option<ResultConsumer<'c>>,
    ) -> Result<Exit, Fault> {
        loop {
            self.drain_events(confirms)?;
            if let Err(fault) = self.ack_results(channel, consumer.as_mut()) {
                return Ok(Exit::Broken(fault));
            }

            let now = Instant::now();
            if let Some(exit) = self.replace_stuck_consumer(connection, confirms, consumer)? {
                return Ok(exit);
            }
            self.fail_if_interrupted()?;

            // Publish until the state machine has to wait.
            self.core.handle(Input::Written(connection.written()), now);
            let until = match self.perform_actions(Some(&mut *connection), Some(channel), now)? {
                NextStep::Again | NextStep::Connect { .. } => continue,
                NextStep::Failed(fault) => return Ok(Exit::Broken(fault)),
                NextStep::Disconnect => return Ok(Exit::Abandoned),
                NextStep::OpenChannel => return Ok(Exit::Replaced),
                NextStep::Wait(until) => until,
            };

            // Acknowledge again, because handling the outcomes of messages may have let the client output results that
            // it had held back.
            if let Err(fault) = self.ack_results(channel, consumer.as_mut()) {
                return Ok(Exit::Broken(fault));
            }
            if self.client.is_done(&mut self.core) {
                return Ok(Exit::Done);
            }

            // Poll the work queue's counts if that is due. Otherwise wait, at most until it is.
            let poll_at = self.next_queue_poll(now);
            if poll_at.is_some_and(|at| at <= now) {
                let queue = self.core.config().work.name.as_str().to_owned();
                if let Some(reply) = self.requests.poll(connection, queue) {
                    self.handle_reply(connection, reply)?;
                }
                continue;
            }

            let until = until.into_iter().chain(poll_at).min();
            if let Some(exit) = self.wait_on_channel(confirms, until, now)? {
                return Ok(exit);
            }
        }
    }

    /// Replaces the `consumer` of results by one with a larger prefetch, if the results that the client holds back fill
    /// its prefetch limit. Returns why the channel's loop must end, or `None` if it continues.
    fn replace_stuck_consumer(
        &mut self,
        connection: &Connection,
        confirms: &mut Confirms<'_>,
        consumer: &mut Option<ResultConsumer<'_>>,
    ) -> Result<Option<Exit>, Fault> {
        let held = self.client.result_sink().map_or(0, |sink| sink.held());
        let stuck = consumer.take_if(|consumer| consumer.is_stuck(self.last_result_tag, held));
        let Some(stuck) = stuck else {
            return Ok(None);
        };

        let Some(replacement) = self.double_prefetch(connection, stuck)? else {
            // The broker refused to start a consumer of results with a larger prefetch. Switch to a new channel, where
            // the attempt is repeated and its error is handled.
            return Ok(Some(Exit::Replaced));
        };

        let current = consumer.insert(replacement);
        confirms.receive_replies_from(&current.consuming);
        Ok(None)
    }

    /// Returns when the client wants the work queue's counts to be polled, or `None` if it wants no poll or no poll may
    /// be sent at present.
    fn next_queue_poll(&mut self, now: Instant) -> Option<Instant> {
        let poller = self.client.queue_poller();
        let poll_at = poller.and_then(|poller| poller.next_poll(&mut self.core));
        if self.requests.may_poll(now) {
            poll_at
        } else {
            None
        }
    }

    /// Waits for the next event, such as a confirm or new input, and handles it. Returns why the channel's loop must
    /// end, or `None` if it continues.
    fn wait_on_channel(
        &mut self,
        confirms: &mut Confirms<'_>,
        until: Option<Instant>,
        now: Instant,
    ) -> Result<Option<Exit>, Fault> {
        let timeout = self.tick_and_get_timeout(until, now)?;
        let nothing = never();
        let inbox = self.client.inbox().unwrap_or(&nothing);

        match confirms.wait(inbox, self.when_interrupted(), now + timeout) {
            ConfirmsEvent::Event(event) => self.handle_publish_event(event),
            ConfirmsEvent::Reply(delivery) => self.handle_result(delivery)?,
            // The broker cancelled the consumer of results without giving a reason. Switch to a new channel and consume
            // again. If the cause persists, such as a deleted queue, that attempt reports it.
            ConfirmsEvent::ConsumerCancelled => return Ok(Some(Exit::Replaced)),
            ConfirmsEvent::Inbox(item) => self.client.accept(item, &mut self.core, Instant::now()),
            ConfirmsEvent::Closed => {
                let text = "the connection broke before the broker had confirmed";
                return Ok(Some(Exit::Broken(Fault::new(Kind::Lost, text))));
            }
            ConfirmsEvent::Interrupted => {
                // Process the confirms that have already arrived, because they are valid despite the interrupt.
                self.drain_events(confirms)?;
                return Err(interrupted("interrupted"));
            }
            ConfirmsEvent::Timeout => {}
        }
        Ok(None)
    }

    fn drain_events(&mut self, confirms: &mut Confirms<'_>) -> Result<(), Fault> {
        for _ in 0..MAX_EVENTS_PER_TURN {
            let Some(event) = confirms.try_event() else {
                break;
            };
            self.handle_publish_event(event);
        }

        for _ in 0..MAX_EVENTS_PER_TURN {
            let Some(delivery) = confirms.try_reply() else {
                break;
            };
            self.handle_result(delivery)?;
        }
        Ok(())
    }

    fn handle_publish_event(&mut self, event: PublishEvent) {
        self.core.handle(Input::Event(event), Instant::now());
    }
}

/// If the channel broke without a reply from the broker, takes the cause from the consumer of results, if it has one.
fn add_consumer_cause(exit: &mut Result<Exit, Fault>, confirms: &mut Confirms<'_>) {
    if let Ok(Exit::Broken(fault)) = exit {
        let cause = confirms.take_cause();
        if let (None, Some(cause)) = (fault.reply(), cause) {
            *fault = cause;
        }
    }
}

/// Whether the `exit` of a channel's loop shows that the broker still replies.
fn is_broker_responsive(exit: &Result<Exit, Fault>) -> bool {
    match exit {
        Ok(Exit::Done | Exit::Replaced) => true,
        Ok(Exit::Broken(fault)) => fault.reply().is_some(),
        Ok(Exit::Abandoned | Exit::Blocked(_)) | Err(_) => false,
    }
}
