//! `--until-done`: elects the worker that watches for the end of the job, and exits on its verdict.
//!
//! Watching means asking all workers, so only one idle worker does it. It announces that to the others
//! every [`WATCH_INTERVAL`]. An idle worker that misses the announcements takes over, after a delay
//! that follows from its random ID. Of two watchers, the one with the higher ID yields.
//!
//! The election only saves work: the verdict of any watcher is valid.

use super::{Action, StopReason, Worker};
use crate::control::completion::WATCH_INTERVAL;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// A shorter time without a task is a gap between two deliveries.
const MIN_IDLE_TIME: Duration = Duration::from_millis(100);

/// How much later than due an announcement may arrive.
const MAX_LATENESS: Duration = Duration::from_secs(2);

/// Workers that become idle together start watching over this period.
const SPREAD: Duration = Duration::from_millis(1500);

/// Per worker, how much is added to [`MAX_LATENESS`] and [`SPREAD`] after an announcement. A large
/// fleet takes seconds to survey, and further watchers would only slow that down.
const TIME_PER_WORKER: Duration = Duration::from_millis(100);

/// How long a new worker listens for an announcement before it may watch.
const FIRST_WAIT: Duration = WATCH_INTERVAL.saturating_add(Duration::from_millis(500));

#[derive(Debug, Default)]
pub(super) struct UntilDone {
    is_watching: bool,
    idle_since: Option<Instant>,
    /// When the worker first connected.
    joined_at: Option<Instant>,
    /// The number of workers in the last announcement of another watcher.
    workers: u16,
    /// When another watcher has announced itself last.
    announced_at: Option<Instant>,
    /// The other watchers so far. Several overlap while announcements are slow.
    others: BTreeSet<u64>,
    /// The number of dead letters in the verdict.
    dead: Option<u64>,
}

impl Worker {
    /// The number of dead letters when the job was found finished, if they could be counted.
    pub fn dead_letters_at_end(&self) -> Option<u64> {
        self.until_done.dead
    }

    /// Starts or stops watching.
    pub(super) fn step_until_done(&mut self) {
        if self.settings.exit.until_done.is_none() {
            return;
        }
        if self.has_consumed() {
            self.until_done.joined_at.get_or_insert(self.now);
        }
        if self.is_idle() && self.is_connected() && self.has_consumed() && !self.is_stopping() {
            self.until_done.idle_since.get_or_insert(self.now);
        } else {
            self.until_done.idle_since = None;
            self.stop_watching();
        }
        if self.starts_watching_at().is_some_and(|at| at <= self.now) {
            self.until_done.is_watching = true;
            self.act(Action::StartWatching);
        }
    }

    /// When this worker takes over, unless it gets a task or hears from a watcher first.
    pub(super) fn starts_watching_at(&self) -> Option<Instant> {
        let state = &self.until_done;
        let id = self
            .settings
            .exit
            .until_done
            .filter(|_| !state.is_watching)?;
        let rank = id as f64 / u64::MAX as f64;
        let idle = (state.idle_since? + MIN_IDLE_TIME).max(state.joined_at? + FIRST_WAIT);
        let extra = TIME_PER_WORKER * state.workers.into();
        let missed = state
            .announced_at
            .map(|at| at + WATCH_INTERVAL + MAX_LATENESS + extra + extra.mul_f64(rank));
        Some(idle.max(missed.unwrap_or(idle)) + SPREAD.mul_f64(rank))
    }

    pub(super) fn on_watched(&mut self, watcher: u64, workers: u16) {
        let Some(id) = self.settings.exit.until_done.filter(|id| *id != watcher) else {
            return;
        };
        self.until_done.announced_at = Some(self.now);
        self.until_done.others.insert(watcher);
        self.until_done.workers = workers;
        if watcher < id {
            self.stop_watching();
        }
    }

    /// A watcher announces itself before it observes. Without that announcement, the verdict may be
    /// on an earlier job that ended before this worker started.
    pub(super) fn on_job_finished(&mut self, watcher: u64, dead: Option<u64>) {
        let is_known = self.settings.exit.until_done == Some(watcher)
            || self.until_done.others.contains(&watcher);
        if !is_known || self.is_stopping() {
            return;
        }
        // A watcher ends with its verdict. A worker that has a task of the next job stays for that job.
        self.stop_watching();
        if self.is_idle() {
            self.until_done.dead = dead;
            self.stop(StopReason::Done);
        }
    }

    fn stop_watching(&mut self) {
        if std::mem::take(&mut self.until_done.is_watching) {
            self.act(Action::StopWatching);
        }
    }
}
