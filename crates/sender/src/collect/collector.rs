//! The event loop of `--collect`. Each result is printed, then recorded as collected in the journal
//! (a queue that all collectors share), then acknowledged.

use crate::counts::ResultCounts;
use crate::reporter::Reporter;
use crate::results::{
    JournalState, Printer, ResultKey, StallWatch, TaskResult, journal, wait_deadline,
};
use std::cell::RefCell;
use std::collections::HashSet;
use std::num::NonZeroU16;
use std::time::{Duration, Instant};
use wq_amqp::connector::Connector;
use wq_amqp::{
    AckMode, Channel, Connection, ConsumeOptions, ConsumerEvent, Consuming, Delivery, Prefetch,
};
use wq_base::output::progress::TICK;
use wq_base::refusal::is_missing;
use wq_base::{Fault, Kind, is_interrupted};
use wq_queue::queues::{QueueName, QueueType, ResultsQueue, consumer_timeout, is_timeout_refused};

/// The initial number of results that the broker may deliver without an acknowledgement. The limit keeps results in the
/// broker when stdout is slow. It doubles whenever the results that `--keep-order` holds back fill it.
const PREFETCH: NonZeroU16 = NonZeroU16::new(64).unwrap();

/// How often an idle collector rereads the journal (the shared record of sent tasks and collected
/// results), which other processes may update.
const JOURNAL_POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The minimum time that a connection without deliveries must last to count as having worked. If it is lost sooner, it
/// counts as a failed attempt to connect, and such attempts are repeated only for the time of `--retry-for`.
const MIN_UPTIME: Duration = Duration::from_secs(1);

/// The settings of a [`Collector`].
pub(super) struct CollectorConfig {
    /// The results queue. Its type is an assumption, which the collector corrects if the broker refuses its consumer.
    pub queue: ResultsQueue,
    pub work_queue: QueueName,
    pub wait_timeout: Option<Duration>,
}

/// Receives and prints the results that are stored in the broker under one name (`--collect NAME`).
pub(super) struct Collector<'a, 'r> {
    config: CollectorConfig,
    /// Which tasks were sent and which results were collected, by other processes or by this collector.
    state: JournalState,
    /// The number of successful results that this collector has received.
    done: u64,
    /// The failed results that this collector has received. A later success of the same task replaces its failure.
    failed: HashSet<ResultKey>,
    printer: Printer,
    reporter: &'a mut Reporter<'r>,
    stall_watch: StallWatch,
    last_delivery: Instant,
}

/// A consumer of the results queue.
struct Consumer<'c> {
    consuming: Consuming<'c>,
    prefetch: NonZeroU16,
    /// The number of messages that this consumer has received.
    received: usize,
}

impl Consumer<'_> {
    /// Waits for the next message. Returns `None` after `timeout`, or on an interrupt.
    fn receive(
        &mut self,
        connector: &Connector,
        timeout: Duration,
    ) -> Result<Option<Delivery>, Fault> {
        match self
            .consuming
            .wait(&connector.options.when_interrupted, timeout)
        {
            ConsumerEvent::Delivery(delivery) => {
                self.received += 1;
                Ok(Some(delivery))
            }
            ConsumerEvent::Cancelled => {
                let text = "the broker stopped delivering results";
                Err(Fault::new(Kind::Lost, text))
            }
            ConsumerEvent::Ended(fault) => Err(fault),
            ConsumerEvent::Inbox(()) | ConsumerEvent::Timeout => Ok(None),
        }
    }

    /// Whether no further result can arrive, because the `held` results, which `--keep-order` holds back
    /// unacknowledged, fill the prefetch limit.
    fn is_prefetch_full(&self, held: usize) -> bool {
        let limit = usize::from(self.prefetch.get());
        self.received >= limit && held >= limit
    }
}

/// Rewords `fault` for the user if it says that `queue` does not exist. Returns any other fault unchanged.
fn explain_missing_queue(fault: Fault, queue: &ResultsQueue) -> Fault {
    let is_deleted = fault
        .reply()
        .is_some_and(|reply| is_missing(reply, &queue.name));
    if !is_deleted {
        return fault;
    }

    let text = format!("the results `{}` were deleted", queue.results);
    Fault::new(Kind::Queue, text)
}

