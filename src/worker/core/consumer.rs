//! The consumer, and how many tasks may come.
//!
//! The broker delivers at most as many unsettled tasks as the consumer was started with (`basic.qos` binds new
//! consumers only), and what an earlier consumer of the channel received does not count for the next one. So
//! when another number is wanted, another consumer takes its place:
//!
//! - no place is left although a slot is free, as a task is held back, or its settlement takes long;
//! - more are to be taken ahead (`--prefetch auto`), or fewer: then the next one starts when what is here has
//!   begun, unless a task runs for long. In that case what waits behind it goes to other workers.

use super::ahead::Ahead;
use super::tasks::{POSTPONED, STARTABLE, Stage, WAITING};
use super::{Ack, Action, ConsumeOn, Event, Prefetching, Worker};
use crate::amqp::{AckToken, Prefetch};
use crate::base::Fault;

/// How many tasks may be postponed, or slow to settle, beyond the prefetch.
const BEYOND_MAX: usize = 256;

/// More acknowledgements or results at once would save little.
const BATCH_MAX: usize = 1000;

/// Where the consumer stands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Phase {
    /// There is no connection.
    #[default]
    Disconnected,
    /// It is being started.
    Starting(ConsumeOn),
    /// Tasks come.
    Consuming,
    /// It is being cancelled.
    Cancelling,
    /// There is a connection and no consumer.
    Stopped,
}

/// The consumer, and those before it on this connection.
#[derive(Debug, Default)]
pub(super) struct Consumer {
    pub phase: Phase,
    /// How many unsettled tasks it may have, and how many of these were meant to be taken ahead.
    limit: usize,
    granted: usize,
    /// For each consumer, the present one last: its newest delivery, and how many of its deliveries are unsettled.
    unsettled: Vec<(Option<AckToken>, usize)>,
    /// A task that goes back keeps its place, and does not count as returned.
    pub returns_are_free: bool,
}

impl Consumer {
    /// How many more tasks may come.
    fn room(&self) -> usize {
        let taken = self.unsettled.last().map_or(0, |(_, count)| *count);
        self.limit.saturating_sub(taken)
    }

    /// Whether another consumer would receive tasks and this one does not: `places` are wanted, for which `beyond` of
    /// the unsettled tasks do not count.
    fn is_starved(&self, beyond: usize, places: usize) -> bool {
        let unsettled: usize = self.unsettled.iter().map(|(_, count)| count).sum();
        self.room() == 0 && unsettled < places.max(self.limit) + beyond && beyond < BEYOND_MAX
    }

    /// How many of the consumers that the broker counts are this worker's. Quorum queues count cancelled ones,
    /// too, until their deliveries are settled.
    pub fn own(&self, cancelled_count: bool) -> usize {
        let present = usize::from(self.phase != Phase::Stopped);
        let cancelled = self.unsettled.iter().rev().skip(present);
        let counted = cancelled.filter(|(_, count)| cancelled_count && *count > 0);
        present + counted.count()
    }

    fn start(&mut self, on: ConsumeOn) {
        self.phase = Phase::Starting(on);
        self.unsettled.retain(|(_, count)| *count > 0);
        self.unsettled.push((None, 0));
    }

    pub fn delivered(&mut self, token: AckToken) {
        if let Some((newest, count)) = self.unsettled.last_mut() {
            (*newest, *count) = (Some(token), *count + 1);
        }
    }

    /// A task was acknowledged, or given back.
    pub fn settled(&mut self, token: AckToken) {
        let mut consumers = self.unsettled.iter_mut();
        if let Some((_, count)) = consumers.find(|(newest, _)| Some(token) <= *newest) {
            *count = count.saturating_sub(1);
        }
    }
}

impl Worker {
    /// How many unsettled tasks the consumer may have that is being started.
    pub fn prefetch(&self) -> Prefetch {
        u16::try_from(self.consumer.limit).unwrap_or(0).into()
    }

    /// How many unsettled tasks this worker may have with all its consumers.
    fn places(&self) -> usize {
        match self.settings.prefetch {
            _ if self.ahead.is_on => self.settings.slots + self.consumer.granted,
            Prefetch::AtMost(count) => count.get().into(),
            Prefetch::Unlimited => usize::MAX,
        }
    }

    /// How many acknowledgements, or results, wait for no others: half of the tasks that may be here and do not run. The
    /// broker sends more only after an acknowledgement, and should not be waited for.
    pub(super) fn batch(&self) -> usize {
        (self.places().saturating_sub(self.settings.slots) / 2).clamp(1, BATCH_MAX)
    }

    /// The queue stands ready. It may have a single active consumer: another worker's would become the active one
    /// whenever this worker's is replaced, while a task runs here.
    pub(super) fn opened(&mut self, may_keep_order: bool, returns_are_free: bool) {
        self.consumer.returns_are_free = returns_are_free;
        if may_keep_order && self.settings.prefetching == Prefetching::AutoUnlessOrdered {
            self.ahead = Ahead::default();
        }
        self.size_consumer();
    }

    pub(super) fn consume(&mut self, on: ConsumeOn) {
        self.idle.start_over();
        if on == ConsumeOn::New || self.may_come() > 0 {
            self.size_consumer();
            self.consumer.start(on);
            self.act(Action::Consume(on));
        }
    }

