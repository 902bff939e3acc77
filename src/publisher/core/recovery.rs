//! Recovers the in-flight messages after a channel or connection closes.
//!
//! If a message may have caused the close, the unconfirmed messages are republished one at a time, so that only the
//! offending message is refused.

use super::entry::{Entry, EntryState};
use super::io::{Content, Notice, PublisherAction, Scope, Sent};
use super::route::{QueueState, Route};
use super::suspicion::{Blame, blame};
use super::{Core, refusals, withdrawn};
use crate::base::{Fault, Kind};
use crate::queues::Destination;
use std::time::{Duration, Instant};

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

        let is_isolated = self.in_flight.len() == 1;
        // If the fault states the broker's limit on the size of a body, remember that limit.
        let is_size_error = self.limits.record_body_limit(fault);

        // The cause may be a queue declaration that was sent on this channel without waiting for the reply.
        let is_unproven = |route: &Route<P>| route.state == QueueState::Found;
        let blames_declaration = !is_size_error && self.routes.list.iter().any(is_unproven);
        let blames_only_message = is_isolated && blame(fault) != Blame::Unrelated;

        // The broker has certainly discarded messages that follow a failed declaration, and a message that made it
        // close the channel. Any other unconfirmed message may have reached its queue.
        let sent = if blames_declaration || blames_only_message {
            Sent::No
        } else {
            Sent::Perhaps
        };
        let entries = self.take_in_flight(sent);

        let is_too_large = |entry: &Entry<P>| self.limits.violation(&entry.payload).is_some();
        if blames_declaration {
            self.routes.requeue(entries);
            self.reset_found_queues(fault);
        } else if is_size_error && entries.iter().any(is_too_large) {
            self.routes.requeue(entries);
            self.refuse_too_large();
            self.clear_suspects();
        } else {
            self.requeue_or_refuse(entries, is_isolated, fault, now);
        }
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

        // A message can make the broker close the connection, but so can much else. The loss is therefore attributed
        // to the only unconfirmed message in just two cases:
        // - The message was already a suspect, and was published alone to test it.
        // - The fault blames no message. Such a fault can delay the message, but never gets it refused.
        let is_only_message = self.in_flight.len() == 1;
        let was_under_test = self.is_suspect_in_flight();
        let blames_no_message = blame(&fault) == Blame::Unrelated;
        let is_isolated = is_only_message && (was_under_test || blames_no_message);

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

        // `outage` is zero at the first loss, so even a `retry_for` of zero allows one reconnect.
        let retry_for = self.config.retry_for;
        let is_retry_time_over =
            retry_for.is_some_and(|limit| outage > limit.max(Duration::from_millis(1)));

        // A message awaits its confirm if it was in flight, or if it is waiting because its queue refuses messages.
        let awaits_confirm = republished > 0 || self.is_refused();
        let is_confirm_overdue = self.confirm_deadline().is_some_and(|at| at <= now);

        if is_retry_time_over {
            self.outbox.push_back(PublisherAction::GiveUp(fault));
        } else if awaits_confirm && is_confirm_overdue {
            self.give_up_on_confirms(now);
        }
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
        let blame = blame(fault);
        let is_suspicious = self.connection.is_suspicious()
            || entries.iter().any(|entry| entry.suspicion.is_some());
        if blame == Blame::Unrelated && !is_suspicious {
            // Nothing suggests that a message caused the close.
            return self.routes.requeue(entries);
        }

        let has_single_suspect = is_isolated && entries.len() == 1;
        if !has_single_suspect {
            // The cause is unknown, so requeue the messages as suspects, which are published one at a time.
            return self.routes.suspect(entries);
        }
        let Some(mut entry) = entries.pop() else {
            return;
        };

        // If the message went to a `reply_to` address, treat it as the certain cause of the close. RabbitMQ closes the
        // connection with 541 (internal error) if it cannot decode such an address or the address's node is gone.
        let is_reply = matches!(entry.to, Destination::Reply(_));
        let blame = match blame {
            Blame::Possible if is_reply => Blame::Certain,
            blame => blame,
        };

        // Count the close against the message. Refuse the message once the evidence suffices, and otherwise retry it.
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
        if let Destination::Reply(address) = &entry.to {
            if fault.is_transient() {
                // Remember the address, because every further result for it would close the connection again. No
                // client can receive this result, so it counts as confirmed.
                self.limits.mark_unreachable(address.clone());
                return self.confirm(entry);
            }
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
