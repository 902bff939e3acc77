//! Records in the queue's history stream (`--history`) how many of this sender's tasks were
//! confirmed, and whether more may follow.

use crate::counts::SendCounts;
use crate::input::Pending;
use std::process;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use wq_amqp::connector::Connector;
use wq_base::{Fault, now_ms, signal_flag};
use wq_queue::history::{Batch, CutShort, Origin, Writer};
use wq_queue::queues::{IndexWriter, WorkQueue};

/// How long the sender waits for its last history record to be confirmed before it exits.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a sender that reads a pipe waits for its first history record to be written before it sends any task.
const OPEN_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct BatchHistory {
    writer: Writer,
    batch: Batch,
    index: IndexWriter,
    /// The sender's name, as `HOST:PID`.
    name: String,
    /// Whether the final history record, which states that the whole list was sent, has been passed to the writer.
    is_finished: bool,
    /// A flag that is set when a signal arrives; `None` unless the input is a pipe. Ctrl+C also ends the program that
    /// writes to the pipe, so without this flag the closed pipe could be mistaken for the end of a complete list.
    was_signalled: Option<Arc<AtomicBool>>,
}

impl BatchHistory {
    /// Starts the writer of this sender's history records, and tells it about the batch of tasks in `input`.
    pub(crate) fn start(
        input: &Pending,
        host: &str,
        queue: &WorkQueue,
        connector: &Connector,
    ) -> Result<Self, Fault> {
        let origin = Origin {
            id: uuid::Uuid::now_v7().to_string(),
            host: host.to_owned(),
            alias: None,
            is_run: false,
            is_added: false,
            defaults_to_stdin: false,
        };
        // The callback ignores the broker's refusals to store history, because `close` reports a refusal that persists.
        let writer = Writer::start(origin, queue, connector, |_| {})?;
        // Make the history writer disconnect whenever it has nothing to write. It writes rarely, and a broker that
        // limits connections may otherwise refuse the connection that publishes the tasks.
        writer.release_connection();

        let batch = Batch {
            id: input.recorded_batch(),
            ..Batch::default()
        };
        writer.set_batch(batch.clone());

        // After Ctrl+C, a closed pipe does not mean that the list is complete, so watch for signals.
        let was_signalled = if input.is_pipe() {
            Some(signal_flag())
        } else {
            None
        };

        Ok(Self {
            writer,
            batch,
            index: IndexWriter::new(connector, queue),
            name: format!("{host}:{}", process::id()),
            is_finished: false,
            was_signalled,
        })
    }

    /// Writes a record to the queue's history stream which says that this `new_task` call is sending tasks. With input
    /// from a pipe, the record must exist before the first task has run, or `worker wait` could return too early.
    pub(crate) fn announce(&self) {
        self.writer.resume_and_wait(OPEN_TIMEOUT);
    }

    /// Records the latest `counts` in the queue's history stream. Does nothing until the broker has confirmed a task,
    /// so that the connection for the tasks is opened first. Once the input has ended and every task is confirmed or
    /// has failed, writes the final history record, even if `--wait` is still waiting for results.
    pub(crate) fn update(&mut self, counts: SendCounts, input: &Pending) {
        if counts.confirmed == 0 {
            return;
        }

        if (counts.sent, counts.confirmed) != (self.batch.published, self.batch.confirmed) {
            self.batch.published = counts.sent;
            self.batch.confirmed = counts.confirmed;
            self.writer.set_batch(self.batch.clone());
        }

        let has_ended = input.is_finished() && !self.is_broken(input);
        if has_ended && counts.sent == counts.confirmed + counts.failed {
            self.is_finished = true;
            self.writer.finish();
        } else {
            self.writer.resume();
        }
    }

    /// Whether a read error or a signal may have ended the input before the end of the list.
    fn is_broken(&self, input: &Pending) -> bool {
        let was_signalled = self.was_signalled.as_ref();
        input.fail_on_read_error().is_err()
            || was_signalled.is_some_and(|flag| flag.load(Ordering::SeqCst))
    }

    /// Writes this sender's final history record, unless the history writer never started writing.
    /// `fault` is the error that stopped the sending, if any.
    pub(crate) fn close(
        mut self,
        counts: SendCounts,
        input: &Pending,
        fault: Option<&Fault>,
    ) -> Result<(), Fault> {
        if counts.confirmed == 0 {
            self.close_without_tasks();
            return Ok(());
        }

        let is_cut_short = !self.is_finished && (fault.is_some() || self.is_broken(input));
        if is_cut_short {
            // Sending stopped before the end of the list, so store a notice about that for `worker wait`. Do so before
            // writing the final history record, because `worker wait` may return as soon as it sees that record.
            let notice = CutShort::new(now_ms(), counts.confirmed, self.name.clone());
            self.index.record_notice(notice.entry());
            self.batch.cut_short = true;
            self.writer.set_batch(self.batch.clone());
        }

        self.update(counts, input);
        self.writer.close(CLOSE_TIMEOUT)
    }

    /// Closes the history of a sender that has queued no task.
    fn close_without_tasks(self) {
        // A writer that is still suspended has not announced this sender, so nobody waits for a final record.
        if self.writer.is_suspended() {
            return;
        }

        // The error is ignored, because without the final history record `worker wait` only takes longer.
        let _ = self.writer.close(CLOSE_TIMEOUT);
    }
}
