//! Sends a list of tasks on behalf of `worker run`, which itself handles the signals and reports the totals.

use crate::config::{ResultMode, ResultsConfig, SendConfig};
use crate::input::{Chunk, Filter, ListRecord, ListSource, Pending, Selection, TaskList};
use crate::joblog::LogMode;
use crate::recorder::Recorder;
use crate::reporter::{Positions, Reporter, ReporterConfig};
use crate::results::{Printer, PrinterConfig, ResultFormat};
use crate::send;
use crate::send::Components;
use crate::{EmptyRecords, Halt};
use std::collections::VecDeque;
use std::mem;
use std::num::NonZeroU32;
use std::time::Duration;
use wq_amqp::connector::Connector;
use wq_base::output::Report;
use wq_base::{Fault, Kind, concurrently, counted};
use wq_queue::queues::{Destination, WorkQueue};
use wq_queue::task::{TaskOptions, headers, trace_headers};

/// The maximum number of waiting tasks when the list is a pipe. An endless pipe would otherwise fill the broker's disk.
const MAX_BACKLOG: u32 = 1_000_000;

/// Like [`MAX_BACKLOG`], for groups of arguments, each of which may have 128 KiB.
const MAX_BACKLOG_OF_GROUPS: u32 = 10_000;

/// The maximum number of unconfirmed tasks.
const WINDOW: NonZeroU32 = NonZeroU32::new(1000).unwrap();

/// A year, because a broker that blocks publishing, as during a memory alarm, must not cut the list short.
const CONFIRM_TIMEOUT: Duration = Duration::from_hours(365 * 24 + 6);

/// How a job's list is read.
#[derive(Clone)]
pub struct ListConfig {
    pub source: ListSource,
    pub group: Option<NonZeroU32>,
    pub empty: EmptyRecords,
}

/// A list of tasks that has been opened but not yet sent.
pub struct List {
    config: ListConfig,
    positions: Positions,
    /// The value of the header that says how the job's command gets an input.
    passing: &'static str,
    /// If the filter joins the inputs into groups, the maximum number of inputs in a group.
    argument_group: Option<NonZeroU32>,
    input: TaskList,
    /// The totals, such as bytes and skipped lines, of the input that [`Self::read`] has already consumed.
    read_ahead: Chunk,
    had_writer: bool,
}

impl List {
    /// Opens the list. Blocks until a named pipe has a writer, and while a CSV file is validated.
    pub fn open(config: ListConfig, report: &Report) -> Result<Self, Fault> {
        let input = TaskList::open(&config.source, config.group, config.empty)?;
        if let Some(prompt) = config.source.terminal_prompt() {
            report.note(&prompt);
        }

        Ok(Self {
            had_writer: input.size().is_none() && !config.source.has_writer_ended(),
            positions: match config.group {
                Some(_) => Positions::Used,
                None => Positions::Announced,
            },
            passing: headers::ON_STDIN,
            argument_group: None,
            config,
            input,
            read_ahead: Chunk::default(),
        })
    }

    /// Returns the next records (task bodies) of the list, or `None` at its end. Prints any warnings about them.
    pub fn read(&mut self, report: &Report) -> Result<Option<VecDeque<ListRecord>>, Fault> {
        let Some(chunk) = self.input.read()? else {
            return Ok(None);
        };
        self.read_ahead.absorb(chunk);

        for text in mem::take(&mut self.read_ahead.warnings) {
            report.warn_always(&text);
        }

        Ok(Some(mem::take(&mut self.read_ahead.records)))
    }

    /// Waits until [`Self::read`] would not block. Returns `false` if a pipe has stayed silent for `timeout`.
    pub fn await_records(&mut self, timeout: Duration) -> Result<bool, Fault> {
        if !self.may_stall() {
            return Ok(true);
        }
        self.input.await_chunk(timeout)
    }

    /// Whether [`Self::read`] has skipped a record that is too large to send.
    pub fn has_skipped_record(&self) -> bool {
        self.read_ahead.too_large > 0
    }

