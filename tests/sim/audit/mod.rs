//! Records the history of every task and checks it against the delivery guarantees.

mod finished;
mod invariants;
mod rate;

use crate::actors::Kind;
use crate::world::ActorId;
use std::collections::{BTreeMap, BTreeSet};
use wq_broker_model::Time;
use wq_queue::task::{Task, headers};
use wq_slots::{ExitStatus, Outcome};

/// Fewer failures are no evidence against a host.
const FAILURES_TO_BACK_OFF: u64 = 5;

/// A task's publish outcome, as its sender saw it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sent {
    Confirmed,
    /// The broker will never accept the task.
    Refused,
    /// The sender gave up; the task may or may not have arrived.
    Unsent,
    /// The task was never submitted to the publisher.
    Never,
}

/// The kind of message that carries a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    Ours,
    /// Another client's message, with no ID to distinguish it from an identical one.
    Foreign,
    /// A message whose headers nearly fill a frame.
    Large,
}

/// The history of one task, or of several identical tasks.
#[derive(Debug)]
struct Record {
    kind: Kind,
    origin: Origin,
    confirmed: u32,
    /// The time of the latest confirm.
    confirmed_at: Time,
    publish_outcomes: u32,
    runs: u64,
    done: u32,
    /// The attempts that failed.
    failed: BTreeSet<u64>,
    /// The attempt and serial number of each delivered message.
    delivered: BTreeSet<(u64, u64)>,
    skipped: u32,
    dropped: u32,
    /// A user cancelled the task.
    is_cancelled: bool,
    /// The number of results with the outcome `dropped`.
    dropped_results: u32,
    /// Losing the task is acceptable, for example because its queue was deleted.
    excused: bool,
}

/// A running attempt.
#[derive(Debug)]
struct Run {
    key: usize,
    attempt: u64,
    /// The broker's serial number for the message.
    serial: Option<u64>,
}

/// The history of all tasks.
#[derive(Debug, Default)]
pub struct Audit {
    records: Vec<Record>,
    /// Running attempts, by worker and slot.
    running: BTreeMap<(ActorId, usize), Run>,
    /// The worker, generation and message number of each publish outcome.
    publish_outcomes: BTreeSet<(ActorId, u32, u64)>,
    retries: u64,
    /// Tasks of which the broker dropped a message after too many deliveries.
    dropped: BTreeSet<usize>,
    /// The tasks that had no outcome when `worker wait` declared the job finished.
    overlooked: BTreeSet<usize>,
    /// When commands began their tasks under a rate limit.
    beginnings: BTreeSet<Time>,
    has_breaker_opened: bool,
    violations: Vec<String>,
}

/// Parses a task's audit key from the start of its body.
pub fn key(task: &Task) -> Option<usize> {
    let end = task.body.iter().position(|byte| *byte == b':')?;
    std::str::from_utf8(&task.body[..end]).ok()?.parse().ok()
}

/// Builds a body that starts with `key` and is padded to `size` bytes.
pub fn body(key: usize, size: usize) -> Vec<u8> {
    let mut body = format!("{key}:").into_bytes();
    body.resize(body.len().max(size), b'.');
    body
}

impl Audit {
    pub fn new(retries: u32) -> Self {
        Self {
            retries: u64::from(retries),
            ..Self::default()
        }
    }

    /// Registers a task and returns its key.
    pub fn add(&mut self, kind: Kind, origin: Origin) -> usize {
        self.records.push(Record {
            kind,
            origin,
            confirmed: 0,
            confirmed_at: Time::ZERO,
            publish_outcomes: 0,
            runs: 0,
            done: 0,
            failed: BTreeSet::new(),
            delivered: BTreeSet::new(),
            skipped: 0,
            dropped: 0,
            is_cancelled: false,
            dropped_results: 0,
            excused: false,
        });
        self.records.len() - 1
    }

    pub fn kind(&self, key: usize) -> Kind {
        self.records[key].kind
    }

    pub fn origin(&self, key: usize) -> Origin {
        self.records[key].origin
    }

    /// How often a task was started.
    pub fn runs(&self, key: usize) -> u64 {
        self.records[key].runs
    }

    /// Records a violated invariant.
    pub fn violation(&mut self, what: String) {
        self.violations.push(what);
    }

    pub fn sent(&mut self, key: usize, sent: Sent, now: Time) {
        let record = &mut self.records[key];
        record.publish_outcomes += 1;
        if sent == Sent::Confirmed {
            record.confirmed += 1;
            record.confirmed_at = now;
        }
    }

    /// Records a result that a sender received.
    pub fn answered(&mut self, key: usize, result: &Task) {
        let is_dropped = result.properties.header("task-outcome").as_deref() == Some("dropped");
        self.records[key].dropped_results += u32::from(is_dropped);
    }

    pub fn publish_outcome(&mut self, worker: ActorId, generation: u32, number: u64) {
        if !self.publish_outcomes.insert((worker, generation, number)) {
            self.violation(format!(
                "message {number} of worker {worker} has two outcomes"
            ));
        }
    }

