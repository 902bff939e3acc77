//! Recovers the in-flight messages after a channel or connection closes.
//!
//! If a message may have caused the close, the unconfirmed messages are republished one at a time, so that only the
//! offending message is refused.

use super::entry::{Entry, EntryState};
use super::io::{Content, Notice, PublisherAction, Scope, Sent};
use super::route::{QueueState, Route};
use super::suspicion::{Blame, blame};
use super::{Core, refusals, withdrawn};
use crate::queues::Destination;
use std::time::{Duration, Instant};
use wq_base::{Fault, Kind};

/// Returns whether the unconfirmed messages may have reached their queues, although `fault` has closed the channel.
/// `is_isolated` means that only one message was unconfirmed.
fn sent_despite_close(fault: &Fault, is_isolated: bool) -> Sent {
    // The broker has certainly discarded a message that made it close the channel.
    let has_caused_close = is_isolated && blame(fault) != Blame::Unrelated;
    if has_caused_close {
        Sent::No
    } else {
        Sent::Perhaps
    }
}

impl<P: Content> Core<P> {
    /// Removes all published but unconfirmed messages, and returns those that must be published again. `sent` states
    /// whether they may have reached their queues.
    pub(super) fn take_in_flight(&mut self, sent: Sent) -> Vec<Entry<P>> {
        let mut republish = Vec::new();
        for mut entry in self.in_flight.take_all() {
            let window = &mut self.routes[entry.route].throttle.window;
            window.remove(entry.payload.body_len());

            if sent == Sent::Perhaps {
                entry.sent = sent;
            }

            match entry.state {
                EntryState::Pending | EntryState::Returned => {
                    entry.state = EntryState::Pending;
                    republish.push(entry);
                }
                EntryState::Withdrawing => {
                    self.outbox.push_back(withdrawn(entry.number, entry.sent));
                }
                EntryState::ResultReceived => self.confirm(entry),
                EntryState::Withdrawn => {}
            }
        }
        republish
    }

    /// Handles the broker closing the publishing channel while the connection stays open. Requeues the unconfirmed
    /// messages, and deals with the cause: a failed declaration, a message that is too large, or another message.
    pub(super) fn on_channel_closed(&mut self, fault: &Fault, now: Instant) {
        self.connection.on_channel_closed(now);

        // If the fault states the broker's limit on the size of a body, remember that limit.
        let is_size_error = self.limits.record_body_limit(fault);
        if !is_size_error && self.has_unanswered_declaration() {
            // The broker has certainly discarded the messages that followed the failed declaration.
            let entries = self.take_in_flight(Sent::No);
            self.routes.requeue(entries);
            return self.reset_found_queues(fault);
        }

        let is_isolated = self.in_flight.len() == 1;
        let entries = self.take_in_flight(sent_despite_close(fault, is_isolated));

        let is_too_large = |entry: &Entry<P>| self.limits.violation(&entry.payload).is_some();
        if is_size_error && entries.iter().any(is_too_large) {
            self.routes.requeue(entries);
            self.refuse_too_large();
            self.clear_suspects();
        } else {
            self.requeue_or_refuse(entries, is_isolated, fault, now);
        }
    }

    /// Whether a queue was declared on the publishing channel without waiting for the reply. The broker closes the
    /// channel if it refuses such a declaration.
    fn has_unanswered_declaration(&self) -> bool {
        let is_unproven = |route: &Route<P>| route.state == QueueState::Found;
        self.routes.list.iter().any(is_unproven)
    }

    /// Refuses the waiting messages that exceed a known size limit.
    pub(super) fn refuse_too_large(&mut self) {
        let limits = &self.limits;
        let is_too_large = |entry: &Entry<P>| limits.violation(&entry.payload).is_some();
        for entry in self.routes.take_if(is_too_large) {
            if let Some(fault) = self.limits.violation(&entry.payload) {
                self.refuse(entry, fault, Scope::Message);
            }
        }
    }

    /// Handles the loss of the connection.
    pub(super) fn on_connection_lost(&mut self, fault: Fault, now: Instant) {
        if !self.connection.is_open() {
            // The loss has already been handled, because this state machine gave up the connection itself.
            return;
        }

        if blame(&fault) == Blame::Unrelated && !self.in_flight.is_empty() {
            self.connection.unexplained_losses += 1;
        }
        self.abandon_connection(fault, now);
    }

