//! Consumes and acknowledges results on the publishing channel.
//!
//! A small prefetch keeps results in the broker, not in memory, when stdout is slow. But `--keep-order`
//! holds results unacknowledged, and once they fill the prefetch, the result that is due cannot arrive.
//! The driver then starts a new consumer with a larger prefetch. Deliveries to the old consumer do not
//! count towards the new prefetch.

use super::{Driver, Exit, notify_results};
use crate::publisher::core::Input;
use crate::publisher::{Client, ResultEvent, ResultSink, ResultSource};
use crate::queues::{Auxiliary, OptionalQueue, ResultsQueue, consumer_timeout, may_lose_new_queue};
use std::num::NonZeroU16;
use std::ops::ControlFlow::{self, Break, Continue};
use std::thread;
use std::time::{Duration, Instant};
use wq_amqp::{
    AckMode, AckToken, Channel, Connection, ConsumeOptions, Consuming, DIRECT_REPLY_TO, Delivery,
    Prefetch,
};
use wq_base::{Fault, Kind, Limit, refusal};

/// The initial limit on the number of task results that the broker delivers without an acknowledgement.
const PREFETCH: NonZeroU16 = NonZeroU16::new(64).unwrap();

/// A running consumer of results.
pub(super) struct ResultConsumer<'c> {
    pub(super) consuming: Consuming<'c>,
    /// The consumer's limit on unacknowledged deliveries, or `None` if it has no limit.
    prefetch: Option<NonZeroU16>,
    /// The delivery tag of the last delivery to an earlier consumer on this channel. Higher tags belong to this
    /// consumer.
    previous_tag: u64,
    /// The number of this consumer's deliveries that have been acknowledged.
    acknowledged: u64,
}

impl ResultConsumer<'_> {
    /// Counts the `tokens` that belong to this consumer as acknowledged.
    fn acknowledged(&mut self, tokens: &[AckToken]) {
        let epoch = self.consuming.channel().epoch();
        let is_own = |token: &&AckToken| token.channel == epoch && token.tag > self.previous_tag;
        self.acknowledged += tokens.iter().filter(is_own).count() as u64;
    }

    /// Whether no further result can arrive, because the results that `--keep-order` holds back unacknowledged fill
    /// this consumer's prefetch limit. `newest` is the channel's latest delivery tag. `held` is the number of held-back
    /// results, including those that earlier consumers received.
    pub(super) fn is_stuck(&self, newest: u64, held: usize) -> bool {
        let delivered = newest.saturating_sub(self.previous_tag);
        let waiting = delivered.saturating_sub(self.acknowledged);
        self.prefetch.is_some_and(|prefetch| {
            waiting >= u64::from(prefetch.get()) && held >= usize::from(prefetch.get())
        })
    }
}

