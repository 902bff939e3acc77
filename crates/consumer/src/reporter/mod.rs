//! Renders what a worker does: lines for people or JSON events for programs, the output of commands,
//! and the progress on a terminal.

mod retries;
mod summary;
mod task_events;

use crate::core::{Ack, Event, StopReason, TaskEvent};
use crate::counters::Counters;
use crate::simulator::simulated_duration;
use humantime::format_duration;
use retries::RetryFilter;
use rustix::pipe::PIPE_BUF;
use serde_json::json;
use std::time::Duration;
use wq_base::job_control::waiting_line;
use wq_base::output::marked::Tag;
use wq_base::output::progress::TaskBars;
use wq_base::output::{Fields, Report, SpillBuffer};
use wq_base::terms::{A_TASK, TASK};
use wq_base::{Fault, counted, rounded};
use wq_observer::requests::WorkerState;
use wq_queue::queues::QueueName;
use wq_queue::task::headers;
use wq_slots::{CommandOutput, DeliveredTask, ExitStatus, Outcome, OutputStream, RunOutput};

/// The settings that affect the output.
pub(crate) struct Settings {
    pub queue: QueueName,
    pub dead_letters: QueueName,
    /// The highest number of slots (tasks that may run at once) that the worker has had. It is never lowered, because
    /// several tasks may still be running and printing after the concurrency is reduced.
    pub slots: usize,
    pub ack: Ack,
    /// How long simulated work takes for each dot in a task's body; `None` if the worker has a command.
    pub dot: Option<Duration>,
    /// Whether the worker is part of a `worker run`, which prints the output of tasks itself.
    pub belongs_to_run: bool,
    /// Whether the command gets its task on stdin although the user did not ask for that. This is the fallback for a
    /// command without a placeholder such as `{}`.
    pub defaults_to_stdin: bool,
    /// This host's name, which the lines about failed tasks include; `None` unless the worker was started by `-S`.
    pub host: Option<String>,
}

impl Settings {
    /// Whether a command writes directly to the terminal, leaving no room for progress bars.
    fn streams_output(&self) -> bool {
        self.dot.is_none() && self.slots == 1 && !self.belongs_to_run
    }
}

/// The numbers in the status line on a terminal.
pub(crate) struct Progress {
    pub state: WorkerState,
    pub done: u64,
    pub failed: u64,
    pub running: usize,
    pub prefetched: usize,
    pub queue_length: Option<u32>,
    pub disconnected_for: Duration,
}

/// The time from a loss of the connection until the worker consumes again.
#[derive(Default)]
struct Outage {
    last_warning: String,
}

pub(crate) struct Reporter<'a> {
    settings: Settings,
    report: &'a mut Report,
    bars: TaskBars,
    outage: Option<Outage>,
    retries: RetryFilter,
    has_noted_ignored_task: bool,
    has_warned_about_stdin: bool,
}

impl<'a> Reporter<'a> {
    pub(crate) fn new(settings: Settings, report: &'a mut Report) -> Self {
        Self {
            bars: TaskBars::new(
                settings.slots,
                report.is_quiet() || settings.streams_output() || settings.belongs_to_run,
            ),
            settings,
            report,
            outage: None,
            retries: RetryFilter::default(),
            has_noted_ignored_task: false,
            has_warned_about_stdin: false,
        }
    }

    /// Prints an `event` of the worker's state machine: as a JSON line, as a note or warning, or as both.
    pub(crate) fn event(&mut self, event: Event) {
        match event {
            Event::Task(job, event) => self.task(&job, &event),
            Event::Consuming { .. } => self.outage = None,
            Event::Disconnected { reason } => {
                self.outage.get_or_insert_default();
                self.json("disconnected", json!({ "reason": reason }));
            }
            Event::Draining { running } => self.json("draining", json!({ "running": running })),
            Event::Paused { reason } => {
                self.json("paused", json!({ "reason": reason }));
                self.note(&format!("{reason}; taking no {TASK}s meanwhile"));
            }
            Event::Resumed => {
                self.json("resumed", json!({}));
                self.note(&format!("taking {TASK}s again"));
            }
            Event::CircuitOpened { reason, error } => {
                self.json(
                    "circuit_opened",
                    json!({ "reason": reason, "error": error }),
                );
                self.warn(&format!(
                    "{reason}; backing off until {A_TASK} succeeds; last error: {error}"
                ));
            }
            Event::CircuitClosed { reason } => {
                self.json("circuit_closed", json!({ "reason": reason }));
                self.note(&format!("{reason}; no longer backing off"));
            }
            Event::Concurrency { slots } => {
                self.settings.slots = self.settings.slots.max(slots);
                self.report.tell_launcher(Tag::Slots, &slots.to_string());
                self.json("concurrency", json!({ "slots": slots }));
                self.note(&format!(
                    "running up to {} at once",
                    counted(slots as u64, TASK.as_str())
                ));
            }
            // Nothing is printed yet: the task is reported as cancelled once its command has exited.
            Event::Terminated { .. } => {}
            Event::Note(text) => self.note(&text),
            Event::LongWait(text) => self.warn_always(&text),
            Event::Warning(text) => self.warn_unless_repeated(&text),
            Event::Detail(text) => self.bars.suspend(|| self.report.detail(&text)),
        }
    }

