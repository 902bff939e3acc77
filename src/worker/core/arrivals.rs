//! A task arrives: it waits for a slot, or, if it came back, is recognized, counted or given up.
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

use super::messages::{self, AttemptReport};
use super::settle::Settlement;
use super::tasks::{Held, IN_SLOT, Stage};
use super::{Ack, Disposition, Event, Job, Step, Worker};
use crate::amqp::AckToken;
use crate::task::Task;
use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

/// A task that came back to a quorum queue this often, and could not be counted, becomes a dead letter before the
/// queue discards it silently (from RabbitMQ 4.0 on after 20 returns, unless a policy says otherwise). A few
/// returns are left over, for workers that die before the dead letter is safe.
const LAST_CHANCE: u64 = 15;

/// How long a stuck task is kept. After 30 minutes without an acknowledgement brokers take a task away.
const KEPT: Duration = Duration::from_secs(20 * 60);

impl Worker {
    pub(super) fn arrived(&mut self, job: Job, token: AckToken) {
        self.ahead.delivered(&job.task);
        self.consumer.delivered(token);
        // A broker that was killed may forget that it had delivered a task, and 4.3 counts no return where it has ended
        // the consumer itself.
        let is_expected = job.redelivered
            || self.known.may_come(self.now)
            || self.tasks.iter(IN_SLOT).any(|held| held.token.is_none());
        let may_know = job.returns() > 0 || (is_expected && job.task.has_own_id());
        let held = Held {
            job,
            token: Some(token),
            came: self.now,
            since: self.now,
            unstarted: None,
            has_copy: false,
            is_ended: false,
            settlement: Settlement::default(),
        };
        if self.settings.ack != Ack::After || !may_know {
            self.put(Stage::Ready, held);
        } else if !self.adopt(&held) {
            self.admit(held);
        }
    }

    /// Whether this task is here already. Then it goes on with the token that came last, and the other message is
    /// acknowledged: the broker has taken it away, or one of them is a copy.
    pub(super) fn adopt(&mut self, new: &Held) -> bool {
        // Others may only look the same.
        if !new.job.task.has_own_id() {
            return false;
        }
        // One that is about to be acknowledged, as it has a copy, does not stand for that copy.
        let stays = |held: &Held| held.settlement.next.is_outcome() || held.token.is_none();
        let is_same = |held: &Held| stays(held) && is_same_task(&held.job.task, &new.job.task);
        let Some(same) = self.tasks.under_way().find(|held| is_same(held)) else {
            return false;
        };
        let old = std::mem::replace(&mut same.token, new.token);
        self.acknowledge(old.into_iter().collect());
        true
    }

    /// Takes in a task that may have come back.
    pub(super) fn admit(&mut self, held: Held) {
        let (task, returns) = (&held.job.task, held.job.returns());
        let is_twin = |other: &Held| other.token.is_none() && is_same_task(&other.job.task, task);
        if !self.stop.lets_begin() {
            self.put(Stage::Ready, held);
        } else if self.tasks.iter(IN_SLOT).any(is_twin) {
            self.put(Stage::Duplicate, held);
        } else if self.known.take(self.now, task) {
            self.tell(&held, Step::Skipped);
            let text = "already done; acknowledged without running it again";
            self.report(Event::Note(format!("{text}: {}", task.line())));
            self.done(held);
        } else if let Some(account) = self.came_too_often(&held) {
            self.settle(held, Disposition::DeadLetter, account);
        } else if self.may_count() && messages::uncounted(task, held.job.redelivered) > 0 {
            let text = format!("was returned, {returns} times so far: {}", task.line());
            self.report(Event::Detail(text));
            self.settle(held, Disposition::CountReturn, AttemptReport::default());
        } else if returns > 0 {
            self.put(Stage::Returned, held);
        } else {
            self.put(Stage::Ready, held);
        }
    }

    /// A stuck task has waited: it runs again.
    pub(super) fn unstick(&mut self, held: Held) {
        if held.came + KEPT <= self.now {
            self.put_back(held);
        } else if let Some(account) = self.came_too_often(&held) {
            self.settle(held, Disposition::DeadLetter, account);
        } else {
            self.put(Stage::Returned, held);
        }
    }

    /// Why a task is not begun once more, if it came back too often.
    fn came_too_often(&self, held: &Held) -> Option<AttemptReport> {
        let (returns, limit) = (held.job.returns(), self.settings.max_redeliveries.into());
        let by_queue = messages::count(&held.job.task, messages::DELIVERY_COUNT);
        let is_last_chance = by_queue >= LAST_CHANCE && !self.tally.cannot_copy;
        let why = || format!("was returned {returns} times: its workers died or returned it");
        (limit > 0 && (returns >= limit || is_last_chance)).then(|| AttemptReport::not_run(why()))
    }

    /// Whether copies can count returns, and are to.
    pub(super) fn may_count(&self) -> bool {
        self.settings.max_redeliveries > 0 && !self.tally.cannot_copy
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
fn is_same_task(one: &Task, other: &Task) -> bool {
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
pub(super) struct RecentlyFinished {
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

impl RecentlyFinished {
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
