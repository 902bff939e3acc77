//! Counts each task of a history once, compares that with what was sent, and finds the gaps.

use super::gap::Gap;
use super::record::{Attempt, Header, Outcome, batch_of};
use crate::control::WorkerStatus;
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::ops::ControlFlow;

/// The numbers of tasks, by their last outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// The tasks that a sender recorded as confirmed, or that a worker has seen.
    pub sent: u64,
    /// Whether `sent` is all: every task has a sender that has finished.
    pub knows_all_sent: bool,
    pub done: u64,
    pub dead: u64,
    pub dropped: u64,
    pub cancelled: u64,
    /// The tasks that have had a failed attempt with a retry.
    pub retried: u64,
}

impl Totals {
    /// The tasks without a final outcome.
    pub fn unfinished(&self) -> u64 {
        self.sent - self.done - self.dead - self.dropped - self.cancelled
    }
}

/// What is known of one worker or sender.
struct WriterState {
    /// The writer's latest header.
    header: Header,
    /// The number of the writer's next attempt.
    next: u64,
    lost: u64,
    done: u64,
}

#[derive(Clone, Copy)]
struct TaskState {
    /// The outcome that counts, and the number of replays before it.
    outcome: Outcome,
    replays: u32,
    was_retried: bool,
}

impl TaskState {
    /// Records of different workers arrive in any order, so the outcome that counts is chosen by
    /// rank: any success, or else the most final one since the last replay.
    fn rank(self) -> (bool, u32, Outcome) {
        (self.outcome == Outcome::Done, self.replays, self.outcome)
    }

    fn is_final(self) -> bool {
        self.outcome > Outcome::Failed
    }
}

#[derive(Default)]
pub struct Ledger {
    writers: HashMap<String, WriterState>,
    tasks: HashMap<u128, TaskState>,
    is_trimmed: bool,
    unreadable: u64,
    ambiguous: u64,
}

impl Ledger {
    pub(super) fn mark_trimmed(&mut self) {
        self.is_trimmed = true;
    }

    pub(super) fn tasks(&self) -> usize {
        self.tasks.len()
    }

    /// Adds a message, and passes on the attempts that no earlier message had.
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
        let mut writer = self.writers.remove(&header.writer).unwrap_or(WriterState {
            header: header.clone(),
            // `Gap::Trimmed` stands for what came before the first message.
            next: if self.is_trimmed { header.first } else { 0 },
            lost: 0,
            done: 0,
        });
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
        };
        match self.tasks.entry(number) {
            Entry::Vacant(entry) => drop(entry.insert(new)),
            Entry::Occupied(mut entry) => {
                let old = *entry.get();
                let is_repeat = old.is_final() && new.is_final() && old.replays == new.replays;
                self.ambiguous += u64::from(is_repeat && batch_of(number) == 0);
                entry.insert(TaskState {
                    was_retried: old.was_retried || new.was_retried,
                    ..if new.rank() > old.rank() { new } else { old }
                });
            }
        }
    }

    /// The totals, and all gaps, given the `workers` that are running now.
    pub fn account(&self, workers: &[WorkerStatus]) -> (Totals, Vec<Gap>) {
        let mut totals = Totals::default();
        let mut seen: HashMap<u64, u64> = HashMap::new();
        for (number, task) in &self.tasks {
            *seen.entry(batch_of(*number)).or_default() += 1;
            totals.retried += u64::from(task.was_retried);
            match task.outcome {
                Outcome::Done => totals.done += 1,
                Outcome::Dead => totals.dead += 1,
                Outcome::Dropped => totals.dropped += 1,
                Outcome::Cancelled => totals.cancelled += 1,
                Outcome::Failed | Outcome::Interrupted => {}
            }
        }
        let mut gaps = self.worker_gaps(workers);
        let mut unconfirmed = 0_u64;
        for WriterState { header, .. } in self.writers.values() {
            let Some(batch) = &header.batch else { continue };
            let id = u64::from_str_radix(&batch.id, 16).ok();
            let seen = id.and_then(|id| seen.remove(&id)).unwrap_or(0);
            let sent = batch.confirmed.max(seen);
            totals.sent = totals.sent.saturating_add(sent);
            if header.last {
                unconfirmed = unconfirmed.saturating_add(batch.published.saturating_sub(sent));
            } else {
                gaps.push(Gap::SenderUnfinished(name(&header.host, header.pid)));
            }
        }
        let without_sender: u64 = seen.into_values().sum();
        totals.sent = totals.sent.saturating_add(without_sender);
        let counted_gaps = [
            // The trimmed records may have named the sender.
            (without_sender > 0 && !self.is_trimmed).then_some(Gap::NoSender(without_sender)),
            (unconfirmed > 0).then_some(Gap::Unconfirmed(unconfirmed)),
            (self.ambiguous > 0).then_some(Gap::Ambiguous(self.ambiguous)),
            (self.unreadable > 0).then_some(Gap::Unreadable(self.unreadable)),
            self.is_trimmed.then_some(Gap::Trimmed),
        ];
        gaps.extend(counted_gaps.into_iter().flatten());
        gaps.sort();
        totals.knows_all_sent = totals.sent > 0
            && !self.is_trimmed
            && self.unreadable == 0
            && gaps.iter().all(Gap::hides_outcomes);
        (totals, gaps)
    }

    fn worker_gaps(&self, workers: &[WorkerStatus]) -> Vec<Gap> {
        let mut gaps = Vec::new();
        for (id, WriterState { header, lost, .. }) in &self.writers {
            let is_open = !header.last && header.batch.is_none();
            if is_open && !workers.iter().any(|worker| worker.id == *id) {
                gaps.push(Gap::WorkerGone(name(&header.host, header.pid)));
            }
            if *lost > 0 {
                gaps.push(Gap::Lost(name(&header.host, header.pid), *lost));
            }
        }
        for worker in workers {
            let stored = self.writers.get(&worker.id).map_or(0, |writer| writer.next);
            let name = name(&worker.host, worker.pid);
            match worker.history_records {
                None => gaps.push(Gap::NotRecording(name)),
                Some(count) if count > stored => gaps.push(Gap::Late(name, count - stored)),
                Some(_) => {}
            }
        }
        gaps
    }

    /// The successes that running `workers` have reported, and whose records are still on their way.
    pub fn late_successes(&self, workers: &[WorkerStatus]) -> u64 {
        let late = workers.iter().filter_map(|worker| {
            let (stored, done) = match self.writers.get(&worker.id) {
                Some(writer) => (writer.next, writer.done),
                None => (0, 0),
            };
            let records = worker.history_records?.saturating_sub(stored);
            Some(worker.done.saturating_sub(done).min(records))
        });
        late.fold(0, u64::saturating_add)
    }
}

/// Orders the headers of one writer.
fn progress(header: &Header) -> (bool, Option<(u64, u64)>) {
    let batch = header.batch.as_ref();
    let counts = batch.map(|batch| (batch.confirmed, batch.published));
    (header.last, counts)
}

fn name(host: &str, pid: u32) -> String {
    format!("{host}:{pid}")
}

#[cfg(test)]
mod tests;
