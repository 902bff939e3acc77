//! Decides which request to send next in order to find out whether a job is finished, and what follows from the reply.
//!
//! [`Completion`] is a state machine without I/O or clock:
//!
//! ```text
//! loop {
//!     match core.next_step(now) {
//!         Step::Ask(question) => core.handle(during, ask(question)),
//!         Step::End(verdict) => return verdict,
//!         step => execute(step),
//!     }
//! }
//! ```
//!
//! A job may wait hours for one task, so each round of checks stops at the first of these stages that finds a task.
//! The first two stages avoid asking for queues that are likely to be missing.
//!
//! 1. *Count* the queues that are known to exist.
//! 2. *Survey* the workers: ask each for its status. If there are many, the *watcher* (the worker that is elected to
//!    observe the job for `--until-done`) first asks only the workers that have tasks.
//! 3. *Search*: survey again, and look for further delay queues and for senders that are still sending.
//! 4. If there are delay queues, *recount* them towards the end of the *settle time*, for which no task must be seen.
//! 5. After the settle time, search again to *confirm* the end.
//!
//! A job is often finished when an observer starts, or when the workers that a watcher knew to be busy become idle.
//! In those cases, the next survey is replaced by a search.
//!
//! `settling` decides from the snapshots whether the job is finished, and `outages` tells it whether a broker restart
//! may be hiding tasks. `visibility` gives up if the end of the job cannot be detected, and `warnings` explains why the
//! job is not finished. `pace` has the intervals between the checks.

mod interface;
mod outages;
mod pace;
mod settling;
mod visibility;
mod warnings;

pub use interface::{ActiveSenders, Answer, Question, Role, Step};
pub use outages::Outages;
pub use pace::{SMALL_FLEET, WATCH_INTERVAL};
pub use settling::OnUnknown;

use crate::observe::{Disruption, Observation, Plan, REPLY_TIMEOUT, Scope, Snapshot, Workers};
use crate::requests::WorkerRequest;
use pace::{
    BACKLOG_SURVEY_INTERVAL, BUSY_REPLY_TIME_PER_WORKER, BUSY_REPLY_TIMEOUT, HOLD_NOTICE_INTERVAL,
    Latest, RECOUNT_LEAD, is_due, poll_interval,
};
use settling::{Depth, JobState, Settling};
use std::collections::VecDeque;
use std::mem::take;
use std::ops::Range;
use std::time::{Duration, Instant};
use visibility::Visibility;
use warnings::Warnings;
use wq_base::{Fault, Kind};
use wq_queue::queues::QueueName;

/// The purpose of the pending request to the broker or the workers, which decides how its answer is handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Count,
    /// The watcher (the worker elected to detect the end of the job) tells the other workers that it is active, and
    /// expects no reply.
    Announce,
    AskBusy,
    Look(Depth),
    /// An extra count of the queues, shortly before the final check that the job is finished. That check is due at the
    /// given time.
    Recount(Instant),
}

pub struct Completion {
    role: Role,
    queue: QueueName,
    settling: Settling,
    outages: Outages,
    visibility: Visibility,
    warnings: Warnings,
    stage: Stage,
    started: Instant,
    round_started: Instant,
    latest: Latest,
    /// The number of workers that should reply to status requests, as last counted by the broker.
    workers: u16,
    /// Whether the worker that runs this state machine has tasks or is disconnected. Always false for `worker wait`.
    is_worker_busy: bool,
    /// Whether the job is likely to be finished, so that the next status request to the workers should be combined with
    /// a full search for tasks. It is set at the start and whenever a worker is seen to be busy, and that request
    /// clears it.
    expects_end: bool,
    /// Whether the latest count of the queues found no waiting or delayed task.
    was_queue_empty: bool,
    /// The marker that the latest count found in the list of delay queues. A marker is a non-persistent message with a
    /// random number, so it disappears if the broker restarts.
    marker: Option<u64>,
    /// Whether a marker (a non-persistent message that reveals a broker restart by vanishing) has been published since
    /// the connection was last lost.
    has_published_marker: bool,
    /// Whether to skip the sleep before the next check, so that all workers learn of a new marker before any outage. A
    /// marker is a non-persistent message: if it survives an outage, the broker has not restarted.
    spreads_marker: bool,
    steps: VecDeque<Step>,
}

