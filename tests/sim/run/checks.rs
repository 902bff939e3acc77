//! Checks for completion and progress.

use super::{PROGRESS_DEADLINE, Run};
use crate::actors::{Kind, Sender};
use crate::fault::{RESULTS, WORK};
use crate::scenario::ScheduleKind;
use wq_consumer::core::OnFailure;

impl Run {
    /// Checks that a full dead-letter queue does not block other tasks.
    pub(super) fn check_independence(&mut self) {
        if self.scenario.schedule_kind != ScheduleKind::DeadLettersRefused {
            return;
        }
        let retries = match self.scenario.workers[0].on_failure {
            OnFailure::Retry => u64::from(self.scenario.retries),
            _ => 0,
        };
        let undone = self.audit.undone(|kind| match kind {
            Kind::Succeeds => true,
            Kind::Flaky(times) => times <= retries,
            _ => false,
        });
        let long_ago = self.world.now.saturating_sub(PROGRESS_DEADLINE);
        let late = undone.into_iter();
        let late = late.filter(|key| self.audit.was_confirmed_by(*key, long_ago));
        let late: Vec<usize> = late.collect();
        if !late.is_empty() {
            let text = format!("dead letters that are refused hold up tasks {late:?}");
            self.audit.violation(text);
        }
    }

    /// Whether nothing is left to do.
    pub(super) fn is_quiet(&self) -> bool {
        let broker = &self.world.broker;
        !self.audit.is_running()
            && self.senders.iter().all(Sender::is_done)
            && broker.unsettled() == 0
            && broker
                .queue_names()
                .all(|name| is_kept(name) || broker.stored(name) == 0)
    }

    pub(super) fn close(&mut self) {
        if !self.is_quiet() {
            let broker = &self.world.broker;
            let mut left = vec![format!(
                "after {:?} and {} events {} deliveries are unsettled",
                self.world.now,
                self.events,
                broker.unsettled()
            )];
            let queues = broker.queue_names();
            left.extend(queues.map(|name| format!("{name} holds {}", broker.stored(name))));
            let senders = self.senders.iter().filter(|sender| !sender.is_done());
            left.extend(senders.map(|sender| format!("a sender: {}", sender.unfinished())));
            self.audit.violation(format!("stuck: {}", left.join("; ")));
        }
        let dead = self.world.broker.messages(&format!("{WORK}.dead"));
        let dropped = self.world.broker.take_dropped();
        let movable = self.scenario.smallest_limit();
        self.audit.close(&dead, &dropped, movable);
        let kind = self.scenario.schedule_kind;
        if matches!(kind, ScheduleKind::BadHost | ScheduleKind::BadInputs) {
            self.audit.check_only_bad_tasks_died(&dead);
        }
        if kind == ScheduleKind::BadInputs && !self.audit.has_breaker_opened() {
            self.audit.check_single_runs();
        }
        let results = self.world.broker.messages(RESULTS);
        self.audit.check_results(&self.scenario.kept(), &results);
        if self.scenario.is_fault_free() && self.audit.violations().is_empty() {
            self.audit.check_single_runs();
        }
    }
}

/// Whether `queue` has no consumer and keeps its messages until the run ends.
fn is_kept(queue: &str) -> bool {
    queue == format!("{WORK}.dead") || queue == RESULTS
}
