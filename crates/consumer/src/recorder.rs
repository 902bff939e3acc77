//! Turns the events of tasks into records of the job's history (`--history`).

use crate::config::Config;
use crate::core::{Ack, Disposition, Event, TaskEvent};
use crate::inbox::Outbox;
use std::sync::Arc;
use std::time::{Duration, Instant};
use wq_base::stderr::{last_bytes, shorten, visible_lines};
use wq_base::{Fault, milliseconds, now_ms};
use wq_queue::history::{Attempt, Origin, Outcome, Writer};
use wq_queue::task::Batches;
use wq_slots::{DeliveredTask, ExitStatus, FilesId, Outcome as RunOutcome, RunOutput};

/// The maximum number of bytes from the end of stderr that the history record of a failed attempt holds. `STDERR_BYTES`
/// is the limit for a successful attempt.
const FAILURE_STDERR_BYTES: usize = 1024;
const STDERR_BYTES: usize = 256;

/// The mark that replaces the part of stderr that a history record omits.
const CUT_MARK: &str = "…";

/// An attempt that is running or has just ended.
struct Run {
    job: DeliveredTask,
    started: Instant,
    /// How the attempt ended; `None` while its command runs.
    end: Option<End>,
}

struct End {
    at_ms: u64,
    elapsed: Duration,
    status: ExitStatus,
    stderr: Option<String>,
    log: Option<String>,
    is_silent: bool,
}

impl Run {
    fn is_of(&self, job: &DeliveredTask) -> bool {
        Arc::ptr_eq(&self.job.task, &job.task)
    }

    fn finish(&mut self, output: &RunOutput) {
        let outcome = &output.outcome;
        self.end = Some(End {
            at_ms: now_ms(),
            elapsed: self.started.elapsed(),
            status: outcome.status.clone(),
            stderr: stderr_end(outcome),
            log: outcome.log.clone(),
            is_silent: !output.output.may_have_stdout,
        });
    }
}

pub(crate) struct Recorder {
    writer: Writer,
    ack: Ack,
    /// Whether the worker has been ready to consume. A worker that never reached its queue has nothing to record.
    has_consumed: bool,
    /// The attempt in each slot.
    slots: Vec<Option<Run>>,
    /// The attempts that have left their slots, and whose outputs are returning under `--transfer`.
    returning: Vec<Run>,
    /// The attempts after which a task has failed for good, and whose history records are not written yet. Each record
    /// must wait, because the outcome to record depends on whether the broker confirms the task's dead letter.
    settling: Vec<Run>,
    /// The batch IDs under which a `worker run` has sent its lists of inputs; `None` if the worker belongs to no run.
    batches: Option<Batches>,
}

impl Recorder {
    pub(crate) fn start(
        config: &Config,
        batches: Option<Batches>,
        outbox: Outbox,
    ) -> Result<Self, Fault> {
        let origin = Origin {
            id: config.core.worker_id.clone(),
            host: config.core.host.clone(),
            alias: config.core.alias.clone(),
            is_run: config.role.is_own_worker_of_run(),
            is_added: config.role.is_added(),
            defaults_to_stdin: config.defaults_to_stdin,
        };
        let warn = move |fault: &Fault| {
            outbox.warn(format!(
                "cannot write the history: {fault}; tasks still run"
            ));
        };

        Ok(Self {
            writer: Writer::start(origin, &config.queue, &config.connector, warn)?,
            ack: config.core.ack,
            has_consumed: false,
            slots: Vec::new(),
            returning: Vec::new(),
            settling: Vec::new(),
            batches,
        })
    }

    pub(crate) fn set_batches(&mut self, batches: Batches) {
        self.batches = Some(batches);
    }

    pub(crate) fn writer(&self) -> &Writer {
        &self.writer
    }

    /// Stores how the command in `slot` has ended, until the task's `Done` or `Failed` event writes the history record.
    pub(crate) fn command_ended(&mut self, slot: usize, output: &RunOutput) {
        if let Some(Some(run)) = self.slots.get_mut(slot) {
            run.finish(output);
        }
    }

    pub(crate) fn return_begun(&mut self, slot: usize) {
        self.returning
            .extend(self.slots.get_mut(slot).and_then(Option::take));
    }