impl Completion {
    pub fn new(role: Role, queue: QueueName, now: Instant) -> Self {
        Self {
            settling: Settling::new(role.on_unknown()),
            // For `worker wait`, start as if the queue had been seen empty, which skips the first count of the queues.
            // That count is needless, because `worker wait` always begins with a status request that includes the
            // counts.
            was_queue_empty: matches!(role, Role::Wait(_)),
            role,
            queue,
            outages: Outages::new(now),
            visibility: Visibility::default(),
            warnings: Warnings::default(),
            stage: Stage::Count,
            started: now,
            round_started: now,
            latest: Latest::default(),
            workers: 0,
            is_worker_busy: false,
            expects_end: true,
            marker: None,
            has_published_marker: false,
            spreads_marker: false,
            steps: VecDeque::new(),
        }
    }

    /// Removes and returns the next step to execute. If no step is queued, first starts a new round of checks.
    pub fn next_step(&mut self, now: Instant) -> Step {
        loop {
            match self.steps.pop_front() {
                Some(step) => return step,
                None => self.start_round(now),
            }
        }
    }

    /// Records whether the worker that runs this state machine is busy. While it is, the job cannot be finished, so no
    /// worker is asked for its status. The queues are still counted, because after a broker restart the last count
    /// shows which delay queues were empty and so cannot be hiding tasks.
    pub fn set_worker_busy(&mut self, is_busy: bool) {
        self.is_worker_busy = is_busy;
        self.expects_end |= is_busy;
    }

    /// Applies the `answer` to the last `Step::Ask`, and queues the next steps. `during` is the time from asking to
    /// receiving the answer, and `disruption` is what happened to the connection meanwhile.
    pub fn handle(
        &mut self,
        during: Range<Instant>,
        disruption: Disruption,
        answer: Result<Answer, Fault>,
    ) {
        let now = during.end;
        if disruption.was_lost {
            self.outages.on_lost(during.start);
            self.settling.on_connection_lost();
            self.marker = None;
            self.has_published_marker = false;
        }
        if disruption.was_unreachable || answer.as_ref().is_err_and(Fault::is_outage) {
            self.outages.on_unreachable();
        }

        let result = match answer {
            Ok(Answer::Busy(workers)) => {
                self.outages.on_replies(&during, &workers);
                let is_any_busy = !workers.is_empty();
                self.on_announced(is_any_busy);
                Ok(())
            }
            Ok(Answer::Snapshot(snapshot)) => self.on_snapshot(&during, snapshot),
            Err(fault) => self.on_fault(fault, now),
        };
        if let Err(fault) = result {
            self.steps.push_back(Step::End(Err(fault)));
        }
    }

    fn start_round(&mut self, now: Instant) {
        self.round_started = now;
        if self.settling.is_confirmation_due(now) && !self.is_worker_busy {
            self.ask_for_status(Depth::Search);
        } else if is_due(self.latest.announcement, WATCH_INTERVAL, now) {
            self.announce(Stage::Announce);
        } else {
            self.count();
        }
    }

    /// Counts the tasks in the known queues. If a survey (a status request to all workers) would follow anyway, starts
    /// the survey instead, since its result includes the counts.
    fn count(&mut self) {
        if self.was_queue_empty && !self.is_worker_busy && !self.asks_busy_first() {
            return self.ask_for_status(Depth::Survey);
        }
        self.count_known_queues(Stage::Count);
    }

    fn count_known_queues(&mut self, stage: Stage) {
        let plan = Plan {
            workers: Workers::Omitted,
            scope: Scope::Known,
            reads_senders: false,
        };
        self.ask(stage, Question::Observe(plan));
    }

    fn asks_busy_first(&self) -> bool {
        let is_watcher = matches!(self.role, Role::Watcher { .. });
        is_watcher && self.workers > SMALL_FLEET && self.settling.is_unfinished()
    }

    fn announce(&mut self, stage: Stage) {
        let Role::Watcher { id: watcher, .. } = self.role else {
            return self.count();
        };
        self.latest.announcement = Some(self.round_started);

        let workers = self.workers;
        let timeout = BUSY_REPLY_TIMEOUT + BUSY_REPLY_TIME_PER_WORKER * workers.into();
        let question = Question::Announce {
            watcher,
            workers,
            marker: self.marker,
            timeout: if stage == Stage::AskBusy {
                Some(timeout)
            } else {
                None
            },
        };
        self.ask(stage, question);
    }

    fn ask_for_status(&mut self, depth: Depth) {
        let is_likely_finished = take(&mut self.expects_end) && !self.settling.awaits_senders();
        let depth = if is_likely_finished {
            Depth::Search
        } else {
            depth
        };

        let scope = match depth {
            Depth::Survey => Scope::Known,
            Depth::Search => Scope::Guessed,
        };
        let plan = Plan {
            workers: Workers::Surveyed(REPLY_TIMEOUT),
            scope,
            reads_senders: self.role.on_unknown() == OnUnknown::KeepWaiting
                && (scope > Scope::Known || self.settling.awaits_senders()),
        };
        self.ask(Stage::Look(depth), Question::Observe(plan));
    }

