//! Records in the history how many tasks of this run were confirmed, and that more may follow.

use super::counts::SendCounts;
use super::input::Pending;
use crate::amqp::connector::Connector;
use crate::base::{Fault, signal_flag};
use crate::history::{Batch, CutShort, Origin, Writer, now_ms};
use crate::queues::{IndexWriter, WorkQueue};
use std::process;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// How long the exit waits for the last record.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the first task of a pipe waits for the first record.
const OPEN_TIMEOUT: Duration = Duration::from_secs(2);

pub struct BatchHistory {
    writer: Writer,
    batch: Batch,
    index: IndexWriter,
    /// `HOST:PID`.
    name: String,
    /// The last record is on its way, and says that the list is whole.
    is_finished: bool,
    /// For a pipe: a signal has arrived. One that hits the whole pipeline also ends our input, which may
    /// be noticed first.
    was_signalled: Option<Arc<AtomicBool>>,
}

impl BatchHistory {
    pub fn start(
        input: &Pending,
        host: &str,
        queue: &WorkQueue,
        connector: &Connector,
    ) -> Result<Self, Fault> {
        let origin = Origin {
            id: uuid::Uuid::now_v7().to_string(),
            host: host.to_owned(),
            is_run: false,
            defaults_to_stdin: false,
        };
        // `close` reports a refusal that lasts.
        let writer = Writer::start(origin, queue, connector, |_| {})?;
        // A sender has little to record, and its publisher may need the connection.
        writer.release_connection();
        let batch = Batch {
            id: input.recorded_batch(),
            pipe: input.pipe(),
            ..Batch::default()
        };
        writer.set_batch(batch.clone());
        Ok(Self {
            writer,
            batch,
            index: IndexWriter::new(connector, queue),
            name: format!("{host}:{}", process::id()),
            is_finished: false,
            was_signalled: input.pipe().map(|_| signal_flag()),
        })
    }

    /// Writes the first record now. An input that may stall needs that before its first task has run, or
    /// `worker wait` could return.
    pub fn announce(&self) {
        self.writer.resume_and_wait(OPEN_TIMEOUT);
    }

    /// Passes on the counts. Writing begins after the first confirm at the latest, when the publisher has
    /// its connection. The last record does not wait for the results of `--wait`.
    pub fn update(&mut self, counts: SendCounts, input: &Pending) {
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

    /// Whether an end of the input is not the end of the list.
    fn is_broken(&self, input: &Pending) -> bool {
        let was_signalled = self.was_signalled.as_ref();
        input.check().is_err() || was_signalled.is_some_and(|flag| flag.load(Ordering::SeqCst))
    }

    /// Writes the last record, unless there is no first. `fault` is what has stopped the sending.
    pub fn close(
        mut self,
        counts: SendCounts,
        input: &Pending,
        fault: Option<&Fault>,
    ) -> Result<(), Fault> {
        if counts.confirmed == 0 {
            if !self.writer.is_suspended() {
                // Without this record, `worker wait` only takes longer.
                let _ = self.writer.close(CLOSE_TIMEOUT);
            }
            return Ok(());
        }
        if !self.is_finished && (fault.is_some() || self.is_broken(input)) {
            // The entry comes first, because the last record lets `worker wait` return.
            let list = CutShort::new(now_ms(), counts.confirmed, self.name.clone());
            self.index.record_notice(list.entry());
            self.batch.cut_short = true;
            self.writer.set_batch(self.batch.clone());
        }
        self.update(counts, input);
        self.writer.close(CLOSE_TIMEOUT)
    }
}
