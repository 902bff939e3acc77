//! Opens a list of tasks and reads it on a background thread.

use super::combined::{self, CombinedList};
use super::csv::{self, CsvOptions, CsvReader};
use super::file::{self, open_list_file, read_error};
use super::filter::{self, Filter};
use super::groups::{GroupGuard, Groups};
use super::lines::LineReader;
use super::record::{Chunk, EmptyRecords, LineFormat, Reader};
use crate::joblog::{LoggedTasks, list_mismatch};
use crate::sent_log::SentBodies;
use crossbeam_channel::{Receiver, Select, Sender, bounded};
use wq_amqp::connector::Connector;
use wq_base::stdio::Blocking;
use wq_base::{Fault, Kind, escape, spawn};
use wq_queue::queues::QueueName;
use wq_queue::sender_pipe::{Announcement, Pipe};

use std::ffi::OsString;
use std::io::{self, Cursor, IsTerminal as _};
use std::iter;
use std::mem;
use std::num::NonZeroU32;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The maximum number of chunks of input that are read ahead of the sender. A chunk holds a few
/// tens of kilobytes, or one large record.
const READ_AHEAD: usize = 2;

/// The channel on which the input thread delivers the list of tasks in chunks. It closes at the end
/// of the list or after an error.
pub(super) type Chunks = Receiver<Result<Chunk, Fault>>;

/// Where a list of tasks comes from.
#[derive(Clone, Debug)]
pub enum ListSource {
    Lines {
        path: PathBuf,
        format: LineFormat,
    },
    Words {
        words: Vec<OsString>,
        separator: u8,
    },
    Csv {
        path: PathBuf,
        options: CsvOptions,
    },
    Combined {
        lists: Vec<CombinedList>,
        format: LineFormat,
    },
}

impl ListSource {
    fn path(&self) -> &Path {
        match self {
            Self::Lines { path, .. } | Self::Csv { path, .. } => path,
            Self::Words { .. } => Path::new("--each"),
            Self::Combined { .. } => Path::new(":::"),
        }
    }

    fn pipe(&self) -> Option<Pipe> {
        let metadata = match self {
            Self::Words { .. } | Self::Combined { .. } => return None,
            _ if file::is_stdin(self.path()) => file::open(self.path()).ok()?.metadata(),
            _ => self.path().metadata(),
        };
        Pipe::of(&metadata.ok()?)
    }

    /// Whether the list is a pipe on stdin whose writer has already ended.
    pub(crate) fn has_writer_ended(&self) -> bool {
        file::is_stdin(self.path()) && file::has_stdin_hung_up()
    }

    /// Returns the instructions to show if the user has to type the list.
    pub fn terminal_prompt(&self) -> Option<String> {
        let is_typed = file::is_stdin(self.path()) && io::stdin().is_terminal();
        if !is_typed {
            return None;
        }

        let format = match self {
            Self::Lines { format, .. } if format.separator == 0 => "each terminated by NUL",
            Self::Lines { .. } | Self::Words { .. } | Self::Combined { .. } => "one per line",
            Self::Csv { options, .. } if options.columns.is_some() => "as CSV",
            Self::Csv { .. } => "as CSV with a header",
        };
        Some(format!(
            "reading tasks from the terminal, {format}; Ctrl+D ends the input"
        ))
    }
}

/// Which records of a list are sent.
#[derive(Default)]
pub(crate) struct Selection {
    /// The tasks in the job log that `--resume` continues. They must match the list.
    pub logged: Option<LoggedTasks>,
    /// The bodies in the `--skip-sent` file.
    pub sent: Option<SentBodies>,
    /// Whether to count the selected records before sending any.
    pub needs_total: bool,
}

/// A list of tasks that is open for reading.
pub(crate) struct TaskList {
    path: PathBuf,
    reader: Reader,
    /// The channel behind `reader`, once a thread reads the list so that a wait for it can time out.
    relayed: Option<Receiver<io::Result<Chunk>>>,
    /// The input's size in bytes, or 0 if unknown.
    size: u64,
    pipe: Option<Pipe>,
    announcement: Option<Announcement>,
    /// The number of records read so far, including those that are not sent.
    records_read: u64,
    /// A guard that lets `--group` keep waiting for more lines from a pipe while a group is incomplete. It is held
    /// until the list has been compared with the job log (`--resume`), because that comparison needs complete groups.
    group_guard: Option<GroupGuard>,
}

