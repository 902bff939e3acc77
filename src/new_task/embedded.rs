//! Sends a list on behalf of another command, which handles the signals and reports the totals.

use super::NewTaskArgs;
use super::config::{Config, Mode};
use super::input::{GroupGuard, Pending, Selection, TaskList};
use super::recorder::Recorder;
use super::reporter::{Positions, Reporter};
use super::results::Printer;
use super::send::{self, Components};
use crate::amqp::connector::Connector;
use crate::base::{Fault, Kind, concurrently, counted};
use crate::output::Report;
use crate::queues::WorkQueue;
use std::num::NonZeroU32;
use std::time::Duration;

/// How far a pipe is read ahead of the work. An endless one would otherwise fill the broker's disk.
const MAX_BACKLOG: u32 = 1_000_000;

/// A list that is open, and not sent yet.
pub struct List {
    config: Config,
    pending: Pending,
    group_guard: Option<GroupGuard>,
    is_typed: bool,
}

impl List {
    /// Opens the list of `args`. Blocks on a named pipe, and while a CSV file is validated.
    pub fn open(args: &NewTaskArgs, report: &Report) -> Result<Self, Fault> {
        let mut config = args.config();
        config.reporter.suggests_cancelling = false;
        config.send.notes_leftovers = false;
        if matches!(config.reporter.positions, Positions::Unused) {
            config.reporter.positions = Positions::Announced;
        }
        let Mode::Bulk(files) = &config.mode else {
            return Err(Fault::new(Kind::Config, "no list is given"));
        };
        let list = TaskList::open(&files.source, files.group, files.empty)?;
        if list.size().is_none() {
            config.send.max_backlog = NonZeroU32::new(MAX_BACKLOG);
            config.send.backlog_timeout = Duration::MAX;
            config.send.is_backlog_implied = true;
        }
        let prompt = files.source.terminal_prompt();
        if let Some(prompt) = &prompt {
            report.note(prompt);
        }
        let (size, group_guard) = (list.size(), list.group_guard());
        let chunks = list.read_in_background(Selection::default())?;
        Ok(Self {
            pending: Pending::list(chunks, size, &files.source, &config.task),
            config,
            group_guard,
            is_typed: prompt.is_some(),
        })
    }

    /// Warns about skipped empty lines, because the outputs are to line up with the list.
    pub fn keep_order(&mut self) {
        self.config.reporter.positions = Positions::Used;
    }

    pub fn batch(&self) -> String {
        self.pending.recorded_batch()
    }

    /// Whether the list comes from a pipe or a terminal, and so may never end.
    pub fn may_stall(&self) -> bool {
        self.pending.may_stall()
    }

    pub fn is_typed(&self) -> bool {
        self.is_typed
    }

    /// Returns the number of published tasks, and why they are not the whole list. If they are,
    /// `on_complete` gets their number at once, while the history is still being written.
    pub fn send(
        mut self,
        queue: WorkQueue,
        connector: &Connector,
        report: &mut Report,
        on_complete: impl FnOnce(u64) -> Result<(), Fault> + Send,
    ) -> (u64, Result<(), Fault>) {
        (self.config.send.queue, self.config.reporter.queue) = (queue.clone(), queue);
        let config = &self.config;
        let printer = match Printer::open(&config.printer, report) {
            Ok(printer) => printer,
            Err(fault) => return (0, Err(fault)),
        };
        let mut parts = Components {
            pending: self.pending,
            recorder: Recorder::default(),
            history: None,
            printer,
            reporter: Reporter::new(&config.reporter, report),
        };
        let outcome = send::open_history(&config.send, connector, &mut parts)
            .and_then(|()| send::publish(&config.send, &config.results, connector, &mut parts));
        drop(self.group_guard);
        parts.warn_about_input();
        let counts = parts.recorder.counts();
        let refused = match counts.failed + parts.pending.too_large() {
            0 => Ok(()),
            count => {
                let text = format!("{} could not be sent", counted(count, "task"));
                Err(Fault::new(Kind::NotAccepted, text))
            }
        };
        let fault = outcome.clone().err();
        let outcome = outcome.and(parts.pending.check()).and(refused);
        let complete = || outcome.and_then(|()| on_complete(counts.confirmed));
        let (outcome, ()) =
            concurrently(complete, || send::close_history(&mut parts, fault.as_ref()));
        // A task may run before its confirm arrives.
        (counts.sent, outcome)
    }
}
