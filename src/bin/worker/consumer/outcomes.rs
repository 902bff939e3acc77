//! Hands the final outcomes to the sink of a `worker run`, and holds acknowledgements until they are recorded.

mod describe;

use super::core::{DeliveredTask, ExitStatus, Input, TaskEvent};
use super::inbox::Outbox;
use super::run_output::RunOutput;
use crate::sink::{
    Ending, Failure, Halt, Notice, OutcomeSink, Output, Progress, Receipt, TaskOutcome,
};
use crossbeam_channel::Receiver;
use std::collections::{HashMap, VecDeque};
use work_queue::amqp::AckToken;

/// The output of a command that has exited, kept until the core reports what becomes of the task.
#[derive(Default)]
struct Exited {
    output: Output,
    is_line_open: bool,
    /// The end of stderr, after a failure.
    stderr: Vec<u8>,
}

pub struct Outcomes<'a> {
    sink: &'a dyn OutcomeSink,
    notices: Receiver<Notice>,
    /// The inputs for the core that the sink's notices have produced, until the core takes them.
    inputs: VecDeque<Input>,
    host: String,
    is_live: bool,
    exited: HashMap<usize, Exited>,
    has_seen_added_task: bool,
    /// How many outcomes the sink could not record immediately. `recorded` counts how many of them it has recorded
    /// since.
    pending: u64,
    recorded: u64,
    /// The acknowledgements that are held back, each with the value that `recorded` must reach before they are
    /// sent.
    held: VecDeque<(u64, Vec<AckToken>)>,
    is_closed: bool,
}

impl<'a> Outcomes<'a> {
    pub fn new(sink: &'a dyn OutcomeSink, host: &str, is_live: bool, outbox: Outbox) -> Self {
        Self {
            notices: sink.subscribe(Box::new(move || outbox.input(Input::Time))),
            inputs: VecDeque::new(),
            host: host.to_owned(),
            is_live,
            sink,
            exited: HashMap::new(),
            has_seen_added_task: false,
            pending: 0,
            recorded: 0,
            held: VecDeque::new(),
            is_closed: false,
        }
    }

    /// Returns the input that tells the core, before its first delivery, which inputs of the run are finished.
    pub fn first_input(&self) -> Input {
        Input::FinishedInputs(self.sink.settings().batches.clone(), self.sink.finished())
    }

    pub fn may_halt(&self) -> bool {
        self.sink.settings().may_halt()
    }

    /// Handles the sink's notices, and returns the next input for the core that results from them.
    pub fn next_input(&mut self) -> Option<Input> {
        while let Ok(notice) = self.notices.try_recv() {
            self.on_notice(notice);
        }
        self.inputs.pop_front()
    }

    fn on_notice(&mut self, notice: Notice) {
        self.inputs.push_back(match notice {
            Notice::Recorded(count) => return self.recorded = count,
            Notice::Finished(positions) => {
                Input::FinishedInputs(self.sink.settings().batches.clone(), positions)
            }
            Notice::FailedEarlier(positions) => Input::FailedEarlier(positions),
            Notice::Complete => Input::Complete,
            Notice::Halt(halt) => Input::Halt(halt),
            Notice::Closed => {
                self.is_closed = true;
                Input::Halt(Halt::Terminate)
            }
        });
    }

    pub fn on_lines(&self, job: &DeliveredTask, lines: &Output) {
        self.sink
            .report(&Progress::Lines(self.position(job)), lines);
    }

    pub fn on_suspects(&self, positions: Vec<u64>) {
        self.sink
            .report(&Progress::Suspect(positions), &Output::default());
    }

    /// Stores the output of the command that has exited in `slot`. `output` is `None` if the worker prints the
    /// output itself.
    pub fn on_exit(&mut self, slot: usize, output: Option<Output>, run: &RunOutput) {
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

    /// Passes on the stderr of an attempt that is not its task's last.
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

    /// Reports `event` to the sink, and records the task's outcome if no further attempt follows. The stdout of an
    /// attempt that is not the last is printed only if output is live.
    pub fn on_event(&mut self, job: &DeliveredTask, event: &TaskEvent) {
        let position = self.position(job);
        if matches!(event, TaskEvent::Received) {
            if position.is_none() && !std::mem::replace(&mut self.has_seen_added_task, true) {
                self.sink.report(&Progress::Added, &Output::default());
            }
            if let Some(position) = position.filter(|_| self.sink.settings().wants_starts) {
                let started = Progress::Started(position, job.task.line());
                self.sink.report(&started, &Output::default());
            }
            return;
        }
        let exited = job.slot.and_then(|slot| self.exited.remove(&slot));
        let Exited {
            mut output,
            is_line_open,
            stderr,
        } = exited.unwrap_or_default();
        let ending = describe::ending(job, event);
        if is_line_open && !ending.is_some_and(Ending::is_success) {
            output.stdout.push(b"\n");
        }
        let failure = describe::failure(job, event, &stderr).map(Box::new);
        if let Some(ending) = ending {
            let wants_attempt = self.sink.settings().wants_attempts;
            let attempt = wants_attempt.then(|| describe::attempt(job, event, &self.host).into());
            self.record(
                &TaskOutcome {
                    position,
                    ending,
                    is_up_to_date: matches!(
                        event,
                        TaskEvent::Done {
                            is_up_to_date: true,
                            ..
                        }
                    ),
                    failure,
                    attempt,
                },
                &output,
            );
        } else {
            if self.is_live && failure.is_some() && !output.is_empty() {
                self.on_lines(job, &std::mem::take(&mut output));
            }
            self.report_retry(position, failure, output);
        }
    }

    /// Passes `outcome` to the sink. If the outcome may halt the job, waits until the sink has recorded it, or
    /// until the session of `-S` ends.
    fn record(&mut self, outcome: &TaskOutcome, output: &Output) {
        self.pending += u64::from(self.sink.record(outcome, output) == Receipt::Pending);
        let settings = self.sink.settings();
        let may_halt = if outcome.ending.is_success() {
            settings.halts_on_success
        } else {
            settings.halts_on_failure
        };
        while may_halt && self.recorded < self.pending && !self.is_closed {
            self.on_notice(self.notices.recv().unwrap_or(Notice::Closed));
        }
    }

    fn position(&self, job: &DeliveredTask) -> Option<u64> {
        job.task.position_in(self.sink.settings().batches.latest())
    }

    pub fn hold(&mut self, tokens: Vec<AckToken>) {
        self.held.push_back((self.pending, tokens));
    }

    /// Removes the next acknowledgements whose outcomes are recorded.
    pub fn release(&mut self) -> Option<Vec<AckToken>> {
        let (pending, _) = self.held.front()?;
        let is_recorded = *pending <= self.recorded;
        is_recorded.then(|| self.held.pop_front().map(|(_, tokens)| tokens))?
    }

    /// Whether acknowledgements wait for a notice that may still come.
    pub fn awaits_receipt(&self) -> bool {
        !self.held.is_empty() && !self.is_closed
    }
}

impl Drop for Outcomes<'_> {
    fn drop(&mut self) {
        for (_, exited) in std::mem::take(&mut self.exited) {
            self.report_retry(None, None, exited.output);
        }
    }
}
