//! Receives results, prints them, and notes in the broker that they were collected, before it
//! forgets them.

use super::journal;
use super::state::{ResultKey, State};
use crate::amqp::{
    AckMode, Channel, Connection, ConsumeOptions, ConsumerEvent, Consuming, Delivery, Prefetch,
};
use crate::base::refusal::is_missing;
use crate::base::{Fault, Kind, WhenCancelled, is_cancelled};
use crate::new_task::awaited::{TaskResult, no_result_since};
use crate::new_task::reporter::Reporter;
use crate::output::progress::TICK;
use crate::queues::{ResultsQueue, consumer_timeout};
use std::collections::HashSet;
use std::num::NonZeroU16;
use std::time::{Duration, Instant};

/// How many results are delivered that are not acknowledged: a slow reader is to hold up the broker, not to
/// fill the memory. More come only when all of these wait for their turn.
const PREFETCH: NonZeroU16 = NonZeroU16::new(64).unwrap();

/// How often the state is read while nothing comes: others may send, or collect as well.
const LOOK: Duration = Duration::from_secs(2);

/// Collects results.
pub(super) struct Collector<'a> {
    pub(super) queue: ResultsQueue,
    /// What is noted in the broker, and all that was printed here.
    pub(super) state: State,
    /// Those that came here and are of failures.
    pub(super) failed: HashSet<ResultKey>,
    pub(super) reporter: Reporter<'a>,
    /// When something came last.
    pub(super) last: Instant,
}