    /// Records a delivery to a worker.
    pub fn delivered(&mut self, task: &Task, serial: Option<u64>) {
        if let (Some(key), Some(serial)) = (key(task), serial) {
            let message = (headers::attempt(task), serial);
            self.records[key].delivered.insert(message);
        }
    }

    /// Records the start of a command and checks that the attempt is allowed.
    pub fn started(&mut self, worker: ActorId, slot: usize, task: &Task, serial: Option<u64>) {
        let Some(key) = key(task) else {
            return self.violation("a task without a number".to_owned());
        };
        self.check_not_overlooked(key);
        let attempt = headers::attempt(task);
        let mut running = self.running.iter();
        let twice = serial.is_some()
            && running.any(|((other, _), run)| *other == worker && run.serial == serial);
        let record = &mut self.records[key];
        // A disconnected sender or a killed worker may have left a duplicate. A worker cannot know
        // which of the duplicates was redelivered.
        let messages = record
            .delivered
            .range((attempt, 0)..(attempt + 1, 0))
            .take(2)
            .count();
        if twice && messages == 1 && record.origin != Origin::Foreign {
            self.violations.push(format!(
                "worker {worker} runs task {key} twice at the same time"
            ));
        }
        record.runs += 1;
        if attempt > 1 && !record.failed.contains(&(attempt - 1)) {
            let failed = record.failed.clone();
            self.violations.push(format!(
                "task {key} starts attempt {attempt}, and failed in {failed:?}"
            ));
        }
        if attempt > self.retries + 1 {
            self.violation(format!("task {key} starts attempt {attempt}"));
        }
        self.running.insert(
            (worker, slot),
            Run {
                key,
                attempt,
                serial,
            },
        );
    }

    /// Records the end of a command. `outcome` is `None` if the command died with its worker.
    pub fn ended(&mut self, worker: ActorId, slot: usize, outcome: Option<&Outcome>) {
        let Some(Run { key, attempt, .. }) = self.running.remove(&(worker, slot)) else {
            return;
        };
        let record = &mut self.records[key];
        match outcome.map(|outcome| &outcome.status) {
            None => {}
            Some(ExitStatus::Exit(0)) => record.done += 1,
            Some(_) => drop(record.failed.insert(attempt)),
        }
    }

    /// Records that a worker acknowledged a redelivery of a task that it had already run.
    pub fn skipped(&mut self, task: &Task) {
        let Some(key) = key(task) else { return };
        let record = &mut self.records[key];
        record.skipped += 1;
    }

    pub fn dropped(&mut self, task: &Task) {
        if let Some(key) = key(task) {
            self.records[key].dropped += 1;
        }
    }

    /// Records that a worker backs off after this many different tasks have failed in a row.
    pub fn breaker_opened(&mut self, worker: ActorId, failed_tasks: u64) {
        self.has_breaker_opened = true;
        if failed_tasks < FAILURES_TO_BACK_OFF {
            self.violation(format!(
                "worker {worker} backs off after {failed_tasks} failed tasks"
            ));
        }
    }

    pub fn has_breaker_opened(&self) -> bool {
        self.has_breaker_opened
    }

    /// Records that a user cancelled a task.
    pub fn cancel(&mut self, key: usize) {
        self.records[key].is_cancelled = true;
    }

    /// Records that a worker discarded a task as cancelled.
    pub fn cancelled(&mut self, task: &Task) {
        match key(task) {
            Some(key) if self.records[key].is_cancelled => self.records[key].dropped += 1,
            key => self.violation(format!("nobody has cancelled task {key:?}")),
        }
    }

    /// Allows `task` to be lost.
    pub fn excuse(&mut self, task: &Task) {
        if let Some(key) = key(task) {
            self.records[key].excused = true;
        }
    }

    /// Allows every task to be lost, because an administrator deleted a queue.
    pub fn excuse_all(&mut self) {
        for record in &mut self.records {
            record.excused = true;
        }
    }

    /// The keys of the confirmed but unfinished tasks whose behaviour matches the predicate.
    pub fn undone(&self, is_target: impl Fn(Kind) -> bool) -> Vec<usize> {
        let records = self.records.iter().enumerate();
        let undone = records.filter(|(_, record)| {
            // A task with large headers may not fit into a frame when it is republished.
            is_target(record.kind)
                && record.origin != Origin::Large
                && record.done + record.dropped < record.confirmed
        });
        undone.map(|(key, _)| key).collect()
    }

    /// Whether the task's latest confirm was no later than `at`.
    pub fn was_confirmed_by(&self, key: usize, at: Time) -> bool {
        self.records[key].confirmed_at <= at
    }

    /// Whether any slow task lacks an ID.
    pub fn has_slow_tasks_without_id(&self) -> bool {
        let mut records = self.records.iter();
        records.any(|one| one.kind == Kind::Slow && one.origin == Origin::Foreign)
    }

    /// Whether any command runs.
    pub fn is_running(&self) -> bool {
        !self.running.is_empty()
    }

    pub fn violations(&self) -> &[String] {
        &self.violations
    }
}
