//! The state of a slot that its own thread uses, and the requests that the thread receives.

use crate::command::{Paths, TaskCommand};
use crate::forwarding::{Capture, LogDir, OutputPlan};
use crate::outbox::{Outbox, SlotMessage};
use crate::process::child::{Child, Stdin};
use crate::process::control::Control;
use crate::process::witness::{STOP_SIGNAL_LAG, Witness};
use crate::ready::ReadyQueue;
use crate::run_output::{OutputStream, RunOutput};
use crate::travelling::Transfers;
use crate::{CannotRun, DeliveredTask, ExitStatus};
use rustix::process::Signal;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{io, thread};
use wq_base::lock;
use wq_files::output_file::Warning;
use wq_queue::task::Task;
use wq_template::Input;

/// A message to a slot's thread.
pub(super) enum SlotRequest {
    Run(DeliveredTask),
    /// Start the persistent command if necessary, and report when it waits for a task.
    Prepare,
    /// Report whether this task must run, or can be skipped because its `--output` file is up to date.
    CheckOutput(Arc<Task>),
    /// Close the persistent command, if there is one.
    Retire,
}

/// The state that all slots share.
pub(super) struct Shared {
    pub command: TaskCommand,
    pub output: OutputPlan,
    pub ready: ReadyQueue,
    /// Detects a stop signal that was sent to all processes. If this is `None`, a command that exits with 0 has
    /// succeeded even if it was signalled together with the worker.
    pub witness: Option<Arc<Witness>>,
    /// Whether the worker is stopping, so that it waits only for its running tasks.
    pub is_draining: AtomicBool,
    pub transfers: Transfers,
    pub outbox: Outbox,
    has_replied: AtomicBool,
    has_read_stdin: AtomicBool,
    has_left_daemon: AtomicBool,
    /// How often each warning has applied.
    warnings: Mutex<HashMap<&'static str, u64>>,
}

impl Shared {
    pub(crate) fn new(command: TaskCommand, output: OutputPlan, outbox: Outbox) -> Self {
        Self {
            command,
            output,
            ready: ReadyQueue::new(outbox.clone()),
            witness: None,
            is_draining: AtomicBool::new(false),
            transfers: Transfers::default(),
            outbox,
            has_replied: AtomicBool::new(false),
            has_read_stdin: AtomicBool::new(false),
            has_left_daemon: AtomicBool::new(false),
            warnings: Mutex::default(),
        }
    }

    /// Counts `warning`, and returns its text unless there have been too many of its kind.
    pub(crate) fn text_of(&self, warning: &Warning) -> Option<String> {
        warning.text_for(self.count_warning(warning.into()))
    }

    /// Notes that the warning with this `key` applies once more, and returns how often it has applied in any slot.
    fn count_warning(&self, key: &'static str) -> u64 {
        let mut warnings = lock(&self.warnings);
        let count = warnings.entry(key).or_default();
        *count += 1;
        *count
    }
}

#[derive(Clone)]
pub(super) struct Slot {
    index: usize,
    control: Arc<Control>,
    shared: Arc<Shared>,
}

impl Slot {
    pub(crate) fn new(index: usize, control: Arc<Control>, shared: Arc<Shared>) -> Self {
        Self {
            index,
            control,
            shared,
        }
    }

    pub(crate) fn index(&self) -> usize {
        self.index
    }

    pub(crate) fn shared(&self) -> &Shared {
        &self.shared
    }

    pub(crate) fn command(&self) -> &TaskCommand {
        &self.shared.command
    }

    pub(crate) fn control(&self) -> &Control {
        &self.control
    }

    pub(crate) fn outbox(&self) -> &Outbox {
        &self.shared.outbox
    }

    /// Prints a warning unless any slot has printed it before.
    pub(crate) fn warn_once(&self, text: &'static str) {
        if self.is_new_warning(text) {
            self.outbox().warn(text.to_owned());
        }
    }

    /// Prints a warning like [`Self::warn_once`], but even with `--quiet`.
    pub(crate) fn warn_always_once(&self, text: &'static str) {
        if self.is_new_warning(text) {
            self.outbox().warn_always(text.to_owned());
        }
    }

    /// Prints a note unless any slot has printed it before. [`Self::warn_once`] does the same for a warning.
    pub(crate) fn note_once(&self, text: &'static str) {
        if self.is_new_warning(text) {
            self.outbox().send(SlotMessage::Note(text.to_owned()));
        }
    }

    /// Whether the warning with this `text` or key applies for the first time.
    pub(crate) fn is_new_warning(&self, text: &'static str) -> bool {
        self.shared.count_warning(text) == 1
    }

    /// Counts `warning`, and returns its text unless there have been too many of its kind.
    pub(crate) fn text_of(&self, warning: &Warning) -> Option<String> {
        self.shared.text_of(warning)
    }

    /// Whether the worker is stopping, so that it waits only for its running tasks.
    pub(crate) fn is_draining(&self) -> bool {
        self.shared.is_draining.load(Ordering::Relaxed)
    }

    /// Whether the persistent command has ever replied, in any slot of this worker.
    pub(crate) fn command_has_replied(&self) -> bool {
        self.shared.has_replied.load(Ordering::Relaxed)
    }

