//! The worker's metrics in Prometheus's text format.

use super::Snapshot;
use crate::core::TaskEvent;
use crate::counters::Counters;
use prometheus::{
    Gauge, GaugeVec, Histogram, HistogramOpts, IntCounter, IntCounterVec, Opts, Registry, Result,
    TextEncoder,
};
use std::collections::HashMap;
use std::time::{Duration, UNIX_EPOCH};
use wq_observer::requests::WorkerState;
use wq_queue::task::{Task, headers};
use wq_slots::ExitStatus;

/// The histogram buckets in seconds, from 10 ms to 2 h.
const BUCKETS: [f64; 18] = [
    0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 120.0, 300.0, 600.0,
    1800.0, 3600.0, 7200.0,
];

/// The metrics that are recorded per attempt. All others are derived from a [`Snapshot`].
pub(super) struct Metrics {
    queue: String,
    process: Registry,
    attempts: IntCounterVec,
    failures: IntCounterVec,
    /// When the last attempt finished. This is a vector without labels instead of a plain gauge, so that the series is
    /// absent until the first attempt ends.
    last_outcome: GaugeVec,
    duration: Histogram,
    wait: Histogram,
}

impl Metrics {
    /// Creates the metrics of the worker's process and of its attempts at the tasks of `queue`.
    pub(super) fn new(queue: &str) -> Result<Self> {
        let process = Registry::new();
        #[cfg(target_os = "linux")]
        process.register(Box::new(
            prometheus::process_collector::ProcessCollector::for_self(),
        ))?;

        let help = "Finished attempts by exit code, which is empty after a signal or a timeout";
        let attempts = IntCounterVec::new(Opts::new("attempts_total", help), &["exit_code"])?;
        let help = "Failed attempts by kind of failure";
        let failures = IntCounterVec::new(Opts::new("attempts_failed_total", help), &["reason"])?;
        // Create each series at zero. A series that first appears with a count of one has no rate until its second
        // count.
        attempts.get_metric_with_label_values(&["0"])?;
        for reason in ["exit", "signal", "timeout", "not_started", "refused"] {
            failures.get_metric_with_label_values(&[reason])?;
        }

        let help = "When the last attempt finished, in seconds since 1970";
        let last_outcome = GaugeVec::new(Opts::new("last_outcome_timestamp_seconds", help), &[])?;

        let histogram = |name, help| {
            Histogram::with_opts(HistogramOpts::new(name, help).buckets(BUCKETS.to_vec()))
        };
        let duration = histogram("task_duration_seconds", "How long attempts took")?;
        let wait = histogram(
            "task_wait_seconds",
            "Time from sending a task to its first attempt, including delays; accurate to a \
             millisecond for new_task, to a second for other senders; needs a timestamp",
        )?;

        Ok(Self {
            queue: queue.to_owned(),
            process,
            attempts,
            failures,
            last_outcome,
            duration,
            wait,
        })
    }

    pub(super) fn record(&self, task: &Task, event: &TaskEvent) {
        match event {
            TaskEvent::Received => {
                if let Some(wait) = queue_time(task) {
                    self.wait.observe(wait.as_secs_f64());
                }
            }
            TaskEvent::Done { elapsed, .. } => self.record_attempt(&ExitStatus::Exit(0), *elapsed),
            TaskEvent::Failed {
                elapsed, status, ..
            } => {
                self.failures
                    .with_label_values(&[failure_label(status)])
                    .inc();
                self.record_attempt(status, *elapsed);
            }
            _ => {}
        }
    }

    fn record_attempt(&self, status: &ExitStatus, elapsed: Duration) {
        let exit_code = match status {
            ExitStatus::Exit(code) => code.to_string(),
            _ => String::new(),
        };
        self.attempts.with_label_values(&[exit_code]).inc();
        self.duration.observe(elapsed.as_secs_f64());

        let now = UNIX_EPOCH.elapsed().unwrap_or_default();
        self.last_outcome
            .with_label_values::<&str>(&[])
            .set(now.as_secs_f64());
    }

