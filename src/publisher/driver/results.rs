//! Receives results on the channel that is published on, and acknowledges them.
//!
//! A slow reader of the results is to hold up the broker, not to fill the memory, so few may be delivered that are
//! not acknowledged. But results that wait for their turn (`--keep-order`) are not acknowledged before, and when all
//! that may be delivered wait, the one whose turn it is never comes. Then a consumer follows that is delivered
//! more: what the former one was delivered does not count for it.

use super::{Driver, Left};
use crate::amqp::{
    AckMode, AckToken, Channel, Connection, ConsumeOptions, Consuming, DIRECT_REPLY_TO, Prefetch,
};
use crate::base::{Fault, Kind, refusal};
use crate::publisher::{PublisherHooks, ResultsFrom};
use crate::queues::{ResultsQueue, consumer_timeout, may_forget};
use std::num::NonZeroU16;
use std::thread;
use std::time::{Duration, Instant};

/// How many results are delivered at first.
const PREFETCH: NonZeroU16 = NonZeroU16::new(64).unwrap();

/// A running consumer of results.
pub(super) struct Listening<'c> {
    pub(super) consuming: Consuming<'c>,
    /// How many unacknowledged results it is delivered; `None`: all there are.
    prefetch: Option<NonZeroU16>,
    /// The tag of the last delivery to an earlier consumer of the channel.
    begins_behind: u64,
    /// How many of those behind it are acknowledged.
    acknowledged: u64,
}

impl Listening<'_> {
    /// These results are acknowledged.
    fn acknowledged(&mut self, tokens: &[AckToken]) {
        let epoch = self.consuming.channel().epoch();
        let is_own = |token: &&AckToken| token.channel == epoch && token.tag > self.begins_behind;
        self.acknowledged += tokens.iter().filter(is_own).count() as u64;
    }

    /// Whether all that it may be delivered is here and waits for its turn. `newest` is the last delivery;
    /// `held` results wait, of all consumers. The others will be acknowledged soon.
    pub(super) fn is_stuck(&self, newest: u64, held: usize) -> bool {
        let delivered = newest.saturating_sub(self.begins_behind);
        let waiting = delivered.saturating_sub(self.acknowledged);
        self.prefetch.is_some_and(|prefetch| {
            waiting >= u64::from(prefetch.get()) && held >= usize::from(prefetch.get())
        })
    }
}