impl<'a, 'r> Collector<'a, 'r> {
    pub(super) fn new(
        config: CollectorConfig,
        state: JournalState,
        printer: Printer,
        reporter: &'a mut Reporter<'r>,
    ) -> Self {
        Self {
            config,
            state,
            done: 0,
            failed: HashSet::new(),
            printer,
            reporter,
            stall_watch: StallWatch::default(),
            last_delivery: Instant::now(),
        }
    }

    pub(super) fn counts(&self) -> ResultCounts {
        ResultCounts {
            done: self.done,
            failed: self.failed.len() as u64,
        }
    }

    /// Returns the number of tasks whose last collected result is a failure, whichever call has collected it.
    pub(super) fn failures_in_all(&self) -> u64 {
        self.state.progress().failed
    }

    /// Returns the number of results that nobody has collected yet.
    pub(super) fn remaining(&self) -> u64 {
        self.state.progress().waiting
    }

    /// Prints results until every task's result is collected, including tasks that are sent in the meantime.
    pub(super) fn run(&mut self, connector: &Connector) -> Result<(), Fault> {
        let outcome = self.run_connections(connector);
        if self.printer.printed().is_empty() {
            return outcome;
        }

        // Record the printed results in the broker, so that the next collector does not print them again.
        let append = |mut connection: Connection| {
            journal::append(&mut connection, &self.config.queue, self.printer.printed())?;
            let _ = connection.close();
            Ok(())
        };
        let appended = journal::for_cleanup(connector).connect_with(None, append, |_| {});
        outcome.and(appended)
    }

    fn run_connections(&mut self, connector: &Connector) -> Result<(), Fault> {
        let this = RefCell::new(self);
        let retrying = |fault: &Fault| this.borrow().reporter.retrying(fault);
        let collect = |connection| this.borrow_mut().run_connection(connection, connector);

        while let Some(lost) = connector.connect_with(None, collect, retrying)? {
            retrying(&lost);
        }
        Ok(())
    }

    /// Collects results over one connection. Returns `None` once all results are collected. Returns
    /// `Some(fault)` if a working connection was lost, in which case the caller reconnects.
    fn run_connection(
        &mut self,
        mut connection: Connection,
        connector: &Connector,
    ) -> Result<Option<Fault>, Fault> {
        let started = Instant::now();
        self.reporter.connected(connection.address());

        let mut collected = self.collect(&mut connection, connector);
        if collected.as_ref().is_err_and(is_timeout_refused) {
            self.config.queue.queue_type = QueueType::Classic;
            collected = self.collect(&mut connection, connector);
        }
        let Err(fault) = collected else {
            let _ = connection.close();
            return Ok(None);
        };

        let fault = connection.diagnose(fault);
        let has_worked = self.last_delivery > started || started.elapsed() > MIN_UPTIME;
        if fault.is_transient() && has_worked {
            return Ok(Some(fault));
        }
        Err(fault)
    }

    /// Receives and prints results over `connection` until all are collected, and then deletes their queues. Printed
    /// results are recorded in the journal, which all collectors share, and then acknowledged.
    fn collect(&mut self, connection: &mut Connection, connector: &Connector) -> Result<(), Fault> {
        let channel = connection.channel()?;
        // Discard the acknowledgements that are still pending from the previous connection, because they are not valid
        // on this connection. The broker will redeliver those results.
        drop(self.printer.take_acks());

        let mut consumer = self.consume(connection, &channel, PREFETCH)?;
        let mut journal_due_at = Instant::now() + JOURNAL_POLL_INTERVAL;
        let mut seemed_finished = false;

        loop {
            let received = self.work_until_idle(&mut consumer, connection, &channel, connector)?;

            // No work is pending, so check whether to stop.
            let now = Instant::now();
            if is_interrupted(&connector.options.when_interrupted) {
                return Err(Fault::new(Kind::Interrupted, "interrupted"));
            }
            // A delivery may have been in transit when the journal was read, so stop only after a further pass that has
            // received nothing.
            if seemed_finished && received == 0 {
                break;
            }
            // Fail if `--wait-timeout` has expired.
            wait_deadline(self.last_delivery, self.config.wait_timeout, now)?;

            if self.reporter.has_bar() {
                self.reporter.draw_collecting(self.state.progress());
            }

            // Other processes may have sent tasks or collected results, so reread the journal regularly, and before
            // concluding that the work is complete.
            let must_read_journal = now >= journal_due_at || self.state.is_complete();
            seemed_finished = if must_read_journal {
                let (ready_results, journal) = journal::read(connection, &self.config.queue)?;
                journal_due_at = Instant::now() + JOURNAL_POLL_INTERVAL;
                self.catch_up_with(&journal)?;

                let is_nothing_left = ready_results == 0 && self.is_finished();
                self.check_for_stall(connection, connector, now);
                is_nothing_left
            } else {
                false
            };

            if consumer.is_prefetch_full(self.printer.held()) {
                consumer = self.replace_consumer(consumer, connection, &channel)?;
            }
        }

        drop(consumer);
        // All results are recorded as collected, so queues that stay behind do no harm.
        let _ = self.delete_queues(&channel);
        Ok(())
    }