impl Collector<'_> {
    /// Collects over this connection.
    pub(super) fn collect(
        &mut self,
        connection: &mut Connection,
        when_cancelled: &WhenCancelled,
    ) -> Result<(), Fault> {
        let channel = connection.channel()?;
        // They come again.
        self.reporter.printer.written.clear();
        let mut prefetch = PREFETCH;
        let mut consuming = self.consume(connection, &channel, prefetch)?;
        let mut came = 0;
        let mut looked = Instant::now();
        // All was there at the last look, but for what may have been on its way here.
        let mut is_over = false;
        loop {
            let is_complete = self.state.is_complete();
            let is_idle = self.is_settled() && !is_complete;
            let limit = if is_idle { TICK } else { Duration::ZERO };
            match consuming.wait(when_cancelled, limit) {
                ConsumerEvent::Delivery(delivery) => {
                    is_over = false;
                    came += 1;
                    self.take(delivery)?;
                    // Those that are here already are noted together.
                    if self.reporter.printer.written.len() < usize::from(PREFETCH.get()) {
                        continue;
                    }
                }
                ConsumerEvent::Cancelled => {
                    let text = "the broker delivers no more results";
                    return Err(Fault::new(Kind::Lost, text));
                }
                ConsumerEvent::Ended(fault) => return Err(fault),
                ConsumerEvent::Inbox(()) | ConsumerEvent::Timeout => {}
            }
            if !self.is_settled() {
                self.settle(connection, &channel)?;
                continue;
            }
            let now = Instant::now();
            if is_cancelled(when_cancelled) {
                return Err(Fault::new(Kind::Interrupted, "interrupted"));
            }
            if is_over {
                break;
            }
            no_result_since(self.last, self.reporter.args.wait_timeout, now)?;
            if self.reporter.bar.is_visible() {
                let counts = self.state.counts();
                let bar = &mut self.reporter.bar;
                bar.results(counts.done, counts.failed, counts.sent);
            }
            if is_complete || looked + LOOK <= now {
                let (ready, state) = journal::read(connection, &self.queue)?;
                looked = Instant::now();
                self.state.merge(&state);
                self.drop_collected();
                self.print_due()?;
                is_over = ready == 0 && self.state.is_complete() && self.is_settled();
            }
            let most = usize::from(prefetch.get());
            if came >= most && self.reporter.printer.held() >= most {
                // All that may be delivered wait for their turn. What came before does not count for another
                // consumer.
                for delivery in consuming.cancel()? {
                    self.take(delivery)?;
                }
                drop(consuming);
                prefetch = prefetch.saturating_add(prefetch.get());
                consuming = self.consume(connection, &channel, prefetch)?;
                came = 0;
            }
        }
        drop(consuming);
        // Another collector that has not noticed yet keeps them. If not, they expire.
        let deleted = channel.delete_unused(&self.queue.name);
        let _ = deleted.and_then(|()| channel.delete_unused(&self.queue.state().name));
        Ok(())
    }

    fn consume<'c>(
        &self,
        connection: &Connection,
        channel: &'c Channel,
        prefetch: NonZeroU16,
    ) -> Result<Consuming<'c>, Fault> {
        let queue = &self.queue;
        let options = ConsumeOptions {
            prefetch: Prefetch::AtMost(prefetch),
            settlement: AckMode::ByUs,
            timeout: consumer_timeout(queue.queue_type, connection.version()),
        };
        let consuming = channel.consume(connection, &queue.name, options);
        consuming.map_err(|fault| match fault.reply() {
            Some(reply) if is_missing(reply, &queue.name) => {
                let text = format!("the results `{}` were deleted", queue.results);
                Fault::new(Kind::Queue, text)
            }
            _ => fault,
        })
    }

    fn is_settled(&self) -> bool {
        let printer = &self.reporter.printer;
        printer.written.is_empty() && printer.printed.is_empty()
    }

    /// Notes what was printed. Then the broker may forget it.
    fn settle(&mut self, connection: &mut Connection, channel: &Channel) -> Result<(), Fault> {
        let printer = &mut self.reporter.printer;
        if !printer.printed.is_empty() {
            journal::add(connection, &self.queue, &printer.printed)?;
            printer.printed = State::default();
        }
        channel.ack_all(std::mem::take(&mut printer.written))
    }

    /// Prints a result, in its turn.
    fn take(&mut self, delivery: Delivery) -> Result<(), Fault> {
        self.last = Instant::now();
        let token = delivery.token;
        let key = delivery.properties.correlation_id();
        let Some(key) = key.and_then(ResultKey::parse) else {
            self.reporter
                .warn("a message that is no result was removed from the results queue");
            self.reporter.printer.written.push(token);
            return Ok(());
        };
        let mut result = TaskResult::new(key, delivery);
        result.number = self.state.number(key);
        result.body.get_or_insert_default();
        let is_done = result.is_success();
        let printer = &mut self.reporter.printer;
        let ordered = printer.ordered.as_mut();
        let needless = if self.state.has(key, is_done) {
            Some(token)
        } else if is_done && self.failed.remove(&key) {
            // The task had failed, and was sent again: its last result counts.
            self.reporter.counts.undone -= 1;
            printer
                .written
                .extend(ordered.and_then(|ordered| ordered.drop_out(key)));
            None
        } else {
            ordered.and_then(|ordered| ordered.renew(key, token))
        };
        if let Some(needless) = needless {
            printer.written.push(needless);
            return Ok(());
        }
        if !is_done {
            self.failed.insert(key);
        }
        self.reporter.result(result)?;
        self.print_due()
    }

    /// What waits here came to another collector as well, if a connection broke.
    fn drop_collected(&mut self) {
        let printer = &mut self.reporter.printer;
        let Some(ordered) = &mut printer.ordered else {
            return;
        };
        for (key, token) in ordered.drop_collected(|key, is_done| self.state.has(key, is_done)) {
            let counts = &mut self.reporter.counts;
            let has_failed = self.failed.remove(&key);
            *(if has_failed {
                &mut counts.undone
            } else {
                &mut counts.done
            }) -= 1;
            printer.written.extend(token);
        }
    }

    /// Prints those whose turn has come, where results are kept in order.
    fn print_due(&mut self) -> Result<(), Fault> {
        loop {
            self.state.merge(&self.reporter.printer.printed);
            let due = match self.state.next() {
                Some(next) => next,
                // All had their turn: these are of tasks that had failed before.
                None if self.state.is_complete() => ResultKey::LAST,
                None => return Ok(()),
            };
            let held = self.reporter.printer.held();
            self.reporter.print_until(due)?;
            if self.reporter.printer.held() == held {
                return Ok(());
            }
        }
    }
}
