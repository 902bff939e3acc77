//! Renders the messages, JSON events and progress bar of `new_task`. Nothing here affects what is sent.

use crate::counts::{ResultCounts, SendCounts};
use crate::results::{Progress, ResultFormat, Stall, TaskResult};
use serde_json::json;
use std::fmt::Write as _;
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;
use std::time::Duration;
use wq_base::output::progress::SendBar;
use wq_base::output::{Fields, Report, insert_body};
use wq_base::{Fault, counted, milliseconds, quoted};
use wq_queue::publisher::core::{Notice, describe};
use wq_queue::queues::{ResultsName, WorkQueue};
use wq_queue::task::Task;

/// The settings that affect what `new_task` prints in its messages.
#[derive(Clone, Debug)]
pub struct ReporterConfig {
    pub queue: WorkQueue,
    /// Whether `--wait` was given, which reserves stdout for the tasks' output.
    pub waits: bool,
    pub suggests_cancelling: bool,
    pub positions: Positions,
    pub output_dir: Option<PathBuf>,
    pub joblog: Option<PathBuf>,
}

/// Whether the output depends on the tasks' positions in the list, as it does with `--group` or `--keep-order`. This
/// decides whether to warn about skipped empty lines, which shift the positions of all later tasks.
#[derive(Clone, Copy, Debug)]
pub enum Positions {
    Unused,
    /// The results are stored for a later `--collect`, which may or may not rely on the tasks' positions in the list.
    MayBeUsed,
    /// Nothing depends on the tasks' positions in the list, but a note is still printed if empty lines are skipped. The
    /// user may expect a task for each line, as with GNU parallel.
    Announced,
    Used,
}

/// The totals of a bulk send.
pub(crate) struct Summary {
    pub counts: SendCounts,
    pub results: ResultCounts,
    /// The part of the summary line that describes the `--unsent` file. `None` if no task was written to that file.
    pub unsent: Option<String>,
    pub batch: Option<String>,
    pub elapsed: Duration,
}

/// Writes to stdout and stderr without disturbing the progress bar.
pub(crate) struct Reporter<'a> {
    config: &'a ReporterConfig,
    report: &'a mut Report,
    bar: SendBar,
}

impl<'a> Reporter<'a> {
    pub(crate) fn new(config: &'a ReporterConfig, report: &'a mut Report) -> Self {
        Self {
            config,
            report,
            bar: SendBar::default(),
        }
    }

    /// Enables the progress bar, if stderr is a terminal.
    pub(crate) fn show_bar(&mut self) {
        self.bar = SendBar::new(self.report.is_quiet());
    }

    pub(crate) fn clear_bar(&mut self) {
        self.bar.clear();
    }

    pub(crate) fn has_bar(&self) -> bool {
        self.bar.is_visible()
    }

    /// Draws the progress of sending. `bytes` is the input's position and size, if known.
    pub(crate) fn draw_sending(&mut self, bytes: Option<(u64, u64)>, counts: SendCounts) {
        self.bar.sending(bytes, counts.sent, counts.confirmed);
    }

    pub(crate) fn draw_waiting_for_one(&mut self) {
        self.bar.one_result();
    }

    pub(crate) fn draw_waiting(&mut self, results: ResultCounts, counts: SendCounts) {
        let tasks = counts.sent.saturating_sub(counts.failed);
        self.bar.results(results.done, results.failed, tasks);
    }

    pub(crate) fn draw_collecting(&mut self, progress: Progress) {
        self.bar
            .results(progress.done, progress.failed, progress.sent);
    }

    /// Prints `[x] Sent` or its JSON event, after the broker has confirmed a single task.
    pub(crate) fn sent(&mut self, task: &Task) {
        let line = format!(" [x] Sent {}", task.line());
        if self.config.waits && !self.report.is_json() {
            self.bar.suspend(|| self.report.line_on_stderr(&line));
        } else {
            self.report
                .event("sent", || Some(line), || task_fields(task));
            self.report.flush();
        }
    }