impl<C: Client> Driver<'_, C> {
    /// Starts consuming results. Returns `Continue` with the consumer, or with `None` if the client waits for no
    /// results. Returns `Break` if starting fails and the channel must be left.
    pub(super) fn start_consumer<'c>(
        &mut self,
        connection: &Connection,
        channel: &'c Channel,
    ) -> Result<ControlFlow<Exit, Option<ResultConsumer<'c>>>, Fault> {
        match self.result_source() {
            None => Ok(Continue(None)),
            Some(ResultSource::DirectReply) => {
                match self.consume_direct_replies(connection, channel) {
                    Ok(consumer) => Ok(Continue(Some(consumer))),
                    Err(fault) => Ok(Break(Exit::Broken(fault))),
                }
            }
            Some(ResultSource::Queue(queue)) => {
                match self.declare_and_consume(&queue, connection, channel) {
                    Ok(consumer) => Ok(Continue(Some(consumer))),
                    Err(fault) => Ok(Break(self.consumer_failed(&queue, fault)?)),
                }
            }
        }
    }

    fn consume_direct_replies<'c>(
        &self,
        connection: &Connection,
        channel: &'c Channel,
    ) -> Result<ResultConsumer<'c>, Fault> {
        let options = ConsumeOptions {
            prefetch: Prefetch::Unlimited,
            ack_mode: AckMode::Automatic,
            timeout: None,
        };
        let consuming = channel.consume(connection, DIRECT_REPLY_TO, options)?;
        Ok(self.consumer(consuming, None))
    }

    fn declare_and_consume<'c>(
        &mut self,
        queue: &ResultsQueue,
        connection: &Connection,
        channel: &'c Channel,
    ) -> Result<ResultConsumer<'c>, Fault> {
        self.declare_results_queue(queue, connection, channel)?;
        let consumer = self.consume(queue, connection, channel, PREFETCH)?;
        self.results_queue_exists = true;
        Ok(consumer)
    }

    /// Decides how to continue after the results queue could not be declared or consumed. With `Exit::Replaced`, a new
    /// channel tries again, using the source of results that the client then names.
    fn consumer_failed(&mut self, queue: &ResultsQueue, fault: Fault) -> Result<Exit, Fault> {
        if fault.limit() == Some(Limit::Queues) {
            let has_made_room = self.delete_optional_queue();
            if !has_made_room {
                notify_results(self.client, ResultEvent::QueueRefused(fault))?;
            }
            return Ok(Exit::Replaced);
        }

        // A fault that is not about the results queue is an ordinary failure of the channel.
        let reply = fault.reply();
        let Some(reply) = reply.filter(|reply| refusal::names_queue(reply, &queue.name)) else {
            return Ok(Exit::Broken(fault));
        };

        if refusal::is_missing(reply, &queue.name) {
            self.results_queue_exists = false;
            notify_results(self.client, ResultEvent::QueueDeleted)?;
            return Ok(Exit::Replaced);
        }

        if fault.kind == Kind::Refused {
            notify_results(self.client, ResultEvent::QueueRefused(fault))?;
            return Ok(Exit::Replaced);
        }

        // Any other error about the queue, such as that its node is down, counts as temporary.
        let text = format!("the results cannot be received: {fault}");
        let temporary = Fault::new(Kind::Lost, text);
        notify_results(
            self.client,
            ResultEvent::QueueUnavailable(temporary.clone()),
        )?;
        Ok(Exit::Broken(temporary))
    }

    /// Deletes an auxiliary queue that is not essential, so that the broker's limit on queues may allow another attempt.
    /// Returns whether a queue was deleted.
    fn delete_optional_queue(&mut self) -> bool {
        let writer = self.index();
        let mut warn = |text: String| self.warn_unindexed(&text);

        for queue in OptionalQueue::DELETION_ORDER {
            if writer.make_room(queue, &mut warn) {
                return true;
            }
        }
        false
    }

    /// Declares the results queue. The first declaration does not wait for the reply, which is safe because the broker
    /// handles it before any later publish. Later calls use a passive declare, which fails if the queue was deleted.
    fn declare_results_queue(
        &self,
        queue: &ResultsQueue,
        connection: &Connection,
        channel: &Channel,
    ) -> Result<(), Fault> {
        if self.results_queue_exists {
            return channel.inspect(&queue.name).map(|_| ());
        }

        channel.declare_nowait(&queue.name, &queue.arguments())?;
        if may_lose_new_queue(connection.version()) {
            channel
                .declare_and_delete_exchange_nowait(&Auxiliary::SyncExchange.name(&queue.name))?;
        }
        Ok(())
    }

    fn consume<'c>(
        &self,
        queue: &ResultsQueue,
        connection: &Connection,
        channel: &'c Channel,
        prefetch: NonZeroU16,
    ) -> Result<ResultConsumer<'c>, Fault> {
        let options = ConsumeOptions {
            prefetch: Prefetch::AtMost(prefetch),
            ack_mode: AckMode::Manual,
            timeout: consumer_timeout(queue.queue_type, connection.version()),
        };
        let consuming = channel.consume(connection, &queue.name, options)?;
        Ok(self.consumer(consuming, Some(prefetch)))
    }

    fn consumer<'c>(
        &self,
        consuming: Consuming<'c>,
        prefetch: Option<NonZeroU16>,
    ) -> ResultConsumer<'c> {
        ResultConsumer {
            consuming,
            prefetch,
            previous_tag: self.last_result_tag,
            acknowledged: 0,
        }
    }

    /// Replaces the consumer `before` with a consumer that has twice the prefetch. Returns `None` if
    /// the broker refuses.
    pub(super) fn double_prefetch<'c>(
        &mut self,
        connection: &Connection,
        mut before: ResultConsumer<'c>,
    ) -> Result<Option<ResultConsumer<'c>>, Fault> {
        let Ok(remaining) = before.consuming.cancel() else {
            return Ok(None);
        };

        for delivery in remaining {
            self.handle_result(delivery)?;
        }

        let channel = before.consuming.channel();
        let (Some(ResultSource::Queue(queue)), Some(prefetch)) =
            (self.result_source(), before.prefetch)
        else {
            return Ok(Some(before));
        };

        drop(before);
        let more = prefetch.saturating_mul(NonZeroU16::MIN.saturating_add(1));
        Ok(self.consume(&queue, connection, channel, more).ok())
    }

    /// Deletes the results queue if every result has been handled. There is no need to wait for the reply, because the
    /// connection is closed next, and the broker finishes the deletion before it confirms that close.
    pub(super) fn delete_results(&mut self, channel: &Channel) {
        let sink = self.client.result_sink().filter(|sink| sink.is_drained());
        if let Some(ResultSource::Queue(queue)) = sink.map(|sink| sink.source()) {
            // The error can be ignored: if the queue is not deleted now, it expires later.
            let _ = channel.delete_nowait(&queue.name);
        }
    }

    pub(super) fn handle_result(&mut self, delivery: Delivery) -> Result<(), Fault> {
        self.last_result_tag = delivery.token.tag;
        let Some(sink) = self.client.result_sink() else {
            return Ok(());
        };

        let receipt = sink.receive(delivery);
        if let Some(number) = receipt.number {
            self.core
                .handle(Input::ResultReceived(number), Instant::now());
        }
        receipt.handled
    }

    fn result_source(&mut self) -> Option<ResultSource> {
        self.client.result_sink().map(|sink| sink.source())
    }

    pub(super) fn take_acks(&mut self) -> Vec<AckToken> {
        self.client
            .result_sink()
            .map_or_default(ResultSink::take_acks)
    }

    /// Acknowledges the task results that the client has finished writing, and returns whether there were any. If an
    /// acknowledgement is lost, the result is merely delivered again.
    pub(super) fn ack_results(
        &mut self,
        channel: &Channel,
        consumer: Option<&mut ResultConsumer<'_>>,
    ) -> Result<bool, Fault> {
        let written = self.take_acks();
        if written.is_empty() {
            return Ok(false);
        }

        if let Some(consumer) = consumer {
            consumer.acknowledged(&written);
        }
        channel.ack_all(written).map(|()| true)
    }
}

/// Waits briefly until the connection has written more than `before` bytes.
pub(super) fn await_write(connection: &Connection, before: u64) {
    const MAX_WAIT: Duration = Duration::from_millis(50);
    let deadline = Instant::now() + MAX_WAIT;
    while connection.written() == before && Instant::now() < deadline {
        thread::sleep(MAX_WAIT / 50);
    }
}
