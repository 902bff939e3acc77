//! The circuit breaker: keeps a worker whose tasks all fail from dead-lettering the whole job.
//!
//! After several different tasks fail in a row, the worker asks the other workers (its peers) for their status. If one
//! is healthy, the fault is probably this host's, and the breaker opens. The worker then runs only single trial tasks
//! (probes) at growing intervals, until one succeeds or runs far longer than the failed tasks did.
//!
//! Workers cannot all back off in favour of each other: a worker with an open breaker does not count as healthy, and
//! each worker checks its peers again after every failed probe.

use super::Attempt;
use super::pace::Pace;
use super::thresholds::Streak;
use crate::core::{BreakerMode, Event};
use humantime::format_duration;
use std::time::{Duration, Instant};
use wq_base::counted;
use wq_base::terms::{A_TASK, TASK, WORKER};

/// While the circuit breaker is open, a trial task counts as a success once it has run this many times as long as the
/// slowest of the failed tasks.
const CONVINCING_FACTOR: u32 = 3;

/// The minimum time that a trial task of the circuit breaker must run to count as a success before it ends. It is this
/// long because a busy host can stretch even an instant failure to seconds.
const MIN_CONVINCING_RUN_TIME: Duration = Duration::from_secs(5);

/// How the other workers of the queue are doing, according to their replies to a status request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fleet {
    HasHealthyPeer,
    /// No other worker is healthy, and tasks have succeeded only on workers that have left.
    SuccessfulPeersLeft,
    /// No other worker is healthy, or there are no other workers.
    AllFail,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Closed,
    /// Too many tasks have just failed in a row. No task starts until the other workers have reported their health.
    Tripped,
    BackingOff {
        until: Instant,
    },
    /// The breaker is open, and the next task may start as a probe: a single task that tests whether this host works.
    AwaitingProbe {
        since: Instant,
    },
    Probing {
        slot: usize,
    },
    /// The probe (a single task that tests this host) failed, and the other workers have not reported their health yet.
    ProbeFailed,
}

/// What the checks of the other workers' health have found since a task last succeeded here.
#[derive(Debug, Default)]
struct Checks {
    is_any_done: bool,
    /// Whether the circuit breaker stays open only because the workers on which tasks succeeded have left.
    is_stranded: bool,
    /// When the worker first found that no other worker is healthy either.
    outage_since: Option<Instant>,
}

#[derive(Debug)]
pub(super) struct Breaker {
    mode: BreakerMode,
    state: State,
    streak: Streak,
    checks: Checks,
    pace: Pace,
    awaits_survey: bool,
    has_hinted: bool,
}

impl Breaker {
    pub(super) fn new(mode: BreakerMode) -> Self {
        Self {
            mode,
            state: State::Closed,
            streak: Streak::default(),
            checks: Checks::default(),
            pace: Pace::default(),
            awaits_survey: false,
            has_hinted: false,
        }
    }

    pub(super) fn is_open(&self) -> bool {
        !matches!(self.state, State::Closed | State::Tripped)
    }

    pub(super) fn blocks_starts(&self) -> bool {
        !matches!(self.state, State::Closed | State::AwaitingProbe { .. })
    }

    /// Returns the number of different tasks that have failed since the last success.
    pub(super) fn failed_tasks(&self) -> usize {
        self.streak.len()
    }

    pub(super) fn last_error(&self) -> &str {
        self.streak.last_error()
    }

    /// Whether the circuit breaker stays open although no other worker is healthy, because tasks have succeeded only on
    /// workers that have left. In this state failures use up retries, since the tasks may simply be bad.
    pub(super) fn is_stranded(&self) -> bool {
        self.checks.is_stranded
    }

    /// Returns when the worker stops waiting out an outage (`--circuit-breaker DUR`), so that failures use up retries
    /// again. Returns `None` if it is not waiting.
    pub(super) fn outage_ends_at(&self) -> Option<Instant> {
        let BreakerMode::Outage(limit) = self.mode else {
            return None;
        };
        let since = self.checks.outage_since.filter(|_| self.is_open())?;
        since.checked_add(limit)
    }

    pub(super) fn awaits_survey(&self) -> bool {
        self.awaits_survey
    }