impl<U: PublisherHooks> Driver<'_, U> {
    /// Begins to receive results, where they are waited for.
    pub(super) fn listen<'c>(
        &mut self,
        connection: &Connection,
        channel: &'c Channel,
    ) -> Result<Result<Option<Listening<'c>>, Left>, Fault> {
        let queue = match self.user.results() {
            None => return Ok(Ok(None)),
            Some(ResultsFrom::Queue(queue)) => queue,
            Some(ResultsFrom::DirectReply) => {
                let options = ConsumeOptions {
                    prefetch: Prefetch::Unlimited,
                    settlement: AckMode::ByTheBroker,
                    timeout: None,
                };
                let consuming = channel.consume(connection, DIRECT_REPLY_TO, options);
                let listening = consuming.map(|consuming| self.listening(consuming, None));
                return Ok(listening.map(Some).map_err(Left::Ended));
            }
        };
        let begun = self.make_sure_of(&queue, connection, channel);
        let fault = match begun.and_then(|()| self.consume(&queue, connection, channel, PREFETCH)) {
            Ok(listening) => {
                self.has_results = true;
                return Ok(Ok(Some(listening)));
            }
            Err(fault) => fault,
        };
        let Some(reply) = fault
            .reply()
            .filter(|reply| refusal::is_about(reply, &queue.name))
        else {
            return Ok(Err(Left::Ended(fault)));
        };
        if refusal::is_missing(reply, &queue.name) {
            self.has_results = false;
            self.user.results_lost()?;
        } else if matches!(fault.kind, Kind::Refused) {
            self.user.results_refused(fault)?;
        } else {
            // Such as a node that is down.
            let text = format!("the results cannot be received: {fault}");
            return Ok(Err(Left::Ended(Fault::new(Kind::Lost, text))));
        }
        Ok(Err(Left::Replaced))
    }

    /// Declares the queue the first time, without waiting: what is published after that finds it.
    /// Later it must still be there, as must be what is in it.
    fn make_sure_of(
        &self,
        queue: &ResultsQueue,
        connection: &Connection,
        channel: &Channel,
    ) -> Result<(), Fault> {
        if self.has_results {
            return channel.inspect(&queue.name).map(|_| ());
        }
        channel.declare_nowait(&queue.name, &queue.arguments())?;
        if may_forget(connection.version()) {
            channel.declare_and_delete_exchange_nowait(&format!("{}.sync", queue.name))?;
        }
        Ok(())
    }

    fn consume<'c>(
        &self,
        queue: &ResultsQueue,
        connection: &Connection,
        channel: &'c Channel,
        prefetch: NonZeroU16,
    ) -> Result<Listening<'c>, Fault> {
        let options = ConsumeOptions {
            prefetch: Prefetch::AtMost(prefetch),
            settlement: AckMode::ByUs,
            timeout: consumer_timeout(queue.queue_type, connection.version()),
        };
        let consuming = channel.consume(connection, &queue.name, options)?;
        Ok(self.listening(consuming, Some(prefetch)))
    }

    fn listening<'c>(
        &self,
        consuming: Consuming<'c>,
        prefetch: Option<NonZeroU16>,
    ) -> Listening<'c> {
        Listening {
            consuming,
            prefetch,
            begins_behind: self.newest_result,
            acknowledged: 0,
        }
    }

    /// Replaces a consumer by one that is delivered twice as many. What came before stays here, and does
    /// not count for it. `None`: the broker refuses it.
    pub(super) fn listen_for_more<'c>(
        &mut self,
        connection: &Connection,
        mut before: Listening<'c>,
    ) -> Result<Option<Listening<'c>>, Fault> {
        let Ok(left) = before.consuming.cancel() else {
            return Ok(None);
        };
        for delivery in left {
            self.take_result(delivery)?;
        }
        let channel = before.consuming.channel();
        let (Some(ResultsFrom::Queue(queue)), Some(prefetch)) =
            (self.user.results(), before.prefetch)
        else {
            return Ok(Some(before));
        };
        drop(before);
        let more = prefetch.saturating_mul(NonZeroU16::MIN.saturating_add(1));
        Ok(self.consume(&queue, connection, channel, more).ok())
    }

    /// All results are written. The broker deletes the queue before it answers the end of the
    /// connection.
    pub(super) fn delete_results(&self, channel: &Channel) {
        if let (true, Some(ResultsFrom::Queue(queue))) =
            (self.user.deletes_results(), self.user.results())
        {
            // It expires by itself if this does not arrive.
            let _ = channel.delete_nowait(&queue.name);
        }
    }
}

impl<U: PublisherHooks> Driver<'_, U> {
    /// Acknowledges the results that are written, together. Whether there were any. What the broker does not hear of comes
    /// again.
    pub(super) fn ack_written(
        &mut self,
        channel: &Channel,
        listening: Option<&mut Listening<'_>>,
    ) -> Result<bool, Fault> {
        let written = self.user.take_written();
        if written.is_empty() {
            return Ok(false);
        }
        if let Some(listening) = listening {
            listening.acknowledged(&written);
        }
        channel.ack_all(written).map(|()| true)
    }
}

/// Waits a moment until something has left since `before` bytes had.
pub(super) fn await_leaving(connection: &Connection, before: u64) {
    const MOMENT: Duration = Duration::from_millis(50);
    let deadline = Instant::now() + MOMENT;
    while connection.written() == before && Instant::now() < deadline {
        thread::sleep(MOMENT / 50);
    }
}
