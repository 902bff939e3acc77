//! The publishing core: gets each message confirmed, or finds out why that cannot be.
//!
//! A state machine without I/O, threads, clock or randomness. [`Core::handle`] takes an [`Input`]
//! and the present time; [`Core::poll`] returns the next [`Action`] until that is
//! [`Action::Wait`]. Its driver carries out the actions and hands back their results: `driver` with
//! a real broker, a simulation with a model of one.
//!
//! What it promises:
//! - Each message gets exactly one [`PublishOutcome`]. Until then it is sent again, for as long as the
//!   [`Config`] allows. Messages without one can be taken out with [`Core::take_unfinished`].
//! - A verdict concerns one message. After the end of a channel or connection that a message may
//!   have caused, those that were in flight are sent one at a time, until the cause is found.
//! - Destinations are independent. One that refuses or is not there slows down nobody else; one that
//!   does not confirm costs the connection, and is given more time after each.
//! - Nothing is sent to a quorum queue that was made here less than two seconds ago.
//! - A message of which bytes still leave is not given up.
//! - A result that nobody can receive counts as confirmed.
//!
//! The parts keep their own state and return values: the routes to all destinations, each with its
//! queue and pace; the messages in flight; the connection; the limits.

mod connection;
mod ensuring;
mod in_flight;
mod inputs;
mod io;
mod overdue;
mod pace;
mod poll;
mod refusals;
mod route;
mod suspects;
#[cfg(test)]
mod tests;

pub use crate::queues::Destination;
pub use io::{
    Action, Config, Content, Input, Message, Notice, PublishOutcome, Scope, Sent, Upkeep,
};
pub use overdue::PATIENCE;
pub use pace::{Refusal, Size};
pub use refusals::refusal as describe;

use crate::base::Fault;
use crate::queues::Care;
use connection::ConnectionState;
use in_flight::{Entry, InFlight};
use refusals::Limits;
use route::Routes;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;

/// The engine that gets messages confirmed.
#[derive(Debug)]
pub struct Core<P: 'static> {
    config: Config,
    routes: Routes<P>,
    in_flight: InFlight<Entry<P>>,
    limits: Limits,
    connection: ConnectionState,
    /// The last time that something was confirmed, or that a new message was sent when none was
    /// in flight. The time without a connection does not count.
    progress: Instant,
    /// The highest number that was sent.
    newest: u64,
    /// Since when there has been no connection.
    down_since: Option<Instant>,
    /// Until when to go on listening although something is too late.
    overdue: Option<Instant>,
    /// The time-driven state was brought up to this moment.
    checked: Option<Instant>,
    /// How much is made sure of before queues are declared on the channel that is published on.
    care: Care,
    /// How many questions were asked.
    questions: u64,
    /// Verdicts and notices to be given, and what is asked.
    outbox: VecDeque<Action<'static, P>>,
}

impl<P: Content> Core<P> {
    /// A core that has not begun.
    pub fn new(config: Config, now: Instant) -> Self {
        Self {
            routes: Routes::new(&config),
            in_flight: InFlight::default(),
            limits: Limits::default(),
            connection: ConnectionState::new(now),
            progress: now,
            newest: 0,
            down_since: Some(now),
            overdue: None,
            checked: None,
            care: match config.upkeep {
                Upkeep::Ours(care) => care,
                Upkeep::Others => Care::Thorough,
            },
            questions: 0,
            outbox: VecDeque::new(),
            config,
        }
    }

    /// Has the queue of this destination declared as soon as there is a connection: messages will
    /// go there.
    pub fn prepare(&mut self, to: &Destination) {
        let index = self.routes.find(to, &self.config);
        self.routes[index].wanted = true;
    }

    /// Whether a message to `to` would be published at once. Call this only with a message at hand: if the
    /// queue is not known it is asked for.
    pub fn has_room(&mut self, to: &Destination, now: Instant) -> bool {
        let Some(index) = self.routes.position(to) else {
            return false;
        };
        let is_busy = !self.connection.may_publish(self.in_flight.len())
            || self.is_one_at_a_time(now)
            || self.is_draining(now);
        let is_empty = self.unfinished() == 0;
        let route = &mut self.routes[index];
        if is_empty && route.is_undeclared() {
            // One may come in: it is told of, and given up in time.
            return true;
        }
        // Messages may have been refused, and nothing else would look for the queue. Before all else: the
        // connection may have nothing else to open a channel for.
        route.wanted |= !route.is_ready();
        !is_busy
            && route.is_ready()
            && route.waiting.is_empty()
            && route.pace.is_open(now)
            && route.pace.window.has_room()
    }

    /// Whether the broker reads nothing on this connection for now: no answer would come to a request.
    pub fn is_blocked(&self) -> bool {
        self.connection.blocked.is_some()
    }

    /// Whether all messages have their verdicts.
    pub fn is_idle(&mut self) -> bool {
        self.outbox.is_empty() && self.routes.count_waiting() == 0 && self.in_flight.all_withdrawn()
    }

    /// How many messages have no verdict.
    pub fn unfinished(&self) -> usize {
        self.in_flight.len() + self.routes.count_waiting()
    }

    /// The next verdict or notice, where nothing else is to be done any more.
    pub fn next_output(&mut self) -> Option<Action<'static, P>> {
        self.outbox.pop_front()
    }

    /// How it was set up.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Takes out all that has no verdict, by number, and whether it may have arrived.
    pub fn take_unfinished(&mut self) -> Vec<(u64, P, Sent)> {
        let mut all = self.take_in_flight(Sent::Perhaps);
        all.extend(self.routes.take_if(|_| true));
        all.sort_unstable_by_key(|entry| entry.number);
        all.into_iter()
            .map(|entry| (entry.number, entry.payload, entry.sent))
            .collect()
    }

    /// The last time that something was confirmed, or that a new message was sent when none was in
    /// flight.
    pub fn progress(&self) -> Instant {
        self.progress
    }

    fn confirmed(&mut self, entry: Entry<P>) {
        let queue = &self.routes[entry.route].queue;
        self.outbox.push_back(confirmed(entry, queue));
    }

    fn refused(&mut self, entry: Entry<P>, fault: Fault, scope: Scope) {
        self.outbox
            .push_back(Action::PublishOutcome(PublishOutcome::Refused {
                number: entry.number,
                payload: entry.payload,
                fault,
                scope,
            }));
    }

    fn tell(&mut self, notice: Notice) {
        self.outbox.push_back(Action::Tell(notice));
    }
}

fn confirmed<P>(entry: Entry<P>, queue: &Arc<str>) -> Action<'static, P> {
    Action::PublishOutcome(PublishOutcome::Confirmed {
        number: entry.number,
        queue: Arc::clone(queue),
        payload: entry.payload,
    })
}

fn withdrawn<P>(number: u64, sent: Sent) -> Action<'static, P> {
    Action::PublishOutcome(PublishOutcome::Withdrawn { number, sent })
}
