//! The figures that both the text and the JSON form of a status show.

use super::seen_workers::SeenWorkers;
use std::cmp::Reverse;
use std::time::Duration;
use wq_observer::observe::Snapshot;
use wq_observer::requests::{RunningTask, WorkerStatus};
use wq_queue::queues::QueueName;

pub(crate) struct View<'a> {
    pub queue: &'a QueueName,
    pub snapshot: &'a Snapshot,
    pub seen: &'a SeenWorkers,
}

impl View<'_> {
    /// Returns the tasks done per second by the workers that replied, or `None` if no worker has finished a task
    /// recently.
    pub(crate) fn throughput(&self) -> Option<f64> {
        let measured = self
            .snapshot
            .workers
            .iter()
            .filter(|worker| worker.recent_ms > 0);
        let rate: f64 = measured
            .map(|worker| worker.recent_done as f64 * 1000.0 / worker.recent_ms as f64)
            .sum();
        if rate > 0.0 {
            Some(rate.min(self.snapshot.max_throughput()))
        } else {
            None
        }
    }

    /// Estimates the time that the remaining tasks take at the current throughput. Returns `None` if no task is
    /// waiting or the workers cannot start tasks, as in a pause, because the throughput then predicts nothing.
    pub(crate) fn time_left(&self) -> Option<Duration> {
        let is_halted = self.snapshot.is_paused() == Some(true)
            || self.snapshot.rate_outage().is_some()
            || self.snapshot.is_backing_off();
        if matches!(self.snapshot.waiting().exact(), None | Some(0)) || is_halted {
            return None;
        }

        let seconds = self.snapshot.remaining() as f64 / self.throughput()?;
        Duration::try_from_secs_f64(seconds.ceil()).ok()
    }

    /// Returns the percentage of known tasks that are done. The result is 100 only if it is certain that no task
    /// remains.
    pub(crate) fn percent_done(&self) -> Option<usize> {
        let done = self.seen.done();
        self.snapshot.waiting().exact()?;
        let may_grow = self.snapshot.hides_held_delays() || self.snapshot.senders.may_send();
        if (done.minimum() == 0 && done.exact().is_none()) || may_grow {
            return None;
        }

        let done = u128::from(done.minimum());
        let remaining = self.remaining().saturating_add(self.snapshot.silent);
        (done * 100)
            .checked_div(done + u128::from(remaining))?
            .try_into()
            .ok()
    }

    /// Returns the number of tasks that wait for a retry. The number comes from the job's history where possible,
    /// because a retry whose delay is over waits in the work queue, where the broker's counts cannot tell it from a new
    /// task.
    pub(crate) fn awaiting_retry(&self) -> u64 {
        let tasks = self.tasks();
        let started = tasks.iter().filter(|(_, task)| task.attempt > 1).count();
        let recorded = self.seen.retrying().saturating_sub(started as u64);

        // The history's number is capped by the tasks that really remain, because it still counts purged tasks.
        let running = self.snapshot.running().minimum();
        let pending = self.remaining().saturating_sub(running);
        recorded.min(pending).max(self.snapshot.delayed().minimum())
    }

    /// Returns the number of tasks that are waiting, running or delayed, or that a worker is sending to their retry.
    pub(crate) fn remaining(&self) -> u64 {
        let retrying = self.snapshot.total(|worker| worker.retrying);
        self.snapshot.remaining().saturating_add(retrying)
    }

    /// Returns the running tasks of all workers, oldest first.
    pub(crate) fn tasks(&self) -> Vec<(&WorkerStatus, &RunningTask)> {
        let workers = self.snapshot.workers.iter();
        let mut tasks: Vec<_> = workers
            .flat_map(|worker| worker.tasks.iter().map(move |task| (worker, task)))
            .collect();
        tasks.sort_by_key(|(_, task)| Reverse(task.age_ms));
        tasks
    }
}
