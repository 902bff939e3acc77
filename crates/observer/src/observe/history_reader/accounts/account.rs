//! Compares the outcomes in a job's history with the tasks that were sent, and finds where the history is incomplete.

use super::{Accounts, WriterState};
use crate::observe::history_reader::gap::Gap;
use crate::requests::WorkerStatus;
use std::collections::{HashMap, HashSet};
use wq_queue::history::{Batch, CutShort, Outcome, batch_of};

/// The safety margin for deciding that a batch or period has lost no records when the broker trimmed the oldest
/// messages of the history: it must have begun more than this long after the oldest remaining message. The margin
/// allows for the intervals between a process's messages, and for differences between clocks.
const TRIM_MARGIN_MS: u64 = 60_000;

/// The numbers of tasks, by their last outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// The number of tasks that a sender has recorded as confirmed by the broker, or that a worker has seen.
    pub sent: u64,
    /// Whether `sent` is complete, because the sender of every task has recorded the end of its input.
    pub knows_all_sent: bool,
    pub done: u64,
    pub dead: u64,
    pub dropped: u64,
    pub cancelled: u64,
    /// The number of tasks that have failed at least once and were scheduled for a retry.
    pub retried: u64,
    /// The number of tasks whose retry has no outcome yet.
    pub retrying: u64,
}

impl Totals {
    /// Returns the number of tasks without a final outcome.
    pub fn unfinished(&self) -> u64 {
        self.sent - self.done - self.dead - self.dropped - self.cancelled
    }
}

/// The numbers of sent tasks, by what the senders have recorded about them.
struct SentTasks {
    with_sender: u64,
    /// The tasks that a worker has seen, but whose batch no sender has recorded.
    without_sender: u64,
    /// The tasks that were published, but neither confirmed by the broker nor seen by a worker.
    unconfirmed: u64,
}

impl Accounts {
    /// Returns the task totals, and every reason why the history is incomplete. `workers` are the workers that are
    /// running now.
    ///
    /// With `--since`, the totals cover all tasks of the batches that began after that time, and any other task that
    /// has had an attempt after that time.
    pub fn account(&self, workers: &[WorkerStatus]) -> (Totals, Vec<Gap>) {
        let (mut totals, tasks_per_batch) = self.count_tasks();
        let sent = self.count_sent(tasks_per_batch);
        totals.sent = sent.with_sender.saturating_add(sent.without_sender);

        let gaps = self.gaps(workers, &sent);
        totals.knows_all_sent = totals.sent > 0 && !gaps.iter().any(may_hide_sent_tasks);
        (totals, gaps)
    }

    /// Returns the latest outcome of the task with this `number`, if it is among those asked about.
    pub fn outcome_of(&self, number: u128) -> Option<Outcome> {
        let task = self.tasks.get(&number)?;
        task.is_in_scope.then_some(task.outcome)
    }

    /// Adds up the sent tasks, from the senders' records and the number of attempted tasks in each batch.
    fn count_sent(&self, mut tasks_per_batch: HashMap<u64, u64>) -> SentTasks {
        let mut with_sender = 0_u64;
        let mut unconfirmed = 0_u64;
        for (sender, batch) in self.senders() {
            let attempted = batch_number(batch).and_then(|id| tasks_per_batch.remove(&id));
            let attempted = attempted.unwrap_or(0);
            if !self.covers_batch_of(sender) {
                with_sender = with_sender.saturating_add(attempted);
                continue;
            }

            let sent = attempted.max(batch.confirmed);
            with_sender = with_sender.saturating_add(sent);
            // Only a sender's last message has its final counts.
            if sender.header.last {
                unconfirmed = unconfirmed.saturating_add(batch.published.saturating_sub(sent));
            }
        }

        SentTasks {
            with_sender,
            // The loop has removed every batch that has a sender.
            without_sender: tasks_per_batch.into_values().sum(),
            unconfirmed,
        }
    }

