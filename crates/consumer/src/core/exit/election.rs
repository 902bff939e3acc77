//! `--until-done`: elects the *watcher*, the worker that checks whether the job is finished. The other workers exit
//! when the watcher reports that it is.
//!
//! Watching means sending requests to all workers, so only one worker watches. The watcher announces itself to the
//! other workers every [`WATCH_INTERVAL`]. An idle worker that receives no announcements takes over after a random
//! delay. If two workers watch, the newer one (with the higher ID) stops, because the older one is more likely to have
//! counted the delay queues before a broker outage.
//!
//! A worker that becomes idle before it has received any announcement counts the queue's consumers. If there are few,
//! it starts to watch at once, since a second watcher costs less than waiting for an announcement.
//!
//! A watcher needs two connections, so a busy worker becomes the first watcher in only two cases. Either the job has
//! delay queues, which must have been counted before any restart of the broker. Or the worker is distant from the
//! broker, so that connecting only when it is idle would delay the end of the job.
//!
//! A watcher near the broker sees the end of the job many seconds before a distant watcher, so a nearby worker watches
//! even if a distant one already does. Both then continue, since each may have counts from before a broker outage.
//!
//! The election only saves work: the report of any watcher is valid.

use super::{Decision, Situation};
use crate::core::consumer::Phase;
use crate::core::{Occupation, StopReason};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use wq_observer::completion::core::{SMALL_FLEET, WATCH_INTERVAL};

/// How long a worker must have no task to count as idle. A shorter time is only a gap between two deliveries.
const MIN_IDLE_TIME: Duration = Duration::from_millis(100);

/// How late the periodic announcement of the watcher (the worker that checks whether the job is finished) may be before
/// another worker takes over that role.
const MAX_LATENESS: Duration = Duration::from_secs(2);

/// Extra time, in round trips to the broker, before a worker replaces a watcher (the worker that checks whether the job
/// is finished) that has stopped announcing itself. It allows for a distant watcher, whose checks take longer.
const LATE_ROUND_TRIPS: u32 = 32;

/// The round-trip time from which a worker counts as distant from the broker. Under `--until-done`, a distant worker
/// starts checking for the end of the job while it is still busy. The check needs extra connections, and opening them
/// only when the worker is idle would delay its exit noticeably.
pub(crate) const DISTANT: Duration = Duration::from_millis(20);

/// The bit of a watcher ID that says that the watcher (a worker that checks whether the job is finished) is far from
/// the broker.
const DISTANT_BIT: u64 = 1 << 63;

/// The number of random low bits in a watcher ID, which ranks a worker in the election for `--until-done`.
const RANDOM_BITS: u32 = 20;

/// The longest random delay before a worker starts to watch for the end of the job. It keeps workers that become idle
/// together from all starting at once.
const SPREAD: Duration = Duration::from_millis(1500);

/// The longest random delay, per other worker, before an idle worker of a queue with few workers starts to check
/// whether the job is finished. The delay keeps workers that become idle together from all starting at once.
const SPREAD_PER_WORKER: Duration = Duration::from_millis(40);

/// Extra time, per worker of the queue, before a worker replaces a watcher (the worker that checks whether the job is
/// finished) that has stopped announcing itself. A watcher needs seconds to query many workers, and a second watcher
/// would only slow it down.
const TIME_PER_WORKER: Duration = Duration::from_millis(100);

/// How long a new worker waits to learn whether another worker already watches for the end of the job, before it may
/// watch itself.
const FIRST_WAIT: Duration = WATCH_INTERVAL.saturating_add(Duration::from_millis(500));

/// Builds the ID that ranks a worker in the election of the watcher for `--until-done`. `started_ms` is when the worker
/// started, in milliseconds since 1970, so older workers have lower IDs.
pub fn watcher_id(started_ms: u64, random: u64) -> u64 {
    (started_ms << RANDOM_BITS) | (random >> (u64::BITS - RANDOM_BITS))
}

