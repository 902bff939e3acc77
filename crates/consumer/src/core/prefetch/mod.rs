//! Estimates how many tasks to prefetch beyond those that run (`--prefetch auto`).
//!
//! A worker that prefetches nothing is fair: the next task goes to whichever worker is free. But such a worker
//! waits one round trip between tasks, which is negligible for a task of a minute and dominant for a task of a
//! millisecond. So the worker measures the round-trip time when a consumer starts. It also measures the 90th
//! percentile of recent run times, and the mean of the run times below that percentile.
//!
//! The worker prefetches as many tasks as its slots finish, at the mean run time, in a round trip plus 40 ms (160
//! ms if results are sent). It prefetches nothing if the round trip costs less than 5 % of a task at the 90th
//! percentile. Large bodies lower the count.

use super::settings::PrefetchMode;
use std::collections::VecDeque;
use std::time::{Duration, Instant};
use wq_queue::task::Task;

/// The maximum number of tasks to prefetch. Beyond this number, a second worker adds more throughput than more
/// prefetching.
const MAX_TASKS: usize = 300;

/// The approximate limit on the total size of prefetched bodies. The worker converts it to a number of tasks, because
/// RabbitMQ limits consumers only by count.
const MAX_BYTES: usize = 32 << 20;

/// Roughly how many recent tasks go into the moving average of body sizes.
const SIZE_SAMPLES: usize = 64;

/// The worker prefetches enough tasks to stay busy for one round trip to the broker plus this time. The reserve lets
/// acknowledgements and deliveries travel in batches, which saves up to a tenth of the time per short task.
const BUFFER_TIME: Duration = Duration::from_millis(40);

/// How much work (in run time) is prefetched if tasks send results back. It is more than the usual [`BUFFER_TIME`],
/// because a task counts towards the prefetch until its result is confirmed, and results are batched for up to 80 ms.
const BUFFER_TIME_WITH_RESULTS: Duration = Duration::from_millis(160);

/// How many recent run times are kept.
const MAX_SAMPLES: usize = 64;

/// The minimum number of measured run times from which the prefetch count is estimated.
const MIN_SAMPLES: usize = 8;

/// Prefetching starts only if a task's run time is at most this many round trips to the broker. For longer tasks,
/// waiting one round trip per task costs less than 5 %. Once started, prefetching stops only at twice this ratio.
const NEGLIGIBLE_RATIO: u32 = 19;

/// The ratio of the 90th percentile of task run times to their mean that is still normal: even identical tasks reach it
/// on a busy machine. If run times vary more than this, fewer tasks are prefetched.
const NORMAL_SPREAD: u128 = 2;

/// A task counts as long-running once it has run for this many round trips to the broker, and at least [`LONG_TASK`].
const LONG_TASK_ROUND_TRIPS: u32 = 10;
const LONG_TASK: Duration = Duration::from_secs(1);

/// Statistics of recent run times.
struct RunTimes {
    p90: Duration,
    /// The mean of the run times below `p90`.
    mean: Duration,
}

#[derive(Debug, Default)]
pub(super) struct Estimator {
    is_enabled: bool,
    /// How many tasks to prefetch beyond those that run.
    target: usize,
    consumer_requested: Option<Instant>,
    consumer_started: Option<Instant>,
    round_trip: Duration,
    samples: VecDeque<Duration>,
    /// How many run times have been measured since the prefetch target was last reset to zero.
    fresh_samples: usize,
    mean_body_size: usize,
    sends_results: bool,
    /// Whether tasks that have come through a named exchange rule out prefetching.
    keeps_routing_keys: bool,
    is_ruled_out: bool,
}

impl Estimator {
    pub(super) fn new(mode: PrefetchMode) -> Self {
        Self {
            is_enabled: mode != PrefetchMode::Fixed,
            keeps_routing_keys: mode == PrefetchMode::AutoUnlessOrdered,
            ..Self::default()
        }
    }

    pub(super) fn is_enabled(&self) -> bool {
        self.is_enabled
    }

    /// How many tasks to prefetch beyond those that run.
    pub(super) fn target(&self) -> usize {
        self.target
    }

    /// Replaces the estimate with one that knows more than run times.
    pub(super) fn set_target(&mut self, target: usize) {
        if self.is_enabled {
            self.target = target;
        }
    }

    pub(super) fn round_trip(&self) -> Duration {
        self.round_trip
    }

    /// Whether a delivered task has shown that the worker should not prefetch. If tasks have priorities, a task in the
    /// queue may be more urgent than a prefetched task. And if a task has come through a named exchange, the copy that
    /// returns it to the queue would reach other consumers without its routing key.
    pub(super) fn is_ruled_out(&self) -> bool {
        self.is_ruled_out
    }

    /// Stops prefetching until enough new run times are measured.
    pub(super) fn reset_target(&mut self) {
        self.target = 0;
        self.fresh_samples = 0;
    }

