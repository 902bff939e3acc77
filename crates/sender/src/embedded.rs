//! Sends a list of tasks on behalf of `worker run`, which itself handles the signals and reports the totals.

use crate::config::{Config, Mode};
use crate::input::{Chunk, Filter, ListRecord, ListSource, Pending, Selection, TaskList};
use crate::recorder::Recorder;
use crate::reporter::{Positions, Reporter};
use crate::results::Printer;
use crate::send;
use crate::send::Components;
use std::collections::VecDeque;
use std::mem;
use std::num::NonZeroU32;
use std::time::Duration;
use wq_amqp::connector::Connector;
use wq_base::output::Report;
use wq_base::{Fault, Kind, concurrently, counted};
use wq_queue::queues::WorkQueue;
use wq_queue::task::headers;

/// The maximum number of waiting tasks when the list is a pipe. An endless pipe would otherwise fill the broker's disk.
const MAX_BACKLOG: u32 = 1_000_000;

/// A list of tasks that has been opened but not yet sent.
pub struct List {
    config: Config,
    source: ListSource,
    input: TaskList,
    /// The totals, such as bytes and skipped lines, of the input that [`Self::read`] has already consumed.
    read_ahead: Chunk,
    had_writer: bool,
}

impl List {
    /// Opens the list of tasks that `config` names. Blocks until a named pipe has a writer, and while
    /// a CSV file is validated.
    pub fn open(config: impl Into<Config>, report: &Report) -> Result<Self, Fault> {
        // Adapt the settings of `new_task` to `worker run`: leave out the hints that are meant for `new_task`, mark the
        // tasks as those of a job, and always mention skipped empty lines.
        let mut config = config.into();
        config.reporter.suggests_cancelling = false;
        config.send.notes_leftovers = false;
        config.task.run = Some(headers::ON_STDIN);
        if matches!(config.reporter.positions, Positions::Unused) {
            config.reporter.positions = Positions::Announced;
        }

        let Mode::Bulk(files) = &config.mode else {
            return Err(Fault::new(Kind::Config, "no list is given"));
        };
        let list = TaskList::open(&files.source, files.group, files.empty)?;
        if list.size().is_none() {
            // A list of unknown size, such as a pipe, may be endless, so limit the number of waiting tasks.
            config.send.max_backlog = NonZeroU32::new(MAX_BACKLOG);
            config.send.backlog_timeout = Duration::MAX;
            config.send.is_backlog_implied = true;
        }

        if let Some(prompt) = files.source.terminal_prompt() {
            report.note(&prompt);
        }
        Ok(Self {
            source: files.source.clone(),
            had_writer: list.size().is_none() && !files.source.has_writer_ended(),
            config,
            input: list,
            read_ahead: Chunk::default(),
        })
    }

    /// Returns the next records (task bodies) of the list, or `None` at its end. Prints any warnings about them.
    pub fn read(&mut self, report: &Report) -> Result<Option<VecDeque<ListRecord>>, Fault> {
        let Some(chunk) = self.input.read()? else {
            return Ok(None);
        };
        self.read_ahead.absorb(chunk);

        for text in mem::take(&mut self.read_ahead.corrections) {
            report.warn(text);
        }
        for text in mem::take(&mut self.read_ahead.warnings) {
            report.warn_always(&text);
        }

        Ok(Some(mem::take(&mut self.read_ahead.records)))
    }

    /// Whether [`Self::read`] has skipped a record that is too large to send.
    pub fn has_skipped_record(&self) -> bool {
        self.read_ahead.too_large > 0
    }

    /// Turns on the warning about skipped empty lines, for a run whose outputs must line up with the list.
    pub fn keep_order(&mut self) {
        self.config.reporter.positions = Positions::Used;
    }

    /// Sets a header on the tasks which says that `worker run` passes each input to the command as an argument rather
    /// than on stdin. Workers that are added to the job later read this header.
    pub fn pass_as_arguments(&mut self) {
        self.config.task.run = Some(headers::AS_ARGUMENT);
    }

    /// Whether the list comes from a pipe or a terminal, and so may never end.
    pub fn may_stall(&self) -> bool {
        self.input.size().is_none()
    }

    /// Whether another program may still have been writing the list when it was opened.
    pub fn had_writer(&self) -> bool {
        self.had_writer
    }

    pub fn is_typed(&self) -> bool {
        self.source.terminal_prompt().is_some()
    }

    /// Sends the rest of the list to `queue`, with the batch ID `batch`. `filter` may add, remove or renumber the
    /// list's entries before they are sent, and is called at least once. Each entry's number becomes part of its task
    /// ID.
    ///
    /// Returns the number of published tasks, and an error if the list was not sent completely. After a complete list,
    /// `on_complete` is called at once, without waiting for the records of `--history` to be written.
    pub fn send(
        mut self,
        (queue, batch): (WorkQueue, u64),
        filter: Filter,
        connector: &Connector,
        report: &mut Report,
        on_complete: impl FnOnce() -> Result<(), Fault> + Send,
    ) -> (u64, Result<(), Fault>) {
        self.config.send.queue = queue.clone();
        self.config.reporter.queue = queue;
        self.config.task.batch = Some(batch);

        let config = &self.config;
        let size = self.input.size();
        let pipe = self.input.pipe();
        let group_guard = self.input.group_guard();
        // Put back the entries that were read ahead, so that they are sent first.
        let input = self.input.unread(self.read_ahead).filtered(filter);

        let chunks = input.read_in_background(Selection::default());
        let printer = Printer::open(&config.printer, report);
        let chunks = match chunks {
            Ok(chunks) => chunks,
            Err(fault) => return (0, Err(fault)),
        };
        let printer = match printer {
            Ok(printer) => printer,
            Err(fault) => return (0, Err(fault)),
        };

        let mut parts = Components {
            pending: Pending::list(chunks, size, pipe, &config.task),
            recorder: Recorder::default(),
            history: None,
            printer,
            reporter: Reporter::new(&config.reporter, report),
        };

        let send_outcome = send::open_history(&config.send, connector, &mut parts)
            .and_then(|()| send::publish(&config.send, &config.results, connector, &mut parts));
        // Make `--group` stop waiting for more lines.
        drop(group_guard);
        parts.warn_about_input();

        // The count includes unconfirmed tasks, because a task may run before its confirm arrives.
        let published = parts.recorder.counts().sent;
        let outcome = finish_sending(&mut parts, &send_outcome, on_complete);
        (published, outcome)
    }
}

/// Closes the history and, if the whole list was sent, calls `on_complete`.
fn finish_sending(
    parts: &mut Components<'_>,
    send_outcome: &Result<(), Fault>,
    on_complete: impl FnOnce() -> Result<(), Fault> + Send,
) -> Result<(), Fault> {
    let completeness = send_outcome.clone().and_then(|()| check_complete(parts));

    // Closing the history waits for the broker, so `on_complete` runs at the same time.
    let call_if_complete = || completeness.and_then(|()| on_complete());
    let close_history = || send::close_history(parts, send_outcome.as_ref().err());
    let (outcome, ()) = concurrently(call_if_complete, close_history);
    outcome
}

/// Fails if the list could not be read to its end, or if any of its tasks was refused or too large.
fn check_complete(parts: &Components<'_>) -> Result<(), Fault> {
    parts.pending.fail_on_read_error()?;

    let refused = parts.recorder.counts().failed + parts.pending.too_large();
    if refused == 0 {
        return Ok(());
    }
    let text = format!("{} could not be sent", counted(refused, "task"));
    Err(Fault::new(Kind::NotAccepted, text))
}