    fn ask(&mut self, stage: Stage, question: Question) {
        self.stage = stage;
        self.steps.push_back(Step::Ask(question));
    }

    fn on_announced(&mut self, is_any_busy: bool) {
        match self.stage {
            Stage::AskBusy if is_any_busy => {
                self.expects_end = true;
                self.end_unfinished_round();
            }
            Stage::AskBusy => self.ask_for_status(Depth::Survey),
            _ => self.count(),
        }
    }

    /// Records the queue counts in `seen`, and queues the steps that follow the current stage of the check. Fails if
    /// the snapshot shows that the end of the job cannot be detected.
    fn on_snapshot(&mut self, during: &Range<Instant>, seen: Box<Snapshot>) -> Result<(), Fault> {
        self.outages.on_counts(during, &seen);
        self.settling.on_answer(during.end);
        if let Some(workers) = seen.roster {
            self.workers = workers.try_into().unwrap_or(u16::MAX);
        }
        self.track_marker(&seen);
        self.was_queue_empty = seen.work.ready == 0 && seen.delays.tasks() == 0;

        match self.stage {
            // Only this stage has the workers' replies, which are needed to decide whether the job is finished.
            Stage::Look(depth) => return self.judge(during, depth, seen),
            Stage::Recount(final_check_at) => self.on_recount(&seen, final_check_at, during.end),
            Stage::Count | Stage::Announce | Stage::AskBusy => {
                self.ask_workers_or_end_round(during.end);
            }
        }
        Ok(())
    }

    /// Sleeps until the final check if the recount in `seen` shows that all queues are still empty. Otherwise the job
    /// counts as unfinished again.
    fn on_recount(&mut self, seen: &Snapshot, final_check_at: Instant, now: Instant) {
        let is_still_empty = self.was_queue_empty && !seen.observation().has_unknown_count;
        if is_still_empty {
            self.steps.push_back(Step::Sleep {
                until: final_check_at,
            });
        } else {
            self.settling.record_tasks();
            self.ask_workers_or_end_round(now);
        }
    }

    /// Queues the step that follows a count of the queues without the workers' replies.
    fn ask_workers_or_end_round(&mut self, now: Instant) {
        match self.role {
            Role::Wait(_) if is_due(self.latest.survey, BACKLOG_SURVEY_INTERVAL, now) => {
                self.ask_for_status(Depth::Survey);
            }
            _ if !self.was_queue_empty || self.is_worker_busy => self.end_unfinished_round(),
            _ if self.asks_busy_first() => self.announce(Stage::AskBusy),
            _ => self.ask_for_status(Depth::Survey),
        }
    }

    /// Remembers the marker that `seen` shows, or has one written. A new marker must reach the workers soon.
    fn track_marker(&mut self, seen: &Snapshot) {
        let marker = seen.delays.markers.first().copied();
        if marker.is_some() && marker != self.marker {
            self.latest.announcement = None;
            self.spreads_marker = true;
        }
        self.marker = marker;

        let lacks_marker = marker.is_none() && seen.delays.index_fault.is_none();
        if seen.delays.has_index && lacks_marker && !self.has_published_marker {
            self.has_published_marker = true;
            self.steps.push_back(Step::Mark);
            self.spreads_marker = true;
        }
    }

    /// Ends a round of checks that has found unfinished tasks without having to ask all workers for their status.
    fn end_unfinished_round(&mut self) {
        self.settling.record_tasks();
        self.visibility.on_tasks();
        self.end_round(None);
    }

    /// Decides from `seen`, a snapshot with the workers' replies, whether the job is finished, and queues the next
    /// steps. Fails if the snapshot shows that the end of the job cannot be detected.
    fn judge(
        &mut self,
        during: &Range<Instant>,
        depth: Depth,
        mut seen: Box<Snapshot>,
    ) -> Result<(), Fault> {
        let now = during.end;
        self.latest.survey = Some(now);
        self.outages.on_replies(during, &seen.workers);
        self.visibility.on_snapshot(&self.role, &seen, now)?;

        let held_until = self.outages.held_until(&seen.delays, during.start);
        let observation = Observation {
            held_until,
            reconnected_at: self.role.reconnected_at(&seen, now),
            ..seen.observation()
        };
        let state = self.settling.handle(during, depth, &observation);

        // Just after a reconnect, do not yet report that a restarted broker may be holding back delayed tasks. Other
        // workers may still be reconnecting, and their replies may show that no task is held back.
        seen.may_hold_delays = held_until.is_some() && !self.settling.is_recovering(now);
        self.steps
            .extend(self.warnings.update(&self.queue, &seen, &self.role));

        match state {
            JobState::Unfinished => self.end_round(None),
            JobState::NeedsSearch => self.ask_for_status(Depth::Search),
            JobState::Settling { until } => self.await_final_check(&seen, now, until),
            JobState::Finished => self.report_finished(seen),
        }
        Ok(())
    }