    /// Prints a warning, unless it repeats the last warning of an outage. Each new connection may fail in the same way.
    fn warn_unless_repeated(&mut self, text: &str) {
        if let Some(outage) = &mut self.outage {
            if outage.last_warning == text {
                return;
            }
            text.clone_into(&mut outage.last_warning);
        }
        self.warn(text);
    }

    /// Prints a task's `event`, tells the process that launched this worker about a failure, and starts the progress
    /// bar of a task that has just started.
    pub(crate) fn task(&mut self, job: &DeliveredTask, event: &TaskEvent) {
        if self.prints_only_output() {
            self.warn_about_failure(job, event);
        } else {
            let highlight = self.report.highlight_style();
            let line = || task_events::line(&self.settings, job, event, highlight);
            self.report
                .event(event.as_ref(), line, || task_events::fields(job, event));
        }

        if self.gives_up_on_task(event) {
            self.report.tell_launcher(Tag::GaveUp, "");
        }

        match (event, job.slot) {
            (TaskEvent::Received, Some(slot)) => {
                self.warn_if_argument_expected(job);
                let body = &job.task.body;
                let expected = self.settings.dot.map(|dot| simulated_duration(dot, body));
                self.bars.started(slot, body, expected);
            }
            (TaskEvent::Failed { .. }, _) => {
                self.flush();
                self.report.tell_launcher(Tag::Failed, "");
            }
            (TaskEvent::DeadLettered { .. }, _) => self.report.tell_launcher(Tag::DeadLetter, ""),
            _ => {}
        }
    }

    /// Whether `event` means that the worker has given up on a task.
    fn gives_up_on_task(&self, event: &TaskEvent) -> bool {
        let mut only_this_event = Counters::default();
        only_this_event.record(event);
        only_this_event.has_given_up(self.settings.ack)
    }

    /// Warns if `event` is a failed attempt at an input of `worker run`. Only `--verbose` shows every retry.
    fn warn_about_failure(&mut self, job: &DeliveredTask, event: &TaskEvent) {
        let Some(text) = task_events::failure(&self.settings, job, event) else {
            return;
        };

        // A template can give thousands of inputs the output of another input. The summary reports them.
        let has_rival = headers::count(&job.task, headers::SAME_OUTPUT_AS) > 0;
        if self.report.is_verbose() || (!has_rival && self.retries.is_news(job, event)) {
            self.warn(&text);
        }
    }

    /// Warns once if this worker passes a task to its command on stdin, although the task comes from a `worker run`
    /// that passes its inputs as arguments.
    fn warn_if_argument_expected(&mut self, job: &DeliveredTask) {
        let passing = || job.task.properties.header(headers::RUN);
        if self.settings.defaults_to_stdin
            && !self.settings.belongs_to_run
            && passing().as_deref() == Some(headers::AS_ARGUMENT)
            && !self.has_warned_about_stdin
        {
            self.has_warned_about_stdin = true;
            self.warn_always(&format!(
                "the job passes each input as an argument, but this worker passes it on stdin; \
                 add {{}} to COMMAND, or join the job with: worker {}",
                self.settings.queue.as_option("--job")
            ));
        }
    }

    /// Whether stdout is reserved for the output of commands, which `worker run` prints.
    pub(crate) fn prints_only_output(&self) -> bool {
        self.settings.belongs_to_run && !self.report.is_json()
    }

    /// Reports that the worker is ready for tasks for the first time.
    pub(crate) fn waiting(&mut self, broker: &str) {
        let queue = self.settings.queue.as_str();
        self.report.detail(&format!("connected to {broker}"));
        if let Some(dot) = self.settings.dot.map(format_duration) {
            self.note(&format!(
                "no COMMAND: simulating {dot} of work per dot; tasks are removed from queue `{queue}`"
            ));
        }

        self.report.tell_launcher(Tag::Ready, "");
        let line = self.report.tagged(Tag::Waiting, waiting_line());
        let line = if self.settings.belongs_to_run {
            None
        } else {
            Some(line)
        };
        self.report
            .event("waiting", || line, || json!({ "queue": queue }));
        self.flush();
    }

    /// Reports that consuming has resumed. `outage` is how long the worker was disconnected, or `None` if only the
    /// channel was replaced.
    pub(crate) fn reconnected(&mut self, broker: &str, outage: Option<Duration>) {
        self.json("reconnected", json!({ "broker": broker }));
        if let Some(outage) = outage {
            self.note(&format!("reconnected after {}", rounded(outage)));
        }
    }

