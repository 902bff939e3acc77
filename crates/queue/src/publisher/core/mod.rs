//! The publisher's state machine, which gets each message confirmed or determines why it cannot be.
//!
//! The core has no I/O, threads, clock or randomness. [`Core::handle`] takes an [`Input`] and the
//! current time, and [`Core::poll`] returns [`PublisherAction`]s until [`PublisherAction::Wait`]. A driver performs
//! the actions and feeds back their results, using a real broker or the simulation's model.
//!
//! Invariants:
//! - Each message gets exactly one [`PublishOutcome`], and is republished until then within the
//!   limits of the [`Config`]. [`Core::take_unfinished`] removes the messages without an outcome.
//! - An outcome concerns a single message. If a message may have closed the channel or connection,
//!   the in-flight messages are republished one at a time until the cause is found.
//! - Destinations are independent. A missing or refusing queue delays no other. A queue that does
//!   not confirm causes a reconnect, and its stall timeout doubles each time.
//! - Nothing is published to a quorum queue that this core created less than two seconds ago.
//! - A message does not time out while its bytes are still being written.
//! - A result that no client can receive counts as confirmed.
//!
//! State lives in `route` (per destination, with its `throttle`), `in_flight`, `connection` and
//! `limits`. The transitions are in `inputs`, `poll`, `declaring`, `timeouts` and `recovery`.

mod connection;
mod declaring;
mod entry;
mod in_flight;
mod inputs;
mod io;
mod limits;
mod poll;
mod recovery;
mod refusals;
mod route;
mod suspicion;
#[cfg(test)]
mod tests;
mod throttle;
mod timeouts;

pub use crate::queues::Destination;
pub use io::{
    Config, Content, DeclaredBy, Input, Message, Notice, PublishOutcome, PublisherAction, Scope,
    Sent,
};
pub use refusals::describe;
pub use throttle::{Refusal, Size};
pub use timeouts::STALL_TIMEOUT;

use crate::queues::Thoroughness;
use connection::ConnectionState;
use entry::Entry;
use in_flight::InFlight;
use limits::Limits;
use route::{Route, Routes};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;
use wq_base::Fault;

/// The publisher's state machine for payloads of type `P`.
#[derive(Debug)]
pub struct Core<P: 'static> {
    config: Config,
    routes: Routes<P>,
    in_flight: InFlight<Entry<P>>,
    limits: Limits,
    connection: ConnectionState,
    /// The time of the last progress, from which the confirm timeout is measured. Progress is a confirm, or the
    /// publishing of a new message while no other is unconfirmed. After a reconnect, this time is moved forward by the
    /// length of the outage, so that outages do not count towards the timeout.
    progress: Instant,
    /// The highest message number published so far.
    highest_published: u64,
    /// When the connection was lost, or `None` while connected.
    disconnected_since: Option<Instant>,
    /// The end of the grace period after an expired timeout, or `None` if no timeout has expired. The publisher acts on
    /// the timeout only after this time, so that it can first read any confirms that have already arrived.
    grace_until: Option<Instant>,
    /// The time at which timeouts were last checked.
    checked_at: Option<Instant>,
    /// How a queue is checked before the first publish to it: only for its existence, or also for its arguments.
    care: Thoroughness,
    has_warned_of_copies: bool,
    /// The number of the latest request to declare a queue. The numbers match replies to requests.
    last_request: u64,
    /// Actions waiting to be returned by [`Core::poll`].
    outbox: VecDeque<PublisherAction<'static, P>>,
}

impl<P: Content> Core<P> {
    /// Creates the publisher's state machine, with no connection and no messages.
    pub fn new(config: Config, now: Instant) -> Self {
        Self {
            routes: Routes::new(&config),
            in_flight: InFlight::default(),
            limits: Limits::default(),
            connection: ConnectionState::new(now),
            progress: now,
            highest_published: 0,
            disconnected_since: Some(now),
            grace_until: None,
            checked_at: None,
            care: match config.declared_by {
                DeclaredBy::Publisher(care) => care,
                DeclaredBy::Consumer => Thoroughness::Thorough,
            },
            has_warned_of_copies: false,
            last_request: 0,
            outbox: VecDeque::new(),
            config,
        }
    }