    /// Treats the connection as lost, and queues its unconfirmed messages to be published again on the next connection.
    /// Gives up if a timeout has expired.
    pub(super) fn abandon_connection(&mut self, fault: Fault, now: Instant) {
        let outage = self.connection.on_lost(now);
        self.limits.on_connection_lost();
        self.disconnected_since = Some(now);

        let is_isolated = self.is_loss_isolated(&fault);
        let entries = self.take_in_flight(Sent::Perhaps);
        let republished = entries.len();

        for route in &mut self.routes.list {
            route.on_connection_lost();
        }
        self.requeue_or_refuse(entries, is_isolated, &fault, now);
        self.notify(Notice::Lost {
            fault: fault.clone(),
            republished,
        });

        // A message awaits its confirm if it was in flight, or if it is waiting because its queue refuses messages.
        let awaits_confirm = republished > 0 || self.is_refused();
        let is_confirm_overdue = self.confirm_deadline().is_some_and(|at| at <= now);

        if self.exceeds_retry_time(outage) {
            self.outbox.push_back(PublisherAction::GiveUp(fault));
        } else if awaits_confirm && is_confirm_overdue {
            self.give_up_on_confirms(now);
        }
    }

    /// Whether the loss of the connection with `fault` is attributed to a single unconfirmed message. A message can
    /// make the broker close the connection, but so can much else, so being the only message is not enough.
    fn is_loss_isolated(&self, fault: &Fault) -> bool {
        if self.in_flight.len() != 1 {
            return false;
        }
        // The message was already a suspect, and was published alone to test it.
        if self.is_suspect_in_flight() {
            return true;
        }
        // Attributing an unrelated fault is harmless: it can delay the message, but never gets it refused.
        blame(fault) == Blame::Unrelated
    }

    /// Whether `outage` has lasted longer than `retry_for`. The outage is zero at the first loss, so even a `retry_for`
    /// of zero allows one reconnect.
    fn exceeds_retry_time(&self, outage: Duration) -> bool {
        let retry_for = self.config.retry_for;
        retry_for.is_some_and(|limit| outage > limit.max(Duration::from_millis(1)))
    }

    /// Requeues `entries`, the messages that were unconfirmed when `fault` closed the channel or connection. If one of
    /// them may have caused the fault, they are published again one at a time to find it. A message that proves to be
    /// the cause is refused instead. `is_isolated` is whether the close can be attributed to a single message.
    fn requeue_or_refuse(
        &mut self,
        mut entries: Vec<Entry<P>>,
        is_isolated: bool,
        fault: &Fault,
        now: Instant,
    ) {
        let is_suspicious = self.connection.is_suspicious()
            || entries.iter().any(|entry| entry.suspicion.is_some());
        if blame(fault) == Blame::Unrelated && !is_suspicious {
            // Nothing suggests that a message caused the close.
            return self.routes.requeue(entries);
        }

        if is_isolated && entries.len() == 1 {
            self.retry_or_refuse_suspect(entries.remove(0), fault, now);
        } else {
            // The cause is unknown, so requeue the messages as suspects, which are published one at a time.
            self.routes.suspect(entries);
        }
    }

    /// Counts the close with `fault` against `entry`, the only message that can have caused it. Refuses the message
    /// once the evidence suffices, and otherwise retries it.
    fn retry_or_refuse_suspect(&mut self, mut entry: Entry<P>, fault: &Fault, now: Instant) {
        // If the message went to a `reply_to` address, treat it as the certain cause of the close. RabbitMQ closes the
        // connection with 541 (internal error) if it cannot decode such an address or the address's node is gone.
        let is_reply = matches!(entry.to, Destination::Reply(_));
        let blame = match blame(fault) {
            Blame::Possible if is_reply => Blame::Certain,
            blame => blame,
        };

        let suspicion = entry.suspicion.get_or_insert_default();
        let is_cause = suspicion.record_failure(blame, now);
        if is_cause {
            self.refuse_cause(entry, fault);
            self.clear_suspects();
        } else {
            entry.sent = Sent::Perhaps;
            self.routes.requeue(vec![entry]);
        }
    }

    /// Stops publishing messages one at a time, because the message that closed the channel or connection has been
    /// found.
    fn clear_suspects(&mut self) {
        self.connection.unexplained_losses = 0;
        self.routes.clear_suspects();
    }

    /// Reports the outcome of `entry`, the message that was found to close the channel or connection with `fault`.
    fn refuse_cause(&mut self, entry: Entry<P>, fault: &Fault) {
        if let Destination::Reply(address) = &entry.to
            && fault.is_transient()
        {
            // Remember the address, because every further result for it would close the connection again. No
            // client can receive this result, so it counts as confirmed.
            self.limits.mark_unreachable(address.clone());
            return self.confirm(entry);
        }

        match fault.kind {
            // A missing permission affects every message to the destination.
            Kind::Refused => self.refuse(entry, fault.clone(), Scope::Destination),
            _ => self.refuse(
                entry,
                refusals::permanently_refused(fault.clone()),
                Scope::Message,
            ),
        }
    }
}