    /// Returns every reason why the history is incomplete, sorted.
    fn gaps(&self, workers: &[WorkerStatus], sent: &SentTasks) -> Vec<Gap> {
        let start_ms = self.scope_start_ms();
        let mut gaps = self.worker_gaps(workers, start_ms);
        for (sender, batch) in self.senders() {
            gaps.extend(self.sender_gaps(sender, batch));
        }

        // Report tasks that no sender has recorded, unless the broker has trimmed old records, because the sender's
        // records may have been among those.
        if self.may_be_trimmed(start_ms) {
            gaps.push(Gap::Trimmed);
        } else if sent.without_sender > 0 {
            gaps.push(Gap::NoSender(sent.without_sender));
        }
        if sent.unconfirmed > 0 {
            gaps.push(Gap::Unconfirmed(sent.unconfirmed));
        }
        if self.ambiguous > 0 {
            gaps.push(Gap::Ambiguous(self.ambiguous));
        }
        if self.unreadable > 0 {
            gaps.push(Gap::Unreadable(self.unreadable));
        }

        gaps.sort();
        gaps
    }

    /// Returns the reasons why the records of `sender` do not account for its whole `batch`.
    fn sender_gaps(&self, sender: &WriterState, batch: &Batch) -> Vec<Gap> {
        let header = &sender.header;
        let name = || process_name(&header.host, header.pid);
        let wrote_in_period = self.scope.has_time(header.time_ms);

        let mut gaps = Vec::new();
        if self.covers_batch_of(sender) {
            if !header.last {
                gaps.push(Gap::SenderUnfinished(name()));
            }
        } else if wrote_in_period {
            gaps.push(Gap::SenderBeganEarlier(name()));
        }

        if batch.cut_short && wrote_in_period {
            let list = CutShort::new(header.time_ms, batch.confirmed, name());
            gaps.push(Gap::CutShort(list));
        }
        gaps
    }

    /// Returns the totals of the tasks that the user has asked about, and the number of these tasks in each batch.
    fn count_tasks(&self) -> (Totals, HashMap<u64, u64>) {
        // All tasks of a batch that began within the selected period count, whenever their attempts were made.
        let covered_batches: HashSet<u64> = self
            .senders()
            .filter(|(sender, _)| self.covers_batch_of(sender))
            .filter_map(|(_, batch)| batch_number(batch))
            .collect();

        let mut totals = Totals::default();
        let mut tasks_per_batch: HashMap<u64, u64> = HashMap::new();
        for (number, task) in &self.tasks {
            let batch = batch_of(*number);
            let is_selected = task.is_in_scope || covered_batches.contains(&batch);
            if !is_selected {
                continue;
            }

            *tasks_per_batch.entry(batch).or_default() += 1;
            totals.retried += u64::from(task.was_retried);
            match task.outcome {
                Outcome::Done => totals.done += 1,
                Outcome::Dead => totals.dead += 1,
                Outcome::Dropped => totals.dropped += 1,
                Outcome::Cancelled => totals.cancelled += 1,
                Outcome::Failed => totals.retrying += 1,
                Outcome::Interrupted => {}
            }
        }
        (totals, tasks_per_batch)
    }

    /// Returns the senders of the batches that the user has asked about, regardless of `--since`.
    fn senders(&self) -> impl Iterator<Item = (&WriterState, &Batch)> {
        let writers = self.writers.values();
        let senders = writers.filter_map(|writer| Some((writer, writer.header.batch.as_ref()?)));
        senders.filter(|(_, batch)| self.scope.has_batch(&batch.id))
    }

    /// Whether all tasks of this sender are in the period that `--since` selects.
    fn covers_batch_of(&self, sender: &WriterState) -> bool {
        self.scope.since_ms.is_none()
            || (self.scope.has_time(sender.first_ms) && !self.may_be_trimmed(sender.first_ms))
    }

    /// Returns the earliest time, in milliseconds since 1970, that matters for the selected batches and period.
    fn scope_start_ms(&self) -> u64 {
        let start_of = |id: &String| {
            let sender = self.senders().find(|(_, batch)| batch.id == *id);
            sender.map_or(0, |(sender, _)| sender.first_ms)
        };
        let batches = self.scope.batches.iter().map(start_of).min();
        let batches = batches.map(|at| self.earliest_attempt_ms.map_or(at, |other| other.min(at)));
        batches.max(self.scope.since_ms).unwrap_or(0)
    }

