//! Tallies the records of a job's history (`--history`) so that each task counts once. `account` computes the totals.

mod account;

pub use account::Totals;

use super::failures::LatestFailures;
use super::scope::Scope;
use crate::requests::FailedAttempt;
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::ops::ControlFlow;
use wq_base::stderr::describe_failure;
use wq_queue::history::{Attempt, Header, Outcome, batch_of};

/// What is known about one process, a worker or a sender, that writes to the job's history.
struct WriterState {
    /// The header of the latest message that this process wrote to the history.
    header: Header,
    /// The time of this process's first message in the history, in milliseconds since 1970. For a sender, messages from
    /// before it had published any task do not count.
    first_ms: u64,
    /// The sequence number that this process's next attempt record is expected to have.
    next: u64,
    lost: u64,
    done: u64,
    failed: u64,
}

impl WriterState {
    /// Updates this state for a new message with `header`. Returns how many records at the start of that message are
    /// repeats of earlier records, and must be skipped.
    fn begin_message(&mut self, header: &Header) -> usize {
        // Until a sender has published a task, its start time moves forward with each of its messages.
        let batch = self.header.batch.as_ref();
        let is_idle_sender = batch.is_some_and(|batch| batch.published == 0);
        if is_idle_sender {
            self.first_ms = header.time_ms;
        }

        // A writer numbers its records. If the message starts after the expected number, the records in between were
        // lost. If it starts before that number, it repeats records.
        let lost_records = header.first.saturating_sub(self.next);
        let repeated_records = self.next.saturating_sub(header.first);
        self.lost += lost_records;
        self.next = self.next.max(header.first);
        usize::try_from(repeated_records).unwrap_or(usize::MAX)
    }

    fn count(&mut self, attempt: &Attempt<'_>) {
        self.done += u64::from(attempt.outcome == Outcome::Done);
        self.failed += u64::from(attempt.has_failed());
    }
}

#[derive(Clone, Copy)]
struct TaskState {
    /// The outcome under which the task is counted in the totals. The next field, `replays`, is how often the task had
    /// been sent again from the dead-letter queue before that outcome.
    outcome: Outcome,
    replays: u32,
    was_retried: bool,
    /// Whether any attempt at the task is in the batches and the period that the user has asked about.
    is_in_scope: bool,
}

impl TaskState {
    /// Returns a key for choosing among several recorded outcomes of one task: the highest is counted. The order of the
    /// records cannot decide, since different workers write them. A success beats everything else, then a later replay
    /// beats an earlier one, and then the more final outcome wins.
    fn rank(self) -> (bool, u32, Outcome) {
        (self.outcome == Outcome::Done, self.replays, self.outcome)
    }

    fn is_final(self) -> bool {
        self.outcome > Outcome::Failed
    }
}

#[derive(Default)]
pub struct Accounts {
    writers: HashMap<String, WriterState>,
    tasks: HashMap<u128, TaskState>,
    failures: LatestFailures,
    scope: Scope,
    /// When the first attempt that matches `scope` started, in milliseconds since 1970.
    earliest_attempt_ms: Option<u64>,
    /// The time of the first message that was read from the history, in milliseconds since 1970.
    oldest_ms: Option<u64>,
    is_trimmed: bool,
    unreadable: u64,
    ambiguous: u64,
}

impl Accounts {
    pub(super) fn new(scope: Scope) -> Self {
        Self {
            scope,
            ..Self::default()
        }
    }

    /// Forgets all records.
    pub(super) fn clear(&mut self) {
        *self = Self::new(std::mem::take(&mut self.scope));
    }

    /// Returns the latest failed attempts of the whole history, regardless of the selected batches and period.
    pub fn failures(&self) -> &LatestFailures {
        &self.failures
    }

    pub(super) fn mark_trimmed(&mut self) {
        self.is_trimmed = true;
    }

    pub(super) fn tasks(&self) -> usize {
        self.tasks.len()
    }

