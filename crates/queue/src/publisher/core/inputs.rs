//! Updates the publisher's state machine for each input, such as a new message, a confirm or a lost connection.

use super::connection::ConnectionPhase;
use super::entry::{Entry, EntryState};
use super::io::{Content, DeclaredBy, Input, Message, Notice, PublisherAction, Scope, Sent};
use super::route::{QueueState, WORK_ROUTE, initial_state};
use super::throttle::Refusal;
use super::{Core, confirmed, refusals, withdrawn};
use crate::queues::{Bounds, Declare, Destination, Overflow};
use std::time::Instant;
use wq_amqp::{BrokerVersion, Confirm, PublishEvent};
use wq_base::{Fault, Kind};

/// What the broker's ack or nack means for one message.
enum Settlement {
    Accepted,
    Nacked,
    /// The broker returned the message before it acked it.
    Unroutable,
    /// The broker nacked a message that the caller had asked to withdraw.
    Withdrawn,
    /// The outcome of the message has already been reported.
    AlreadyReported,
}

impl Settlement {
    fn of<P>(entry: &Entry<P>, confirm: Confirm) -> Self {
        match (confirm, entry.state) {
            (_, EntryState::Withdrawn) => Self::AlreadyReported,
            (Confirm::Nack, EntryState::Withdrawing) => Self::Withdrawn,
            (_, EntryState::ResultReceived)
            | (Confirm::Ack, EntryState::Pending | EntryState::Withdrawing) => Self::Accepted,
            // The broker nacked or returned the message. That still counts as accepted for a task's result that was
            // sent to a `reply_to` address, because the client at that address can no longer receive it.
            _ if matches!(entry.to, Destination::Reply(_)) => Self::Accepted,
            (Confirm::Ack, EntryState::Returned) => Self::Unroutable,
            (Confirm::Nack, EntryState::Pending | EntryState::Returned) => Self::Nacked,
        }
    }
}

impl<P: Content> Core<P> {
    /// Updates the state with an input that occurred at `now`.
    pub fn handle(&mut self, input: Input<P>, now: Instant) {
        if !matches!(input, Input::Message(_)) {
            // Make the next `poll` check the timeouts again.
            self.checked_at = None;
        }

        match input {
            Input::Message(message) => self.on_message(message),
            Input::Withdraw(number) => self.withdraw(number),
            Input::ResultReceived(number) => self.on_result(number, now),
            Input::Connected {
                checks_queue,
                version,
            } => self.on_connected(checks_queue, version, now),
            Input::ConnectFailed(fault) => {
                self.connection.on_lost(now);
                // Give up if the failure is permanent, or if `retry_for` is set, since that time has then been used up.
                // Otherwise the next call of `poll` connects again.
                if !fault.is_transient() || self.config.retry_for.is_some() {
                    self.outbox.push_back(PublisherAction::GiveUp(fault));
                }
            }
            Input::ChannelOpened => self.on_channel_opened(now),
            Input::Reply { number, result } => self.on_declare_reply(number, result, now),
            Input::Event(event) => self.on_publish_event(event, now),
            Input::ChannelClosed(fault) => self.on_channel_closed(&fault, now),
            Input::ConnectionLost(fault) => self.on_connection_lost(fault, now),
            Input::Written(bytes) => self.on_written(bytes, now),
        }
    }

    /// Sets the negotiated maximum frame size. Call this before passing [`Input::Connected`].
    pub fn set_frame_max(&mut self, frame_max: usize) {
        self.limits.set_frame_max(frame_max);
        self.refuse_too_large();
    }

    fn on_publish_event(&mut self, event: PublishEvent, now: Instant) {
        match event {
            PublishEvent::Settled {
                tag,
                multiple,
                confirm,
            } => self.on_settled(tag, multiple, confirm, now),
            PublishEvent::Returned { queue, id, reason } => {
                self.on_returned(&queue, id.as_deref(), &reason, now);
            }
            PublishEvent::Blocked(reason) => {
                if self.connection.blocked.as_ref() != Some(&reason) {
                    self.notify(Notice::Blocked(reason.clone()));
                }
                self.connection.blocked = Some(reason);
            }
            PublishEvent::Unblocked => {
                self.notify(Notice::Unblocked);
                self.connection.blocked = None;
                self.connection.restart_stall_timer(now);
            }
        }
    }

    /// Adds a new message to those that wait to be published, unless it is already clear that it cannot be delivered.
    fn on_message(
        &mut self,
        Message {
            number,
            to,
            payload,
        }: Message<P>,
    ) {
        let entry = Entry {
            number,
            route: self.routes.find_or_insert(&to, &self.config),
            to,
            state: EntryState::Pending,
            sent: Sent::No,
            suspicion: None,
            payload,
        };

        // No client can receive a result for an unreachable `reply_to` address, so the result counts as confirmed.
        if self.limits.is_unreachable(&entry.to) {
            return self.confirm(entry);
        }

        match self.limits.violation(&entry.payload) {
            Some(fault) => self.refuse(entry, fault, Scope::Message),
            None => self.routes[entry.route].waiting.push_back(entry),
        }
    }