    /// Encodes all metrics in Prometheus's text format, as the response to one scrape.
    pub(super) fn encode(&self, snapshot: &Snapshot) -> Result<String> {
        let labels = HashMap::from([("queue".to_owned(), self.queue.clone())]);
        let registry = Registry::new_custom(Some("task_worker".to_owned()), Some(labels))?;

        registry.register(Box::new(self.attempts.clone()))?;
        registry.register(Box::new(self.failures.clone()))?;
        registry.register(Box::new(self.last_outcome.clone()))?;
        registry.register(Box::new(self.duration.clone()))?;
        registry.register(Box::new(self.wait.clone()))?;
        register_counters(&registry, &snapshot.counters)?;
        register_gauges(&registry, snapshot)?;

        TextEncoder::new().encode_to_string(&[registry.gather(), self.process.gather()].concat())
    }
}

fn register_counters(registry: &Registry, counters: &Counters) -> Result<()> {
    let tasks = IntCounterVec::new(
        Opts::new("tasks_total", "Finished tasks by outcome"),
        &["outcome"],
    )?;
    for (outcome, count) in [
        ("done", counters.done),
        ("dead_lettered", counters.dead_lettered),
        ("dropped", counters.dropped),
        ("cancelled", counters.cancelled),
    ] {
        tasks
            .get_metric_with_label_values(&[outcome])?
            .inc_by(count);
    }
    registry.register(Box::new(tasks))?;

    for (name, help, count) in [
        ("retries_total", "Retries scheduled", counters.retried),
        (
            "redeliveries_total",
            "Tasks redelivered because their worker died or lost its connection",
            counters.redeliveries,
        ),
        (
            "reconnects_total",
            "Reconnects to the broker",
            counters.reconnects,
        ),
    ] {
        let counter = IntCounter::new(name, help)?;
        counter.inc_by(count);
        registry.register(Box::new(counter))?;
    }
    Ok(())
}

fn register_gauges(registry: &Registry, snapshot: &Snapshot) -> Result<()> {
    let one_if_in = |state| f64::from(snapshot.state == state);
    let build_info = Opts::new("build_info", "Version of the worker")
        .const_label("version", env!("CARGO_PKG_VERSION"));

    for (options, value) in [
        (build_info, 1.0),
        (
            Opts::new("slots", "Tasks that can run at once"),
            snapshot.slots as f64,
        ),
        (
            Opts::new("tasks_running", "Running tasks"),
            snapshot.running as f64,
        ),
        (
            Opts::new("tasks_prefetched", "Delivered tasks that have not started"),
            snapshot.prefetched as f64,
        ),
        (
            Opts::new("connected", "Whether the worker is connected to the broker"),
            snapshot.connected.into(),
        ),
        (
            Opts::new(
                "draining",
                "Whether the worker exits after its running tasks",
            ),
            one_if_in(WorkerState::Draining),
        ),
        (
            Opts::new("paused", "Whether the host is too busy for more tasks"),
            one_if_in(WorkerState::HostBusy),
        ),
        (
            Opts::new("queue_paused", "Whether `worker pause` is in effect"),
            one_if_in(WorkerState::Paused),
        ),
        (
            Opts::new(
                "circuit_open",
                "Whether the worker backs off because its tasks keep failing",
            ),
            one_if_in(WorkerState::BackingOff),
        ),
    ] {
        let gauge = Gauge::with_opts(options)?;
        gauge.set(value);
        registry.register(Box::new(gauge))?;
    }
    Ok(())
}

fn failure_label(status: &ExitStatus) -> &'static str {
    match status {
        ExitStatus::Exit(_) => "exit",
        ExitStatus::Signal(_) => "signal",
        ExitStatus::TimedOut(_) => "timeout",
        ExitStatus::NotStarted(_) | ExitStatus::Impossible(_) => "not_started",
        ExitStatus::Refused(_) => "refused",
    }
}

/// Returns how long `task` waited for its first attempt. Returns `None` for retries and replays, which wait on
/// purpose. A negative time, caused by clock skew, counts as zero.
fn queue_time(task: &Task) -> Option<Duration> {
    let is_first =
        headers::attempt(task) == 1 && task.properties.header(headers::REPLAYS).is_none();
    if !is_first {
        return None;
    }

    Some(task.sent_at()?.elapsed().unwrap_or_default())
}