    /// Accepts, records and acknowledges results until none is pending. Returns the number of messages received.
    fn work_until_idle(
        &mut self,
        consumer: &mut Consumer<'_>,
        connection: &mut Connection,
        channel: &Channel,
        connector: &Connector,
    ) -> Result<usize, Fault> {
        let mut received = 0;
        loop {
            while let Some(delivery) = consumer.receive(connector, self.receive_timeout())? {
                received += 1;
                self.accept_result(delivery)?;
                if self.is_ack_batch_full() {
                    self.record_and_ack(connection, channel)?;
                }
            }

            if self.is_all_recorded_and_acked() {
                return Ok(received);
            }
            self.record_and_ack(connection, channel)?;
        }
    }

    /// Returns how long to wait for the next result. The collector waits only if it has nothing else to do.
    fn receive_timeout(&self) -> Duration {
        let is_idle = self.is_all_recorded_and_acked() && !self.state.is_complete();
        if is_idle { TICK } else { Duration::ZERO }
    }

    /// Whether enough results await acknowledgement to record them now. Results are recorded in batches, because each
    /// record costs a message to the broker.
    fn is_ack_batch_full(&self) -> bool {
        self.printer.pending_acks() >= usize::from(PREFETCH.get())
    }

    /// Whether every expected result is collected, recorded and acknowledged.
    fn is_finished(&self) -> bool {
        self.state.is_complete() && self.is_all_recorded_and_acked()
    }

    /// Takes over what other processes have recorded in `journal`, and prints the results whose turn has now come.
    fn catch_up_with(&mut self, journal: &JournalState) -> Result<(), Fault> {
        self.state.merge(journal);
        self.drop_collected();
        self.print_due()
    }