    /// Tells the user that `count` empty lines were skipped. The setting `positions` decides whether this is a warning,
    /// a note or not printed at all.
    pub(crate) fn skipped_empty(&self, count: u64) {
        let warn = match self.config.positions {
            _ if count == 0 => return,
            Positions::Unused => return,
            Positions::Announced => {
                let lines = counted(count, "empty line");
                return self.note(&format!("skipped {lines}; --keep-empty runs those too"));
            }
            Positions::MayBeUsed => Self::warn,
            Positions::Used => Self::warn_always,
        };

        let lines = counted(count, "empty line");
        let text = format!(
            "skipped {lines}, so groups and results may not line up with the list; --keep-empty \
             sends empty lines too"
        );
        warn(self, &text);
    }

    /// Emits the JSON event `failed` for a task that the broker refused or never confirmed.
    pub(crate) fn failed(&mut self, task: &Task, fault: &Fault) {
        self.report.json_event("failed", || {
            let mut fields = task_fields(task);
            fields["error"] = json!(fault.to_string());
            fields
        });
        self.report.flush();
    }

    pub(crate) fn result(
        &mut self,
        result: &TaskResult,
        format: &ResultFormat,
    ) -> Result<(), Fault> {
        self.bar.suspend(|| format.write(result, self.report))
    }

    /// Warns that the tasks with these `ids` are in the queue, but that their results can no longer reach this process.
    pub(crate) fn unanswered(&mut self, ids: &[String]) {
        match ids {
            [] => {}
            [id] => self.warn(&format!(
                "the task is in the queue; its result will not arrive here: {id}"
            )),
            _ => self.warn(&format!(
                "{} tasks are in the queue; their results will not arrive here",
                ids.len()
            )),
        }

        for id in ids {
            let fields = || json!({ "id": id, "outcome": "unanswered" });
            self.report.json_event("result", fields);
        }
        self.report.flush();
    }

    /// Prints the command that collects the `remaining` results.
    pub(crate) fn collect_hint(&self, name: &ResultsName, remaining: u64) {
        let results = counted(remaining, "result");
        let are = if remaining == 1 { "is" } else { "are" };

        let name = quoted(name.as_str().as_bytes());
        let mut command = self
            .config
            .queue
            .name
            .hint("new_task", &format!("--collect {name}"));
        for (option, path) in [
            ("--output-dir", &self.config.output_dir),
            ("--joblog", &self.config.joblog),
        ] {
            if let Some(path) = path {
                let _ = write!(command, " {option} {}", quoted(path.as_os_str().as_bytes()));
            }
        }

        let resume_hint = if self.config.waits && self.config.joblog.is_some() {
            " (after that, --resume sends the rest of the list)"
        } else {
            ""
        };
        self.warn(&format!(
            "{results} {are} still to be collected{resume_hint}: {command}"
        ));
    }

    /// Prints the command that cancels `batch`. `subject` names the tasks in the message, as in "these tasks".
    pub(crate) fn cancel_hint(&self, subject: &str, batch: &str) {
        if !self.config.suggests_cancelling {
            return;
        }

        let queue = &self.config.queue.name;
        let command = queue.hint("worker", &format!("cancel --batch {batch}"));
        let line = format!("to cancel {subject}: {command}");
        self.bar.suspend(|| self.report.line_on_stderr(&line));
    }

    /// Prints a note that `count` tasks were in the queue before this list, and that the queue has no worker.
    pub(crate) fn leftovers(&self, count: u32) {
        let queue = &self.config.queue.name;
        let tasks = counted(count.into(), "waiting task");
        let purge = queue.hint("worker", "purge --yes");
        self.note(&format!(
            "queue `{queue}` already has {tasks}, and no worker. To continue an earlier job, start \
             its worker without sending again; to start over, run `{purge}` before sending"
        ));
    }

    pub(crate) fn connected(&self, address: &str) {
        self.bar
            .suspend(|| self.report.detail(&format!("connected to {address}")));
    }

    pub(crate) fn retrying(&self, fault: &Fault) {
        self.warn(&format!("{fault}; retrying (--retry-for)"));
    }

    /// Prints a message about a problem that the publisher is still retrying, or about the end of such a problem.
    pub(crate) fn notice(&self, notice: Notice) {
        match notice {
            Notice::Lost { fault, republished } => self.warn(&match republished {
                0 => fault.to_string(),
                1 => format!("{fault}; resending the task"),
                _ => format!("{fault}; resending {republished} unconfirmed tasks"),
            }),
            Notice::Refused {
                queue,
                waiting,
                refusal,
            } => {
                let why = describe(&refusal, &queue, self.config.queue.declare);
                let what = match waiting {
                    1 => "the task".to_owned(),
                    count => format!("{count} tasks"),
                };
                self.warn(&format!("{why}; resending {what} (--confirm-timeout)"));
            }
            Notice::Blocked(reason) => self.warn(&format!(
                "the broker accepts no tasks for now ({reason}); waiting (--confirm-timeout)"
            )),
            Notice::MayDrop(text) => self.warn(&text),
            Notice::Unblocked => self.note("the broker accepts tasks again"),
        }
    }