    pub(crate) fn record_reply(&self) {
        self.shared.has_replied.store(true, Ordering::Relaxed);
    }

    /// Whether the command has ever read a task from its stdin, in any slot of this worker.
    pub(crate) fn command_has_read_stdin(&self) -> bool {
        self.shared.has_read_stdin.load(Ordering::Relaxed)
    }

    pub(crate) fn record_stdin_read(&self) {
        self.shared.has_read_stdin.store(true, Ordering::Relaxed);
    }

    /// Whether the command has ever left a process that keeps only its stderr open, in any slot of this worker.
    pub(crate) fn command_has_left_daemon(&self) -> bool {
        self.shared.has_left_daemon.load(Ordering::Relaxed)
    }

    pub(crate) fn record_daemon(&self) {
        self.shared.has_left_daemon.store(true, Ordering::Relaxed);
    }

    /// Creates the collector for the output of the task `job`.
    pub(crate) fn capture(&self, job: &DeliveredTask) -> Capture<'_> {
        let plan = &self.shared.output;
        let timeout = self.command().limits().timeout;
        let begin = |logs| LogDir::begin(logs, self.index, &job.task, &self.control, timeout);
        let log = plan.logs().and_then(begin);

        Capture::new(
            plan,
            plan.tag().map(|template| template.fill(&self.inputs(job))),
            job,
            log,
            self.outbox(),
            &self.control,
            timeout,
        )
    }

    /// Returns the position of `task` in the input list of the `worker run` that started this worker, or `None` if the
    /// task is not from that list.
    pub(crate) fn position_in_run(&self, task: &Task) -> Option<u64> {
        task.position_in(self.shared.output.batches()?.latest())
    }

    /// Whether the commands' output is also written to log files (`--log-dir`).
    pub(crate) fn has_logs(&self) -> bool {
        self.shared.output.logs().is_some()
    }

    /// Starts the command. Its stdout is a pipe unless it inherits one of the worker's streams.
    pub(crate) fn spawn(
        &self,
        job: &DeliveredTask,
        inputs: &[Input<'_>],
        paths: Paths<'_>,
        stdin: Stdin<'_>,
        inherited: Option<OutputStream>,
    ) -> io::Result<Child> {
        let mut child = Child::start(&self.control, stdin, inherited, |stdio| {
            self.command()
                .spawn(self.index, Some(job), inputs, paths, stdio)
        })?;

        if self.shared.witness.is_some() {
            child.watch_term_handler();
        }
        Ok(child)
    }

    /// Starts the persistent command. It serves many tasks, so its arguments and environment describe no particular
    /// task.
    pub(crate) fn spawn_persistent(&self) -> io::Result<Child> {
        let no_input = Input {
            body: &[],
            number: None,
            slot: self.index,
        };
        Child::start(&self.control, Stdin::Pipe, None, |stdio| {
            self.command()
                .spawn(self.index, None, &[no_input], Paths::default(), stdio)
        })
    }

    /// Returns the inputs that the command gets for `job`.
    pub(crate) fn inputs<'a>(&self, job: &'a DeliveredTask) -> Vec<Input<'a>> {
        self.command().inputs(self.index, &job.task)
    }

    /// Reports that the slot can take a task.
    pub(crate) fn report_prepared(&self) {
        self.outbox().send(SlotMessage::Prepared(self.index));
    }

    /// Whether the command's output must be held back, because the worker has not yet printed the line that says that
    /// the task has started.
    pub(crate) fn awaits_start_line(&self) -> bool {
        self.shared.output.relays_stdout() && self.shared.ready.has_unannounced()
    }

    /// Whether a stop signal was sent to all processes, including the command. If so, the command's exit code does not
    /// show whether the command finished its work.
    pub(crate) fn was_signalled_with_worker(&self) -> bool {
        let witness = self.shared.witness.as_deref();
        witness.is_some_and(Witness::has_seen_signal_to_all)
    }

    /// Waits briefly for a stop signal that may have ended `child` and may still be on its way to the worker. `child`
    /// has exited after running for `elapsed`. Call this before reaping it.
    pub(crate) fn allow_stop_signal_to_arrive(&self, child: &Child, elapsed: Duration) {
        if let (Some(witness), Some(handler)) = (&self.shared.witness, child.term_handler()) {
            witness.await_signal_after(handler, elapsed);
        }
    }

    /// Reports the result of a task to the event loop. Returns the slot's next task, if a prefetched task is ready.
    pub(crate) fn report_and_take_next(
        &self,
        mut run: Result<RunOutput, CannotRun>,
    ) -> Option<DeliveredTask> {
        if let Ok(run) = &mut run
            && self.was_signalled_with_worker()
        {
            run.outcome.status = ExitStatus::Signal(Signal::TERM.as_raw());
        }

        let was_stopped = run.as_ref().is_ok_and(|run| run.outcome.status.is_stop());
        if was_stopped && !self.control.is_stopping() {
            // The command seems to have been ended by a stop signal, which may be on its way to the worker too. Wait
            // for that signal, so that the worker does not count the command as failed.
            thread::sleep(STOP_SIGNAL_LAG);
        }

        self.shared.ready.complete(self.index, &self.control, run)
    }
}