    /// Queues the next steps for a job that seems finished, but whose final check is not due before `until`.
    fn await_final_check(&mut self, seen: &Snapshot, now: Instant, until: Instant) {
        let has_delay_queues = !seen.delays.found.is_empty();
        let is_final_check_near = until <= now + WATCH_INTERVAL;
        if has_delay_queues && is_final_check_near {
            // Count the queues once more shortly before the final check.
            let recount_at = until.checked_sub(RECOUNT_LEAD).unwrap_or(until);
            self.steps.push_back(Step::Sleep { until: recount_at });
            self.count_known_queues(Stage::Recount(until));
        } else {
            self.renew_hold_notice(seen, now);
            self.end_round(Some((now, until)));
        }
    }

    /// Ends with the last snapshot, `seen`. A worker that watches for the end of the job first notifies the others.
    fn report_finished(&mut self, seen: Box<Snapshot>) {
        if let Role::Watcher { id: watcher, .. } = self.role {
            let dead = seen.dead.exact();
            let verdict = WorkerRequest::Finished { watcher, dead };
            self.steps.push_back(Step::Notify(verdict));
        }
        self.steps.push_back(Step::End(Ok(seen)));
    }

    /// Queues a notice in the delay index that this process is waiting for delayed tasks that a restarted broker may
    /// hold back. Does nothing if the process is not waiting for such tasks, or if the last notice is recent.
    fn renew_hold_notice(&mut self, seen: &Snapshot, now: Instant) {
        let waits_for_held_tasks =
            seen.hides_held_delays() && self.role.on_unknown() == OnUnknown::KeepWaiting;
        if waits_for_held_tasks && is_due(self.latest.hold_notice, HOLD_NOTICE_INTERVAL, now) {
            self.latest.hold_notice = Some(now);
            let lifetime = 2 * HOLD_NOTICE_INTERVAL;
            self.steps.push_back(Step::NoteHold(lifetime));
        }
    }

    /// Handles a failed request to the broker. For `worker wait`, returns the fault, because the request has already
    /// been retried for `--retry-for`. For `--until-done`, schedules another check, unless waiting cannot fix the
    /// fault.
    fn on_fault(&mut self, fault: Fault, now: Instant) -> Result<(), Fault> {
        match self.role {
            Role::Wait(_) => return Err(fault),
            // Ignore the fault while this worker is busy: its running tasks do not depend on watching for the end of
            // the job.
            Role::Watcher { .. } if self.is_worker_busy => {}
            // Ignore the fault if the broker has rejected this worker's announcement that it is watching the job. The
            // broker rejects (nacks) a message to all workers whenever one of them is on a cluster node that is down.
            Role::Watcher { .. }
                if self.stage == Stage::Announce
                    && fault.kind == Kind::NotAccepted
                    && !fault.is_limit() => {}
            Role::Watcher { .. } => self.visibility.on_fault(fault, now)?,
        }

        if self.stage == Stage::Announce {
            self.count();
        } else {
            self.settling.record_tasks();
            self.round_started = now;
            self.end_round(None);
        }
        Ok(())
    }

    /// Schedules the sleep until the next check of the job. `settling` is `Some((now, until))` if the job looks
    /// finished and a final check at `until` must confirm that. If `until` is near, the sleep lasts until then instead
    /// of for the usual interval.
    fn end_round(&mut self, settling: Option<(Instant, Instant)>) {
        let spreads_marker = take(&mut self.spreads_marker);
        let interval = match self.role {
            Role::Watcher { .. } if spreads_marker => Duration::ZERO,
            Role::Watcher { .. } if self.workers > SMALL_FLEET => WATCH_INTERVAL,
            _ => poll_interval(self.round_started - self.started),
        };

        let until = match settling {
            Some((now, until)) if until <= now + WATCH_INTERVAL => until,
            _ => self.round_started + interval,
        };
        self.steps.push_back(Step::Sleep { until });
    }
}

#[cfg(test)]
mod tests;
