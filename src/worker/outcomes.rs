//! Hands the final outcomes to the sink of a `worker run`, and holds acknowledgements until they are recorded.

use super::core::{Disposition, ExitStatus, Input, Job, TaskEvent};
use super::inbox::Outbox;
use crate::amqp::AckToken;
use crate::output::SpillBuffer;
use crate::output::sink::{Attempt, Ending, Halt, Notice, OutcomeSink, Receipt, TaskOutcome};
use crate::task::TaskBody;
use crossbeam_channel::Receiver;
use std::collections::{HashMap, VecDeque};
use std::time::{Duration, UNIX_EPOCH};

pub struct Outcomes<'a> {
    sink: &'a dyn OutcomeSink,
    notices: Receiver<Notice>,
    /// This machine's name, if the sink wants to know about attempts.
    host: Option<String>,
    /// The stdout of each slot's last command, until its outcome is known.
    stdout: HashMap<usize, SpillBuffer>,
    has_seen_added_task: bool,
    /// How many outcomes the sink has not recorded at once, and how many of these it has recorded since.
    pending: u64,
    recorded: u64,
    /// Acknowledgements, each with the number of pending outcomes before it.
    held: VecDeque<(u64, Vec<AckToken>)>,
    is_closed: bool,
}

impl<'a> Outcomes<'a> {
    pub fn new(sink: &'a dyn OutcomeSink, host: &str, outbox: Outbox) -> Self {
        Self {
            notices: sink.subscribe(Box::new(move || outbox.input(Input::Time))),
            host: sink.wants_attempts().then(|| host.to_owned()),
            sink,
            stdout: HashMap::new(),
            has_seen_added_task: false,
            pending: 0,
            recorded: 0,
            held: VecDeque::new(),
            is_closed: false,
        }
    }

    /// What the core must know before its first delivery.
    pub fn first_input(&self) -> Input {
        Input::FinishedInputs(self.sink.batch().to_owned(), self.sink.finished())
    }

    /// Handles the sink's notices, up to the next one that concerns the core.
    pub fn next_input(&mut self) -> Option<Input> {
        loop {
            match self.notices.try_recv().ok()? {
                Notice::Recorded(count) => self.recorded = count,
                Notice::Finished(positions) => {
                    return Some(Input::FinishedInputs(
                        self.sink.batch().to_owned(),
                        positions,
                    ));
                }
                Notice::Complete => return Some(Input::Complete),
                Notice::Halt(halt) => return Some(Input::Halt(halt)),
                Notice::Closed => {
                    self.is_closed = true;
                    return Some(Input::Halt(Halt::Terminate));
                }
            }
        }
    }

    pub fn keep_stdout(&mut self, slot: usize, stdout: SpillBuffer) {
        self.stdout.insert(slot, stdout);
    }

    /// Records the outcome if no further attempt follows `event`. The stdout of any other attempt is discarded.
    pub fn on_event(&mut self, job: &Job, event: &TaskEvent) {
        let position = || job.task.position_in(self.sink.batch());
        if matches!(event, TaskEvent::Received) {
            if !self.has_seen_added_task && position().is_none() {
                self.has_seen_added_task = true;
                self.sink.on_added_task();
            }
            return;
        }
        let stdout = job.slot.and_then(|slot| self.stdout.remove(&slot));
        let Some(ending) = ending(job, event) else {
            return;
        };
        let outcome = TaskOutcome {
            position: position(),
            ending,
            attempt: self
                .host
                .as_ref()
                .map(|host| attempt(job, event, host).into()),
        };
        let receipt = self.sink.record(&outcome, &stdout.unwrap_or_default());
        self.pending += u64::from(receipt == Receipt::Pending);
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

fn ending(job: &Job, event: &TaskEvent) -> Option<Ending> {
    match event {
        TaskEvent::Done { .. } => Some(Ending::Done),
        TaskEvent::Cancelled => Some(Ending::Discarded),
        TaskEvent::Failed { disposition, .. } => match disposition {
            Disposition::DeadLetter => Some(Ending::Dead),
            Disposition::Drop => Some(Ending::Discarded),
            _ => None,
        },
        // A task that has run here got its ending with the failure.
        TaskEvent::DeadLettered { .. } if job.slot.is_none() => Some(Ending::Dead),
        _ => None,
    }
}

/// A task that has failed without an exit code or a signal gets the code 1.
fn attempt(job: &Job, event: &TaskEvent, host: &str) -> Attempt {
    let byte = |number: &i32| u8::try_from(*number).unwrap_or(1).max(1);
    let (elapsed, (exit_code, signal)) = match event {
        TaskEvent::Done { elapsed } => (*elapsed, (0, 0)),
        TaskEvent::Failed {
            elapsed, status, ..
        } => match status {
            ExitStatus::Exit(code) => (*elapsed, (byte(code), 0)),
            ExitStatus::Signal(signal) => (*elapsed, (0, byte(signal))),
            _ => (*elapsed, (1, 0)),
        },
        _ => (Duration::ZERO, (1, 0)),
    };
    let body = TaskBody::repeated(&job.task.body);
    Attempt {
        host: host.to_owned(),
        slot: job.slot.unwrap_or(0),
        started: UNIX_EPOCH
            .elapsed()
            .unwrap_or_default()
            .saturating_sub(elapsed),
        elapsed,
        exit_code,
        signal,
        body: body.bytes,
        body_size: body.size,
    }
}