    /// Turns on the warning about skipped empty lines, for a run whose outputs must line up with the list.
    pub fn keep_order(&mut self) {
        self.positions = Positions::Used;
    }

    /// Sets a header on the tasks which says that `worker run` passes each input to the command as an argument rather
    /// than on stdin. Workers that are added to the job later read this header.
    pub fn pass_as_arguments(&mut self) {
        self.passing = headers::AS_ARGUMENT;
    }

    /// Marks the tasks as groups of at most `size` inputs, which the filter of [`Self::send`] must form.
    pub fn pass_as_groups(&mut self, size: NonZeroU32) {
        self.argument_group = Some(size);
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
        self.config.source.terminal_prompt().is_some()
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
        self.input.announce_pipe(&queue.name, connector);
        let send_config = self.send_config(queue.clone());
        let reporter_config = self.reporter_config(queue);
        let task_options = self.task_options(batch);

        let size = self.input.size();
        let is_pipe = self.input.is_pipe();
        let group_guard = self.input.group_guard();
        // Put back the entries that were read ahead, so that they are sent first.
        let input = self.input.unread(self.read_ahead).filtered(filter);

        let chunks = input.read_in_background(Selection::default());
        let printer = Printer::open(&no_printing(), report);
        let chunks = match chunks {
            Ok(chunks) => chunks,
            Err(fault) => return (0, Err(fault)),
        };
        let printer = match printer {
            Ok(printer) => printer,
            Err(fault) => return (0, Err(fault)),
        };

        let mut parts = Components {
            pending: Pending::list(chunks, size, is_pipe, &task_options),
            recorder: Recorder::default(),
            history: None,
            printer,
            reporter: Reporter::new(&reporter_config, report),
        };

        let send_outcome = send::open_history(&send_config, connector, &mut parts)
            .and_then(|()| send::publish(&send_config, &no_results(), connector, &mut parts));
        // Make `--group` stop waiting for more lines.
        drop(group_guard);
        parts.warn_about_input();

        // The count includes unconfirmed tasks, because a task may run before its confirm arrives.
        let published = parts.recorder.counts().sent;
        let outcome = finish_sending(&mut parts, &send_outcome, on_complete);
        (published, outcome)
    }

    fn send_config(&self, queue: WorkQueue) -> SendConfig {
        // A list of unknown size, such as a pipe, may be endless, so limit the number of waiting tasks.
        let max_backlog = match (self.may_stall(), self.argument_group) {
            (false, _) => None,
            (true, None) => NonZeroU32::new(MAX_BACKLOG),
            (true, Some(_)) => NonZeroU32::new(MAX_BACKLOG_OF_GROUPS),
        };

        SendConfig {
            queue,
            destination: Destination::Work,
            is_list: true,
            notes_leftovers: false,
            has_priority: false,
            window: WINDOW,
            confirm_timeout: CONFIRM_TIMEOUT,
            max_backlog,
            backlog_timeout: Duration::MAX,
            is_backlog_implied: max_backlog.is_some(),
            records_history: true,
        }
    }

    fn reporter_config(&self, queue: WorkQueue) -> ReporterConfig {
        ReporterConfig {
            queue,
            waits: false,
            suggests_cancelling: false,
            positions: self.positions,
            output_dir: None,
            joblog: None,
        }
    }

    fn task_options(&self, batch: u64) -> TaskOptions {
        TaskOptions {
            batch: Some(batch),
            run: Some(self.passing),
            headers: trace_headers(&[], |name| std::env::var(name).ok()),
            has_key: true,
            group: self.config.group.or(self.argument_group),
            ..TaskOptions::default()
        }
    }
}

/// A job gets its outcomes from its workers, and not as results.
fn no_results() -> ResultsConfig {
    ResultsConfig {
        mode: ResultMode::Ignore,
        wait_timeout: None,
        expires: Duration::ZERO,
        halt: Halt::default(),
        ahead: None,
    }
}

fn no_printing() -> PrinterConfig {
    PrinterConfig {
        format: ResultFormat::default(),
        keep_order: false,
        joblog: None,
        log_mode: LogMode::Overwrite,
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
