//! Tasks that are done and may be delivered again all the same, by their fingerprints.
//!
//! When a connection breaks, the broker delivers again what was not acknowledged. A task that this
//! worker has done already is then acknowledged without being done again. A task that is wrongly
//! taken for a completed one would be lost. So:
//!
//! - only a task that can be told from every other one is remembered (`Task::has_own_id`).
//!   Equal tasks by other programs are done again: another worker may meanwhile have done the
//!   redelivered one, and then an equal task that nobody has done would be skipped;
//! - a retry or a replay of the same task is another one;
//! - each is recognized once, and then forgotten;
//! - all are forgotten some time after there is a connection again.

use super::messages;
use crate::amqp::AckToken;
use crate::task::Task;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A task that was delivered to this worker.
#[derive(Clone, Debug)]
pub struct Delivery {
    /// The task, as it came.
    pub task: Arc<Task>,
    /// Whether the broker may have delivered it before.
    pub redelivered: bool,
    /// What it is settled with.
    pub token: AckToken,
}

impl Delivery {
    /// A task that came just now.
    pub fn new(task: Task, redelivered: bool, token: AckToken) -> Self {
        Self {
            task: Arc::new(task),
            redelivered,
            token,
        }
    }
}

/// How much of a long body is looked at, in bytes.
const BEGINNING: usize = 4 * 1024;

/// Identifies a task that has an id of its own. The copy with a higher count of returns is the same task; a retry, or a
/// replay, is another one.
fn fingerprint(task: &Task) -> u64 {
    let life = [messages::ATTEMPTS, messages::REPLAYS].map(|name| messages::count(task, name));
    let beginning = &task.body[..task.body.len().min(BEGINNING)];
    messages::hash((task.id(), life, task.body.len(), beginning))
}

/// Whether both are the same task, as far as can be told.
pub(super) fn is_same_task(one: &Task, other: &Task) -> bool {
    one.body == other.body && fingerprint(one) == fingerprint(other)
}

/// How many are remembered over a lost connection.
const REMEMBERED_MAX: usize = 10_000;

/// How many of the last acknowledgements are kept in case they did not arrive.
const RECENT_MAX: usize = 1_000;

/// How long a redelivered task may wait in the queue, after the broker has noticed that the old
/// connection is gone.
const IN_THE_QUEUE: Duration = Duration::from_secs(10 * 60);

/// What is known of tasks that may come back.
#[derive(Debug, Default)]
pub(super) struct Known {
    /// Those that have their outcome, and since when.
    done: BTreeMap<u64, Instant>,
    /// When the last of them was done, or the connection lost.
    newest: Option<Instant>,
    recent: VecDeque<(Instant, u64)>,
    /// How long before the end of a connection an acknowledgement may have been lost with it.
    pub unnoticed: Duration,
    /// Since when there is a connection. While there is none, nothing is forgotten.
    pub(super) connected: Option<Instant>,
}

impl Known {
    /// `task` has had its outcome, and its acknowledgement is sent now.
    pub(super) fn acked(&mut self, now: Instant, task: &Task) {
        if task.has_own_id() {
            self.recent.truncate(RECENT_MAX - 1);
            self.recent.push_front((now, fingerprint(task)));
        }
    }

    /// `task` has had its outcome, and will be delivered again all the same, or its copy.
    pub(super) fn comes_back(&mut self, now: Instant, task: &Task) {
        if task.has_own_id() {
            self.remember(now, fingerprint(task));
        }
    }

    /// The connection broke: the last acknowledgements may not have arrived.
    pub(super) fn disconnected(&mut self, now: Instant) {
        if !self.may_come(now) {
            self.done.clear();
        }
        self.connected = None;
        self.newest = Some(now);
        for (at, fingerprint) in std::mem::take(&mut self.recent) {
            if now.saturating_duration_since(at) < self.unnoticed {
                self.remember(now, fingerprint);
            }
        }
    }

    /// Whether a `task` that came back has had its outcome here; if so that is forgotten.
    pub(super) fn take(&mut self, now: Instant, task: &Task) -> bool {
        if self.done.is_empty() || !task.has_own_id() {
            return false;
        }
        let since = self.done.remove(&fingerprint(task));
        since.is_some_and(|since| self.is_expected(now, since))
    }

    /// Whether a task may come that was delivered over an earlier connection.
    pub(super) fn may_come(&self, now: Instant) -> bool {
        self.newest.is_some_and(|at| self.is_expected(now, at))
    }

    /// Whether a task may still come that was done at this time.
    fn is_expected(&self, now: Instant, done: Instant) -> bool {
        self.connected.is_none_or(|connected| {
            now.saturating_duration_since(done.max(connected)) < self.unnoticed + IN_THE_QUEUE
        })
    }

    fn remember(&mut self, now: Instant, fingerprint: u64) {
        if self.done.len() == REMEMBERED_MAX {
            let oldest = self.done.iter().min_by_key(|(_, since)| **since);
            if let Some(oldest) = oldest.map(|(fingerprint, _)| *fingerprint) {
                self.done.remove(&oldest);
            }
        }
        self.done.insert(fingerprint, now);
        self.newest = Some(now);
    }
}

#[cfg(test)]
mod tests;
