//! Hands the final outcomes of tasks to a `worker run`, and turns its notices into inputs of the worker's state machine.

mod describe;

use crate::config::Config;
use crate::core::{Input, LedgerNews, TaskEvent};
use crate::inbox::Outbox;
use crossbeam_channel::Receiver;
use std::collections::{HashMap, VecDeque};
use std::time::UNIX_EPOCH;
use wq_queue::task::Batches;
use wq_slots::sink::{
    Ending, Failure, HaltAction, Notice, OutcomeSink, Output, OutputRemark, Progress, Receipt,
    StoredFile, TaskOutcome, WantedFiles,
};
use wq_slots::{DeliveredTask, ExitStatus, RunOutput};

/// The output of a command that has exited, kept until the worker has decided what becomes of its task.
#[derive(Default)]
struct Exited {
    output: Output,
    is_line_open: bool,
    /// The end of the command's stderr if the command has failed; empty otherwise.
    stderr: Vec<u8>,
}

impl Exited {
    /// Ends a line of stdout that the command has broken off, so that the next output does not continue that line.
    fn end_open_line(&mut self) {
        if self.is_line_open {
            self.output.stdout.push(b"\n");
            self.is_line_open = false;
        }
    }
}

/// What has become of a final outcome that was passed to the `worker run`.
pub(crate) struct Reported {
    /// Whether the run has yet to record the outcome.
    pub is_pending: bool,
    /// Whether the outcome may halt the job.
    pub may_halt: bool,
}

pub(crate) struct Outcomes<'a> {
    sink: &'a dyn OutcomeSink,
    notices: Receiver<Notice>,
    /// The job's lists, which may change while an added worker runs.
    batches: Batches,
    /// The instructions from the `worker run` that have not been passed to the worker's state machine yet.
    inputs: VecDeque<Input>,
    config: &'a Config,
    is_live: bool,
    exited: HashMap<usize, Exited>,
    has_seen_added_task: bool,
}

impl<'a> Outcomes<'a> {
    pub(crate) fn new(
        sink: &'a dyn OutcomeSink,
        config: &'a Config,
        is_live: bool,
        outbox: Outbox,
    ) -> Self {
        Self {
            notices: sink.subscribe(Box::new(move || outbox.input(Input::Time))),
            batches: sink.settings().batches.clone(),
            inputs: VecDeque::new(),
            config,
            is_live,
            sink,
            exited: HashMap::new(),
            has_seen_added_task: false,
        }
    }

    /// Returns the message that tells the worker's state machine which inputs of the `worker run` are already finished.
    /// It must be handled before the first delivery.
    pub(crate) fn first_input(&self) -> Input {
        Input::FinishedInputs(self.batches.clone(), self.sink.finished())
    }

    pub(crate) fn may_halt(&self) -> bool {
        self.sink.settings().may_halt()
    }

    /// Handles the pending notices of the `worker run`, and returns the next resulting input for the worker's state
    /// machine.
    pub(crate) fn next_input(&mut self) -> Option<Input> {
        while let Ok(notice) = self.notices.try_recv() {
            self.on_notice(notice);
        }
        self.inputs.pop_front()
    }

    /// Waits until the `worker run` has said more about the pending outcomes, or until the SSH session of `-S` ends.
    /// All other inputs stay queued.
    pub(crate) fn wait_for_ledger(&mut self) -> Input {
        loop {
            let is_news = |input: &Input| matches!(input, Input::Ledger(_));
            let index = self.inputs.iter().position(is_news);
            if let Some(input) = index.and_then(|index| self.inputs.remove(index)) {
                return input;
            }

            self.on_notice(self.notices.recv().unwrap_or(Notice::Closed));
        }
    }

    fn on_notice(&mut self, notice: Notice) {
        let input = match notice {
            Notice::Recorded(count) => Input::Ledger(LedgerNews::Recorded(count)),
            Notice::Finished(positions) => Input::FinishedInputs(self.batches.clone(), positions),
            Notice::NewList(batches) => {
                self.batches = batches.clone();
                Input::FinishedInputs(batches, Vec::new())
            }
            Notice::FailedEarlier(positions) => Input::FailedEarlier(positions),
            Notice::Complete => Input::Complete,
            Notice::FinishedElsewhere => return,
            Notice::Halt(halt) => Input::Halt(halt),
            Notice::Closed => {
                self.inputs.push_back(Input::Ledger(LedgerNews::Closed));
                Input::Halt(HaltAction::Terminate)
            }
        };
        self.inputs.push_back(input);
    }

    pub(crate) fn on_lines(&self, job: &DeliveredTask, lines: &Output) {
        self.sink
            .report(&Progress::Lines(self.position(job)), lines);
    }

    pub(crate) fn on_suspects(&self, positions: Vec<u64>) {
        self.sink
            .report(&Progress::Suspect(positions), &Output::default());
    }

    /// Stores the output of the command that has exited in `slot`. `output` is `None` if the worker prints the
    /// output itself.
    pub(crate) fn on_exit(&mut self, slot: usize, output: Option<Output>, run: &RunOutput) {
        if let Some(error) = run.extra_files_error.clone() {
            self.sink
                .report(&Progress::ExtraFiles(error), &Output::default());
        }

        let has_failed = run.outcome.status != ExitStatus::Exit(0);
        let exited = Exited {
            is_line_open: run.output.is_line_open && output.is_some(),
            output: output.unwrap_or_default(),
            stderr: if has_failed {
                run.outcome.stderr.clone()
            } else {
                Vec::new()
            },
        };

        if let Some(earlier) = self.exited.insert(slot, exited) {
            self.report_retry(None, None, earlier.output);
        }
    }