    /// Declares the queue of `to` as soon as a connection is open, ahead of its first message.
    pub fn prepare(&mut self, to: &Destination) {
        let index = self.routes.find_or_insert(to, &self.config);
        self.routes[index].declare_wanted = true;
    }

    /// Whether a new message to `to` would be published immediately. As a side effect, this schedules the declaration
    /// of the destination's queue if necessary, so call it only when there is a message to publish.
    pub fn has_room(&mut self, to: &Destination, now: Instant) -> bool {
        let Some(index) = self.routes.position(to) else {
            return false;
        };

        if self.unfinished() == 0 && self.routes[index].is_undeclared() {
            // The queue cannot be declared at present, but let the caller hand over one message anyway. The failure is
            // reported, and eventually times out, only while a message is waiting.
            return true;
        }

        if !self.routes[index].is_ready() {
            // Nothing else would schedule the declaration after the broker has refused a message. This must not depend
            // on whether publishing is possible now, or a closed channel would never be reopened.
            self.routes[index].declare_wanted = true;
            return false;
        }

        if !self.accepts_new_publishes(now) {
            return false;
        }

        let route = &mut self.routes[index];
        route.waiting.is_empty() && route.throttle.is_open(now) && route.throttle.window.has_room()
    }

    /// Whether the channel can take a new message now, whatever its destination.
    fn accepts_new_publishes(&self, now: Instant) -> bool {
        self.connection.may_publish(self.in_flight.len())
            && !self.is_isolating(now)
            && !self.is_draining(now)
    }

    /// Whether the broker has blocked the connection, so that requests would get no reply.
    pub fn is_blocked(&self) -> bool {
        self.connection.blocked.is_some()
    }

    /// Whether the final outcome of every message has been returned to the caller.
    pub fn is_idle(&mut self) -> bool {
        self.outbox.is_empty() && self.routes.count_waiting() == 0 && self.in_flight.all_withdrawn()
    }

    /// Whether a request to declare a queue awaits its reply. Closing the connection now could leave a new queue
    /// uncreated.
    pub fn is_declaring(&self) -> bool {
        self.routes.list.iter().any(Route::is_requested)
    }

    /// Returns the number of messages that are waiting to be published or to be confirmed.
    pub fn unfinished(&self) -> usize {
        self.in_flight.len() + self.routes.count_waiting()
    }

    /// Returns the next action that is already queued, such as a message's outcome. Unlike `poll`, this starts no new
    /// work, so it is used at shutdown.
    pub fn next_output(&mut self) -> Option<PublisherAction<'static, P>> {
        self.outbox.pop_front()
    }

    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Removes all messages without an outcome. Returns each one's number, payload and whether it
    /// may have reached the broker, in order of number.
    pub fn take_unfinished(&mut self) -> Vec<(u64, P, Sent)> {
        let mut entries = self.take_in_flight(Sent::Perhaps);
        entries.extend(self.routes.take_if(|_| true));
        entries.sort_unstable_by_key(|entry| entry.number);

        entries
            .into_iter()
            .map(|entry| (entry.number, entry.payload, entry.sent))
            .collect()
    }

    /// Returns when publishing last made progress, for example when a message was confirmed, or when a new message was
    /// published while no other was unconfirmed.
    pub fn progress(&self) -> Instant {
        self.progress
    }

    fn confirm(&mut self, entry: Entry<P>) {
        let queue = &self.routes[entry.route].queue;
        self.outbox.push_back(confirmed(entry, queue));
    }

    fn refuse(&mut self, entry: Entry<P>, fault: Fault, scope: Scope) {
        self.outbox
            .push_back(PublisherAction::PublishOutcome(PublishOutcome::Refused {
                number: entry.number,
                payload: entry.payload,
                fault,
                scope,
            }));
    }

    fn notify(&mut self, notice: Notice) {
        self.outbox.push_back(PublisherAction::Notify(notice));
    }
}

fn confirmed<P>(entry: Entry<P>, queue: &Arc<str>) -> PublisherAction<'static, P> {
    PublisherAction::PublishOutcome(PublishOutcome::Confirmed {
        number: entry.number,
        queue: Arc::clone(queue),
        payload: entry.payload,
    })
}

fn withdrawn<P>(number: u64, sent: Sent) -> PublisherAction<'static, P> {
    PublisherAction::PublishOutcome(PublishOutcome::Withdrawn { number, sent })
}