    /// Like [`Self::command_ended`], for the attempt with these `files`.
    pub(crate) fn return_ended(&mut self, files: FilesId, output: &RunOutput) {
        if let Some(run) = self
            .returning
            .iter_mut()
            .find(|run| run.job.files == Some(files))
        {
            run.finish(output);
        }
    }

    pub(crate) fn event(&mut self, event: &Event) {
        match event {
            Event::Task(job, event) => self.task(job, event),
            Event::Consuming { .. } => {
                self.has_consumed = true;
                self.writer.resume();
            }
            Event::Disconnected { .. } => {
                // Attempts that wait for their dead letter to be confirmed are recorded as failed now, because their
                // tasks may get no further event after the connection is lost.
                self.record_unsettled();
                self.writer.suspend();
            }
            _ => {}
        }
    }

    /// Records the attempts that have no final outcome yet, and waits at most `timeout` for the broker to store the
    /// history.
    pub(crate) fn close(mut self, timeout: Duration) -> Result<(), Fault> {
        if !self.has_consumed {
            return Ok(());
        }

        self.record_unsettled();
        for run in std::mem::take(&mut self.slots).into_iter().flatten() {
            self.record_if_ended(run, Outcome::Interrupted);
        }

        self.writer.close(timeout)
    }

    /// Follows a task's `event`, and writes a history record once the outcome of an attempt is known.
    fn task(&mut self, job: &DeliveredTask, event: &TaskEvent) {
        if let Some(run) = self.remove_settling(job) {
            // The task has failed for good, and this event says what has become of it.
            match event {
                TaskEvent::DeadLettered { .. } => return self.record_if_ended(run, Outcome::Dead),
                TaskEvent::Dropped => return self.record_if_ended(run, Outcome::Dropped),
                _ => self.record_if_ended(run, Outcome::Failed),
            }
        }
        self.follow(job, event);
    }

    /// Removes and returns the failed attempt of `job`, if its record waits for the task's next event.
    fn remove_settling(&mut self, job: &DeliveredTask) -> Option<Run> {
        let index = self.settling.iter().position(|run| run.is_of(job))?;
        Some(self.settling.remove(index))
    }

    /// Begins or ends an attempt of `job`, or records an outcome that the task has reached without running.
    fn follow(&mut self, job: &DeliveredTask, event: &TaskEvent) {
        match event {
            TaskEvent::Received => self.begin_run(job),
            TaskEvent::Done { elapsed, .. } => {
                if let Some(run) =
                    self.remove_run_with_duration(job, *elapsed, &ExitStatus::Exit(0))
                {
                    self.record_if_ended(run, Outcome::Done);
                }
            }
            TaskEvent::Failed {
                elapsed,
                status,
                disposition,
            } => {
                if let Some(run) = self.remove_run_with_duration(job, *elapsed, status) {
                    self.record_or_hold_failure(run, *disposition);
                }
            }
            TaskEvent::Cancelled => match self.remove_run(job) {
                Some(run) if run.end.is_some() => self.record_if_ended(run, Outcome::Cancelled),
                _ => self.record_without_run(job, Outcome::Cancelled, None),
            },
            TaskEvent::DeadLettered { reason } => {
                self.record_without_run(job, Outcome::Dead, Some(reason.clone()));
            }
            TaskEvent::Dropped => self.record_without_run(job, Outcome::Dropped, None),
            TaskEvent::Returned => {
                if let Some(run) = self.remove_run(job) {
                    self.record_if_ended(run, Outcome::Interrupted);
                }
            }
            // A task is skipped if its `worker run` has since sent a newer list of inputs that replaces the task.
            // Record such a task as cancelled, because it would otherwise be missing from the history.
            TaskEvent::Skipped if self.is_stale(job) => {
                self.record_without_run(job, Outcome::Cancelled, None);
            }
            TaskEvent::Retried { .. } | TaskEvent::Skipped => {}
        }
    }

