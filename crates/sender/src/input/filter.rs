//! Lets the caller of the sender change a list's records, and see more of the list before it decides about them.

use super::record::{Chunk, ListRecord, Reader};
use crossbeam_channel::{Receiver, RecvTimeoutError, bounded};
use std::collections::VecDeque;
use std::io;
use std::time::{Duration, Instant};
use wq_base::{Fault, spawn};

/// How long a filter may hold records back while it waits for a pipe, which may never end.
const MAX_HOLD: Duration = Duration::from_secs(2);

/// A callback that may add, remove or renumber the records (task bodies) of a list before they are sent.
pub type Filter =
    Box<dyn FnMut(&mut VecDeque<ListRecord>, Lookahead) -> Result<Filtered, Fault> + Send>;

/// Whether a filter may hold records back in order to see more of the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lookahead {
    Allowed,
    /// The list is a pipe, and has kept the filter waiting for too long.
    Overdue,
    Ended,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Filtered {
    Passed,
    /// The filter keeps some records, and passes them on in a later call. It must keep none once the list has ended.
    Held,
}

/// Yields the chunks of `reader` after `filter` has seen them. `may_stall` says whether the list is a pipe.
pub(super) fn apply(reader: Reader, filter: Filter, may_stall: bool) -> Reader {
    Box::new(FilteredReader {
        source: Some(Source::Direct(reader)),
        filter,
        may_stall,
        held_since: None,
    })
}

struct FilteredReader {
    /// `None` once the list has ended.
    source: Option<Source>,
    filter: Filter,
    may_stall: bool,
    held_since: Option<Instant>,
}

enum Source {
    Direct(Reader),
    /// A thread reads the pipe, so that the wait for it can time out.
    Relayed(Receiver<io::Result<Chunk>>),
}

impl Iterator for FilteredReader {
    type Item = io::Result<Chunk>;

    fn next(&mut self) -> Option<Self::Item> {
        self.next_chunk().transpose()
    }
}

impl FilteredReader {
    fn next_chunk(&mut self) -> io::Result<Option<Chunk>> {
        let deadline = self
            .held_since
            .filter(|_| self.may_stall)
            .map(|since| since + MAX_HOLD);
        let (mut chunk, lookahead) = match self.read(deadline)? {
            Some(chunk) => (chunk, Lookahead::Allowed),
            None if self.held_since.is_none() => return Ok(None),
            None if self.source.is_none() => (Chunk::default(), Lookahead::Ended),
            None => (Chunk::default(), Lookahead::Overdue),
        };
        if lookahead != Lookahead::Allowed {
            self.held_since = None;
        }

        match (self.filter)(&mut chunk.records, lookahead).map_err(io::Error::other)? {
            Filtered::Passed => self.held_since = None,
            Filtered::Held => self.held_since = self.held_since.or(Some(Instant::now())),
        }
        Ok(Some(chunk))
    }

    /// Reads the next chunk. Returns `None` at the end of the list, and once `deadline` has passed.
    fn read(&mut self, deadline: Option<Instant>) -> io::Result<Option<Chunk>> {
        if deadline.is_some() {
            self.start_relay()?;
        }

        let next = match (&mut self.source, deadline) {
            (None, _) => None,
            (Some(Source::Direct(reader)), _) => reader.next(),
            (Some(Source::Relayed(chunks)), None) => chunks.recv().ok(),
            (Some(Source::Relayed(_)), Some(deadline)) if deadline <= Instant::now() => {
                return Ok(None);
            }
            (Some(Source::Relayed(chunks)), Some(deadline)) => match chunks.recv_deadline(deadline)
            {
                Err(RecvTimeoutError::Timeout) => return Ok(None),
                received => received.ok(),
            },
        };

        if next.is_none() {
            self.source = None;
        }
        next.transpose()
    }

    fn start_relay(&mut self) -> io::Result<()> {
        let reader = match self.source.take() {
            Some(Source::Direct(reader)) => reader,
            relayed => {
                self.source = relayed;
                return Ok(());
            }
        };

        self.source = Some(Source::Relayed(relay(reader).map_err(io::Error::other)?));
        Ok(())
    }
}

/// Starts a thread that reads `reader`, and returns the channel that delivers its chunks.
pub(super) fn relay(reader: Reader) -> Result<Receiver<io::Result<Chunk>>, Fault> {
    let (sender, chunks) = bounded(0);
    spawn("input relay", move || {
        for chunk in reader {
            if sender.send(chunk).is_err() {
                break;
            }
        }
    })?;
    Ok(chunks)
}
