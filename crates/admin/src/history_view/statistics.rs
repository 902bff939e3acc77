//! The times of a job: its span, its slowest tasks, and the work of each host.

use super::runs::Runs;
use super::span::Span;
use std::collections::BTreeMap;
use wq_queue::history::{Attempt, Header, Outcome};

const SLOWEST_TASKS: usize = 5;

/// A successful attempt.
#[derive(Clone, Copy)]
struct Run {
    start_ms: u64,
    duration_us: u64,
}

#[derive(Default)]
pub(crate) struct Host {
    runs: Vec<Run>,
    pub failed: u64,
}

pub(crate) struct SlowTask {
    pub duration_us: u64,
    pub id: String,
    pub body: String,
    pub host: String,
}

#[derive(Default)]
pub(crate) struct Statistics {
    pub runs: Runs,
    pub hosts: BTreeMap<String, Host>,
    /// The longest successful attempts, longest first.
    pub slowest: Vec<SlowTask>,
    pub span: Option<Span>,
    /// The number of attempts that ran, whatever their outcome.
    pub attempts: u64,
}

impl Statistics {
    pub(crate) fn add(&mut self, header: &Header, attempt: &Attempt<'_>) {
        let start_ms = attempt.start_ms;
        let span = Span {
            start_ms,
            end_ms: attempt.end_ms(),
        };
        self.span.get_or_insert(span).include(span);
        self.runs.add(attempt);

        let Some(duration_us) = attempt.duration_us else {
            return;
        };
        self.attempts += 1;
        let host = self.hosts.entry(header.host.clone()).or_default();
        host.failed += u64::from(attempt.outcome.is_failure());

        if attempt.outcome != Outcome::Done {
            return;
        }
        host.runs.push(Run {
            start_ms,
            duration_us,
        });
        self.add_if_slow(header, attempt, duration_us);
    }

    fn add_if_slow(&mut self, header: &Header, attempt: &Attempt<'_>, duration_us: u64) {
        let rank = self
            .slowest
            .partition_point(|task| task.duration_us >= duration_us);
        if rank < SLOWEST_TASKS {
            let task = SlowTask {
                duration_us,
                id: attempt.id.to_string(),
                body: attempt.body.to_string(),
                host: header.host.clone(),
            };
            self.slowest.insert(rank, task);
            self.slowest.truncate(SLOWEST_TASKS);
        }
    }

    pub(crate) fn failed(&self) -> u64 {
        self.hosts.values().map(|host| host.failed).sum()
    }

    /// Returns the duration within which `percent` percent of the successful attempts finished.
    pub(crate) fn percentile_us(&self, percent: usize) -> Option<u64> {
        percentile(self.hosts.values().flat_map(Host::durations), percent)
    }

    /// Returns the median of the hosts' median durations. Each host is compared with this value to find slow hosts.
    pub(crate) fn typical_host_us(&self) -> Option<u64> {
        percentile(self.hosts.values().filter_map(Host::median_us), 50)
    }
}

impl Host {
    pub(crate) fn done(&self) -> usize {
        self.runs.len()
    }

    pub(crate) fn mostly_fails(&self) -> bool {
        self.failed > self.done() as u64
    }

    pub(crate) fn median_us(&self) -> Option<u64> {
        percentile(self.durations(), 50)
    }

    fn durations(&self) -> impl Iterator<Item = u64> {
        self.runs.iter().map(|run| run.duration_us)
    }

    /// Divides `span` into `count` equal intervals, and returns the number of tasks that this host did in each. A task
    /// is spread over the intervals in which it ran, so that a few long tasks give an even chart instead of spikes.
    #[allow(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "positions are between 0 and `count`"
    )]
    pub(crate) fn throughput(&self, span: Span, count: usize) -> Vec<f64> {
        let parts_per_ms = count as f64 / (span.end_ms - span.start_ms + 1) as f64;
        let mut parts = vec![0.0; count];

        for run in &self.runs {
            let start = (run.start_ms - span.start_ms) as f64 * parts_per_ms;
            let length = (run.duration_us as f64 / 1000.0).max(0.5) * parts_per_ms;
            let end = start + length;
            let touched = parts.iter_mut().enumerate().take(end as usize + 1);
            for (index, part) in touched.skip(start as usize) {
                let overlap = end.min(index as f64 + 1.0) - start.max(index as f64);
                *part += overlap / length;
            }
        }
        parts
    }
}

/// Returns the nearest-rank percentile of `values`, or `None` if there are no values.
fn percentile(values: impl Iterator<Item = u64>, percent: usize) -> Option<u64> {
    let mut values: Vec<u64> = values.collect();
    let rank = (values.len() * percent).div_ceil(100).checked_sub(1)?;
    Some(*values.select_nth_unstable(rank).1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_values_that_occurred() {
        assert_eq!(percentile((1..=20).rev(), 95), Some(19));
        assert_eq!(percentile([7, 3].into_iter(), 50), Some(3));
        assert_eq!(percentile(0..0, 50), None);
    }

    #[test]
    fn a_long_task_is_spread_over_its_time() {
        let run = |start_ms, duration_us| Run {
            start_ms,
            duration_us,
        };
        let host = Host {
            runs: vec![run(1000, 200_000), run(1399, 0)],
            failed: 0,
        };
        let span = Span {
            start_ms: 1000,
            end_ms: 1399,
        };
        let percent = host
            .throughput(span, 4)
            .into_iter()
            .map(|part| format!("{:.0}", part * 100.0));
        assert_eq!(percent.collect::<Vec<_>>(), ["50", "50", "0", "100"]);
    }
}