    /// Prints a message that explains why no result is arriving.
    pub(crate) fn stall(&self, stall: Stall) {
        const CONSEQUENCE: &str = "they have expired (--ttl) or were purged (worker purge) and will have no result; \
            stop waiting with Ctrl+C or --wait-timeout";

        let name = &self.config.queue.name;
        match stall {
            Stall::NoWorker => self.note(&format!(
                "no worker is consuming from queue `{name}`; \
                waiting"
            )),
            Stall::NoWorkerOrPaused => self.note(&format!(
                "no worker is consuming from queue `{name}`, or it is paused; waiting"
            )),
            Stall::Paused => self.note(&format!(
                "queue `{name}` is paused; waiting for `{}`",
                name.hint("worker", "resume")
            )),
            Stall::QueueEmpty { has_workers: false } => self.warn(&format!(
                "no worker is consuming from queue `{name}`, and it is empty; unless the \
                 remaining tasks are \
                 delayed or on a paused or stopping worker, {CONSEQUENCE}"
            )),
            Stall::QueueEmpty { has_workers: true } => self.note(&format!(
                "queue `{name}` is empty; unless the remaining tasks are running or delayed, \
                 {CONSEQUENCE}"
            )),
        }
    }

    /// Prints the summary of a bulk send.
    pub(crate) fn send_summary(&mut self, summary: &Summary) {
        let SendCounts {
            sent,
            confirmed,
            failed,
            not_sent,
            skipped,
            unanswered,
        } = summary.counts;

        let mut line = format!("sent {sent}, confirmed {confirmed}, failed {failed}");
        let mut fields = json!({
            "sent": sent,
            "confirmed": confirmed,
            "failed": failed,
            "not_sent": not_sent,
        });

        if not_sent > 0 {
            let _ = write!(line, ", not sent {not_sent}");
        }
        if skipped > 0 {
            let _ = write!(line, ", skipped {skipped}");
            fields["skipped"] = json!(skipped);
        }

        if self.config.waits {
            let ResultCounts { done, failed } = summary.results;
            let _ = write!(
                line,
                "; outcomes: done {done}, failed {failed}, unanswered {unanswered}"
            );
            fields["outcomes_done"] = json!(done);
            fields["outcomes_failed"] = json!(failed);
            fields["outcomes_unanswered"] = json!(unanswered);
        }

        if let Some(unsent) = &summary.unsent {
            let _ = write!(line, "; {unsent}");
        }
        fields["duration_ms"] = json!(milliseconds(summary.elapsed));
        if let Some(batch) = &summary.batch {
            fields["batch"] = json!(batch);
        }

        self.summary(&line, fields);
    }

    /// Prints the summary of `--collect`.
    pub(crate) fn collect_summary(&mut self, results: ResultCounts) {
        let ResultCounts { done, failed } = results;
        let collected = results.total();
        let line = format!("collected {collected}: done {done}, failed {failed}");
        let fields = json!({ "collected": collected, "done": done, "failed": failed });
        self.summary(&line, fields);
    }

    fn summary(&mut self, line: &str, fields: Fields) {
        self.report.line_on_stderr(line);
        self.report.json_event("summary", || fields);
        self.report.flush();
    }

    pub(crate) fn host(&self) -> &str {
        self.report.host()
    }

    pub(crate) fn warn(&self, text: &str) {
        self.bar.suspend(|| self.report.warn(text));
    }

    /// Warns even with `--quiet`.
    pub(crate) fn warn_always(&self, text: &str) {
        self.bar.suspend(|| self.report.warn_always(text));
    }

    pub(crate) fn note(&self, text: &str) {
        self.bar.suspend(|| self.report.note(text));
    }
}

fn task_fields(task: &Task) -> Fields {
    let mut fields = json!({ "id": task.id() });
    insert_body(&mut fields, &task.body);
    fields
}
