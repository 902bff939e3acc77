//! Counts each task of a history once. `account` computes the totals from these counts.

mod account;

pub use account::Totals;

use super::failures::LatestFailures;
use super::scope::Scope;
use crate::requests::FailedAttempt;
use crate::stderr::describe_failure;
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::ops::ControlFlow;
use work_queue::history::{Attempt, Header, Outcome, batch_of};

/// What is known of one worker or sender.
struct WriterState {
    /// The writer's latest header.
    header: Header,
    /// The time of its first message; for a sender, of the first that counts a task.
    first_ms: u64,
    /// The number of the writer's next attempt.
    next: u64,
    lost: u64,
    done: u64,
    failed: u64,
}

#[derive(Clone, Copy)]
struct TaskState {
    /// The outcome that counts, and the number of replays before it.
    outcome: Outcome,
    replays: u32,
    was_retried: bool,
    /// One of its attempts is in the scope of the accounts.
    is_in_scope: bool,
}

impl TaskState {
    /// Returns the rank that decides which outcome of a task counts, since records of different workers arrive in
    /// any order. A success ranks highest, followed by the most final outcome since the last replay.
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
    /// The start of the first attempt in the scope.
    earliest_attempt_ms: Option<u64>,
    /// The time of the first message.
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

    /// The latest failures of the whole history.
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
        let mut writer = self.writers.remove(&header.writer).unwrap_or(WriterState {
            header: header.clone(),
            first_ms: header.time_ms,
            // `Gap::Trimmed` stands for what came before the first message.
            next: if self.is_trimmed { header.first } else { 0 },
            lost: 0,
            done: 0,
            failed: 0,
        });
        if writer
            .header
            .batch
            .as_ref()
            .is_some_and(|it| it.published == 0)
        {
            writer.first_ms = header.time_ms;
        }
        writer.lost += header.first.saturating_sub(writer.next);
        writer.next = writer.next.max(header.first);
        let repeated = usize::try_from(writer.next - header.first).unwrap_or(usize::MAX);
        let flow = lines.skip(repeated).try_for_each(|line| {
            writer.next += 1;
            let Some(attempt) = Attempt::decode(line) else {
                self.unreadable += 1;
                return ControlFlow::Continue(());
            };
            writer.done += u64::from(attempt.outcome == Outcome::Done);
            if attempt.has_failed() {
                writer.failed += 1;
                self.failures
                    .add(failure(&header, &attempt), attempt.end_ms());
            }
            self.add_attempt(&attempt);
            on_attempt(&header, &attempt)
        });
        // A copy of an earlier message may arrive late.
        if progress(&header) >= progress(&writer.header) {
            writer.header = header;
        }
        self.writers.insert(writer.header.writer.clone(), writer);
        flow
    }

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
            Entry::Vacant(entry) => drop(entry.insert(new)),
            Entry::Occupied(mut entry) => {
                let old = *entry.get();
                let is_repeat = old.is_final() && new.is_final() && old.replays == new.replays;
                self.ambiguous += u64::from(is_repeat && new.is_in_scope && batch_of(number) == 0);
                entry.insert(TaskState {
                    was_retried: old.was_retried || new.was_retried,
                    is_in_scope: old.is_in_scope || new.is_in_scope,
                    ..if new.rank() > old.rank() { new } else { old }
                });
            }
        }
    }
}

fn failure(header: &Header, attempt: &Attempt<'_>) -> FailedAttempt {
    let [status, stderr] =
        [&attempt.error, &attempt.stderr].map(|it| it.as_deref().unwrap_or_default());
    FailedAttempt {
        id: attempt.id.to_string(),
        body: attempt.body.to_string(),
        attempt: attempt.attempt,
        age_ms: 0,
        host: header.host.clone(),
        error: describe_failure(status, stderr.as_bytes()),
    }
}

/// Returns a key that orders the headers of one writer from earliest to latest.
fn progress(header: &Header) -> (bool, Option<(u64, u64)>) {
    let batch = header.batch.as_ref();
    let counts = batch.map(|batch| (batch.confirmed, batch.published));
    (header.last, counts)
}

#[cfg(test)]
mod tests;