    pub(super) fn probe_slot(&self) -> Option<usize> {
        match self.state {
            State::Probing { slot } => Some(slot),
            _ => None,
        }
    }

    /// Returns how long a probe (a single task that tests this host) must run to show that it is not failing like the
    /// tasks before it.
    pub(super) fn convincing_run_time(&self) -> Duration {
        MIN_CONVINCING_RUN_TIME.max(self.streak.longest_failure() * CONVINCING_FACTOR)
    }

    pub(super) fn next_probe(&self) -> Option<Instant> {
        match self.state {
            State::BackingOff { until } => Some(until),
            _ => None,
        }
    }

    pub(super) fn awaits_probe_since(&self) -> Option<Instant> {
        match self.state {
            State::AwaitingProbe { since } => Some(since),
            _ => None,
        }
    }

    /// Allows the next probe (a single task that tests this host) to start if it is due, and returns whether it was
    /// due. Must not be called while a probe runs.
    pub(super) fn allow_probe_if_due(&mut self, now: Instant) -> bool {
        let is_due = match self.state {
            State::BackingOff { until } => until <= now,
            // The previous trial task was cancelled or failed through its own fault, so it did not show whether this
            // host works. The next trial task is therefore due at once.
            State::Probing { .. } => true,
            _ => false,
        };

        if is_due {
            self.state = State::AwaitingProbe { since: now };
        }
        is_due
    }

    /// Records that a task starts in `slot`. Returns whether the task is a probe, which tests this host while the
    /// breaker is open.
    pub(super) fn on_start(&mut self, slot: usize) -> bool {
        let is_probe = self.awaits_probe_since().is_some();
        if is_probe {
            self.state = State::Probing { slot };
        }
        is_probe
    }

    /// Excludes the pause that began at `paused_at` from the measured duration of the current outage.
    pub(super) fn on_resume(&mut self, paused_at: Instant, now: Instant) {
        if let Some(since) = &mut self.checks.outage_since {
            *since += now.saturating_duration_since(paused_at.max(*since));
        }
    }

    /// Handles the news that another worker has recovered. If this worker is backing off because all workers were
    /// failing, its next trial task becomes due at once.
    pub(super) fn on_peer_recovered(&mut self, now: Instant) {
        if let (State::BackingOff { until }, Some(_)) = (&mut self.state, self.checks.outage_since)
        {
            *until = now.min(*until);
        }
    }

    pub(super) fn on_success(&mut self) -> Option<Event> {
        self.reset(&format!("{A_TASK} succeeded"))
    }

    pub(super) fn on_long_probe(&mut self) -> Option<Event> {
        self.reset(&format!(
            "{A_TASK} has run much longer than those that failed"
        ))
    }

    fn reset(&mut self, reason: &str) -> Option<Event> {
        self.streak.record_success();
        self.checks = Checks::default();
        self.awaits_survey = false;
        self.close(reason)
    }

    /// Records a failed attempt. After too many failures in a row, or a failed trial task, the breaker then waits for a
    /// survey (a status request to the other workers).
    pub(super) fn on_failure(&mut self, failure: &Attempt, has_fresh_survey: bool) {
        self.streak
            .record_failure(failure.task, failure.outcome, failure.elapsed);

        let is_over_threshold = self.streak.is_suspicious(failure.still_running);
        match self.state {
            State::Probing { slot } if failure.slot == Some(slot) => {
                self.state = State::ProbeFailed;
            }
            State::Closed if is_over_threshold && self.mode != BreakerMode::Off => {
                if !self.checks.is_any_done {
                    self.state = State::Tripped;
                } else if has_fresh_survey {
                    return;
                }
            }
            _ => return,
        }

        self.awaits_survey = true;
    }

    /// Returns a hint to use `--circuit-breaker` after a long series of failures that did not open the breaker. The
    /// hint is returned only once.
    pub(super) fn take_hint(&mut self) -> Option<Event> {
        let applies =
            self.mode == BreakerMode::Peers && self.state == State::Closed && self.streak.is_long();
        if !applies || self.has_hinted {
            return None;
        }

        self.has_hinted = true;
        Some(Event::Note(format!(
            "{} {TASK}s failed in a row; to wait out an outage instead of using up retries, add \
             --circuit-breaker 10m",
            self.failed_tasks()
        )))
    }