    /// Whether records from `time_ms` or later may be gone, because the broker has trimmed the oldest messages of the
    /// history.
    fn may_be_trimmed(&self, time_ms: u64) -> bool {
        self.is_trimmed
            && self
                .oldest_ms
                .is_none_or(|oldest| time_ms <= oldest + TRIM_MARGIN_MS)
    }

    /// Returns the reasons why the workers' records in the history are incomplete. Ignores a worker whose last message
    /// precedes `start_ms`.
    fn worker_gaps(&self, workers: &[WorkerStatus], start_ms: u64) -> Vec<Gap> {
        let mut gaps = Vec::new();
        for (id, WriterState { header, lost, .. }) in &self.writers {
            if header.time_ms < start_ms {
                continue;
            }

            // Only a sender's header has a batch.
            let is_unfinished_worker = !header.last && header.batch.is_none();
            let is_running = || workers.iter().any(|worker| worker.id == *id);
            if is_unfinished_worker && !is_running() {
                gaps.push(Gap::WorkerGone(process_name(&header.host, header.pid)));
            }
            if *lost > 0 {
                gaps.push(Gap::Lost(process_name(&header.host, header.pid), *lost));
            }
        }

        for worker in workers {
            let name = process_name(&worker.host, worker.pid);
            match self.late_records(worker) {
                None => gaps.push(Gap::NotRecording(name)),
                Some(0) => {}
                Some(count) => gaps.push(Gap::Late(name, count)),
            }
        }
        gaps
    }

    /// Returns how many records of a running `worker` have not arrived yet, or `None` if the worker records no
    /// history.
    fn late_records(&self, worker: &WorkerStatus) -> Option<u64> {
        let recorded = worker.history_records?;
        Some(match self.writers.get(&worker.id) {
            Some(writer) => recorded.saturating_sub(writer.next),
            // The worker has no record in the history. If it has been idle for long, the broker may have trimmed all
            // its records, so none count as late.
            None if self.is_trimmed => 0,
            None => recorded,
        })
    }

    /// Returns the number of successes that running `workers` have reported, but whose records have not arrived
    /// yet.
    pub fn late_successes(&self, workers: &[WorkerStatus]) -> u64 {
        let late = workers.iter().filter_map(|worker| {
            let stored = self.writers.get(&worker.id).map_or(0, |writer| writer.done);
            Some(
                worker
                    .done
                    .saturating_sub(stored)
                    .min(self.late_records(worker)?),
            )
        });
        late.fold(0, u64::saturating_add)
    }

    /// Returns the number of failed attempts in the whole history, plus the failures that running `workers` have
    /// reported but not yet stored.
    pub fn failed_attempts(&self, workers: &[WorkerStatus]) -> u64 {
        let stored = self.writers.values().map(|writer| writer.failed);
        let unstored = workers.iter().map(|worker| {
            let stored = self
                .writers
                .get(&worker.id)
                .map_or(0, |writer| writer.failed);
            worker.failed.saturating_sub(stored)
        });
        stored.chain(unstored).fold(0, u64::saturating_add)
    }
}

/// Whether more tasks may have been sent than the history shows, because of `gap`.
fn may_hide_sent_tasks(gap: &Gap) -> bool {
    match gap {
        // The missing records may be those of a sender.
        Gap::Trimmed | Gap::Unreadable(_) => true,
        // A list that was cut short still has an exact count.
        Gap::CutShort(_) => false,
        // Any other gap concerns either the outcomes or the sent tasks.
        _ => !gap.hides_outcomes(),
    }
}

fn batch_number(batch: &Batch) -> Option<u64> {
    u64::from_str_radix(&batch.id, 16).ok()
}

fn process_name(host: &str, pid: u32) -> String {
    format!("{host}:{pid}")
}
