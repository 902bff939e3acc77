//! Runs many seeds in parallel and summarises the results.

use crate::run::{Record, Report, run};
use crate::sabotage::Sabotage;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use std::{fmt, thread};

/// When a simulation stops.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    pub runs: u64,
    pub time: Duration,
    pub on_failure: OnFailure,
}

/// What to do when a schedule fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnFailure {
    Stop,
    /// Continue, and report every failing seed.
    Continue,
}

/// A sequence of seeds: any regression seeds, then consecutive numbers.
#[derive(Debug)]
pub struct Seeds {
    regressions: Vec<u64>,
    /// The first of the consecutive seeds.
    first_new: u64,
}

impl Seeds {
    /// Consecutive seeds, starting at `first_new`.
    pub fn from(first_new: u64) -> Self {
        let regressions = Vec::new();
        Self {
            regressions,
            first_new,
        }
    }

    /// The regression seeds, followed by consecutive seeds starting at `first_new`.
    pub fn regressions_then(first_new: u64) -> Self {
        let regressions = regressions();
        Self {
            regressions,
            first_new,
        }
    }

    /// The regression seeds, followed by new seeds derived from the clock.
    pub fn regressions_then_new() -> Self {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        Self::regressions_then(u64::from(now.subsec_nanos()) * 1_000_000)
    }

    /// The number of regression seeds.
    pub fn regressions(&self) -> u64 {
        self.regressions.len() as u64
    }

    fn get(&self, number: u64) -> u64 {
        let regressions = usize::try_from(number)
            .ok()
            .and_then(|at| self.regressions.get(at));
        let new = || self.first_new.wrapping_add(number - self.regressions());
        regressions.copied().unwrap_or_else(new)
    }
}

impl fmt::Display for Seeds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let regressions = self.regressions();
        let first_new = self.first_new;
        write!(
            f,
            "{regressions} seeds that failed once, then from seed {first_new} on"
        )
    }
}

/// The regression seeds, each of which once exposed a bug.
fn regressions() -> Vec<u64> {
    let lines = include_str!("seeds").lines();
    let numbers = lines.filter_map(|line| line.split('#').next());
    numbers
        .filter_map(|number| number.trim().parse().ok())
        .collect()
}

/// The combined result of many runs.
pub struct Summary {
    pub runs: u64,
    pub events: u64,
    pub took: Duration,
    /// The failed runs in the order of their seeds, however the threads were scheduled. Only
    /// the first has a trace.
    pub failed: Vec<Report>,
}

/// Runs these seeds until one fails, or the limits are reached.
pub fn simulate(seeds: &Seeds, limits: Limits, sabotage: Option<Sabotage>) -> Summary {
    let started = Instant::now();
    let next = AtomicU64::new(0);
    let runs = AtomicU64::new(0);
    let events = AtomicU64::new(0);
    let failed: Mutex<BTreeMap<u64, Report>> = Mutex::default();
    let stop = AtomicBool::new(false);
    let work = || {
        while !stop.load(Ordering::Relaxed) && started.elapsed() < limits.time {
            let number = next.fetch_add(1, Ordering::Relaxed);
            if number >= limits.runs {
                return;
            }
            let report = run(seeds.get(number), sabotage, Record::No);
            runs.fetch_add(1, Ordering::Relaxed);
            events.fetch_add(report.events, Ordering::Relaxed);
            if !report.violations.is_empty() && is_caused_by_sabotage(&report, sabotage) {
                if limits.on_failure == OnFailure::Stop {
                    stop.store(true, Ordering::Relaxed);
                }
                failed.lock().unwrap().insert(number, report);
            }
        }
    };
    let cores = thread::available_parallelism().map_or(1, usize::from);
    thread::scope(|scope| {
        for _ in 0..cores {
            scope.spawn(work);
        }
    });
    let mut failed: Vec<Report> = failed.into_inner().unwrap().into_values().collect();
    if let Some(first) = failed.first_mut() {
        *first = run(first.seed, sabotage, Record::Yes);
    }
    Summary {
        runs: runs.into_inner(),
        events: events.into_inner(),
        took: started.elapsed(),
        failed,
    }
}

/// Whether the failure is caused by the sabotage. Always true without a sabotage.
fn is_caused_by_sabotage(report: &Report, sabotage: Option<Sabotage>) -> bool {
    sabotage.is_none() || run(report.seed, None, Record::No).violations.is_empty()
}

impl Report {
    /// Formats the trace, if recorded, the seed and the violations.
    pub fn describe(&self) -> String {
        format!(
            "{}\n\nseed {}:\n  {}\n\nscripts/simulate --seed {} repeats it.",
            self.trace.join("\n"),
            self.seed,
            self.violations.join("\n  "),
            self.seed
        )
    }
}

impl Summary {
    /// Panics if any schedule failed.
    #[track_caller]
    pub fn expect_all_to_pass(&self) {
        let first = self.failed.first().map(Report::describe);
        assert!(self.failed.is_empty(), "{}", first.unwrap_or_default());
    }

    /// Formats the number of schedules and the throughput.
    pub fn describe(&self) -> String {
        let seconds = self.took.as_secs_f64().max(0.001);
        let runs = self.runs as f64 / seconds;
        let events = self.events as f64 / seconds;
        format!(
            "{} schedules in {seconds:.1} s: {runs:.0} a second, {events:.0} events a second",
            self.runs
        )
    }
}