    fn withdraw(&mut self, number: u64) {
        let waiting = self.routes.take_if(|entry| entry.number == number);
        let sent = match waiting.first() {
            Some(entry) => Some(entry.sent),
            None => self.withdraw_in_flight(number),
        };

        if let Some(sent) = sent {
            self.outbox.push_back(withdrawn(number, sent));
        }
    }

    /// Stops retrying the message `number`, which is published but not yet confirmed. If the message can be reported as
    /// withdrawn at once, returns whether it may have reached its queue. Returns `None` if its outcome is already
    /// decided or depends on the broker's confirm.
    fn withdraw_in_flight(&mut self, number: u64) -> Option<Sent> {
        let is_blocked = self.connection.blocked.is_some();
        let entry = self.in_flight.find_mut(number)?;

        let (state, sent) = match entry.state {
            EntryState::ResultReceived => return None,
            // The broker returned the latest publish as unroutable, so the message can be in its queue only from an
            // earlier publish.
            EntryState::Returned => (EntryState::Withdrawn, Some(entry.sent)),
            // Do not wait for the confirm, because a broker that blocks the connection may delay it indefinitely.
            _ if is_blocked => (EntryState::Withdrawn, Some(Sent::Perhaps)),
            _ => (EntryState::Withdrawing, None),
        };
        entry.state = state;
        sent
    }

    fn on_result(&mut self, number: u64, now: Instant) {
        self.progress = now;
        self.connection.on_confirm();
        if let Some(entry) = self.in_flight.find_mut(number) {
            entry.state = EntryState::ResultReceived;
        }

        for entry in self.routes.take_if(|entry| entry.number == number) {
            self.confirm(entry);
        }
    }

    fn on_connected(&mut self, checks_queue: bool, version: BrokerVersion, now: Instant) {
        if checks_queue && self.expects_work_queue() {
            // Proceed as if the check for the work queue had succeeded. If the queue is missing, the broker closes the
            // first channel with 404.
            self.routes[WORK_ROUTE].replies.push(Ok(()));
        }

        self.connection.version = version;
        self.connection.on_opened(now);
        if let Some(since) = self.disconnected_since.take() {
            self.progress += now.saturating_duration_since(since);
        }
    }

    fn on_channel_opened(&mut self, now: Instant) {
        // Publish the unconfirmed messages again, because the previous channel's confirms will never arrive.
        let unconfirmed = self.take_in_flight(Sent::Perhaps);
        self.routes.requeue(unconfirmed);

        self.connection.channel = ConnectionPhase::Open;
        for index in 0..self.routes.list.len() {
            self.declare_found(index);
            self.routes[index].throttle.wants_channel = false;
        }
        self.connection.restart_stall_timer(now);
    }

    fn on_written(&mut self, bytes: u64, now: Instant) {
        let mut routes = self.routes.list.iter();
        let has_progressed = self.connection.record_written(bytes, now);
        if has_progressed && routes.all(|route| route.throttle.refusal().is_none()) {
            self.progress = now;
        }
    }

    /// Handles the broker's ack or nack of the message `tag` and, if `multiple`, of all earlier messages.
    pub(super) fn on_settled(&mut self, tag: u64, multiple: bool, confirm: Confirm, now: Instant) {
        let first_tag_before = self.in_flight.first_tag();
        let len_before = self.in_flight.len();

        // Sort the settled messages: report those that are accepted or withdrawn, and collect the others.
        let mut nacked = Vec::new();
        let mut unroutable = Vec::new();
        let mut any_accepted = false;
        self.in_flight.settle(tag, multiple, |mut entry| {
            // The broker has acked or nacked this message, so it is no longer suspected of closing the channel.
            entry.suspicion = None;

            let route = &mut self.routes[entry.route];
            route.throttle.window.remove(entry.payload.body_len());

            match Settlement::of(&entry, confirm) {
                Settlement::Accepted => {
                    any_accepted = true;
                    route.on_confirm();
                    self.outbox.push_back(confirmed(entry, &route.queue));
                }
                Settlement::Nacked => {
                    route.throttle.on_refusal(Refusal::Nack, now);
                    nacked.push(entry);
                }
                Settlement::Unroutable => unroutable.push(entry),
                Settlement::Withdrawn => self.outbox.push_back(withdrawn(entry.number, entry.sent)),
                Settlement::AlreadyReported => {}
            }
        });

        // Any ack or nack shows that the connection works.
        if self.in_flight.len() < len_before {
            self.connection.unexplained_losses = 0;
        }
        if self.in_flight.is_empty() {
            self.connection.reset_unwritten();
        }
        // The stall timer measures the wait of the oldest unconfirmed message, which may now be another message.
        if self.in_flight.first_tag() > first_tag_before {
            self.connection.restart_stall_timer(now);
        }
        if any_accepted {
            self.progress = now;
            self.connection.on_confirm();
        }

        if nacked.iter().any(|entry| entry.route == WORK_ROUTE) {
            self.warn_of_copies();
        }

        // Publish the rejected messages again.
        self.routes.requeue(nacked);
        self.on_unroutable(unroutable);
    }

