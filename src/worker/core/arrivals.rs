//! A task arrives: it waits for a slot, or, if it came back, is recognized, counted or given up.

use super::known::{Delivery, is_same_task};
use super::messages::{self, Account};
use super::settle::Settlement;
use super::tasks::{Held, IN_SLOT, Stage};
use super::{Ack, Event, Next, TaskEvent, Worker};
use std::time::Duration;

/// A task that came back to a quorum queue this often, and could not be counted, becomes a dead letter before the
/// queue discards it silently (from RabbitMQ 4.0 on after 20 returns, unless a policy says otherwise). A few
/// returns are left over, for workers that die before the dead letter is safe.
const LAST_CHANCE: u64 = 15;

/// How long a stuck task is kept. After 30 minutes without an acknowledgement brokers take a task away.
const KEPT: Duration = Duration::from_secs(20 * 60);

impl Worker {
    pub(super) fn arrived(&mut self, delivery: Delivery) {
        let (job, token) = (TaskEvent::of(&delivery), delivery.token);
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
            self.put(Stage::Twin, held);
        } else if self.known.take(self.now, task) {
            self.report(Event::Skipped(held.job.clone()));
            let text = "already done; acknowledged without running it again";
            self.report(Event::Note(format!("{text}: {}", task.line())));
            self.done(held);
        } else if let Some(account) = self.came_too_often(&held) {
            self.settle(held, Next::DeadLetter, account);
        } else if self.may_count() && messages::uncounted(task, held.job.redelivered) > 0 {
            let text = format!("was returned, {returns} times so far: {}", task.line());
            self.report(Event::Detail(text));
            self.settle(held, Next::CountReturn, Account::default());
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
            self.settle(held, Next::DeadLetter, account);
        } else {
            self.put(Stage::Returned, held);
        }
    }

    /// Why a task is not begun once more, if it came back too often.
    fn came_too_often(&self, held: &Held) -> Option<Account> {
        let (returns, limit) = (held.job.returns(), self.settings.max_redeliveries.into());
        let by_queue = messages::count(&held.job.task, messages::DELIVERY_COUNT);
        let is_last_chance = by_queue >= LAST_CHANCE && !self.tally.cannot_copy;
        let why = || format!("was returned {returns} times: its workers died or returned it");
        (limit > 0 && (returns >= limit || is_last_chance)).then(|| Account::not_run(why()))
    }

    /// Whether copies can count returns, and are to.
    pub(super) fn may_count(&self) -> bool {
        self.settings.max_redeliveries > 0 && !self.tally.cannot_copy
    }
}
