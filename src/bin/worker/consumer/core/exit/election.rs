//! `--until-done`: elects the worker that watches for the end of the job, and exits on its verdict.
//!
//! Watching means asking all workers, so only one does it. It announces that to the others every
//! [`WATCH_INTERVAL`]. An idle worker that misses the announcements takes over. Each waits for a time that
//! follows from the random part of its ID, and of two watchers the one with the higher ID yields. That is
//! the younger one, which has less evidence from before an outage.
//!
//! A worker that becomes idle before any announcement counts the consumers. In a small fleet it watches at
//! once, since a second watcher costs less than listening for the first.
//!
//! A watcher needs two connections, so a busy worker becomes the first one only for a reason: the job has
//! delay queues, which must have been counted if the broker restarts; or the worker is distant, and
//! connecting afterwards would delay the end.
//!
//! A nearby watcher sees the end many seconds before a distant one. So a nearby worker does not rely on a
//! distant watcher, and neither yields to the other, since each may have evidence from before an outage.
//!
//! The election only saves work: the verdict of any watcher is valid.

use super::{Decision, Situation};
use crate::completion::core::{SMALL_FLEET, WATCH_INTERVAL};
use crate::consumer::core::consumer::Phase;
use crate::consumer::core::{Occupation, StopReason};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// A shorter time without a task is a gap between two deliveries.
const MIN_IDLE_TIME: Duration = Duration::from_millis(100);

/// How much later than due an announcement may arrive.
const MAX_LATENESS: Duration = Duration::from_secs(2);

/// Far from the broker, a round of the watcher takes up to this many round trips more.
const LATE_ROUND_TRIPS: u32 = 32;

/// From this round trip on, a watcher that connects only at the end of a job delays that noticeably.
pub const DISTANT: Duration = Duration::from_millis(20);

/// The bit of a watcher's ID that says that it is distant. In earlier releases it is random.
const DISTANT_BIT: u64 = 1 << 63;

/// The lowest bits of a watcher's ID are random.
const RANDOM_BITS: u32 = 20;

/// Workers that become idle together start watching over this period.
const SPREAD: Duration = Duration::from_millis(1500);

/// In a small fleet, that period is this long for each other worker.
const SPREAD_PER_WORKER: Duration = Duration::from_millis(40);

/// Per worker, how much is added to [`MAX_LATENESS`] and [`SPREAD`] after an announcement. A large
/// fleet takes seconds to survey, and further watchers would only slow that down.
const TIME_PER_WORKER: Duration = Duration::from_millis(100);

/// How long a new worker listens for an announcement before it may watch.
const FIRST_WAIT: Duration = WATCH_INTERVAL.saturating_add(Duration::from_millis(500));

/// The ID as a watcher of a worker that has started at this time, in milliseconds since 1970.
pub fn watcher_id(started_ms: u64, random: u64) -> u64 {
    (started_ms << RANDOM_BITS) | (random >> (u64::BITS - RANDOM_BITS))
}

/// What a worker knows of the other consumers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Others {
    #[default]
    Unknown,
    Counting,
    Few(u32),
    Many,
}