    /// Replaces the consumer `full`, whose prefetch limit is used up. The results that it has left unacknowledged do
    /// not count against the new consumer's limit.
    fn replace_consumer<'c>(
        &mut self,
        mut full: Consumer<'c>,
        connection: &Connection,
        channel: &'c Channel,
    ) -> Result<Consumer<'c>, Fault> {
        for delivery in full.consuming.cancel()? {
            self.accept_result(delivery)?;
        }
        drop(full.consuming);

        // Double the limit, so that such replacements become rarer.
        let doubled = full.prefetch.saturating_add(full.prefetch.get());
        self.consume(connection, channel, doubled)
    }

    /// Deletes the results queue and then its journal, unless another collector is still consuming, which then deletes
    /// them. A quorum queue cannot be deleted on the condition that it is unused, so the consumers are counted first.
    fn delete_queues(&self, channel: &Channel) -> Result<(), Fault> {
        let queue = &self.config.queue;
        if channel.await_no_consumers(&queue.name)?.consumers == 0 {
            channel.delete(&queue.name)?;
            channel.delete(&queue.state().name)?;
        }
        Ok(())
    }

    fn consume<'c>(
        &self,
        connection: &Connection,
        channel: &'c Channel,
        prefetch: NonZeroU16,
    ) -> Result<Consumer<'c>, Fault> {
        let queue = &self.config.queue;
        let options = ConsumeOptions {
            prefetch: Prefetch::AtMost(prefetch),
            ack_mode: AckMode::Manual,
            timeout: consumer_timeout(queue.queue_type, connection.version()),
        };

        let consuming = channel
            .consume(connection, &queue.name, options)
            .map_err(|fault| explain_missing_queue(fault, queue))?;
        Ok(Consumer {
            consuming,
            prefetch,
            received: 0,
        })
    }

    /// If no result has arrived for a while, polls the work queue and prints a likely cause, such as a lack of workers.
    fn check_for_stall(
        &mut self,
        connection: &mut Connection,
        connector: &Connector,
        now: Instant,
    ) {
        let due = self.stall_watch.next_poll(self.last_delivery);
        if due.is_none_or(|due| due > now) || self.remaining() == 0 {
            return;
        }

        let queue = self.config.work_queue.as_str();
        let reply = connection
            .channel()
            .and_then(|channel| channel.count(queue));
        if let Some(stall) = self.stall_watch.on_poll(reply, self.last_delivery, now) {
            let stall = stall.check_for_pause(connector, &self.config.work_queue);
            self.reporter.stall(stall);
        }
    }

    fn is_all_recorded_and_acked(&self) -> bool {
        self.printer.pending_acks() == 0 && self.printer.printed().is_empty()
    }

    /// Records the printed results as collected in the broker's journal queue, then acknowledges their messages.
    fn record_and_ack(
        &mut self,
        connection: &mut Connection,
        channel: &Channel,
    ) -> Result<(), Fault> {
        if !self.printer.printed().is_empty() {
            journal::append(connection, &self.config.queue, self.printer.printed())?;
            self.printer.clear_printed();
        }
        channel.ack_all(self.printer.take_acks())
    }

    /// Stops counting the result `key` as a failure, and drops that failure if it is not printed yet.
    fn forget_failure(&mut self, key: ResultKey) {
        self.failed.remove(&key);
        self.printer.discard_held(key);
    }

    /// Counts the result in `delivery` and passes it to the printer, unless it is a duplicate or no result at all.
    fn accept_result(&mut self, delivery: Delivery) -> Result<(), Fault> {
        self.last_delivery = Instant::now();
        let token = delivery.token;

        let key = delivery.properties.correlation_id();
        let Some(key) = key.and_then(ResultKey::parse) else {
            self.reporter
                .warn("a message that is not a result was removed from the results queue");
            self.printer.discard(token);
            return Ok(());
        };

        let result = self.decode(key, delivery);
        let is_success = result.is_success();
        if self.state.is_collected(key, is_success) {
            self.printer.discard(token);
            return Ok(());
        }

        let replaces_failure = is_success && self.failed.contains(&key);
        if replaces_failure {
            self.forget_failure(key);
        } else if self.printer.merge_duplicate(key, token) {
            // `--keep-order` already holds back the same result, which has been counted.
            return Ok(());
        }

        if is_success {
            self.done += 1;
        } else {
            self.failed.insert(key);
        }
        self.printer.accept(result, self.reporter)?;
        self.print_due()
    }

    /// Decodes the result in `delivery`, and numbers it among all the tasks of the result set. If the message does not
    /// include the task's body, the body counts as empty.
    fn decode(&self, key: ResultKey, delivery: Delivery) -> TaskResult {
        let mut result = TaskResult::new(key, delivery);
        result.number = self.state.number(key);
        result.body.get_or_insert_default();
        result
    }

    /// Discards the results that this process holds back for `--keep-order` but that another `--collect` process has
    /// already printed. This can happen after a lost connection, when the broker redelivers the held results.
    fn drop_collected(&mut self) {
        for key in self.printer.discard_collected(&self.state) {
            if !self.failed.remove(&key) {
                self.done -= 1;
            }
        }
    }

    /// Prints the results that `--keep-order` has held back and whose turn has come.
    fn print_due(&mut self) -> Result<(), Fault> {
        loop {
            self.state.merge(self.printer.printed());
            let due = match self.state.next() {
                Some(next) => next,
                // Every task already has a collected result. A result that is still held back for `--keep-order` can
                // only be a success after an earlier failure, so all held results are due.
                None if self.state.is_complete() => ResultKey::LAST,
                None => return Ok(()),
            };

            let held = self.printer.held();
            self.printer.print_until(due, self.reporter)?;
            if self.printer.held() == held {
                return Ok(());
            }
        }
    }
}
