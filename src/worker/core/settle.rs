//! How a task leaves the worker: what must be safe elsewhere first, then the acknowledgement; or it goes back.
//!
//! A retry, a dead letter and a result are published and confirmed before the original is acknowledged. A worker that
//! dies in between leaves both: the task may be done twice, but it is not lost.
//!
//! A delivery that goes back counts as returned: by the mark of a classic queue, by the count of a quorum queue. So where
//! no worker died, a copy goes to the end of the queue in its place.

use super::consumer::Phase;
use super::messages::{self, AttemptReport};
use super::tasks::{Held, STARTABLE, Stage};
use super::{Ack, Action, Disposition, Event, Outgoing, PublishOutcome, Step, Worker};
use crate::amqp::AckToken;
use crate::base::{Fault, Kind, escape};
use crate::queues::Destination;

/// What becomes of a task, and how far that has come.
#[derive(Debug, Default)]
pub(super) struct Settlement {
    pub next: Disposition,
    pub account: AttemptReport,
    /// The message that it waits for; 0: none.
    pub number: u64,
    /// That message is its result, which goes here. Otherwise it is a copy.
    pub reply: Option<Destination>,
    /// The broker has refused it whole: a dead letter goes without its story, a result without output.
    pub is_short: bool,
}

impl Worker {
    /// Makes safe what must be before the task is acknowledged: a copy, then the result.
    pub(super) fn settle(&mut self, mut held: Held, next: Disposition, account: AttemptReport) {
        held.settlement = Settlement {
            next,
            account,
            ..Settlement::default()
        };
        match (next, held.token) {
            (Disposition::Done | Disposition::Drop | Disposition::Cancel, _) => self.answer(held),
            // The broker delivers it again in any case. A copy would be one more.
            (_, None) => self.leave_to_broker(&held),
            (_, Some(_)) => self.publish(held),
        }
    }

    /// Has the result sent, if the task is over and a client waits for that.
    fn answer(&mut self, mut held: Held) {
        let settlement = &mut held.settlement;
        let reply_to = held.job.task.properties.reply_to().unwrap_or_default();
        if !reply_to.is_empty() && settlement.next.word_in_result().is_some() {
            (settlement.number, settlement.is_short) = (0, false);
            settlement.reply = self.settings.replies.destination(reply_to);
            if settlement.reply.is_some() {
                return self.put(Stage::Answering, held);
            }
            let queue = escape(reply_to.as_bytes());
            let more = format!("`{queue}`, which is not written to; --reply-to allows it");
            self.warn_once("a task asks for its result in queue ", &more);
        }
        self.settled(held);
    }

    fn publish(&mut self, mut held: Held) {
        self.tally.messages += 1;
        let number = self.tally.messages;
        held.settlement.number = number;
        let (to, payload) = messages::next(&self.settings, &held.job, &held.settlement, self.wall);
        self.act(Action::Publish(Box::new(Outgoing {
            number,
            to,
            payload,
        })));
        match held.settlement.next {
            Disposition::CountReturn | Disposition::HandOn => self.put(Stage::Copying, held),
            _ => self.put(Stage::Publishing, held),
        }
    }

    /// What came of a message.
    pub(super) fn verdict(&mut self, number: u64, verdict: PublishOutcome) {
        let Some(mut held) = self.tasks.take_by_message(number) else {
            return;
        };
        let next = held.settlement.next;
        match (verdict, &held.settlement.reply) {
            (PublishOutcome::Confirmed(queue), None) => {
                if let Disposition::Retry(pause) = next {
                    self.idle.delayed.insert(queue, self.now + pause);
                }
                self.answer(held);
            }
            (PublishOutcome::Confirmed(_), _) => self.settled(held),
            // Once stdout is gone, it was not even sent.
            (PublishOutcome::Undecided(_), Some(Destination::Reply(_)))
                if !self.has_lost_output() =>
            {
                self.settled(held);
            }
            (PublishOutcome::Refused(fault), None) if next.is_outcome() => {
                self.not_moved(held, &fault)
            }
            (PublishOutcome::Refused(fault), None) => self.not_copied(held, &fault),
            (PublishOutcome::Refused(fault), _)
                if held.settlement.is_short || is_for_all(&fault) =>
            {
                let text = "a result could not be delivered; its task counts as done: ";
                self.warn_once(text, &fault.to_string());
                self.settled(held);
            }
            (PublishOutcome::Refused(_), _) => {
                held.settlement.is_short = true;
                self.publish(held);
            }
            (PublishOutcome::Undecided(_) | PublishOutcome::Withdrawn, _)
                if next == Disposition::CountReturn =>
            {
                if held.token.is_some() {
                    let text = "the broker does not accept the copies that count returned tasks";
                    self.warn_once(text, "; they run uncounted");
                }
                self.begin_uncounted(held);
            }
            // Rather twice than never, also if somebody will collect its result.
            (PublishOutcome::Undecided(fault), _) => {
                self.warn_of(&held, &format!("{fault}; the task goes back to the queue"));
                self.put_back(held);
            }
            (PublishOutcome::Withdrawn, _) if next == Disposition::HandOn => self.put_back(held),
            (PublishOutcome::Withdrawn, _) => self.leave_to_broker(&held),
        }
    }