/// What a worker knows about how many other consumers the work queue has.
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
    /// This worker's ID in the election: its [`watcher_id`], plus the [`DISTANT_BIT`] if it is far from the broker.
    id: u64,
    /// Whether this worker was busy or idle when it last updated its thread that checks for the end of the job; `None`
    /// while this worker is not the one that checks.
    watching: Option<Occupation>,
    /// Whether the worker is connected and not stopping.
    is_working: bool,
    /// Whether some worker has hit a broker limit, for example on connections. If so, this worker checks for the end of
    /// the job only while it is idle, because the check needs extra connections.
    is_limited: bool,
    has_delay_queues: bool,
    consumers: Others,
    /// Whether the worker may now ask the broker for the queue's consumer count: it consumes, and no count is pending.
    may_count: bool,
    round_trip: Duration,
    idle_since: Option<Instant>,
    /// When the worker first connected.
    joined_at: Option<Instant>,
    /// The number of workers of the queue, as last announced by another worker that watches for the end of the job.
    workers: u16,
    /// When another worker last announced that it is watching for the end of the job.
    announced_at: Option<Instant>,
    /// The IDs of all other workers that have announced that they watch for the end of the job. There can be several at
    /// once if announcements are slow to arrive.
    announced_watchers: BTreeSet<u64>,
    /// The number of dead letters when the job was found finished, if known.
    dead: Option<u64>,
}

impl Election {
    pub(super) fn new(id: u64) -> Self {
        Self {
            id: id & !DISTANT_BIT,
            ..Self::default()
        }
    }

    pub(super) fn id(&self) -> u64 {
        self.id
    }

    pub(super) fn dead_letters(&self) -> Option<u64> {
        self.dead
    }

    /// Returns the worker's next step in the election of the watcher (the worker that checks whether the job is
    /// finished). The step is to count the queue's consumers, to start or stop watching, or to tell the watching thread
    /// that the worker has become busy or idle. Returns `None` if there is nothing to do.
    pub(super) fn step(&mut self, situation: Situation) -> Option<Decision> {
        let now = situation.now;
        self.track_activity(situation);

        // Watching needs extra connections, so a busy worker gives it up once a broker limit has been hit.
        let is_busy = self.idle_since.is_none();
        if situation.is_stopping || (self.is_limited && is_busy) {
            return self.stop_watching();
        }

        self.may_count = situation.phase == Phase::Consuming && situation.may_count;
        let is_count_due = self.consumer_count_due_at().is_some_and(|at| at <= now);
        if is_count_due {
            return Some(self.start_counting_consumers());
        }

        let is_watching = self.watching.is_some();
        if is_watching || self.is_takeover_due(now) {
            return self.watch(now);
        }
        None
    }

    /// Returns the decision to count the work queue's consumers, and records that the count is pending.
    fn start_counting_consumers(&mut self) -> Decision {
        self.consumers = Others::Counting;
        let no_delay_queues = Vec::new();
        Decision::Count(no_delay_queues)
    }

    fn is_takeover_due(&self, now: Instant) -> bool {
        self.takes_over_at().is_some_and(|at| at <= now)
    }

    /// Starts the watching thread, or tells the running thread that this worker has become busy or idle. Returns `None`
    /// if the thread is up to date.
    fn watch(&mut self, now: Instant) -> Option<Decision> {
        let occupation = match self.considered_idle_at() {
            Some(at) if at <= now => Occupation::Idle,
            _ => Occupation::Busy,
        };
        if self.watching == Some(occupation) {
            return None;
        }
        self.watching = Some(occupation);
        Some(Decision::Watch(occupation))
    }

    /// Records when the worker first consumed, whether it takes part in the work now, and since when it has been idle.
    fn track_activity(&mut self, situation: Situation) {
        if situation.has_consumed {
            self.joined_at.get_or_insert(situation.now);
        }

        self.is_working = situation.has_consumed
            && situation.phase != Phase::Disconnected
            && !situation.is_stopping;

        if situation.is_idle && self.is_working {
            self.idle_since.get_or_insert(situation.now);
        } else {
            self.idle_since = None;
        }
    }

    /// Returns when [`Self::step`] must next be called.
    pub(super) fn deadline(&self) -> Option<Instant> {
        match self.watching {
            None => self.consumer_count_due_at().or(self.takes_over_at()),
            Some(Occupation::Busy) => self.considered_idle_at(),
            Some(Occupation::Idle) => None,
        }
    }

    fn considered_idle_at(&self) -> Option<Instant> {
        Some(self.idle_since? + MIN_IDLE_TIME)
    }