impl TaskList {
    /// Opens a list of tasks. Blocks until a named pipe has a writer, and while a regular CSV file is validated.
    pub(crate) fn open(
        source: &ListSource,
        group: Option<NonZeroU32>,
        empty: EmptyRecords,
    ) -> Result<Self, Fault> {
        let path = source.path().to_owned();
        let pipe = source.pipe();
        let (mut reader, size) =
            open_reader(source, empty).map_err(|error| read_error(&path, error))?;

        let (guard, stop) = GroupGuard::new();
        if let Some(group) = group {
            let stop = if size == 0 { Some(stop) } else { None };
            reader = Box::new(Groups::start(reader, group, empty, stop)?);
        }

        Ok(Self {
            path,
            reader: Box::new(reader.fuse()),
            relayed: None,
            size,
            pipe,
            announcement: None,
            records_read: 0,
            group_guard: Some(guard),
        })
    }

    pub(crate) fn size(&self) -> Option<u64> {
        if self.size == 0 {
            None
        } else {
            Some(self.size)
        }
    }

    pub(crate) fn is_pipe(&self) -> bool {
        self.pipe.is_some()
    }

    /// If the list is a pipe, makes a `worker wait` for `queue` refuse to feed it. That ends the list with an error.
    pub(crate) fn announce_pipe(&mut self, queue: &QueueName, connector: &Connector) {
        let announce = |pipe| Announcement::new(pipe, queue, connector).ok();
        self.announcement = self.pipe.and_then(announce);
    }

    /// Returns a guard for the caller to hold while it sends tasks. Once the guard is dropped, `--group` stops waiting
    /// for a pipe to supply enough lines for the current task, and yields the lines that it has.
    pub(crate) fn group_guard(&self) -> Option<GroupGuard> {
        self.group_guard.clone()
    }

    /// Reads the next chunk of the list on the calling thread. Returns `None` at the end.
    pub(crate) fn read(&mut self) -> Result<Option<Chunk>, Fault> {
        let chunk = self.reader.next().transpose();
        chunk.map_err(|error| read_error(&self.path, error))
    }

    /// Waits until [`Self::read`] would not block, and returns whether that was the case within `timeout`.
    pub(crate) fn await_chunk(&mut self, timeout: Duration) -> Result<bool, Fault> {
        let chunks = if let Some(chunks) = &self.relayed {
            chunks
        } else {
            let chunks = filter::relay(mem::replace(&mut self.reader, Box::new(iter::empty())))?;
            self.reader = Box::new(chunks.clone().into_iter());
            self.relayed.insert(chunks)
        };

        let mut select = Select::new();
        select.recv(chunks);
        Ok(select.ready_timeout(timeout).is_ok())
    }

    /// Puts `chunk` back, so that the next read returns it.
    pub(crate) fn unread(mut self, chunk: Chunk) -> Self {
        self.reader = Box::new(iter::once(Ok(chunk)).chain(self.reader));
        self
    }

    /// Lets `filter` change the records of all further chunks.
    pub(crate) fn filtered(mut self, filter: Filter) -> Self {
        self.reader = filter::apply(self.reader, filter, self.size == 0);
        self
    }

    /// Starts a thread that reads the list slightly ahead of the sender, and returns the channel
    /// that delivers the selected records.
    pub(crate) fn read_in_background(mut self, mut selection: Selection) -> Result<Chunks, Fault> {
        let (sender, chunks) = bounded(READ_AHEAD);
        spawn("input", move || {
            if let Err(error) = self.forward(&mut selection, &sender) {
                // If the receiver is gone, the error no longer matters.
                let _ = sender.send(Err(read_error(&self.path, error)));
            }
        })?;
        Ok(chunks)
    }