    pub(super) fn forget_run_times(&mut self) {
        self.reset_target();
        self.samples.clear();
    }

    pub(super) fn on_consumer_requested(&mut self, now: Instant) {
        self.consumer_requested = Some(now);
    }

    /// Records that the consumer has started, and derives the round-trip time from how long that took. Starting a
    /// consumer takes two round trips.
    pub(super) fn on_consumer_started(&mut self, now: Instant) {
        if let Some(requested) = self.consumer_requested.take() {
            self.round_trip = now.saturating_duration_since(requested) / 2;
        }
        self.consumer_started = Some(now);
    }

    pub(super) fn record_delivery(&mut self, task: &Task) {
        let size = task.body.len();
        self.mean_body_size = match self.mean_body_size {
            0 => size,
            mean => mean - mean / SIZE_SAMPLES + size / SIZE_SAMPLES,
        };
        self.sends_results |= task.properties.reply_to().is_some();
        self.is_ruled_out |= task.properties.priority() > Some(0)
            || (self.keeps_routing_keys && task.origin().is_some());
    }

    /// Records the run time of a task, and updates the number of tasks to prefetch.
    pub(super) fn record_run(&mut self, started: Instant, elapsed: Duration, slots: usize) {
        // The run time of a short task is ignored if a consumer was started while the task ran. Starting a consumer
        // blocks the event loop, which inflates the measured time.
        let overlaps_consumer_start = self.consumer_started.is_none_or(|at| started < at);
        if !self.is_enabled || (overlaps_consumer_start && elapsed < LONG_TASK) {
            return;
        }

        if self.samples.len() == MAX_SAMPLES {
            self.samples.pop_front();
        }
        self.samples.push_back(elapsed);
        self.fresh_samples += 1;

        let estimate = self.estimate(slots);
        // Small changes of the estimate are ignored, because each change of the prefetch count restarts the consumer.
        let is_significant = 4 * estimate > 5 * self.target || 2 * estimate < self.target;
        if self.fresh_samples >= MIN_SAMPLES && is_significant {
            self.target = estimate;
        }
    }

    /// Returns how long a task may run before the tasks prefetched behind it go back to the queue.
    pub(super) fn long_task_threshold(&self) -> Duration {
        LONG_TASK.max(self.round_trip * LONG_TASK_ROUND_TRIPS)
    }

    /// Whether tasks are so short that a prefetched task loses little by waiting in this worker for a free slot.
    pub(super) fn tasks_are_short(&self) -> bool {
        self.target > 0 || self.run_times().is_some_and(|times| times.p90 < LONG_TASK)
    }

    fn run_times(&self) -> Option<RunTimes> {
        if self.samples.len() < MIN_SAMPLES {
            return None;
        }

        let mut samples: Vec<Duration> = self.samples.iter().copied().collect();
        let index = samples.len() * 9 / 10;
        let (below, p90, _) = samples.select_nth_unstable(index);
        let mean = below.iter().sum::<Duration>() / below.len().try_into().ok()?;
        Some(RunTimes { p90: *p90, mean })
    }

    /// Returns how many tasks to prefetch to keep `slots` slots busy, or 0 if tasks are too long to gain from it.
    fn estimate(&self, slots: usize) -> usize {
        // Prefetching stops at a higher ratio than it starts, so that it does not keep switching on and off.
        let is_prefetching = self.target > 0;
        let ratio = if is_prefetching {
            2 * NEGLIGIBLE_RATIO
        } else {
            NEGLIGIBLE_RATIO
        };
        let are_short = |times: &RunTimes| times.p90 <= self.round_trip * ratio;
        let Some(times) = self.run_times().filter(are_short) else {
            return 0;
        };

        let buffer = if self.sends_results {
            BUFFER_TIME_WITH_RESULTS
        } else {
            BUFFER_TIME
        };
        // The prefetched tasks must keep all slots busy for a round trip, a margin of a quarter, and the buffer time.
        let period = self.round_trip + self.round_trip / 4 + buffer;
        let slot_time = period.as_nanos().saturating_mul(slots as u128);
        let tasks_at = |run_time: Duration| slot_time.div_ceil(run_time.as_nanos().max(1));

        // The number of tasks to prefetch follows from the mean run time, but is capped using the 90th percentile,
        // because the percentile rises sooner than the mean when tasks get longer.
        let tasks = tasks_at(times.mean).min(NORMAL_SPREAD * tasks_at(times.p90));
        // The mean body size is rounded to a power of two, so that small variations do not change the prefetch limit.
        let limit = MAX_TASKS.min(MAX_BYTES / self.mean_body_size.max(1).next_power_of_two());
        usize::try_from(tasks).unwrap_or(MAX_TASKS).min(limit)
    }
}

#[cfg(test)]
mod tests;
