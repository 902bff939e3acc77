//! Connects the breaker to the worker: passes it results, surveys and time, and applies its state.

use super::{Failure, Fleet};
use crate::base::{Fault, Kind};
use crate::worker::core::tasks::{Held, IN_SLOT, Stage};
use crate::worker::core::{BreakerMode, Event, ExitStatus, Outcome, Worker};
use std::time::Instant;

impl Worker {
    /// Whether a failure of this task, which may be the host's fault, uses no retry.
    pub(in crate::worker::core) fn is_failure_free(&self, held: &Held) -> bool {
        // A task that gets no retry may not be safe to repeat.
        let may_repeat = self.settings.policy.repeats_tasks()
            || matches!(self.settings.breaker, BreakerMode::Outage(_));
        let would_wait_for_ever = self.breaker.is_stranded() && self.is_awaited(&held.job.task);
        (self.breaker.is_open() || held.is_probe)
            && may_repeat
            && !would_wait_for_ever
            // A free retry needs a copy: a quorum queue discards a task that is requeued too often.
            && !self.tally.cannot_copy
    }

    /// Records the result of an attempt that has just finished.
    pub(in crate::worker::core) fn update_breaker(&mut self, held: &Held, outcome: &Outcome) {
        if outcome.status == ExitStatus::Exit(0) {
            let event = self.breaker.on_success();
            self.report_breaker(event);
        } else if !self.settings.policy.blames_task(&outcome.status) {
            let failure = Failure {
                task: &held.job.task,
                outcome,
                slot: held.job.slot,
                elapsed: self.now.saturating_duration_since(held.since),
                still_running: self.running(),
            };
            let is_fresh = self.peers.is_fresh(self.now);
            self.breaker.on_failure(&failure, is_fresh);
            // The peers that succeed may have left by the time of the last attempt.
            let seeks_success = self.places_last_attempts()
                && self.tally.done == 0
                && !self.peers.has_seen_success();
            if self.breaker.awaits_survey() || (seeks_success && !is_fresh) {
                self.survey_peers();
            }
            let hint = self.breaker.take_hint();
            self.report_breaker(hint);
        }
    }

    /// Opens or closes the breaker after a survey.
    pub(in crate::worker::core) fn decide_breaker(&mut self) {
        let fleet = if self.peers.any_healthy() {
            Fleet::HasHealthyPeer
        } else if self.is_left_behind() {
            Fleet::SuccessfulPeersLeft
        } else {
            Fleet::AllFail
        };
        let event = self.breaker.on_survey(fleet, self.now);
        self.report_breaker(event);
        let exit = &self.settings.exit;
        if self.breaker.is_stranded() && (exit.exit_when_empty || exit.until_done.is_some()) {
            let text = format!(
                "no task has succeeded on this host, and the workers on which tasks did have left; \
                 the remaining tasks stay in the queue; last error: {}",
                self.breaker.last_error()
            );
            self.fail(Fault::new(Kind::NotAccepted, text));
        }
    }

    /// Opens the breaker of a worker that is left behind, although too few tasks have failed.
    pub(in crate::worker::core) fn open_breaker(&mut self) {
        let event = self.breaker.open_left_behind(self.now);
        self.report_breaker(event);
    }

    /// Lets the next probe start if it is due, or closes the breaker if the running one is old.
    pub(in crate::worker::core) fn step_breaker(&mut self) {
        if !self.breaker.is_open() {
            return;
        }
        if self.probe_passes_at().is_some_and(|at| at <= self.now) {
            let event = self.breaker.on_long_probe();
            self.report_breaker(event);
        } else if self.probe(IN_SLOT).is_none() && self.breaker.allow_probe_if_due(self.now) {
            self.idle.reset_timer(self.now);
            self.idle.restart_check();
        }
    }

    /// When [`Self::step_breaker`] has something to do.
    pub(in crate::worker::core) fn breaker_deadline(&self) -> Option<Instant> {
        self.breaker.next_probe().or(self.probe_passes_at())
    }

    fn probe(&self, stages: &'static [Stage]) -> Option<&Held> {
        let slot = self.breaker.probe_slot()?;
        let mut tasks = self.tasks.iter(stages);
        tasks.find(|held| held.job.slot == Some(slot))
    }

    fn probe_passes_at(&self) -> Option<Instant> {
        let probe = self.probe(&[Stage::Running])?;
        Some(probe.since + self.breaker.convincing_run_time())
    }

    /// Reports an event of the breaker, and adapts the consumer to its new state.
    fn report_breaker(&mut self, event: Option<Event>) {
        let Some(event) = event else {
            return;
        };
        if matches!(
            event,
            Event::CircuitOpened { .. } | Event::CircuitClosed { .. }
        ) {
            // Run times of failing commands say nothing about real work.
            self.estimator.forget_run_times();
            self.consumer.request_resize();
            self.idle.restart_check();
        }
        self.report(event);
    }
}