    /// The broker refuses a retry or a dead letter.
    fn not_moved(&mut self, mut held: Held, fault: &Fault) {
        const STAYS: &str = "a failed task cannot be moved and stays in the queue";
        let is_for_the_body = fault.reply().is_some_and(|reply| reply.code == 406);
        if is_for_all(fault) {
            self.put_back(held);
            self.fail(Fault::new(fault.kind, format!("{STAYS}: {fault}")));
        } else if held.settlement.next != Disposition::DeadLetter {
            let text = format!("a failed task could not be retried ({fault}); dead letter");
            self.warn_of(&held, &text);
            let mut account = std::mem::take(&mut held.settlement.account);
            account.reason = format!("{}; could not be retried: {fault}", account.reason);
            self.settle(held, Disposition::DeadLetter, account);
        } else if !held.settlement.is_short && !is_for_the_body {
            held.settlement.is_short = true;
            self.publish(held);
        } else if held.token.is_none() {
            self.leave_to_broker(&held);
        } else {
            let text = format!("{STAYS}; it runs again in a minute: {fault}");
            self.warn_of(&held, &text);
            held.settlement = Settlement::default();
            self.put(Stage::Stuck, held);
        }
    }

    /// The broker refuses a copy that counts a return, or goes to other workers.
    fn not_copied(&mut self, mut held: Held, fault: &Fault) {
        let text = "tasks that come back cannot be counted, nor can those that wait here go to other workers: ";
        self.warn_once(text, &fault.to_string());
        self.tally.cannot_copy |= is_for_all(fault);
        match std::mem::take(&mut held.settlement).next {
            Disposition::CountReturn => self.begin_uncounted(held),
            _ if self.tally.cannot_copy && self.is_paused && held.token.is_some() => {
                self.put(Stage::Ready, held);
            }
            // Behind a long task it would wait too long. No more tasks are taken ahead then.
            _ => self.put_back(held),
        }
    }

    /// Begins a task all the same, unless the broker delivers it again. Its copy may be there.
    fn begin_uncounted(&mut self, mut held: Held) {
        (held.has_copy, held.settlement) = (true, Settlement::default());
        if held.token.is_some() && !self.adopt(&held) {
            self.put(Stage::Returned, held);
        }
    }

    /// All is safe: tells of it and acknowledges.
    fn settled(&mut self, mut held: Held) {
        self.idle.since = Some(self.now);
        let Settlement { next, account, .. } = std::mem::take(&mut held.settlement);
        match next {
            Disposition::Done | Disposition::Cancel | Disposition::CountReturn => {}
            Disposition::Drop => self.tell(&held, Step::Dropped),
            Disposition::Retry(pause) => self.tell(&held, Step::Retried(pause)),
            Disposition::Requeue | Disposition::HandOn => self.tell(&held, Step::Returned),
            Disposition::DeadLetter => self.tell(&held, Step::DeadLettered(account.reason)),
        }
        if next.is_outcome() {
            return self.done(held);
        }
        // Not to be remembered as done: its copy is the same task.
        self.acknowledge(held.token.into_iter().collect());
    }

    /// Acknowledges a task that has had its outcome, or will when it comes again.
    pub(super) fn done(&mut self, held: Held) {
        if held.has_copy || held.token.is_none() {
            self.known.comes_back(self.now, &held.job.task);
        }
        if held.token.is_some() {
            return self.put(Stage::Done, held);
        }
        self.tally.unacknowledged += u64::from(!self.is_connected());
        let text = "done, but the connection was lost, so it cannot be acknowledged; the broker will hand it out again";
        self.warn_of(&held, text);
    }

    fn leave_to_broker(&mut self, held: &Held) {
        let text = "failed, but the connection was lost; the broker will deliver it again";
        self.warn_of(held, text);
    }

    pub(super) fn send_results(&mut self) {
        while let Some(held) = self.tasks.take_first(&[Stage::Answering]) {
            self.publish(held);
        }
    }

    pub(super) fn send_acks(&mut self) {
        let mut tokens = Vec::new();
        while let Some(held) = self.tasks.take_first(&[Stage::Done]) {
            tokens.extend(held.token);
            self.known.acked(self.now, &held.job.task);
        }
        self.acknowledge(tokens);
    }

    pub(super) fn acknowledge(&mut self, tokens: Vec<AckToken>) {
        if !tokens.is_empty() {
            self.make_room(&tokens);
            self.act(Action::Acknowledge(tokens));
        }
    }

    /// Lets others have a task without an outcome. Where returns cost nothing it goes back itself, unless it would come
    /// here again.
    pub(super) fn hand_on(&mut self, held: Held) {
        let is_free = self.consumer.returns_are_free && self.consumer.phase != Phase::Consuming;
        if is_free || held.token.is_none() || self.tally.cannot_copy {
            return self.put_back(held);
        }
        self.settle(held, Disposition::HandOn, AttemptReport::default());
    }

    /// Lets others have what has not begun, once no more comes. Without copies each time would count as a return, in the
    /// end as one too many: then they wait here.
    pub(super) fn hand_on_waiting(&mut self) {
        let may_copy = self.settings.ack == Ack::After && !self.tally.cannot_copy;
        if may_copy && self.consumer.phase == Phase::Stopped {
            for held in self.tasks.take_all(STARTABLE) {
                self.hand_on(held);
            }
        }
    }

    /// The task itself goes back, and that is told.
    pub(super) fn put_back(&mut self, held: Held) {
        self.report(Event::Task(held.job, Step::Returned));
        self.requeue(held.token);
    }

    /// Gives a delivery back, if it came over a connection that stands.
    pub(super) fn requeue(&mut self, token: Option<AckToken>) {
        if let Some(token) = token.filter(|_| self.settings.ack != Ack::Auto) {
            self.consumer.settled(token);
            self.act(Action::Return(token));
        }
    }
}

/// Whether the broker would refuse any other message, too.
fn is_for_all(fault: &Fault) -> bool {
    [Kind::Refused, Kind::Queue, Kind::SetUp, Kind::NotAmqp].contains(&fault.kind)
}