#[derive(Debug, Default)]
pub(super) struct Election {
    /// This worker's [`watcher_id`], with the [`DISTANT_BIT`].
    id: u64,
    /// What the watcher's thread has been told, while this worker watches.
    watching: Option<Occupation>,
    /// The worker is connected and not stopping.
    is_working: bool,
    /// A broker limit leaves no room for a watcher beside running tasks.
    is_limited: bool,
    has_delay_queues: bool,
    consumers: Others,
    /// A count would include this worker's consumer, and can be made now.
    may_count: bool,
    round_trip: Duration,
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
            id: id & !DISTANT_BIT,
            ..Self::default()
        }
    }

    pub fn id(&self) -> u64 {
        self.id
    }

    pub fn dead_letters(&self) -> Option<u64> {
        self.dead
    }

    /// Starts or stops watching, or informs the watcher.
    pub fn step(&mut self, situation: Situation) -> Option<Decision> {
        let now = situation.now;
        if situation.has_consumed {
            self.joined_at.get_or_insert(now);
        }
        self.is_working = situation.has_consumed
            && situation.phase != Phase::Disconnected
            && !situation.is_stopping;
        let is_idle = situation.is_idle && self.is_working;
        self.idle_since = is_idle.then(|| self.idle_since.unwrap_or(now));
        if situation.is_stopping || (self.is_limited && !is_idle) {
            return self.stop_watching();
        }
        self.may_count = situation.phase == Phase::Consuming && situation.may_count;
        if self.counts_at().is_some_and(|at| at <= now) {
            self.consumers = Others::Counting;
            return Some(Decision::Count(Vec::new()));
        }
        let occupation = match self.idle_at() {
            Some(at) if at <= now => Occupation::Idle,
            _ => Occupation::Busy,
        };
        let is_elected = self.watching.is_some() || self.takes_over_at()? <= now;
        (is_elected && self.watching.replace(occupation) != Some(occupation))
            .then_some(Decision::Watch(occupation))
    }

    /// When [`Self::step`] has something to do.
    pub fn deadline(&self) -> Option<Instant> {
        match self.watching {
            None => self.counts_at().or(self.takes_over_at()),
            Some(Occupation::Busy) => self.idle_at(),
            Some(Occupation::Idle) => None,
        }
    }

    fn idle_at(&self) -> Option<Instant> {
        Some(self.idle_since? + MIN_IDLE_TIME)
    }

    /// When to find out whether the fleet is small.
    fn counts_at(&self) -> Option<Instant> {
        let is_first = self.announced_at.is_none() && self.watching.is_none();
        let is_due = is_first && self.consumers == Others::Unknown && self.may_count;
        self.idle_at().filter(|_| is_due)
    }

    /// When this worker starts to watch, unless it hears from a watcher first. A busy worker does not
    /// take over: an alarm stops the announcements, and all workers would.
    fn takes_over_at(&self) -> Option<Instant> {
        let ranks = 1 << RANDOM_BITS;
        let rank = (self.id % ranks) as f64 / ranks as f64;
        let is_first = self.announced_at.is_none() && !self.is_limited;
        if let (true, Others::Few(others), Some(at)) = (is_first, self.consumers, self.idle_at()) {
            return Some(at + (SPREAD_PER_WORKER * others).mul_f64(rank));
        }
        let listened = self.joined_at.filter(|_| self.is_working)? + FIRST_WAIT;
        let extra = TIME_PER_WORKER * self.workers.into();
        let earliest = match self.announced_at {
            None if (self.has_delay_queues || self.round_trip >= DISTANT) && !self.is_limited => {
                listened
            }
            None => listened.max(self.idle_at()?),
            Some(at) => {
                let lateness = MAX_LATENESS + self.round_trip * LATE_ROUND_TRIPS;
                let missed = at + WATCH_INTERVAL + lateness + extra + extra.mul_f64(rank);
                listened.max(missed).max(self.idle_at()?)
            }
        };
        Some(earliest + SPREAD.mul_f64(rank))
    }

    /// Gives the watcher, who may have evidence from before an outage, the time to reconnect too.
    pub fn on_connected(&mut self, now: Instant) {
        self.announced_at = self.announced_at.map(|_| now);
    }

    pub fn on_round_trip(&mut self, round_trip: Duration) {
        self.round_trip = round_trip;
        if self.watching.is_none() {
            let bit = if round_trip >= DISTANT {
                DISTANT_BIT
            } else {
                0
            };
            self.id = (self.id & !DISTANT_BIT) | bit;
        }
    }

    pub fn on_counts(&mut self, others: usize) {
        if self.consumers == Others::Counting {
            let few = u16::try_from(others).ok().filter(|it| *it < SMALL_FLEET);
            self.consumers = few.map_or(Others::Many, |it| Others::Few(it.into()));
        }
    }

    pub fn on_delay_queue(&mut self) {
        self.has_delay_queues = true;
    }

    pub fn on_limit(&mut self) {
        self.is_limited = true;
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
        self.others.insert(watcher);
        self.workers = workers;
        // Under a broker limit, there is no room for a second watcher.
        let is_alike = (watcher ^ self.id) & DISTANT_BIT == 0 || self.is_limited;
        if is_alike || watcher & DISTANT_BIT == 0 {
            self.announced_at = Some(now);
        }
        (is_alike && watcher < self.id).then(|| self.stop_watching())?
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
        if !is_known {
            // The watchers that this worker has heard exit on that verdict, so it waits for none of them.
            self.announced_at = None;
        }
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
        self.watching.take().map(|_| Decision::StopWatching)
    }
}