    /// Writes the record of a failed attempt. If the task has failed for good, the record waits in `settling` for the
    /// task's next event instead, because the broker may yet refuse the dead letter.
    fn record_or_hold_failure(&mut self, run: Run, disposition: Disposition) {
        let is_final = matches!(disposition, Disposition::DeadLetter | Disposition::Drop);
        match self.ack {
            Ack::After if is_final => self.settling.push(run),
            Ack::Auto => self.record_if_ended(run, Outcome::Dropped),
            Ack::After | Ack::Never => self.record_if_ended(run, Outcome::Failed),
        }
    }

    fn is_stale(&self, job: &DeliveredTask) -> bool {
        let batches = self.batches.as_ref();
        batches.is_some_and(|batches| batches.is_stale(&job.task))
    }

    fn begin_run(&mut self, job: &DeliveredTask) {
        let slot = job.slot.unwrap_or_default();
        if self.slots.len() <= slot {
            self.slots.resize_with(slot + 1, || None);
        }

        let run = Run {
            job: job.clone(),
            started: Instant::now(),
            end: None,
        };
        // The slot may still hold an earlier attempt, because a task that is being requeued leaves its slot before its
        // `Returned` event arrives.
        if let Some(earlier) = self.slots[slot].replace(run) {
            self.record_if_ended(earlier, Outcome::Interrupted);
        }
    }

    fn remove_run(&mut self, job: &DeliveredTask) -> Option<Run> {
        if let Some(index) = self.returning.iter().position(|run| run.is_of(job)) {
            return Some(self.returning.remove(index));
        }
        self.slots.get_mut(job.slot?)?.take_if(|run| run.is_of(job))
    }

    /// Removes and returns the attempt of `job`, with its duration set to the `elapsed` time that the worker has
    /// measured. The recorder cannot time attempts itself, because the events of short tasks arrive in batches.
    fn remove_run_with_duration(
        &mut self,
        job: &DeliveredTask,
        elapsed: Duration,
        status: &ExitStatus,
    ) -> Option<Run> {
        let mut run = self.remove_run(job)?;
        if run.end.is_none() {
            // Simulated work has no command whose exit was recorded, so the attempt is ended here.
            run.finish(&status.clone().into());
        }
        run.end.as_mut()?.elapsed = elapsed;
        Some(run)
    }

    fn record_unsettled(&mut self) {
        for run in std::mem::take(&mut self.settling) {
            self.record_if_ended(run, Outcome::Failed);
        }
    }

    /// Writes the history record of an attempt. Does nothing if the attempt's command has not exited.
    fn record_if_ended(&self, run: Run, outcome: Outcome) {
        let Some(end) = run.end else { return };
        let (exit_code, signal) = match end.status {
            ExitStatus::Exit(code) if code != 0 => (Some(code), None),
            ExitStatus::Signal(signal) => (None, Some(signal)),
            _ => (None, None),
        };
        let error = if outcome.is_failure() {
            Some(end.status.describe())
        } else {
            None
        };

        self.writer.record(&Attempt {
            outcome,
            start_ms: end.at_ms.saturating_sub(milliseconds(end.elapsed)),
            duration_us: u64::try_from(end.elapsed.as_micros()).ok(),
            slot: run.job.slot.map(|slot| slot as u64 + 1),
            exit_code,
            signal,
            error,
            stderr: end.stderr,
            log: end.log,
            silent: end.is_silent && outcome == Outcome::Done,
            ..Attempt::of(&run.job.task)
        });
    }

    fn record_without_run(&self, job: &DeliveredTask, outcome: Outcome, error: Option<String>) {
        self.writer.record(&Attempt {
            outcome,
            start_ms: now_ms(),
            error,
            ..Attempt::of(&job.task)
        });
    }
}

/// Returns the last lines of stderr after a failure, and only the last line after a success.
fn stderr_end(outcome: &RunOutcome) -> Option<String> {
    let stderr = String::from_utf8_lossy(&outcome.stderr);
    let text = match outcome.status {
        ExitStatus::Exit(0) => {
            let last = visible_lines(&stderr).rfind(|line| !line.is_empty())?;
            last_bytes(last.as_bytes(), STDERR_BYTES, CUT_MARK)
        }
        _ => shorten(
            outcome.stderr.trim_ascii_end(),
            FAILURE_STDERR_BYTES,
            CUT_MARK,
        ),
    };

    if text.is_empty() {
        return None;
    }
    Some(String::from_utf8_lossy(&text).into_owned())
}