    fn forward(
        &mut self,
        selection: &mut Selection,
        sender: &Sender<Result<Chunk, Fault>>,
    ) -> io::Result<()> {
        let preloaded = self.preload(selection)?;
        self.group_guard = None;

        let count = preloaded
            .iter()
            .map(|chunk| chunk.records.len() as u64)
            .sum();
        let total = selection.needs_total.then_some(count);

        let rest = iter::from_fn(|| self.next_chunk(selection).transpose());
        for chunk in preloaded.into_iter().map(Ok).chain(rest) {
            if sender.send(Ok(Chunk { total, ..chunk? })).is_err() {
                break;
            }
        }
        Ok(())
    }

    /// Reads the part of the list that is needed before anything is sent: the tasks that must be
    /// compared with the job log, or the whole list if its tasks must be counted.
    fn preload(&mut self, selection: &mut Selection) -> io::Result<Vec<Chunk>> {
        let last = selection.logged.as_ref().map_or(0, LoggedTasks::last);

        let mut chunks = Vec::new();
        while selection.needs_total || self.records_read < last {
            let Some(chunk) = self.next_chunk(selection)? else {
                break;
            };
            chunks.push(chunk);
        }

        let count = self.records_read;
        if count < last {
            let reason = format!("the log has task {last}, but the list ends at task {count}");
            return Err(list_mismatch(&reason));
        }
        Ok(chunks)
    }

    fn next_chunk(&mut self, selection: &mut Selection) -> io::Result<Option<Chunk>> {
        let chunk = self.reader.next().transpose()?;

        // A refusal comes before the lines of the next stage, so none of them is sent.
        if let Some(announcement) = &self.announcement {
            announcement.check().map_err(io::Error::other)?;
        }

        let Some(mut chunk) = chunk else {
            return Ok(None);
        };
        self.records_read += chunk.records.len() as u64 + chunk.too_large;

        if let Some(logged) = &selection.logged {
            logged.skip_logged(&mut chunk)?;
        }
        if let Some(sent) = &mut selection.sent {
            sent.skip_sent(&mut chunk);
        }

        Ok(Some(chunk))
    }
}

/// Returns the reader for `source`, and the input's size in bytes, which is 0 if unknown.
fn open_reader(source: &ListSource, empty: EmptyRecords) -> io::Result<(Reader, u64)> {
    match source {
        ListSource::Lines { path, format } => {
            let file = open_list_file(path)?;
            let metadata = file.metadata()?;
            let size = if metadata.is_file() {
                metadata.len()
            } else {
                0
            };

            let format = format.clone();
            let open = move || LineReader::open(Blocking(file), format, empty);
            Ok((deferred(open), size))
        }
        ListSource::Words { words, separator } => {
            let words: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
            if let Some(word) = words.iter().find(|word| word.contains(separator)) {
                let text = format!("`{}` has several lines; add --null", escape(word));
                return Err(io::Error::other(Fault::new(Kind::Config, text)));
            }

            let mut text = words.join(separator);
            text.push(*separator);
            let size = text.len() as u64;
            let reader = LineReader::new(Cursor::new(text), LineFormat::exact(*separator), empty);
            Ok((Box::new(reader), size))
        }
        ListSource::Combined { lists, format } => {
            combined::open(lists, format, empty).map_err(io::Error::other)
        }
        ListSource::Csv { path, options } => {
            let file = open_list_file(path)?;
            let size = if file.metadata()?.is_file() {
                // Check the whole file before any task is sent, which also yields its size.
                csv::validate(&file, options)?
            } else {
                0
            };

            let options = options.clone();
            let open =
                move || Ok(CsvReader::open(Blocking(file), &options)?.with_empty_rows(empty));
            Ok((deferred(open), size))
        }
    }
}

/// Puts off `open`, which may block on a pipe, until the first chunk is requested.
fn deferred<R>(open: impl FnOnce() -> io::Result<R> + Send + 'static) -> Reader
where
    R: Iterator<Item = io::Result<Chunk>> + Send + 'static,
{
    Box::new(iter::once_with(open).flat_map(|opened| -> Reader {
        match opened {
            Ok(reader) => Box::new(reader),
            Err(error) => Box::new(iter::once(Err(error))),
        }
    }))
}