    /// Warns once if the work queue dead-letters each task that it refuses.
    fn warn_of_copies(&mut self) {
        let bounds = Bounds::of(&self.routes[WORK_ROUTE].known);
        if bounds.overflow != Overflow::RefuseAndCopy || self.has_warned_of_copies {
            return;
        }

        self.has_warned_of_copies = true;
        self.notify(Notice::MayDrop(format!(
            "queue `{}` is full, and its dead-letter exchange gets a copy of each refused attempt; {}",
            self.config.work.name,
            bounds.advice()
        )));
    }

    /// Queues `entries`, which the broker returned as unroutable, for publishing again. Reports them as refused instead
    /// if the work queue is missing and may not be declared.
    fn on_unroutable(&mut self, entries: Vec<Entry<P>>) {
        let Some(first) = entries.first() else { return };

        if let Some(fault) = self.permanent_routing_fault(first.route) {
            for entry in entries {
                self.refuse(entry, fault.clone(), Scope::Destination);
            }
            return;
        }

        let republish = entries.into_iter().map(|entry| Entry {
            state: EntryState::Pending,
            ..entry
        });
        self.routes.requeue(republish.collect());
    }

    /// Returns the fault for unroutable messages to `self.routes[index]`, or `None` if another attempt can succeed.
    fn permanent_routing_fault(&self, index: usize) -> Option<Fault> {
        let declare = self.config.work.declare;
        // A worker keeps trying even if it may not declare the work queue.
        let is_worker = self.config.declared_by == DeclaredBy::Consumer;
        if index != WORK_ROUTE || declare == Declare::Yes || is_worker {
            return None;
        }

        let route = &self.routes[index];
        let text = refusals::describe(route.throttle.refusal()?, &route.queue, declare);
        Some(Fault::new(Kind::NotAccepted, text))
    }

    /// Handles a message to `queue` that the broker has returned as unroutable. `id` is its message ID. Marks the
    /// message to be published again, after its queue has been declared again.
    pub(super) fn on_returned(
        &mut self,
        queue: &str,
        id: Option<&str>,
        reason: &str,
        now: Instant,
    ) {
        // Only the reply addresses that the broker generates start with `amq.`, so the returned message is a task's
        // result.
        if queue.starts_with("amq.") {
            // The client that was waiting for this result is gone, so there is no point in retrying.
            return;
        }

        let routes = self.routes_to(queue);
        for (number, sent) in self.in_flight.mark_returned(&routes, id) {
            self.outbox.push_back(withdrawn(number, sent));
        }

        for index in routes {
            self.prepare_redeclaration(index, reason, now);
        }
    }

    /// Returns the indexes of the routes that publish to `queue`, or that of the work queue's route if there are none.
    /// Several routes can match, because two different delays may use the same delay queue.
    fn routes_to(&self, queue: &str) -> Vec<usize> {
        let all_routes = 0..self.routes.list.len();
        let matching: Vec<_> = all_routes
            .filter(|&index| &*self.routes[index].queue == queue)
            .collect();
        if matching.is_empty() {
            vec![WORK_ROUTE]
        } else {
            matching
        }
    }

    /// Marks the queue of `self.routes[index]` to be declared again, because a message that was returned with `reason`
    /// shows that the queue may have been deleted.
    fn prepare_redeclaration(&mut self, index: usize, reason: &str, now: Instant) {
        let refusal = if self.has_other_owner(index) {
            Refusal::Undeclared(self.describe_wait(index))
        } else {
            Refusal::Unroutable(reason.to_owned())
        };

        let route = &mut self.routes[index];
        let is_results_queue = matches!(route.actual, Destination::Results(_));

        // A request that is already under way will detect the deletion by itself.
        if !route.is_requested() {
            route.state = if is_results_queue {
                QueueState::Unknown
            } else {
                initial_state(&route.actual, &self.config)
            };
        }

        // A results queue gets no backoff: its next declaration shows whether the results are still wanted.
        if !is_results_queue {
            route.throttle.on_refusal(refusal, now);
        }
    }
}