    /// Finds how many unsettled tasks a consumer may have that starts now. What earlier ones were delivered
    /// does not count for it: some tasks more that are short do no harm, but of long ones no more may
    /// come than there are slots free.
    fn size_consumer(&mut self) {
        self.ahead.asked = Some(self.now);
        self.consumer.granted = self.ahead.wanted;
        let is_strict = self.ahead.is_on && !self.ahead.runs_are_short();
        let taken = if is_strict { self.running() } else { 0 };
        self.consumer.limit = match (self.places() - taken).min(self.may_come()) {
            usize::MAX => usize::MAX,
            limit => limit.clamp(1, u16::MAX.into()),
        };
    }

    /// The consumer has been started.
    pub(super) fn consuming(&mut self) {
        let Phase::Starting(on) = self.consumer.phase else {
            return;
        };
        self.consumer.phase = Phase::Consuming;
        self.ahead.consumes(self.now);
        if on == ConsumeOn::New {
            (self.idle.since, self.known.connected) = (Some(self.now), Some(self.now));
            self.tally.unacknowledged = 0;
            self.report(Event::Consuming);
        }
    }

    /// No more tasks are to come for now.
    pub(super) fn cancel_consumer(&mut self) {
        if self.consumer.phase == Phase::Consuming {
            self.consumer.phase = Phase::Cancelling;
            self.act(Action::CancelConsumer);
        }
    }

    /// Compares the deliveries that are wanted with those that are granted. Cancels the consumer if they differ, and
    /// starts the next one in its time.
    pub(super) fn adjust_consumer(&mut self) {
        let (consumer, ahead) = (&self.consumer, &self.ahead);
        let (has_ready, is_full) = (self.tasks.has(STARTABLE), self.is_full());
        let is_hungry = !is_full && !has_ready;
        let slow = self.tasks.count(&[Stage::Slow, Stage::Withdrawing]);
        let slots = if ahead.is_on { self.settings.slots } else { 0 };
        let is_starved = self.settings.ack == Ack::After
            && consumer.is_starved(slow + self.tasks.count(POSTPONED), slots);
        let holds_back = ahead.has_long_run && (has_ready || (is_full && consumer.room() > 0));
        let is_unfit = ahead.wanted != consumer.granted || holds_back || (is_hungry && is_starved);
        let is_fixed = !ahead.is_on && !self.idle.is_looking();
        let is_needed = is_hungry || is_fixed || ahead.wanted > consumer.granted;
        match consumer.phase {
            Phase::Consuming if is_unfit => self.cancel_consumer(),
            Phase::Stopped if is_needed => self.consume(ConsumeOn::Same),
            _ => {}
        }
    }

    /// How many more tasks may come, with `--max-tasks`: those that could begin, and those that are under
    /// way here and will be delivered again.
    fn may_come(&mut self) -> usize {
        if self.settings.ending.max_tasks.is_none() {
            return usize::MAX;
        }
        let taken = self.tally.begun + self.tasks.count(WAITING);
        let left = self.max_tasks().saturating_sub(taken);
        let again = self.tasks.under_way().filter(|held| held.token.is_none());
        left.saturating_add(again.count())
    }

    /// Acknowledgements are about to be sent, for which the broker will deliver other tasks.
    pub(super) fn make_room(&mut self, tokens: &[AckToken]) {
        for token in tokens {
            self.consumer.settled(*token);
        }
        if self.consumer.room() > self.may_come() {
            self.cancel_consumer();
        }
    }

    /// The broker has cancelled the consumer. Tasks that have not begun go back, for other
    /// consumers. Those that run can still be acknowledged; where the broker has taken one away, it
    /// ignores the acknowledgement.
    pub(super) fn consumer_cancelled(&mut self, why: String) {
        self.consumer.phase = Phase::Stopped;
        self.idle.disconnected();
        if self.settings.ack != Ack::Auto {
            for held in self.tasks.take_all(WAITING) {
                self.requeue(held.token);
            }
        }
        if !self.is_stopping() {
            self.send_acks();
            self.warn(why);
            self.consume(ConsumeOn::New);
        }
    }

    /// No task can be settled any more. Those that have not begun are forgotten.
    fn void_deliveries(&mut self) {
        self.tasks.take_all(WAITING);
        for mut held in self.tasks.take_all(&[Stage::Done]) {
            held.token = None;
            self.done(held);
        }
        for held in self.tasks.under_way() {
            held.token = None;
            // It comes back, and cannot be told from equal ones. One that can takes the copy for its own.
            let (number, is_copy) = (held.settlement.number, held.settlement.reply.is_none());
            if number > 0 && is_copy && !held.job.task.has_own_id() {
                self.actions.push_back(Action::Withdraw(number));
            }
        }
    }

    /// The connection is gone: the broker has all that it delivered over it again.
    pub(super) fn connection_lost(&mut self, fault: Fault) {
        self.consumer = Consumer::default();
        self.idle.disconnected();
        self.known.disconnected(self.now);
        // With `--ack auto` the broker has forgotten them; they are here alone.
        if self.settings.ack != Ack::Auto {
            self.void_deliveries();
        }
        if self.is_stopping() {
            self.stop.lost.get_or_insert(fault);
        } else if fault.is_transient() {
            self.report(Event::Disconnected(fault.to_string()));
            self.warn(match self.running() {
                0 => format!("{fault}; reconnecting"),
                1 => format!("{fault}; reconnecting; 1 running task continues"),
                count => format!("{fault}; reconnecting; {count} running tasks continue"),
            });
            self.act(Action::Connect);
        } else {
            self.fail(fault);
        }
    }
}

#[cfg(test)]
mod tests;
