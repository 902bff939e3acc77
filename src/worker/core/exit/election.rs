//! `--until-done`: elects the worker that watches for the end of the job, and exits on its verdict.
//!
//! Watching means asking all workers, so only one idle worker does it. It announces that to the others
//! every [`WATCH_INTERVAL`]. An idle worker that misses the announcements takes over, after a delay
//! that follows from its random ID. Of two watchers, the one with the higher ID yields.
//!
//! The election only saves work: the verdict of any watcher is valid.

use super::{Decision, Situation};
use crate::completion::core::WATCH_INTERVAL;
use crate::worker::core::StopReason;
use crate::worker::core::consumer::Phase;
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
pub(super) struct Election {
    /// This worker's random ID as a watcher.
    id: u64,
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

impl Election {
    pub fn new(id: u64) -> Self {
        Self {
            id,
            ..Self::default()
        }
    }

    pub fn dead_letters(&self) -> Option<u64> {
        self.dead
    }

    /// Starts or stops watching.
    pub fn step(&mut self, situation: Situation) -> Option<Decision> {
        let now = situation.now;
        if situation.has_consumed {
            self.joined_at.get_or_insert(now);
        }
        let is_working = situation.phase != Phase::Disconnected && !situation.is_stopping;
        if !(situation.is_idle && situation.has_consumed && is_working) {
            self.idle_since = None;
            return self.stop_watching();
        }
        self.idle_since.get_or_insert(now);
        self.takes_over_at().filter(|at| *at <= now)?;
        self.is_watching = true;
        Some(Decision::StartWatching)
    }

    /// When this worker takes over, unless it gets a task or hears from a watcher first.
    pub fn takes_over_at(&self) -> Option<Instant> {
        if self.is_watching {
            return None;
        }
        let rank = self.id as f64 / u64::MAX as f64;
        let idle = (self.idle_since? + MIN_IDLE_TIME).max(self.joined_at? + FIRST_WAIT);
        let extra = TIME_PER_WORKER * self.workers.into();
        let missed = self
            .announced_at
            .map(|at| at + WATCH_INTERVAL + MAX_LATENESS + extra + extra.mul_f64(rank));
        Some(idle.max(missed.unwrap_or(idle)) + SPREAD.mul_f64(rank))
    }

    pub fn on_announcement(
        &mut self,
        watcher: u64,
        workers: u16,
        now: Instant,
    ) -> Option<Decision> {
        if watcher == self.id {
            return None;
        }
        self.announced_at = Some(now);
        self.others.insert(watcher);
        self.workers = workers;
        (watcher < self.id).then(|| self.stop_watching())?
    }

    /// A watcher announces itself before it observes. Without that announcement, the verdict may be
    /// on an earlier job that ended before this worker started.
    pub fn on_verdict(
        &mut self,
        watcher: u64,
        dead: Option<u64>,
        situation: Situation,
    ) -> Vec<Decision> {
        let is_known = watcher == self.id || self.others.contains(&watcher);
        if !is_known || situation.is_stopping {
            return Vec::new();
        }
        // A watcher ends with its verdict. A worker that has a task of the next job stays for that job.
        let mut decisions = Vec::from_iter(self.stop_watching());
        if situation.is_idle {
            self.dead = dead;
            decisions.push(Decision::Stop(StopReason::Done));
        }
        decisions
    }

    fn stop_watching(&mut self) -> Option<Decision> {
        std::mem::take(&mut self.is_watching).then_some(Decision::StopWatching)
    }
}