    /// Returns when to count the queue's consumers, in order to find out whether there are only a few workers. Returns
    /// `None` if no count is needed.
    fn consumer_count_due_at(&self) -> Option<Instant> {
        let is_first = self.announced_at.is_none() && self.watching.is_none();
        let is_due = is_first && self.consumers == Others::Unknown && self.may_count;
        if is_due {
            self.considered_idle_at()
        } else {
            None
        }
    }

    /// Returns when this worker becomes the watcher (the worker that checks whether the job is finished), unless
    /// another watcher announces itself first. Only an idle worker replaces a watcher whose announcements have stopped:
    /// a broker alarm blocks all announcements, and every busy worker would otherwise take over.
    fn takes_over_at(&self) -> Option<Instant> {
        let ranks = 1 << RANDOM_BITS;
        let rank = (self.id % ranks) as f64 / ranks as f64;
        let is_first = self.announced_at.is_none() && !self.is_limited;
        if let (true, Others::Few(others), Some(at)) =
            (is_first, self.consumers, self.considered_idle_at())
        {
            return Some(at + (SPREAD_PER_WORKER * others).mul_f64(rank));
        }

        let listened = self.joined_at.filter(|_| self.is_working)? + FIRST_WAIT;
        let extra = TIME_PER_WORKER * self.workers.into();
        let earliest = match self.announced_at {
            None if (self.has_delay_queues || self.round_trip >= DISTANT) && !self.is_limited => {
                listened
            }
            None => listened.max(self.considered_idle_at()?),
            Some(at) => {
                let lateness = MAX_LATENESS + self.round_trip * LATE_ROUND_TRIPS;
                let missed = at + WATCH_INTERVAL + lateness + extra + extra.mul_f64(rank);
                listened.max(missed).max(self.considered_idle_at()?)
            }
        };
        Some(earliest + SPREAD.mul_f64(rank))
    }

    /// Records a reconnect, and gives the watcher (the worker that checks whether the job is finished) the full time
    /// again to announce itself before this worker replaces it. The watcher must reconnect too, and is worth keeping
    /// because it may have counted the delay queues before the outage.
    pub(super) fn on_connected(&mut self, now: Instant) {
        self.announced_at = self.announced_at.map(|_| now);
    }

    pub(super) fn on_round_trip(&mut self, round_trip: Duration) {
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

    pub(super) fn on_counts(&mut self, others: usize) {
        if self.consumers == Others::Counting {
            self.consumers = match u16::try_from(others) {
                Ok(count) if count < SMALL_FLEET => Others::Few(count.into()),
                _ => Others::Many,
            };
        }
    }

    pub(super) fn on_delay_queue(&mut self) {
        self.has_delay_queues = true;
    }

    pub(super) fn on_limit(&mut self) {
        self.is_limited = true;
    }

    pub(super) fn on_announcement(
        &mut self,
        watcher: u64,
        workers: u16,
        now: Instant,
    ) -> Option<Decision> {
        if watcher == self.id {
            return None;
        }

        self.announced_watchers.insert(watcher);
        self.workers = workers;

        // Of two workers that check for the end of the job, the one with the higher ID stops if both are near the
        // broker or both are distant. Otherwise both continue, unless a broker limit leaves no room for two.
        let is_alike = (watcher ^ self.id) & DISTANT_BIT == 0 || self.is_limited;
        if is_alike || watcher & DISTANT_BIT == 0 {
            self.announced_at = Some(now);
        }

        if is_alike && watcher < self.id {
            return self.stop_watching();
        }
        None
    }

    /// Handles the report from the worker `watcher` that the job is finished. A worker announces itself before it
    /// checks the job, so the report is ignored if no announcement from `watcher` has arrived here. Such a report may
    /// concern an earlier job that ended before this worker started.
    pub(super) fn on_verdict(
        &mut self,
        watcher: u64,
        dead: Option<u64>,
        situation: Situation,
    ) -> Vec<Decision> {
        let has_announced_itself = watcher == self.id || self.announced_watchers.contains(&watcher);
        if !has_announced_itself {
            // This worker ignores the report that the job is finished, but the other workers that were checking for the
            // job's end will exit on it. So this worker stops waiting for their periodic announcements.
            self.announced_at = None;
            return Vec::new();
        }
        if situation.is_stopping {
            return Vec::new();
        }

        // The job is reported as finished, so this worker stops checking for its end. The worker exits only if it is
        // idle. If it has a task, that task belongs to the next job, and the worker stays for that job.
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