    /// Passes the failure and stderr of an attempt to the `worker run`, if the attempt's task will run again.
    fn report_retry(&self, position: Option<u64>, failure: Option<Box<Failure>>, output: Output) {
        let output = Output {
            stderr: output.stderr,
            ..Output::default()
        };
        if failure.is_some() || !output.is_empty() {
            self.sink
                .report(&Progress::Retry(position, failure), &output);
        }
    }

    /// Reports a task's `event` to the `worker run`, with the task's final outcome if no further attempt follows. If
    /// the task will be retried, the failed attempt's stdout is dropped, unless output is printed as it arrives.
    pub(crate) fn on_event(&mut self, job: &DeliveredTask, event: &TaskEvent) -> Option<Reported> {
        if matches!(event, TaskEvent::Received) {
            self.report_start(job);
            return None;
        }

        let ending = describe::ending(job, event);
        let mut exited = self.take_exited(job);
        if !ending.is_some_and(Ending::is_success) {
            exited.end_open_line();
        }

        let failure = describe::failure(job, event, &exited.stderr).map(Box::new);
        let Some(ending) = ending else {
            self.report_unfinished(job, failure, exited.output);
            return None;
        };

        let outcome = self.final_outcome(job, event, ending, failure);
        Some(self.record(&outcome, &exited.output))
    }

    /// Removes and returns the output of the command that has run `job`. It is empty if no command has run.
    fn take_exited(&mut self, job: &DeliveredTask) -> Exited {
        let exited = job.slot.and_then(|slot| self.exited.remove(&slot));
        exited.unwrap_or_default()
    }

    /// Reports an attempt after which its task has no final outcome yet.
    fn report_unfinished(
        &self,
        job: &DeliveredTask,
        failure: Option<Box<Failure>>,
        output: Output,
    ) {
        let position = self.position(job);
        let must_print_rest = self.is_live && failure.is_some() && !output.is_empty();
        if must_print_rest {
            self.on_lines(job, &output);
            self.report_retry(position, failure, Output::default());
        } else {
            self.report_retry(position, failure, output);
        }
    }

    /// Describes, for the `worker run`, the final outcome of the task that `event` has ended.
    fn final_outcome(
        &self,
        job: &DeliveredTask,
        event: &TaskEvent,
        ending: Ending,
        failure: Option<Box<Failure>>,
    ) -> TaskOutcome {
        let (is_up_to_date, remark) = match *event {
            TaskEvent::Done {
                is_up_to_date,
                remark,
                ..
            } => (is_up_to_date, remark),
            _ => (false, None),
        };

        // The run's summary names an outdated output, which it finds by the attempt's body.
        let is_outdated = matches!(remark, Some(OutputRemark::Outdated(_)));
        let ending = if is_outdated {
            Ending::Outdated
        } else {
            ending
        };
        let attempt = if self.sink.settings().wants_attempts || is_outdated {
            Some(describe::attempt(job, event, &self.config.core.host).into())
        } else {
            None
        };

        TaskOutcome {
            position: self.position_of_outcome(job, ending),
            ending,
            is_up_to_date,
            remark,
            failure,
            attempt,
            file: self.stored_file(job, ending).map(Box::new),
        }
    }

    /// Reports the start of `job`, if the `worker run` wants that. Of the tasks that are not among the
    /// run's inputs, only the first is reported.
    fn report_start(&mut self, job: &DeliveredTask) {
        match self.position(job) {
            Some(position) if self.sink.settings().wants_starts => {
                let started = Progress::Started(position, job.task.line());
                self.sink.report(&started, &Output::default());
            }
            None if !self.has_seen_added_task => {
                self.has_seen_added_task = true;
                self.sink.report(&Progress::Added, &Output::default());
            }
            _ => {}
        }
    }

    fn record(&self, outcome: &TaskOutcome, output: &Output) -> Reported {
        let settings = self.sink.settings();
        let may_halt = if outcome.ending.is_success() {
            settings.halts_on_success
        } else {
            settings.halts_on_failure
        };

        Reported {
            is_pending: self.sink.record(outcome, output) == Receipt::Pending,
            may_halt,
        }
    }

    fn position(&self, job: &DeliveredTask) -> Option<u64> {
        self.batches.position(&job.task)
    }

    /// Describes the `--output` file of a successful task, if the `worker run` must check that it can see that file.
    fn stored_file(&self, job: &DeliveredTask, ending: Ending) -> Option<StoredFile> {
        let host = match self.sink.settings().wanted_files {
            _ if !ending.is_success() => return None,
            WantedFiles::None => return None,
            WantedFiles::OfHosts => self.config.role.alias()?,
            WantedFiles::All => self.config.role.alias().unwrap_or(&self.config.core.host),
        };

        let path = self.config.output.as_ref()?.path(job.task.item()).ok()?;
        let modified = path
            .symlink_metadata()
            .and_then(|metadata| metadata.modified());
        Some(StoredFile {
            host: host.to_owned(),
            path: path.into_os_string().into_encoded_bytes(),
            modified: modified
                .ok()
                .and_then(|time| time.duration_since(UNIX_EPOCH).ok()),
        })
    }

    /// A success counts whichever list its task came from. Any other outcome concerns only that list.
    fn position_of_outcome(&self, job: &DeliveredTask, ending: Ending) -> Option<u64> {
        if ending.is_success() {
            self.batches.position_in_any_list(&job.task)
        } else {
            self.position(job)
        }
    }
}

impl Drop for Outcomes<'_> {
    fn drop(&mut self) {
        for (_, exited) in std::mem::take(&mut self.exited) {
            self.report_retry(None, None, exited.output);
        }
    }
}
