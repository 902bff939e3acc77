//! The worker's counters, shared by the summary, the metrics and `worker status`.

use crate::core::{Ack, TaskEvent};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Totals since the worker started. Most fields count the [`TaskEvent`] of the same name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counters {
    pub received: u64,
    pub done: u64,
    /// How many of the `done` tasks were skipped because their `--output` file was up to date.
    pub up_to_date: u64,
    pub failed: u64,
    pub retried: u64,
    pub dead_lettered: u64,
    pub dropped: u64,
    pub cancelled: u64,
    pub returned: u64,
    pub skipped: u64,
    pub deliveries: u64,
    /// Deliveries of tasks whose previous worker died or lost its connection.
    pub redeliveries: u64,
    pub reconnects: u64,
}

impl Counters {
    pub(crate) fn record(&mut self, event: &TaskEvent) {
        let counter = match event {
            TaskEvent::Received => &mut self.received,
            TaskEvent::Done { is_up_to_date, .. } => {
                self.up_to_date += u64::from(*is_up_to_date);
                &mut self.done
            }
            TaskEvent::Failed { .. } => &mut self.failed,
            TaskEvent::Retried { .. } => &mut self.retried,
            TaskEvent::DeadLettered { .. } => &mut self.dead_lettered,
            TaskEvent::Dropped => &mut self.dropped,
            TaskEvent::Cancelled => &mut self.cancelled,
            TaskEvent::Returned => &mut self.returned,
            TaskEvent::Skipped => &mut self.skipped,
        };
        *counter += 1;
    }

    /// Whether a task has failed permanently. With `--ack auto` every failure is final.
    pub(crate) fn has_given_up(&self, ack: Ack) -> bool {
        self.dead_lettered + self.dropped > 0 || (ack == Ack::Auto && self.failed > 0)
    }
}

/// The shortest time between two samples of the throughput.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// The maximum number of samples from which the throughput is computed. A sample is taken when a task starts, but at
/// most once a second, so the samples cover about 30 seconds of short tasks, or 30 long tasks.
const MAX_SAMPLES: usize = 30;

#[derive(Clone, Copy)]
struct Sample {
    at: Instant,
    done: u64,
}

/// Measures the recent rate of successful tasks.
#[derive(Default)]
pub(crate) struct Throughput {
    samples: VecDeque<Sample>,
}

/// The tasks done in a recent period.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct RecentWork {
    pub done: u64,
    pub period: Duration,
}

impl Throughput {
    /// Records the total number of `done` tasks. This is called whenever a task starts.
    pub(crate) fn sample(&mut self, done: u64, now: Instant) {
        let is_due = self
            .samples
            .back()
            .is_none_or(|last| now >= last.at + SAMPLE_INTERVAL);
        if !is_due {
            return;
        }

        if self.samples.len() == MAX_SAMPLES {
            self.samples.pop_front();
        }
        self.samples.push_back(Sample { at: now, done });
    }

    /// Discards all samples, so that a pause does not lower the rate afterwards.
    pub(crate) fn reset(&mut self) {
        self.samples.clear();
    }

    pub(crate) fn recent(&self, done: u64, now: Instant) -> RecentWork {
        self.samples
            .front()
            .map_or_else(RecentWork::default, |first| RecentWork {
                done: done - first.done,
                period: now.saturating_duration_since(first.at),
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_period_adapts_to_the_length_of_tasks() {
        let recent = |task: Duration| {
            let start = Instant::now();
            let mut throughput = Throughput::default();
            for done in 0..1000 {
                throughput.sample(done.into(), start + task * done);
            }
            let recent = throughput.recent(1000, start + task * 1000);
            (recent.done, recent.period.as_secs())
        };
        assert_eq!(recent(Duration::from_millis(100)), (300, 30));
        assert_eq!(recent(Duration::from_secs(60)), (30, 1800));
    }
}
