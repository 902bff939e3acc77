//! The line that `worker run --progress` prints each minute if stderr is no terminal, with the figures of the bar.

use super::columns::compact;
use super::tracker::Tracker;
use super::view::View;
use crate::config::Config;
use std::io::{self, IsTerminal as _};
use std::time::{Duration, Instant};
use wq_base::output::{Report, Verbosity, log_line};
use wq_base::{InterruptHandle, escape, interrupt_handle, is_interrupted, spawn};
use wq_observer::requests::{WorkerState, WorkerStatus};

const INTERVAL: Duration = Duration::from_secs(60);

/// A background thread prints the lines until this value is dropped.
pub struct ProgressLog {
    _interrupt: InterruptHandle,
}

impl ProgressLog {
    /// Starts the lines, unless stderr is a terminal or `report` is quiet. Errors are ignored, because the job does not
    /// depend on the lines.
    pub fn start(mut config: Config, report: &Report) -> Option<Self> {
        if report.is_quiet() || io::stderr().is_terminal() {
            return None;
        }

        // The line must also come while the broker is unreachable.
        let (interrupt, when_interrupted) = interrupt_handle();
        config.connector = config.connector.without_retries();
        config.connector.options.when_interrupted = when_interrupted;

        // Polling prints no warnings, because the line itself reports an error.
        let poll_report = report.for_thread(Verbosity::Quiet);
        let _ = spawn("progress", move || {
            print_until_interrupted(&config, &poll_report);
        });
        Some(Self {
            _interrupt: interrupt,
        })
    }
}

fn print_until_interrupted(config: &Config, poll_report: &Report) {
    let started = Instant::now();
    let mut tracker = Tracker::for_progress(config);

    let mut due = started + INTERVAL;
    while config.sleep_until(due).is_ok() {
        due = Instant::now() + INTERVAL;
        let so_far = format!("{} so far", compact(started.elapsed()));

        let text = match tracker.poll(poll_report) {
            Ok(snapshot) => describe(&tracker.view(&snapshot), &so_far),
            Err(fault) => format!("{so_far}; cannot count the inputs: {fault}"),
        };
        // Under a limit on connections, the job may need those of the tracker before the next line is due.
        tracker.disconnect();

        if !is_interrupted(config.interrupt()) {
            let line = format!("job {}: {text}", config.queue.name);
            log_line::print(&escape(line.as_bytes()));
        }
    }
}

fn describe(view: &View, so_far: &str) -> String {
    let mut figures = counts(view);
    figures.push(so_far.to_owned());
    if let Some(left) = view.time_left() {
        figures.push(format!("about {} to go", compact(left)));
    }

    let mut parts = vec![figures.join(", ")];
    parts.extend(reasons_to_wait(view));
    parts.join("; ")
}

fn counts(view: &View) -> Vec<String> {
    let snapshot = view.snapshot;
    let left = view
        .remaining()
        .saturating_sub(snapshot.running().minimum());
    let retries = match view.awaiting_retry() {
        0 => String::new(),
        retries => format!(" ({retries} to retry)"),
    };

    vec![
        format!("{} done", view.seen.done()),
        format!("{} failed", snapshot.dead),
        format!("{} running", snapshot.running()),
        format!("{left} left{retries}"),
    ]
}

/// Says what keeps inputs from starting, or from finishing. No input is named, because an input can be a command.
fn reasons_to_wait(view: &View) -> Vec<String> {
    let snapshot = view.snapshot;
    let obstacles = snapshot.obstacles(view.queue).into_iter();
    let mut reasons: Vec<_> = obstacles.map(|obstacle| obstacle.text).collect();

    for reason in snapshot.workers.iter().filter_map(hold_of) {
        if !reasons.iter().any(|known| known == reason) {
            reasons.push(reason.to_owned());
        }
    }

    let is_idle = snapshot.running().minimum() + snapshot.waiting().minimum() == 0;
    if is_idle && snapshot.delayed().minimum() > 0 {
        reasons.push("waiting until a retry is due".to_owned());
    }

    if let Some((_, task)) = view.tasks().first() {
        let age = Duration::from_millis(task.age_ms);
        if age >= INTERVAL / 2 {
            reasons.push(format!("the oldest command has run for {}", compact(age)));
        }
    }
    reasons
}

/// Says why `worker` starts no input. A pause is an obstacle of the whole job.
fn hold_of(worker: &WorkerStatus) -> Option<&'static str> {
    match worker.state {
        WorkerState::RateLimited => Some("waiting for --rate"),
        WorkerState::HostBusy => Some("a host is waiting for --max-load or --min-memory"),
        WorkerState::BackingOff => Some("backing off after failures in a row"),
        WorkerState::Disconnected => Some("a worker is reconnecting"),
        WorkerState::Draining => Some("stopping after the running commands"),
        WorkerState::Starting
        | WorkerState::Active
        | WorkerState::Paused
        | WorkerState::Unknown => None,
    }
}