    /// Adds a history `message`, and calls `on_attempt` for each attempt that no earlier message contained.
    /// If `on_attempt` returns `Break`, skips the rest of the message and returns `Break` too.
    pub(super) fn add(
        &mut self,
        message: &[u8],
        mut on_attempt: impl FnMut(&Header, &Attempt<'_>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        let mut lines = message.trim_ascii_end().split(|byte| *byte == b'\n');
        let Some(header) = lines.next().and_then(Header::decode) else {
            self.unreadable += 1;
            return ControlFlow::Continue(());
        };
        self.oldest_ms.get_or_insert(header.time_ms);

        // The state of the writer (a worker or a sender) is taken out of the map, and put back at the end.
        let mut writer = self.take_writer(&header);
        let repeated_records = writer.begin_message(&header);

        let mut flow = ControlFlow::Continue(());
        for line in lines.skip(repeated_records) {
            writer.next += 1;
            let Some(attempt) = Attempt::decode(line) else {
                self.unreadable += 1;
                continue;
            };

            writer.count(&attempt);
            if attempt.has_failed() {
                self.failures
                    .add(failure(&header, &attempt), attempt.end_ms());
            }
            self.add_attempt(&attempt);

            flow = on_attempt(&header, &attempt);
            if flow.is_break() {
                break;
            }
        }

        // Keep the most advanced header, because a duplicate of an earlier message may arrive late.
        if message_order(&header) >= message_order(&writer.header) {
            writer.header = header;
        }
        self.writers.insert(writer.header.writer.clone(), writer);
        flow
    }

    /// Removes and returns the state of the process that wrote `header`, or returns a new state if this is the first
    /// message of that process.
    fn take_writer(&mut self, header: &Header) -> WriterState {
        self.writers
            .remove(&header.writer)
            .unwrap_or_else(|| WriterState {
                header: header.clone(),
                first_ms: header.time_ms,
                // If the broker has trimmed the oldest messages, do not count this writer's earlier records as lost.
                // `Gap::Trimmed` already reports them.
                next: if self.is_trimmed { header.first } else { 0 },
                lost: 0,
                done: 0,
                failed: 0,
            })
    }

    /// Merges `attempt` into the state of its task. Of several outcomes of one task, the highest in rank is kept.
    fn add_attempt(&mut self, attempt: &Attempt<'_>) {
        let number = attempt.task_number();
        let new = TaskState {
            outcome: attempt.outcome,
            replays: u32::try_from(attempt.replays).unwrap_or(u32::MAX),
            was_retried: attempt.outcome == Outcome::Failed,
            is_in_scope: self.scope.has_attempt(attempt),
        };

        if new.is_in_scope {
            let earliest = self.earliest_attempt_ms.get_or_insert(attempt.start_ms);
            *earliest = attempt.start_ms.min(*earliest);
        }

        match self.tasks.entry(number) {
            Entry::Vacant(entry) => {
                entry.insert(new);
            }
            Entry::Occupied(mut entry) => {
                let old = *entry.get();
                let is_second_final_outcome =
                    old.is_final() && new.is_final() && old.replays == new.replays;
                // Without a batch, a second final outcome may instead belong to another, equal task.
                let has_no_batch = batch_of(number) == 0;
                if is_second_final_outcome && has_no_batch && new.is_in_scope {
                    self.ambiguous += 1;
                }

                let prevailing = if new.rank() > old.rank() { new } else { old };
                entry.insert(TaskState {
                    was_retried: old.was_retried || new.was_retried,
                    is_in_scope: old.is_in_scope || new.is_in_scope,
                    ..prevailing
                });
            }
        }
    }
}

fn failure(header: &Header, attempt: &Attempt<'_>) -> FailedAttempt {
    let status = attempt.error.as_deref().unwrap_or_default();
    let stderr = attempt.stderr.as_deref().unwrap_or_default();
    FailedAttempt {
        id: attempt.id.to_string(),
        body: attempt.body.to_string(),
        attempt: attempt.attempt,
        age_ms: 0,
        host: header.host.clone(),
        error: describe_failure(status, stderr.as_bytes()),
    }
}

/// Returns a key that orders the history messages of one process from earliest to latest.
fn message_order(header: &Header) -> (bool, Option<(u64, u64)>) {
    let batch = header.batch.as_ref();
    let counts = batch.map(|batch| (batch.confirmed, batch.published));
    (header.last, counts)
}

#[cfg(test)]
mod tests;
