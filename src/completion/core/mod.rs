//! Decides what to ask next, how long to wait for the reply, and what follows from it.
//!
//! [`Completion`] is a state machine without I/O or clock:
//!
//! ```text
//! loop {
//!     match core.next_step() {
//!         Step::Ask(question) => core.handle(during, ask(question)),
//!         Step::End(verdict) => return verdict,
//!         step => execute(step),
//!     }
//! }
//! ```
//!
//! A job may wait for one task for hours. So each round starts with cheap questions, and all workers
//! are asked for their status only once no task is known to be left. `settling` judges those
//! snapshots, and `warnings` explains why the job is not finished.

mod interface;
mod settling;
mod warnings;

pub use interface::{Answer, Question, Role, Step};
pub use settling::{Observation, OnUnknown};

use super::observe::{REPLY_TIMEOUT, Snapshot};
use crate::base::{Fault, Kind};
use crate::control::{Request, WorkerStatus};
use crate::queues::QueueName;
use settling::{JobState, Settling};
use std::collections::VecDeque;
use std::ops::Range;
use std::time::{Duration, Instant};
use warnings::Warnings;

/// How often the watcher of `--until-done` announces itself while the job is unfinished.
pub const WATCH_INTERVAL: Duration = Duration::from_secs(2);

/// How often `worker wait` asks.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// While tasks are ready, snapshots serve only for warnings and are taken this rarely. Each one
/// queries all workers, and leaves a line in the broker's log for every missing auxiliary queue.
const BACKLOG_SNAPSHOT_INTERVAL: Duration = Duration::from_secs(15);

/// How long a worker with tasks may take to reply to an announcement. It may have to connect first.
const BUSY_REPLY_TIMEOUT: Duration = Duration::from_millis(400);

/// Added to that per worker, since the announcement goes to all. A reply that is missed costs a survey.
const BUSY_REPLY_TIME_PER_WORKER: Duration = Duration::from_millis(5);

/// How long a broker limit may prevent a verdict. The worker itself may be what fills the limit.
const LIMIT_TIMEOUT: Duration = Duration::from_secs(60);

pub struct Completion {
    role: Role,
    queue: QueueName,
    settling: Settling,
    warnings: Warnings,
    /// When the current round began.
    round_started: Instant,
    /// How often the connection was lost.
    reconnects: u64,
    /// Since when a broker limit has prevented a verdict.
    limited_since: Option<Instant>,
    /// The next snapshot may decide, so it must search as thoroughly as possible.
    guesses_delays: bool,
    steps: VecDeque<Step>,
}

impl Completion {
    pub fn new(role: Role, queue: QueueName, now: Instant) -> Self {
        let (on_unknown, reconnects) = match role {
            Role::Wait(on_unknown) => (on_unknown, 0),
            Role::Watcher { reconnects, .. } => (OnUnknown::KeepWaiting, reconnects),
        };
        Self {
            role,
            queue,
            settling: Settling::new(on_unknown),
            warnings: Warnings::default(),
            round_started: now,
            reconnects,
            limited_since: None,
            guesses_delays: false,
            steps: VecDeque::new(),
        }
    }

    /// Removes the next step. When a round is over, that is the first question of the next.
    pub fn next_step(&mut self) -> Step {
        self.steps.pop_front().unwrap_or_else(|| {
            Step::Ask(match self.role {
                Role::Wait(_) => self.everything(),
                Role::Watcher { .. } => Question::Roster,
            })
        })
    }

    /// Records that the driver has replaced a lost connection.
    pub fn on_reconnect(&mut self) {
        self.reconnects += 1;
    }

    /// Records that the driver has just reconnected after an outage.
    pub fn on_outage(&mut self, now: Instant) {
        self.settling.record_outage(now);
    }

    /// Whether the broker may be holding back the tasks of any delay queue.
    pub fn may_hold_delays(&self, now: Instant) -> bool {
        self.settling.may_hold_delays(now)
    }

    /// Applies the answer to the last question, which took the time `during`.
    pub fn handle(&mut self, during: Range<Instant>, answer: Result<Answer, Fault>) {
        let now = during.end;
        let applied = answer.and_then(|answer| {
            match answer {
                Answer::Roster(workers) => self.announce(workers, during.start),
                Answer::Busy(workers) => self.on_busy(&workers, now),
                Answer::HasTasks(has_tasks) => self.on_count(has_tasks, now),
                Answer::Everything(snapshot) => return self.on_snapshot(during, snapshot),
            }
            Ok(())
        });
        if let Err(fault) = applied.or_else(|fault| self.on_fault(fault, now)) {
            self.steps.push_back(Step::End(Err(fault)));
        }
    }

    fn everything(&mut self) -> Question {
        Question::Everything {
            timeout: REPLY_TIMEOUT,
            guess_delays: std::mem::take(&mut self.guesses_delays),
            with_pause: matches!(self.role, Role::Wait(_)),
        }
    }

    fn announce(&mut self, workers: u32, round_started: Instant) {
        let Role::Watcher { id, .. } = self.role else {
            return;
        };
        self.round_started = round_started;
        // While the queue settles, a survey follows in any case.
        let timeout = if self.settling.is_settling() {
            Duration::ZERO
        } else {
            BUSY_REPLY_TIMEOUT + BUSY_REPLY_TIME_PER_WORKER * workers
        };
        self.steps.push_back(Step::Ask(Question::Announce {
            watcher: id,
            workers: workers.try_into().unwrap_or(u16::MAX),
            timeout,
        }));
    }