    /// Opens or closes the breaker according to the health of the other workers (`fleet`), if it has been waiting for
    /// that information. `probing_peers` is the number of other workers whose breakers are open.
    pub(super) fn on_survey(
        &mut self,
        fleet: Fleet,
        probing_peers: usize,
        now: Instant,
    ) -> Option<Event> {
        let was_awaited = std::mem::take(&mut self.awaits_survey);
        if !was_awaited {
            return None;
        }
        self.checks.is_any_done = true;
        self.checks.is_stranded = false;

        // Tasks succeed elsewhere, so this host is to blame.
        if fleet == Fleet::HasHealthyPeer {
            let next_trial_at = now + self.pace.next_gap_beside_healthy_peer();
            return self.open(
                next_trial_at,
                &format!(" here, but not on another {WORKER}"),
            );
        }

        self.decide_without_healthy_peer(fleet, probing_peers, now)
    }

    /// Opens the breaker if an outage or this host may explain the failures although no other worker is healthy.
    /// Otherwise closes the breaker. Returns an event only if the breaker was not in that state before.
    fn decide_without_healthy_peer(
        &mut self,
        fleet: Fleet,
        probing_peers: usize,
        now: Instant,
    ) -> Option<Event> {
        let trial_gap = self.pace.next_gap_shared_by(probing_peers + 1);

        // A suspected outage is waited out until the time limit of `--circuit-breaker` is used up.
        let outage_limit = self.limit_of_suspected_outage();
        if let Some(limit) = outage_limit {
            let outage_duration = self.track_outage(now);
            if outage_duration < limit {
                let time_left = limit.saturating_sub(outage_duration);
                return self.open_for_outage(now + trial_gap.min(time_left), limit);
            }
        }

        // Tasks did succeed on workers that have left, so this host may still be to blame.
        if fleet == Fleet::SuccessfulPeersLeft {
            return self.open_as_stranded(now + trial_gap);
        }

        // Nothing but the tasks themselves explains the failures, so the breaker closes.
        let reason = match outage_limit.map(format_duration) {
            Some(limit) => format!("{TASK}s still fail after {limit} (--circuit-breaker)"),
            None => format!("no other {WORKER} is healthy"),
        };
        self.close(&reason)
    }

    /// Returns the time limit of `--circuit-breaker`, if there is a limit and the failures suggest an outage.
    fn limit_of_suspected_outage(&self) -> Option<Duration> {
        match self.mode {
            BreakerMode::Outage(limit) if self.streak.suggests_outage() => Some(limit),
            _ => None,
        }
    }

    /// Records that an outage is suspected at `now`, and returns for how long it has been suspected.
    fn track_outage(&mut self, now: Instant) -> Duration {
        let since = *self.checks.outage_since.get_or_insert(now);
        now.saturating_duration_since(since)
    }

    /// Opens the breaker to wait out a suspected outage. `limit` is the time limit of `--circuit-breaker`.
    fn open_for_outage(&mut self, until: Instant, limit: Duration) -> Option<Event> {
        let limit = format_duration(limit);
        let circumstances = format!(", which may be an outage (--circuit-breaker {limit})");
        self.open(until, &circumstances)
    }

    /// Opens the breaker, and records that the workers on which tasks succeeded have left.
    fn open_as_stranded(&mut self, until: Instant) -> Option<Event> {
        self.checks.is_stranded = true;
        let circumstances =
            format!(" here, and the {WORKER}s on which {TASK}s succeeded have left");
        self.open(until, &circumstances)
    }

    fn open(&mut self, until: Instant, circumstances: &str) -> Option<Event> {
        let was_open = self.is_open();
        self.state = State::BackingOff { until };
        if was_open {
            return None;
        }

        Some(Event::CircuitOpened {
            reason: format!(
                "{} failed in a row{circumstances}",
                counted(self.failed_tasks() as u64, TASK.as_str())
            ),
            error: self.streak.last_error().to_owned(),
        })
    }

    fn close(&mut self, reason: &str) -> Option<Event> {
        let was_open = self.is_open();
        self.state = State::Closed;
        self.pace = Pace::default();
        if !was_open {
            return None;
        }

        Some(Event::CircuitClosed {
            reason: reason.to_owned(),
        })
    }
}
