//! Connects the worker's state machine to its self-contained parts, such as `exit` and `health`. Collects the facts
//! that the parts need, and carries out what they decide.

use super::consumer::Phase;
use super::exit::{self, Situation};
use super::health::{self, Probe};
use super::long_tasks::Load;
use super::tasks::{IN_SLOT, STARTABLE, Stage};
use super::{ConsumeOn, Counts, Event, HoldCause, PeerSurvey, Worker, WorkerAction};
use std::time::Instant;

impl Worker {
    pub(super) fn situation(&self) -> Situation {
        let is_paused = self.is_paused();
        Situation {
            now: self.now,
            phase: self.phase(),
            is_idle: self.is_idle(),
            has_consumed: self.has_consumed(),
            is_stopping: self.is_stopping(),
            is_paused,
            follows_queue: if is_paused {
                self.is_held(HoldCause::Paused)
            } else {
                self.phase() == Phase::Consuming
                    || self.health.is_probing()
                    || self.readiness.may_count_without_consumer()
            },
            may_count: self.consumer.may_count(),
        }
    }

    pub(super) fn apply_exit_decisions(&mut self) {
        while let Some(decision) = self.exit.poll() {
            match decision {
                exit::Decision::Count(delay_queues) => self.count_queues(delay_queues),
                exit::Decision::CancelConsumer => self.cancel_consumer(),
                exit::Decision::Consume => self.consume(ConsumeOn::Same),
                exit::Decision::Watch(occupation) => self.act(WorkerAction::Watch(occupation)),
                exit::Decision::StopWatching => self.act(WorkerAction::StopWatching),
                exit::Decision::LongWait(text) => self.report(Event::LongWait(text)),
                exit::Decision::Stop(reason) => self.stop(reason),
            }
        }
    }

    pub(super) fn probe_state(&self) -> Probe {
        let Some(slot) = self.health.probe_slot() else {
            return Probe::None;
        };

        let mut running = self.tasks.iter(&[Stage::Returning, Stage::Running]);
        match running.find(|held| held.job.slot == Some(slot)) {
            Some(held) => Probe::RunningSince(held.since),
            None if self.tasks.occupies(slot) => Probe::Unstarted,
            None => Probe::None,
        }
    }

    pub(super) fn apply_health_decisions(&mut self) {
        while let Some(decision) = self.health.poll() {
            match decision {
                health::Decision::Survey => self.act(WorkerAction::CheckPeers),
                health::Decision::Report(event) => self.report(event),
                health::Decision::Switched => {
                    // The circuit breaker has opened or closed, so commands have been failing. Their run times say
                    // nothing about real work, and must not determine the prefetch count.
                    self.estimator.forget_run_times();
                    self.consumer.request_resize();
                    self.exit.restart_check();
                }
                health::Decision::ProbeDue => {
                    self.exit.reset_idle_timer(self.now);
                    self.exit.restart_check();
                }
                health::Decision::Fail(fault) => self.fail(fault),
            }
        }
    }

    pub(super) fn on_peers(&mut self, survey: PeerSurvey) {
        self.health.on_survey(survey, self.now);
        if !self.is_stopping() {
            self.health.decide_breaker(self.now);
            self.apply_health_decisions();
        }
    }

    /// Checks whether a long task is running, and stops prefetching if prefetched tasks would be delayed.
    pub(super) fn check_long_tasks(&mut self) {
        if !self.estimator.is_enabled() {
            return;
        }

        let must_count_consumers = self.long_tasks.update(self.long_task_load(), self.now);
        if must_count_consumers {
            self.count_work_queue();
        }

        if self.long_tasks.blocks_prefetch() || !self.allows_auto_prefetch() {
            self.estimator.reset_target();
        }
    }

    /// Whether the worker may prefetch as many tasks as its estimate suggests, provided that no long task runs.
    pub(super) fn allows_auto_prefetch(&self) -> bool {
        !self.estimator.is_ruled_out()
            && !self.tally.cannot_copy
            && !self.health.is_probing()
            && (self.settings.transfers || !self.budget.is_limited())
    }

    /// Collects the facts that the check for long tasks needs.
    fn long_task_load(&self) -> Load {
        let wants_to_prefetch = self.allows_auto_prefetch() && self.estimator.target() > 0;
        // Age alone is no reason to send the files of a task again.
        let oldest_ready = if self.settings.transfers {
            None
        } else {
            self.tasks.first(&[Stage::Ready])
        };

        Load {
            becomes_long: self.oldest_task_becomes_long_at(),
            is_prefetching: wants_to_prefetch || self.tasks.has(STARTABLE),
            oldest_prefetched: oldest_ready.map(|held| held.delivered_at),
            may_count: self.consumer.may_count(),
        }
    }

    /// Returns from when the oldest running task counts as long, or `None` if no task can count as long now.
    fn oldest_task_becomes_long_at(&self) -> Option<Instant> {
        if self.settings.transfers {
            return self.commands_become_long_at();
        }

        // No running task counts as long while the next task waits only for `--rate`. Handing the next task to another
        // worker would not help, because the same rate applies there.
        if self.awaits_turn() {
            return None;
        }

        let in_slots = self.tasks.iter(IN_SLOT);
        let starts = in_slots.map(|held| held.unstarted_since.unwrap_or(held.since));
        Some(starts.min()? + self.estimator.long_task_threshold())
    }

    fn count_work_queue(&mut self) {
        let no_delay_queues = Vec::new();
        self.count_queues(no_delay_queues);
    }

    fn count_queues(&mut self, delay_queues: Vec<String>) {
        self.consumer.set_counting(true);
        self.act(WorkerAction::Count(delay_queues));
    }

    pub(super) fn on_counts(&mut self, counts: Counts) {
        let own = self.own_consumers(counts.includes_cancelled);
        // Counts of zero are not trusted while this worker itself has a consumer, which the broker should have counted.
        // A quorum queue reports such false zeros while it has no leader.
        if own > 0 && counts.consumers == 0 && counts.ready == 0 {
            return self.on_counts_unknown();
        }

        let others = (counts.consumers as usize).saturating_sub(own);
        self.consumer.set_counting(false);

        // Tasks whose files have travelled stay while the other workers still find tasks in the queue.
        let are_others_supplied = self.settings.transfers && counts.ready > 0;
        let takers = if are_others_supplied { 0 } else { others };
        self.long_tasks.record_other_consumers(takers, self.now);

        self.exit.on_counts(counts, others, self.situation());
    }

    pub(super) fn on_counts_unknown(&mut self) {
        self.consumer.set_counting(false);
        self.long_tasks.repeat_count_later(self.now);
        self.exit.on_counts_unknown();
    }
}
