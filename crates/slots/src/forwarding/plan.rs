//! Decides whether a command writes directly to the worker's stdout, or whether its output is relayed as it arrives, or
//! buffered until its task ends.

use super::log::LogDir;
use crate::command::TaskCommand;
use crate::config::Protocol;
use crate::run_output::OutputStream;
use crate::sink::{JobSettings, Live};
use std::sync::atomic::{AtomicBool, Ordering};
use wq_base::output::Report;
use wq_queue::queues::ReplyPolicy;
use wq_queue::task::{Batches, Task};
use wq_template::TagTemplate;

/// How the output of all commands is handled.
#[allow(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub struct OutputPlan {
    destination: OutputStream,
    replies: ReplyPolicy,
    is_persistent: bool,
    is_terminal: bool,
    /// Whether `destination` was a terminal when the worker started.
    had_terminal: bool,
    /// Whether the worker prints lines of its own between the output of tasks.
    prints_lines: bool,
    /// Whether the worker has, or has had, more than one slot.
    is_concurrent: AtomicBool,
    logs: Option<LogDir>,
    /// Whether each whole line of a command's output is printed as soon as it arrives. Only `worker run` turns this on.
    is_live: bool,
    tag: Option<TagTemplate>,
    /// The IDs of the job's batches of tasks. `None` unless `worker run` has started the worker.
    batches: Option<Batches>,
    /// Whether a success may halt the job.
    halts_on_success: bool,
}

impl OutputPlan {
    /// Builds the plan for a worker with a single slot. Call `set_concurrent` if there are more.
    pub fn new(protocol: Option<Protocol>, replies: ReplyPolicy, report: &Report) -> Self {
        Self {
            destination: OutputStream::of(report),
            replies,
            is_persistent: protocol.is_some(),
            is_terminal: report.is_terminal(),
            had_terminal: OutputStream::of(report).is_terminal(),
            prints_lines: !report.is_quiet() && !report.is_json(),
            is_concurrent: AtomicBool::new(false),
            logs: None,
            is_live: false,
            tag: None,
            batches: None,
            halts_on_success: false,
        }
    }

    pub fn with_logs(self, logs: Option<LogDir>) -> Self {
        Self { logs, ..self }
    }

    /// Adapts the plan to `worker run`, which prints all output itself, so that no command writes directly to the
    /// worker's stdout or stderr.
    pub fn for_run(self, settings: &JobSettings, slots: usize, command: &TaskCommand) -> Self {
        self.set_concurrent();

        let is_live =
            settings.live == Live::Always || (settings.live == Live::WithOneSlot && slots == 1);
        let tag = settings.tag.as_ref().map(|tag| command.tag_template(tag));
        Self {
            is_live,
            tag,
            batches: Some(settings.batches.clone()),
            halts_on_success: settings.halts_on_success,
            ..self
        }
    }

    pub fn batches(&self) -> Option<&Batches> {
        self.batches.as_ref()
    }

    pub fn halts_on_success(&self) -> bool {
        self.halts_on_success
    }

    pub fn is_for_run(&self) -> bool {
        self.batches.is_some()
    }

    pub fn is_live(&self) -> bool {
        self.is_live
    }

    /// Whether stdout is forwarded line by line while a task runs. That never applies to a persistent command, whose
    /// stdout is the reply that ends the task.
    pub(super) fn has_live_stdout(&self) -> bool {
        self.is_live && !self.is_persistent
    }

    pub(crate) fn tag(&self) -> Option<&TagTemplate> {
        self.tag.as_ref()
    }

    pub fn logs(&self) -> Option<&LogDir> {
        self.logs.as_ref()
    }

    #[cfg(test)]
    pub(crate) fn without_terminal(self) -> Self {
        Self {
            is_terminal: false,
            ..self
        }
    }

    /// Buffers all output from now on, so that tasks in different slots do not interleave.
    pub(crate) fn set_concurrent(&self) {
        self.is_concurrent.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_concurrent(&self) -> bool {
        self.is_concurrent.load(Ordering::Relaxed)
    }

    pub(super) fn destination(&self) -> OutputStream {
        self.destination
    }

    /// Whether the commands' output goes to a terminal that has been closed, so that all writes fail.
    pub(super) fn has_lost_terminal(&self) -> bool {
        self.had_terminal && !self.destination.is_terminal()
    }

    pub(super) fn wants_result(&self, task: &Task) -> bool {
        let reply_to = task.properties.reply_to();
        reply_to
            .and_then(|name| self.replies.destination(name))
            .is_some()
    }

    pub(super) fn buffers_stdout(&self) -> bool {
        self.is_persistent || self.is_concurrent()
    }

    /// Whether a command may inherit the worker's output stream as its stdout, instead of getting a pipe. One case that
    /// needs a pipe is a worker that prints its own lines to a file or pipe: it has to see whether the command's output
    /// ends with a newline.
    pub(super) fn inherits_stdout(&self) -> bool {
        !self.buffers_stdout()
            && self.logs.is_none()
            && (self.is_terminal || !self.prints_lines)
            && !self.has_lost_terminal()
            && !self.destination.is_nonblocking_pipe()
    }

    /// Whether the worker reads a command's stdout from a pipe and prints it at once.
    pub(crate) fn relays_stdout(&self) -> bool {
        !self.buffers_stdout() && !self.inherits_stdout()
    }

    /// Whether the worker must print a task's "Received" line before it starts the command, because the command's
    /// output cannot be held back until that line is printed. Output cannot be held back if it goes straight to the
    /// terminal, or also goes to a log file, where a delay would lose the order of stdout and stderr.
    pub(crate) fn needs_announcement_first(&self) -> bool {
        self.shares_terminal() || (self.logs.is_some() && self.relays_stdout())
    }

    /// Whether commands write directly to the terminal on which the worker prints its lines.
    pub(crate) fn shares_terminal(&self) -> bool {
        self.inherits_stdout() && self.prints_lines
    }
}