    /// Prints the buffered output of the command that ran in `slot`, and returns the command's outcome.
    pub(crate) fn command_output(&mut self, slot: usize, run: RunOutput) -> Outcome {
        self.clear_slot(slot);
        if run.outcome.status != ExitStatus::Exit(0) && !self.prints_only_output() {
            // Check whether stdout is still open: a command that shares the worker's stdout may have failed because
            // that pipe is closed.
            self.report.check_stdout();
        }

        if run.has_ignored_task && !self.has_noted_ignored_task {
            self.has_noted_ignored_task = true;
            self.note(
                "the command did not read the task from its stdin; to pass the task as an \
                 argument, write {}",
            );
        }

        let stream = OutputStream::of(self.report);
        let is_line_open = run.output.is_line_open;
        if !run.output.is_empty() {
            self.write_output(run.output, stream);
        }

        // Make the worker's next line start with a line break if the command's output lacked its final newline. On a
        // terminal this is always assumed, because the command may have written there without the worker seeing it.
        if stream == OutputStream::Stdout && (is_line_open || self.report.is_terminal()) {
            self.report.record_foreign_output(is_line_open);
        }
        run.outcome
    }

    /// Writes a command's `output` in one piece, with the progress bars hidden meanwhile.
    fn write_output(&mut self, output: CommandOutput, stream: OutputStream) {
        self.flush();

        // A pipe never interleaves a write of up to `PIPE_BUF` bytes, so only larger output needs `keep_together`.
        let is_atomic = output.size() <= PIPE_BUF;
        let write = || self.bars.suspend(|| output.write(stream));
        let written = if is_atomic {
            self.report.bar().suspend(write)
        } else {
            self.report.keep_together(write)
        };

        if let Err(error) = written {
            self.report.output_failed(&error);
        }
    }

    pub(crate) fn lines_on_stderr(&self, text: &SpillBuffer) {
        if text.is_empty() {
            return;
        }
        // The result is ignored, because `OutputStream` never reports an error for stderr.
        let _ = self
            .report
            .keep_together(|| OutputStream::Stderr.write_buffer(text));
    }

    /// Removes the slot's task from the progress display.
    pub(crate) fn clear_slot(&mut self, slot: usize) {
        self.bars.ended(slot);
    }

    pub(crate) fn draw(&mut self, progress: &Progress) {
        if self.settings.streams_output() {
            // The command writes directly to the terminal, so the status line appears only to show that an idle worker
            // is still reconnecting.
            if progress.disconnected_for.as_secs() == 0 || progress.running > 0 {
                self.bars.clear();
            } else if !self.bars.is_visible() {
                self.bars = TaskBars::new(1, self.report.is_quiet());
            }
        }
        self.bars.tick(|| summary::status_line(progress));
    }

    pub(crate) fn shows_progress(&self) -> bool {
        self.bars.is_visible()
    }

    pub(crate) fn hide_progress(&mut self) {
        self.bars.clear();
    }

    /// Emits the final JSON event.
    pub(crate) fn stopped(&mut self, reason: StopReason, counters: &Counters) {
        self.json("stopped", summary::fields(reason, counters));
        self.report.tell_launcher(Tag::Stopped, reason.into());
    }

    /// Prints the final totals. `requeued_done` is how many of the done tasks will run again.
    pub(crate) fn summary(&self, counters: &Counters, requeued_done: u64) {
        if requeued_done > 0 {
            self.warn_always(&format!(
                "{requeued_done} of {} will run again: the broker did not confirm their results",
                counted(counters.done, "done task")
            ));
        }

        if !self.report.is_json() && !self.settings.belongs_to_run {
            let totals = summary::totals(counters, &self.settings);
            let line = match self.settings.host {
                Some(_) => serde_json::to_string(&totals).unwrap_or_default(),
                None => totals.to_string(),
            };
            self.report
                .line_on_stderr(&self.report.tagged(Tag::Totals, &line));
        }
    }

    /// Prints why failed tasks make the worker exit with 1. This is needed only with `--quiet`, which suppresses the
    /// summary.
    pub(crate) fn explain_failure(&self, counters: &Counters) {
        if self.report.is_quiet() {
            let totals = summary::totals(counters, &self.settings);
            self.report
                .error(&anyhow::anyhow!("some tasks failed permanently; {totals}"));
        }
    }

    /// Emits an event that exists only as JSON, and flushes it at once.
    fn json(&mut self, name: &str, fields: Fields) {
        self.report.json_event(name, || fields);
        self.flush();
    }

    pub(crate) fn tell_launcher(&self, tag: Tag, text: &str) {
        self.report.tell_launcher(tag, text);
    }

    pub(crate) fn warn(&self, text: &str) {
        self.bars.suspend(|| self.report.warn(text));
    }

    /// Warns even with `--quiet`.
    pub(crate) fn warn_always(&self, text: &str) {
        self.bars.suspend(|| self.report.warn_always(text));
    }

    pub(crate) fn note(&self, text: &str) {
        self.bars.suspend(|| self.report.note(text));
    }

    pub(crate) fn flush(&mut self) {
        if self.report.has_pending() {
            self.bars.suspend(|| self.report.flush());
        }
    }

    /// Returns the error that keeps the worker from writing to stdout, if any. See [`Report::output_loss`].
    pub(crate) fn write_error(&self) -> Option<Fault> {
        self.report.output_loss().cloned()
    }
}
