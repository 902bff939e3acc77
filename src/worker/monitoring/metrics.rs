//! The numbers of a worker, in Prometheus's text format: what is counted as it happens, and where it stands.

use super::{Phase, State};
use crate::task::Task;
use crate::worker::core::{ExitStatus, Step, messages};
use prometheus::{
    GaugeVec, Histogram, HistogramOpts, IntCounterVec, IntGauge, Opts, Registry, Result,
    TextEncoder,
};
use std::collections::HashMap;
use std::time::{Duration, UNIX_EPOCH};

/// The limits of the histograms, in seconds: from 10 ms to 2 h.
const BUCKETS: [f64; 18] = [
    0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 120.0, 300.0, 600.0,
    1800.0, 3600.0, 7200.0,
];

/// The steps with which a task is over.
const OUTCOMES: [&str; 4] = ["done", "dead_lettered", "dropped", "cancelled"];

/// All numbers of a worker.
pub(super) struct Metrics {
    /// Its own, and those of its process.
    registries: [Registry; 2],
    /// By name, without `_total`.
    counters: HashMap<&'static str, IntCounterVec>,
    /// By name. Each is there from its first value on.
    gauges: HashMap<&'static str, GaugeVec>,
    duration: Histogram,
    wait: Histogram,
}

impl Metrics {
    /// Those of a worker on `queue`.
    pub fn new(queue: &str) -> Result<Self> {
        let queue = HashMap::from([("queue".to_owned(), queue.to_owned())]);
        let registry = Registry::new_custom(Some("task_worker".to_owned()), Some(queue))?;
        let process = Registry::new();
        #[cfg(target_os = "linux")]
        process.register(Box::new(
            prometheus::process_collector::ProcessCollector::for_self(),
        ))?;
        let (mut counters, mut gauges) = (HashMap::new(), HashMap::new());
        let mut counter = |name, labels: &[&str], first: &[&str], help| {
            let counter = IntCounterVec::new(Opts::new(format!("{name}_total"), help), labels)?;
            // A series that begins with its first count has no rate until the second.
            for values in first.chunks(1).chain(first.is_empty().then_some(first)) {
                counter.get_metric_with_label_values(values)?;
            }
            counters.insert(name, counter.clone());
            registry.register(Box::new(counter))
        };
        let help = "Attempts that have ended, by exit code; it is empty where a signal or a time-out ended the command";
        counter("attempts", &["exit_code"], &["0"], help)?;
        let help = "Attempts that have failed: by an exit code, a signal, a time-out, or as the command could not be started";
        let reasons = ["exit", "signal", "timeout", "not_started", "refused"];
        counter("attempts_failed", &["reason"], &reasons, help)?;
        let help = "Tasks that are over: done, dead letters, dropped, or cancelled";
        counter("tasks", &["outcome"], &OUTCOMES, help)?;
        let help = "Tasks that were put off for another attempt";
        counter("retries", &[], &[], help)?;
        let help = "Tasks that came back, as their worker died or lost the connection";
        counter("redeliveries", &[], &[], help)?;
        let help = "Connections to the broker that followed a lost one";
        counter("reconnects", &[], &[], help)?;

        let mut gauge = |name, help| {
            let gauge = GaugeVec::new(Opts::new(name, help), &[])?;
            gauges.insert(name, gauge.clone());
            registry.register(Box::new(gauge))
        };
        gauge("tasks_running", "Tasks that run")?;
        gauge("slots", "Tasks that can run at once")?;
        gauge("tasks_prefetched", "Tasks delivered that have not begun")?;
        gauge("connected", "Whether the worker is connected to the broker")?;
        let help = "Whether the worker takes no more tasks and ends when those that run are done";
        gauge("draining", help)?;
        let help = "Whether the worker takes no tasks for now, as its host is busy";
        gauge("paused", help)?;
        let help = "When an attempt ended last, in seconds since 1970";
        gauge("last_outcome_timestamp_seconds", help)?;
        let info = Opts::new("build_info", "Version of the worker");
        let info = IntGauge::with_opts(info.const_label("version", env!("CARGO_PKG_VERSION")))?;
        info.set(1);
        registry.register(Box::new(info))?;

        let histogram = |name, help| {
            let options = HistogramOpts::new(name, help).buckets(BUCKETS.to_vec());
            let histogram = Histogram::with_opts(options)?;
            registry.register(Box::new(histogram.clone()))?;
            Result::Ok(histogram)
        };
        let help = "From when a task was sent to when its first attempt began, delays included; exact to \
                    a millisecond for tasks of new_task, to a second for others; tasks that do not say \
                    when they were sent are left out";
        Ok(Self {
            wait: histogram("task_wait_seconds", help)?,
            duration: histogram("task_duration_seconds", "How long attempts took")?,
            registries: [registry, process],
            counters,
            gauges,
        })
    }

    pub fn count(&self, name: &str, labels: &[&str]) {
        self.counters[name].with_label_values(labels).inc();
    }

    fn set(&self, name: &str, value: f64) {
        self.gauges[name].with_label_values::<&str>(&[]).set(value);
    }

    /// Counts what has happened to a task.
    pub fn task(&self, task: &Task, step: &Step) {
        if OUTCOMES.contains(&step.as_ref()) {
            self.count("tasks", &[step.as_ref()]);
        }
        match step {
            Step::Received => {
                if let Some(waited) = waited(task) {
                    self.wait.observe(waited.as_secs_f64());
                }
            }
            Step::Done(took) => self.ended("0", *took),
            Step::Failed(took, ending, _) => {
                let (code, why) = match ending {
                    ExitStatus::Exit(code) => (code.to_string(), "exit"),
                    ExitStatus::Signal(_) => (String::new(), "signal"),
                    ExitStatus::TimedOut(_) => (String::new(), "timeout"),
                    ExitStatus::NotStarted(_) | ExitStatus::Impossible(_) => {
                        (String::new(), "not_started")
                    }
                    ExitStatus::Refused(_) => (String::new(), "refused"),
                };
                self.count("attempts_failed", &[why]);
                self.ended(&code, *took);
            }
            Step::Retried(_) => self.count("retries", &[]),
            _ => {}
        }
    }

    fn ended(&self, exit_code: &str, took: Duration) {
        self.count("attempts", &[exit_code]);
        self.duration.observe(took.as_secs_f64());
        let now = UNIX_EPOCH.elapsed().unwrap_or_default();
        self.set("last_outcome_timestamp_seconds", now.as_secs_f64());
    }

    /// All numbers of a worker that stands there.
    pub fn text(&self, state: State) -> Result<String> {
        self.set("tasks_running", state.running as f64);
        self.set("slots", state.slots as f64);
        self.set("tasks_prefetched", state.prefetched as f64);
        self.set("connected", state.connected.into());
        self.set("draining", (state.phase == Phase::Draining).into());
        self.set("paused", (state.phase == Phase::Busy).into());
        let all = self.registries.iter().flat_map(Registry::gather);
        TextEncoder::new().encode_to_string(&all.collect::<Vec<_>>())
    }
}

/// How long a task that begins its first attempt has waited. Later ones wait because a pause, or a
/// person, wanted it. None by the clocks of two machines is no time at all.
fn waited(task: &Task) -> Option<Duration> {
    let is_first =
        messages::attempt(task) == 1 && task.properties.header(messages::REPLAYS).is_none();
    let sent = task.sent_at().filter(|_| is_first)?;
    Some(sent.elapsed().unwrap_or_default())
}
