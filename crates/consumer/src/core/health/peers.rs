//! What a worker knows about its peers, the other workers of its queue.
//!
//! The knowledge comes from a *survey*: a status request to all peers. The modules `breaker` and `last_attempt` share
//! one survey, whose result is reused for a while. A worker whose tasks all succeed never makes a survey.

use super::thresholds::FIRST_ATTEMPTS_TO_TRIP;
use crate::core::PeerSurvey;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};
use wq_observer::requests::{RunningTask, WorkerState, WorkerStatus};

/// The minimum time for which the other workers' replies to a status request are reused.
const MIN_LIFETIME: Duration = Duration::from_millis(500);

/// The minimum time, per worker that replied, for which the replies to a status request are reused. Requests thus get
/// rarer as the number of workers grows, which matters because every worker must answer every request.
const LIFETIME_PER_PEER: Duration = Duration::from_millis(100);

/// The other workers' replies to a status request are reused for at least this many times as long as they took to
/// collect. This limits the share of time in which tasks are held up by such requests.
const LIFETIME_FACTOR: u32 = 4;

/// How many status requests in a row another worker may leave unanswered before it is assumed to be gone. (It is
/// dropped at once if all of the queue's consumers have replied.) A few misses are tolerated because the broker may be
/// slow, and a broken host must not conclude that it is alone. The limit keeps a silent worker from blocking the job.
const MAX_MISSED_SURVEYS: u32 = 3;

/// Another worker of the same queue that runs a command, as opposed to simulating work.
#[derive(Debug)]
pub(super) struct Peer {
    pub status: WorkerStatus,
    /// When the status request that returned `status` was sent. The status may not reflect anything after this time.
    pub seen_at: Instant,
    /// Since when the other worker has completed no task, as far as its status replies show.
    pub unchanged_since: Instant,
    /// Since when the other worker has been idle without finishing an attempt; `None` if it is not idle. An idle worker
    /// may never run a task: the queue may serve only one consumer at a time, or the worker's host may stay overloaded, or
    /// lack the room for the task's files.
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
            .filter(|earlier| {
                earlier.status.done == status.done && earlier.status.failed == status.failed
            })
            .and_then(|earlier| earlier.idle_since);
        let is_idle = matches!(status.state, WorkerState::Active | WorkerState::HostBusy)
            && status.running == 0;

        Self {
            status,
            seen_at: survey.start,
            unchanged_since: unchanged_since.unwrap_or(now),
            idle_since: if is_idle {
                idle_since.or(Some(now))
            } else {
                None
            },
            missed_surveys: 0,
        }
    }

    /// Whether this other worker has a free slot, or has started a task within the last `time`.
    pub(super) fn has_had_room_within(&self, time: Duration) -> bool {
        let status = &self.status;
        let is_recent = |task: &RunningTask| Duration::from_millis(task.age_ms) < time;
        // The length check is also true for a full worker with many tasks, because its status lists only the oldest
        // ones. That is intended: the omitted tasks may have started recently.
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
    /// When the pending status request to the other workers was started; `None` if no request is pending.
    asked_at: Option<Instant>,
    fresh_until: Option<Instant>,
    /// Whether another worker was seen to work: when workers with successful tasks last replied to a status request, at
    /// least one of them was not failing repeatedly.
    has_seen_success: bool,
}

impl Peers {
    pub(super) fn is_fresh(&self, now: Instant) -> bool {
        self.fresh_until.is_some_and(|until| now < until)
    }

    /// Returns how many other workers have an open circuit breaker.
    pub(super) fn probing(&self) -> usize {
        let states = self.by_id.values().map(|peer| peer.status.state);
        states
            .filter(|state| *state == WorkerState::BackingOff)
            .count()
    }

    /// Whether some other worker is healthy, and can be expected to do the tasks that fail here.
    pub(super) fn any_healthy(&self) -> bool {
        let mut peers = self.by_id.values();
        peers.any(|peer| peer.takes_tasks() && !peer.keeps_failing())
    }

    /// Returns the other workers that could make a task's last attempt. A worker on which a task has succeeded counts
    /// even if it keeps failing, because the retries of bad tasks gather at the end of a job.
    pub(super) fn candidates(&self) -> impl Iterator<Item = &Peer> {
        let peers = self.by_id.values();
        peers.filter(|peer| peer.takes_tasks() && (peer.has_succeeded() || !peer.keeps_failing()))
    }

    /// Restarts the clocks that measure how long each other worker has been idle, or has completed no task.
    pub(super) fn restart_clocks(&mut self, now: Instant) {
        for peer in self.by_id.values_mut() {
            peer.unchanged_since = now;
            peer.idle_since = None;
        }
    }

    /// Whether tasks have succeeded on some other workers, and none of those workers takes tasks any more.
    pub(super) fn have_successful_ones_left(&self) -> bool {
        self.has_seen_success && !self.candidates().any(Peer::has_succeeded)
    }

    /// Records the start of a survey (a status request to the other workers). Returns false if one is already pending.
    pub(super) fn start_survey(&mut self, now: Instant) -> bool {
        let is_new = self.asked_at.is_none();
        self.asked_at.get_or_insert(now);
        is_new
    }

    /// Stores the other workers' replies to a status request, and decides how long they may be reused.
    pub(super) fn record(&mut self, survey: PeerSurvey, now: Instant) {
        let during = self.asked_at.take().unwrap_or(now)..now;

        self.fresh_until = Some(now + survey_lifetime(survey.peers.len(), &during));

        // Count a miss for every peer. Those that have replied are then replaced by entries with no misses.
        for peer in self.by_id.values_mut() {
            peer.missed_surveys += 1;
        }
        for status in survey.peers.into_iter().filter(|peer| !peer.simulated) {
            let peer = Peer::new(self.by_id.get(&status.id), status, &during);
            self.by_id.insert(peer.status.id.clone(), peer);
        }

        // Forget the silent peers. After an inconclusive survey they may only be slow, so a few misses are allowed.
        let allowed_misses = if survey.is_conclusive {
            0
        } else {
            MAX_MISSED_SURVEYS
        };
        self.by_id
            .retain(|_, peer| peer.missed_surveys <= allowed_misses);

        self.update_has_seen_success();
    }

    fn update_has_seen_success(&mut self) {
        // If no remaining peer has had a success, `has_seen_success` keeps its value, so that it still describes the
        // peers that have left.
        let successful_peers = || self.by_id.values().filter(|peer| peer.has_succeeded());
        if successful_peers().next().is_some() {
            self.has_seen_success = successful_peers().any(|peer| !peer.keeps_failing());
        }
    }
}

/// Returns how long the result of a survey may be reused. The more the survey has cost, in replies or in time, the
/// longer that is.
fn survey_lifetime(replies: usize, during: &Range<Instant>) -> Duration {
    let replies = u32::try_from(replies).unwrap_or(u32::MAX);
    let took = during.end.saturating_duration_since(during.start);
    MIN_LIFETIME
        .max(LIFETIME_PER_PEER * replies)
        .max(took * LIFETIME_FACTOR)
}
