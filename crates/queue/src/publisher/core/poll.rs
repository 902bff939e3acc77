//! Chooses the next action of the publisher's state machine.

use super::Core;
use super::connection::ConnectionPhase;
use super::entry::Entry;
use super::io::{Content, DeclaredBy, PublisherAction};
use super::route::Route;
use crate::queues::Destination;
use std::time::Instant;

/// The minimum bytes of a publish besides its body, routing key and properties: 17 for the method
/// frame and 8 for the content header's framing.
const FRAME_OVERHEAD: usize = 17 + 8;

impl<P: Content> Core<P> {
    /// Returns the next action. Call this repeatedly until it returns [`PublisherAction::Wait`].
    pub fn poll(&mut self, now: Instant) -> PublisherAction<'_, P> {
        // Check the timeouts only once for all calls with the same `now`.
        if self.checked_at != Some(now) {
            self.check_timeouts(now);
            self.checked_at = Some(now);
        }

        if let Some(action) = self.outbox.pop_front() {
            return action;
        }

        if self.connection.phase == ConnectionPhase::Closed && self.is_connection_wanted() {
            self.connection.phase = ConnectionPhase::Opening;
            let pause = self.connection.next_delay();
            let work = &self.config.work.name;
            let expected_queue = if self.expects_work_queue() {
                Some(work.as_str().to_owned())
            } else {
                None
            };
            return PublisherAction::Connect {
                pause,
                expected_queue,
            };
        }

        // Declare the queues that messages are waiting for. A step of that may put an action into the outbox.
        while let Some(index) = self.next_to_declare(now) {
            self.advance_declaration(index, now);
            if let Some(action) = self.outbox.pop_front() {
                return action;
            }
        }

        if self.is_channel_wanted(now) {
            self.connection.channel = ConnectionPhase::Opening;
            return PublisherAction::OpenChannel;
        }

        match self.next_entry(now) {
            Some(entry) => self.publish(entry, now),
            None => PublisherAction::Wait(self.next_due(now)),
        }
    }

    fn is_connection_wanted(&self) -> bool {
        self.config.declared_by != DeclaredBy::Consumer || self.routes.count_waiting() > 0
    }

    /// Whether to open a new publishing channel, because none is open or because the current channel may be the reason
    /// why the broker nacks messages.
    fn is_channel_wanted(&self, now: Instant) -> bool {
        match self.connection.channel {
            ConnectionPhase::Opening => false,
            ConnectionPhase::Open => self.in_flight.is_empty() && self.is_draining(now),
            ConnectionPhase::Closed => {
                let not_before = self.connection.channel_not_before;
                if !self.connection.is_open()
                    || not_before.is_some_and(|not_before| not_before > now)
                {
                    return false;
                }

                let is_wanted = |route: &Route<P>| !route.waiting.is_empty() && route.is_ready();
                let mut routes = self.routes.list.iter();
                let has_pending_request = routes.clone().any(Route::is_requested);
                (self.config.declared_by != DeclaredBy::Consumer && !has_pending_request)
                    || self.is_isolating(now)
                    || routes.any(is_wanted)
            }
        }
    }

    /// Takes the next message to publish, if any message may be published now.
    fn next_entry(&mut self, now: Instant) -> Option<Entry<P>> {
        if !self.connection.may_publish(self.in_flight.len())
            || self.is_draining(now)
            || self.is_suspect_in_flight()
        {
            return None;
        }

        match self.routes.due_suspect(now) {
            Some(at) if self.in_flight.is_empty() => self.routes.suspects.remove(at),
            Some(_) => None,
            None => self.routes.next(now),
        }
    }

    /// Whether messages must be published one at a time, to find the message that closed a channel or
    /// connection.
    pub(super) fn is_isolating(&self, now: Instant) -> bool {
        self.is_suspect_in_flight() || self.routes.due_suspect(now).is_some()
    }

    /// Whether a message that may have closed a channel or connection is in flight. Such a message must
    /// remain the only message in flight.
    pub(super) fn is_suspect_in_flight(&self) -> bool {
        let last = self.in_flight.last();
        last.is_some_and(|entry| entry.suspicion.is_some())
    }

    /// Records `entry` as in flight, and returns the action that publishes it.
    fn publish(&mut self, entry: Entry<P>, now: Instant) -> PublisherAction<'_, P> {
        let bytes = entry.payload.body_len();
        let route = &mut self.routes[entry.route];
        route.throttle.window.add(bytes);
        let wire_bytes = FRAME_OVERHEAD + bytes + entry.payload.header_len() + route.queue.len();
        self.connection.record_queued(wire_bytes);

        if self.in_flight.is_empty() {
            self.connection.restart_stall_timer(now);
            // Publishing a message again is not progress, so it does not restart the confirm timeout.
            let is_first_publish = entry.number > self.highest_published;
            if is_first_publish {
                self.progress = now;
            }
        }

        self.highest_published = self.highest_published.max(entry.number);
        self.in_flight.push(entry);
        // The action borrows from the entry that was just pushed, so `last` always finds an entry.
        let Some(entry) = self.in_flight.last() else {
            return PublisherAction::Wait(Some(now));
        };

        let queue = match &entry.to {
            Destination::Reply(address) | Destination::Results(address) => address,
            Destination::Work | Destination::Delay(_) | Destination::Dead(_) => &*route.queue,
        };
        PublisherAction::Publish {
            queue,
            number: entry.number,
            payload: &entry.payload,
        }
    }

    /// Returns the next time at which `poll` must be called even if no input arrives.
    fn next_due(&self, now: Instant) -> Option<Instant> {
        if !self.connection.is_open() {
            return None;
        }

        let suspects = self.routes.suspects.iter();
        let suspects = suspects.map(|entry| entry.suspicion?.not_before);
        let channel = self.connection.channel_not_before;
        let channel = channel.filter(|_| self.connection.channel == ConnectionPhase::Closed);

        let routes = self.routes.list.iter();
        routes
            .map(|route| route.throttle.paused_until)
            .chain(suspects)
            .chain([channel, self.next_deadline(now)])
            .flatten()
            .filter(|at| *at > now)
            .min()
    }
}
