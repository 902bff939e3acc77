//! What `worker status --watch` remembers between updates, such as the workers that no longer reply.

use crate::history_view::Recorded;
use std::collections::{HashMap, HashSet};
use std::time::Instant;
use wq_base::now_ms;
use wq_observer::observe::history_reader::LatestFailures;
use wq_observer::observe::{Count, Snapshot};
use wq_observer::requests::{FailedAttempt, WorkerState, WorkerStatus};

/// A worker's latest reply.
pub(crate) struct LastReply {
    pub status: WorkerStatus,
    pub at: Instant,
}

/// The figures of one worker's latest reply.
struct Figures {
    done: u64,
    failed: u64,
    failures: LatestFailures,
}

impl Figures {
    fn of(worker: &WorkerStatus, now_ms: u64) -> Self {
        // Adding the oldest failure first keeps the order of failures within the same millisecond.
        let mut failures = LatestFailures::default();
        for failure in worker.failures.iter().rev() {
            failures.add(failure.clone(), now_ms);
        }

        Self {
            done: worker.done,
            failed: worker.failed,
            failures,
        }
    }
}

#[derive(Default)]
pub(crate) struct SeenWorkers {
    replying: Vec<LastReply>,
    unresponsive: Vec<LastReply>,
    /// The number of connected consumers that have never replied.
    never_replied: usize,
    /// The latest counts of every worker that was ever seen, by worker ID. They are kept so that the progress does not
    /// go backwards when a worker exits.
    figures: HashMap<String, Figures>,
    /// The job's totals according to its history stream, if it has one (`--history`).
    recorded: Option<Recorded>,
}

impl SeenWorkers {
    /// Records the replies in `snapshot`, which was taken at `now`, and works out which known workers have stopped
    /// replying but are still connected.
    pub(crate) fn update(&mut self, snapshot: &Snapshot, now: Instant) {
        let silent_consumers = usize::try_from(snapshot.silent).unwrap_or(usize::MAX);
        let absent = self.take_absent(&snapshot.workers);
        self.unresponsive = self.still_connected(absent, silent_consumers);
        self.never_replied = silent_consumers - self.unresponsive.len();

        let now_ms = now_ms();
        for worker in &snapshot.workers {
            self.figures
                .insert(worker.id.clone(), Figures::of(worker, now_ms));
            self.replying.push(LastReply {
                status: worker.clone(),
                at: now,
            });
        }
    }

    /// Removes the last replies of all known workers, and returns those of the workers that are not `present`.
    fn take_absent(&mut self, present: &[WorkerStatus]) -> Vec<LastReply> {
        let present_ids: HashSet<&str> = present.iter().map(|worker| &*worker.id).collect();
        let known = self.unresponsive.drain(..).chain(self.replying.drain(..));
        known
            .filter(|last| !present_ids.contains(&*last.status.id))
            .collect()
    }

    /// Guesses which of the `absent` workers have not exited. `silent_consumers` is the number of consumers that are
    /// connected to the broker but did not reply.
    fn still_connected(
        &self,
        mut absent: Vec<LastReply>,
        silent_consumers: usize,
    ) -> Vec<LastReply> {
        // A consumer that has never replied cannot be a known worker.
        let silent_workers = silent_consumers.saturating_sub(self.never_replied);

        // Draining workers are the most likely to have exited, so they are sorted last.
        absent.sort_by_key(|last| last.status.state == WorkerState::Draining);
        absent.truncate(silent_workers);
        absent
    }

    /// Returns the workers that have stopped replying but appear to be connected.
    pub(crate) fn unresponsive(&self) -> &[LastReply] {
        &self.unresponsive
    }

    pub(crate) fn set_recorded(&mut self, recorded: Option<Recorded>) {
        self.recorded = recorded;
    }

    pub(crate) fn done(&self) -> Count {
        self.total(|worker| worker.done, |history| history.done)
    }

    /// Returns the number of failed attempts.
    pub(crate) fn failed(&self) -> Count {
        self.total(|worker| worker.failed, |history| history.failed)
    }

    /// Returns the number of tasks whose retry has no outcome yet, according to the history.
    pub(crate) fn retrying(&self) -> u64 {
        self.recorded.as_ref().map_or(0, |history| history.retrying)
    }

    /// Returns the latest failures that the workers or the history report, latest first.
    pub(crate) fn latest_failures(&self) -> Vec<FailedAttempt> {
        let of_workers = self.figures.values().map(|worker| &worker.failures);
        let lists = of_workers.chain(self.recorded.iter().map(|history| &history.failures));

        let now = now_ms();
        let mut all = LatestFailures::default();
        for failure in lists.flat_map(|list| list.list(now).into_iter().rev()) {
            all.add(failure, now);
        }
        all.list(now)
    }

    /// Returns a total for the whole job. The total comes from the history if there is a history, and is otherwise the
    /// sum over all workers that were ever seen.
    fn total(&self, of_worker: fn(&Figures) -> u64, of_history: fn(&Recorded) -> Count) -> Count {
        let sum = self
            .figures
            .values()
            .map(of_worker)
            .fold(0, u64::saturating_add);
        let all_reply = self.never_replied == 0 && self.figures.len() == self.replying.len();

        match self.recorded.as_ref().map(of_history) {
            Some(Count::AtLeast(recorded)) => Count::AtLeast(recorded.max(sum)),
            Some(recorded) => recorded,
            None if all_reply && !self.figures.is_empty() => Count::Exactly(sum),
            None => Count::AtLeast(sum),
        }
    }
}
