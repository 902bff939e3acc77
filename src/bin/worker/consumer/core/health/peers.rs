//! What a worker knows about the other workers of its queue.
//!
//! The circuit `breaker` and the placement of a `last_attempt` share one survey, whose result is reused for a
//! while. A worker whose tasks all succeed never makes a survey.

use super::thresholds::FIRST_ATTEMPTS_TO_TRIP;
use crate::consumer::core::PeerSurvey;
use crate::requests::{RunningTask, WorkerState, WorkerStatus};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

/// How long the result of a survey is used at least.
const MIN_LIFETIME: Duration = Duration::from_millis(500);

/// Lengthens the lifetime in a large fleet, where every worker replies to every survey.
const LIFETIME_PER_PEER: Duration = Duration::from_millis(100);

/// A result is also used for this many times the duration of its survey, since tasks wait for it.
const LIFETIME_FACTOR: u32 = 4;

/// A peer is remembered through this many inconclusive surveys without its reply. A slow broker must not make a
/// broken host believe that it has no peers, but peers that never reply must not block the job either.
const MAX_MISSED_SURVEYS: u32 = 3;

/// Another worker with a command.
#[derive(Debug)]
pub(super) struct Peer {
    pub status: WorkerStatus,
    /// When the survey that returned `status` started. Nothing is known about the time since.
    pub seen_at: Instant,
    /// The peer has completed no task since this time, as far as the surveys show.
    pub unchanged_since: Instant,
    /// The peer has been ready since this time, but has received nothing. The broker may be keeping it
    /// on standby, for a single active consumer, or its host may stay busy.
    pub idle_since: Option<Instant>,
    missed_surveys: u32,
}

impl Peer {
    fn new(earlier: Option<&Self>, status: WorkerStatus, survey: &Range<Instant>) -> Self {
        let now = survey.end;
        let unchanged_since = earlier
            .filter(|earlier| earlier.status.done == status.done)
            .map(|earlier| earlier.unchanged_since);
        let idle_since = earlier
            .filter(|earlier| earlier.status.deliveries == status.deliveries)
            .and_then(|earlier| earlier.idle_since);
        let is_idle = matches!(status.state, WorkerState::Active | WorkerState::HostBusy)
            && status.running == 0;
        Self {
            status,
            seen_at: survey.start,
            unchanged_since: unchanged_since.unwrap_or(now),
            idle_since: is_idle.then(|| idle_since.unwrap_or(now)),
            missed_surveys: 0,
        }
    }

    /// Whether the peer has a free slot, or has started a task within the last `time`.
    pub fn has_had_room_within(&self, time: Duration) -> bool {
        let status = &self.status;
        let is_recent = |task: &RunningTask| Duration::from_millis(task.age_ms) < time;
        // A long list of running tasks is truncated, and then lacks the latest tasks.
        (status.tasks.len() as u64) < status.slots || status.tasks.iter().any(is_recent)
    }

    fn takes_tasks(&self) -> bool {
        !matches!(
            self.status.state,
            WorkerState::BackingOff | WorkerState::Draining | WorkerState::Unknown
        )
    }

    fn has_succeeded(&self) -> bool {
        self.status.done > 0
    }

    fn keeps_failing(&self) -> bool {
        self.status.failures_in_a_row >= FIRST_ATTEMPTS_TO_TRIP as u64
    }
}

#[derive(Debug, Default)]
pub(super) struct Peers {
    by_id: BTreeMap<String, Peer>,
    /// When the pending survey started.
    asked_at: Option<Instant>,
    fresh_until: Option<Instant>,
    /// A task had succeeded on some peer, and at least one such peer was not failing when they were last seen.
    has_seen_success: bool,
}

impl Peers {
    pub fn is_fresh(&self, now: Instant) -> bool {
        self.fresh_until.is_some_and(|until| now < until)
    }

    /// How many peers run only probes.
    pub fn probing(&self) -> usize {
        let states = self.by_id.values().map(|peer| peer.status.state);
        states
            .filter(|state| *state == WorkerState::BackingOff)
            .count()
    }

    /// Whether some peer can be expected to do the tasks that fail here.
    pub fn any_healthy(&self) -> bool {
        let mut peers = self.by_id.values();
        peers.any(|peer| peer.takes_tasks() && !peer.keeps_failing())
    }

    /// Returns the peers that could run a last attempt. A peer on which a task has succeeded counts even if it
    /// keeps failing, because the retries of bad tasks gather at the end of a job.
    pub fn candidates(&self) -> impl Iterator<Item = &Peer> {
        let peers = self.by_id.values();
        peers.filter(|peer| peer.takes_tasks() && (peer.has_succeeded() || !peer.keeps_failing()))
    }

    /// Gives all peers the full time again to complete a task.
    pub fn restart_clocks(&mut self, now: Instant) {
        for peer in self.by_id.values_mut() {
            peer.unchanged_since = now;
            peer.idle_since = None;
        }
    }

    /// Whether tasks have succeeded on some peers, and none of those peers takes tasks any more.
    pub fn have_successful_ones_left(&self) -> bool {
        self.has_seen_success && !self.candidates().any(Peer::has_succeeded)
    }

    /// Records the start of a survey. Returns false if a survey is already pending.
    pub fn start_survey(&mut self, now: Instant) -> bool {
        let is_new = self.asked_at.is_none();
        self.asked_at.get_or_insert(now);
        is_new
    }

    pub fn record(&mut self, survey: PeerSurvey, now: Instant) {
        let during = self.asked_at.take().unwrap_or(now)..now;
        let took = now.saturating_duration_since(during.start);
        let replies = u32::try_from(survey.peers.len()).unwrap_or(u32::MAX);
        let lifetime = MIN_LIFETIME
            .max(LIFETIME_PER_PEER * replies)
            .max(took * LIFETIME_FACTOR);
        self.fresh_until = Some(now + lifetime);

        for peer in self.by_id.values_mut() {
            peer.missed_surveys += 1;
        }
        for status in survey.peers.into_iter().filter(|peer| !peer.simulated) {
            let peer = Peer::new(self.by_id.get(&status.id), status, &during);
            self.by_id.insert(peer.status.id.clone(), peer);
        }
        self.by_id.retain(|_, peer| {
            peer.missed_surveys == 0
                || (!survey.is_conclusive && peer.missed_surveys <= MAX_MISSED_SURVEYS)
        });

        let mut successful = self.by_id.values().filter(|peer| peer.has_succeeded());
        if successful.clone().next().is_some() {
            self.has_seen_success = successful.any(|peer| !peer.keeps_failing());
        }
    }
}
