//! Joins the records of a list into groups, each of which becomes one task (`--group`).

use super::record::{Chunk, EmptyRecords, ListRecord};
use crossbeam_channel::{Receiver, Sender, bounded, select};
use std::io;
use std::num::NonZeroU32;
use std::time::Duration;
use wq_base::{Fault, spawn};

/// How long a pipe must be silent before the lines that are held back for a group are sent.
const MAX_SILENCE: Duration = Duration::from_secs(1);

/// The maximum size in bytes of a task that joins several lines (`--group`). It is half of RabbitMQ 4's default message
/// limit, to leave room for a result that is larger than its task. A line above this size is sent alone.
const MAX_GROUP_BYTES: usize = 8 << 20;

const CR_REMOVED: &str = "the lines of a group lose the carriage return (CR) before each newline; if the bytes must \
    arrive unchanged, cut the data into files with `split`, and list those files";

/// A guard that is held while tasks are being sent. `--group N` normally waits for a pipe to supply N lines for a task.
/// Once all clones of this guard are dropped, it stops waiting and yields the lines that it has.
#[derive(Clone)]
pub(crate) struct GroupGuard {
    _sender: Sender<()>,
}

impl GroupGuard {
    /// Returns the guard, and a channel that disconnects when the guard and all its clones are dropped.
    pub(crate) fn new() -> (Self, Receiver<()>) {
        let (sender, stop) = bounded(0);
        (Self { _sender: sender }, stop)
    }
}

/// An iterator that joins consecutive records (lines) of the input into groups, each of which becomes one task.
pub(super) struct Groups {
    input: Receiver<io::Result<Chunk>>,
    size: NonZeroU32,
    /// A channel that disconnects when sending has stopped. The lines read so far then form a group, even if they are
    /// fewer than `size`. `None` if the input is a file, which must be split into the same groups in every run.
    stop: Option<Receiver<()>>,
    /// The joined lines of the group that is still being filled. `records` counts them.
    body: Vec<u8>,
    records: u32,
    /// The sequence number of the latest task, counted from 1.
    number: u64,
    /// A read error, which is yielded after the incomplete group that was read before it.
    error: Option<io::Error>,
    /// Whether the next removed carriage return gets a warning. A user who keeps empty lines expects the exact data.
    warns_of_carriage_return: bool,
}

impl Groups {
    /// Starts joining the records of `chunks` into groups of `size`. A separate thread reads
    /// `chunks`, because a blocking read cannot time out.
    pub(super) fn start(
        chunks: impl Iterator<Item = io::Result<Chunk>> + Send + 'static,
        size: NonZeroU32,
        empty: EmptyRecords,
        stop: Option<Receiver<()>>,
    ) -> Result<Self, Fault> {
        let (sender, input) = bounded(0);
        spawn("lines", move || {
            for chunk in chunks {
                let is_last = chunk.is_err();
                if sender.send(chunk).is_err() || is_last {
                    break;
                }
            }
        })?;

        Ok(Self {
            input,
            size,
            stop,
            body: Vec::new(),
            records: 0,
            number: 0,
            error: None,
            warns_of_carriage_return: empty == EmptyRecords::Keep,
        })
    }

    /// Adds the records of `chunk` to the current group. Returns the chunk with the completed groups as its records.
    fn regroup(&mut self, mut chunk: Chunk) -> Chunk {
        for ListRecord { body, end, .. } in std::mem::take(&mut chunk.records) {
            if self.body.len() + body.len() >= MAX_GROUP_BYTES {
                chunk.records.extend(self.take_group());
            }

            self.body.extend(body);
            // Append only the last byte of the line's terminator, so that CRLF becomes LF.
            self.body.extend(end.last());
            self.records += 1;

            if end == b"\r\n" && std::mem::take(&mut self.warns_of_carriage_return) {
                chunk.warnings.push(CR_REMOVED.to_owned());
            }

            if self.records == self.size.get() {
                chunk.records.extend(self.take_group());
            }
        }

        self.number += chunk.too_large;
        chunk.held = self.records;
        chunk
    }

    fn take_group(&mut self) -> Option<ListRecord> {
        if std::mem::take(&mut self.records) == 0 {
            return None;
        }

        self.number += 1;
        Some(ListRecord::new(
            self.number,
            std::mem::take(&mut self.body),
            b"",
        ))
    }
}

impl Iterator for Groups {
    type Item = io::Result<Chunk>;

    fn next(&mut self) -> Option<Self::Item> {
        let received = match &self.stop {
            Some(stop) if self.records > 0 => select! {
                recv(self.input) -> chunk => chunk.ok(),
                recv(stop) -> _ => None,
                default(MAX_SILENCE) => None,
            },
            _ => self.input.recv().ok(),
        };

        match received {
            Some(Ok(chunk)) => return Some(Ok(self.regroup(chunk))),
            Some(Err(error)) => self.error = Some(error),
            None => {}
        }

        let Some(group) = self.take_group() else {
            return self.error.take().map(Err);
        };
        Some(Ok(Chunk {
            records: [group].into(),
            ..Chunk::default()
        }))
    }
}