    fn on_busy(&mut self, workers: &[WorkerStatus], now: Instant) {
        for worker in workers {
            self.settling.record_outage_of(worker, now);
        }
        if workers.is_empty() {
            self.steps.push_back(Step::Ask(Question::Queued));
        } else {
            self.on_count(true, now);
        }
    }

    fn on_count(&mut self, has_tasks: bool, now: Instant) {
        match self.role {
            Role::Wait(_) if has_tasks => {
                let until = now + POLL_INTERVAL;
                self.steps.push_back(Step::Sleep { until });
                if until < self.round_started + BACKLOG_SNAPSHOT_INTERVAL {
                    self.steps.push_back(Step::Ask(Question::Backlog));
                }
            }
            Role::Wait(_) => self.end_round(None),
            Role::Watcher { .. } if has_tasks => {
                self.settling.record_tasks();
                self.limited_since = None;
                self.end_round(None);
            }
            Role::Watcher { .. } => {
                let question = self.everything();
                self.steps.push_back(Step::Ask(question));
            }
        }
    }

    fn on_snapshot(
        &mut self,
        during: Range<Instant>,
        mut snapshot: Box<Snapshot>,
    ) -> Result<(), Fault> {
        self.check_visibility(&snapshot, during.end)?;
        let started = during.start;
        let state = self
            .settling
            .handle(during, self.reconnects, &snapshot.observation());
        snapshot.may_hold_delays = self.settling.may_hold_delays(started);
        let warnings = self.warnings.update(&self.queue, &snapshot, &self.role);
        self.steps.extend(warnings.into_iter().map(Step::Warn));
        if matches!(self.role, Role::Wait(_)) {
            self.round_started = started;
        }
        match (state, &self.role) {
            (JobState::Unfinished, Role::Wait(_)) => {
                self.steps.push_back(Step::Ask(Question::Backlog));
            }
            (JobState::Unfinished, Role::Watcher { .. }) => self.end_round(None),
            (JobState::Settling { until }, _) => {
                self.guesses_delays = true;
                self.end_round(Some(until));
            }
            (JobState::Finished, role) => {
                if let &Role::Watcher { id: watcher, .. } = role {
                    let dead = snapshot.dead.exact();
                    let verdict = Request::Finished { watcher, dead };
                    self.steps.push_back(Step::Publish(verdict));
                }
                self.steps.push_back(Step::End(Ok(snapshot)));
            }
        }
        Ok(())
    }

    /// Fails if no amount of waiting would reveal the end of the job.
    fn check_visibility(&mut self, snapshot: &Snapshot, now: Instant) -> Result<(), Fault> {
        match &self.role {
            Role::Wait(OnUnknown::KeepWaiting) if snapshot.observation().has_blind_spot() => {
                check_permissions(snapshot, "; or use --management or --ignore-unknown")
            }
            Role::Wait(_) => Ok(()),
            Role::Watcher { worker: own, .. } => {
                check_permissions(snapshot, "")?;
                let is_unasked =
                    snapshot.alarm.is_some() || snapshot.observation().is_request_stuck();
                if is_unasked || snapshot.workers.iter().any(|worker| worker.id == *own) {
                    self.limited_since = None;
                    return Ok(());
                }
                let cause = "this worker cannot reply, probably because of a broker limit";
                self.wait_for_limit(cause, now)
            }
        }
    }

    /// `worker wait` has retried for `--retry-for` already. A watcher tries again in the next round,
    /// since its worker reports an outage, and declares a deleted queue again.
    fn on_fault(&mut self, fault: Fault, now: Instant) -> Result<(), Fault> {
        let may_pass = fault.is_transient() || fault.kind == Kind::Queue;
        if matches!(self.role, Role::Wait(_)) || !may_pass {
            return Err(fault);
        }
        if fault.is_limit() {
            self.wait_for_limit(&fault.to_string(), now)?;
        }
        self.reconnects += u64::from(!fault.is_unavailable());
        self.round_started = now;
        self.end_round(None);
        Ok(())
    }

    /// Fails once the end of the job has been invisible for [`LIMIT_TIMEOUT`].
    fn wait_for_limit(&mut self, cause: &str, now: Instant) -> Result<(), Fault> {
        if now < *self.limited_since.get_or_insert(now) + LIMIT_TIMEOUT {
            return Ok(());
        }
        let text = format!("--until-done cannot see whether the job is finished: {cause}");
        Err(Fault::new(Kind::NotAccepted, text))
    }

    /// Sleeps until the next round, or until `due` if that is earlier.
    fn end_round(&mut self, due: Option<Instant>) {
        let next = match self.role {
            Role::Wait(_) => self.round_started + POLL_INTERVAL,
            Role::Watcher { .. } => self.round_started + WATCH_INTERVAL,
        };
        let until = due.map_or(next, |due| due.min(next));
        self.steps.push_back(Step::Sleep { until });
    }
}

/// Fails if a permission is missing.
fn check_permissions(snapshot: &Snapshot, remedy: &str) -> Result<(), Fault> {
    let mut faults = snapshot.survey_fault.iter().chain(snapshot.delays.fault());
    let Some(fault) = faults.find(|fault| fault.kind == Kind::Refused) else {
        return Ok(());
    };
    let text = format!("cannot see all tasks: {fault}{remedy}");
    Err(Fault::new(Kind::Refused, text))
}
