//! Per-destination state: the waiting messages and the declaration of the queue.

use super::entry::Entry;
use super::io::{Config, Content, DeclaredBy};
use super::suspicion::Suspicion;
use super::throttle::{Refusal, Throttle};
use crate::queues::{Declare, Destination, KnownQueue};
use std::collections::VecDeque;
use std::ops::{Index, IndexMut};
use std::sync::Arc;
use std::time::{Duration, Instant};
use wq_base::Fault;
use wq_base::refusal::is_missing;

/// The declaration state of a destination's queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum QueueState {
    Unknown,
    /// The request with this number was sent to declare the queue, and the broker has not replied yet.
    Requested(u64),
    /// The queue exists, but may have other arguments than expected. To check them, each new publishing channel
    /// declares the queue without waiting for the reply. The broker closes the channel if the arguments differ.
    Found,
    /// The queue needs no further declaration.
    Ready,
}

/// The publishing state of one destination, such as the work queue or a delay queue. All `reply_to` addresses share a
/// single `Route`.
#[derive(Debug)]
pub(super) struct Route<P> {
    /// The destination that the messages ask for.
    to: Destination,
    /// The destination that is really published to. It differs from `to` only if a delay queue was unusable, and a
    /// queue with a delay a few milliseconds longer replaced it.
    pub(super) actual: Destination,
    /// The name of the destination's queue. It is empty if the destination is a `reply_to` address.
    pub(super) queue: Arc<str>,
    pub(super) state: QueueState,
    /// What the latest declaration has revealed about the queue.
    pub(super) known: KnownQueue,
    /// The broker's replies so far to the series of requests that is declaring the queue.
    pub(super) replies: Vec<Result<(), Fault>>,
    /// Whether to declare the queue even if no message is waiting.
    pub(super) declare_wanted: bool,
    /// The messages to publish, ordered by number.
    pub(super) waiting: VecDeque<Entry<P>>,
    pub(super) throttle: Throttle,
    /// The number of recent reconnects that were caused by a message to this destination not being confirmed in time.
    /// The time allowed for a confirm doubles with each such reconnect.
    pub(super) stalls: u32,
}

impl<P> Route<P> {
    /// Whether no message to this destination is waiting or unconfirmed, and the broker is not refusing its messages.
    fn is_idle(&self) -> bool {
        let in_flight = self.throttle.window.used.messages;
        self.waiting.is_empty() && in_flight == 0 && self.throttle.refusal().is_none()
    }

    /// Whether the queue is known to exist.
    pub(super) fn is_ready(&self) -> bool {
        matches!(self.state, QueueState::Found | QueueState::Ready)
    }

    /// Whether the queue exists and publishing to it is not paused.
    fn is_open(&self, now: Instant) -> bool {
        self.is_ready() && self.throttle.is_open(now)
    }

    /// Whether the current declaration has found the queue missing.
    pub(super) fn is_missing(&self) -> bool {
        let Some(Err(fault)) = self.replies.first() else {
            return false;
        };
        fault
            .reply()
            .is_some_and(|reply| is_missing(reply, &self.queue))
    }

    pub(super) fn is_requested(&self) -> bool {
        matches!(self.state, QueueState::Requested(_))
    }

    /// Whether the latest attempt to declare the queue failed temporarily.
    pub(super) fn is_undeclared(&self) -> bool {
        matches!(self.throttle.refusal(), Some(Refusal::Undeclared(_)))
    }

    /// Records a confirm, which also proves that the queue's declaration succeeded.
    pub(super) fn on_confirm(&mut self) {
        self.throttle.on_confirm();
        if self.state == QueueState::Found {
            self.state = QueueState::Ready;
        }
    }

    /// Starts over with declaring the queue if the declaration was unfinished when the connection was lost, because the
    /// broker itself may have crashed.
    pub(super) fn on_connection_lost(&mut self) {
        if self.state != QueueState::Ready {
            self.state = QueueState::Unknown;
            // Forget the replies to the unfinished declaration, unless one of them said that the queue was missing. In
            // that case this publisher may just have created the queue, which a broker crash can lose. Keeping the
            // reply makes the publisher create the queue again.
            if self.replies.iter().all(Result::is_ok) {
                self.replies.clear();
            }
        }
    }
}

/// The publishing state of every destination, and the messages that are waiting to be published.
#[derive(Debug)]
pub(super) struct Routes<P> {
    pub(super) list: Vec<Route<P>>,
    /// Messages that may have closed a channel or connection, ordered by number. They are published
    /// one at a time.
    pub(super) suspects: VecDeque<Entry<P>>,
}

impl<P> Index<usize> for Routes<P> {
    type Output = Route<P>;
    fn index(&self, index: usize) -> &Route<P> {
        &self.list[index]
    }
}

impl<P> IndexMut<usize> for Routes<P> {
    fn index_mut(&mut self, index: usize) -> &mut Route<P> {
        &mut self.list[index]
    }
}

/// The index of the work queue in the publisher's list of destinations (`Routes::list`).
pub(super) const WORK_ROUTE: usize = 0;

impl<P: Content> Routes<P> {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            list: vec![route(Destination::Work, config)],
            suspects: VecDeque::new(),
        }
    }

    /// Returns the index of the route to the destination `to`, creating the route if necessary.
    pub(super) fn find_or_insert(&mut self, to: &Destination, config: &Config) -> usize {
        if let Some(index) = self.position(to) {
            return index;
        }

        let route = route(to.clone(), config);
        if is_results(to)
            && let Some(free) = self.idle_results_route()
        {
            self.list[free] = route;
            return free;
        }

        self.list.push(route);
        self.list.len() - 1
    }

    /// Returns the index of an unused route to a results queue, which can be overwritten. Results queues are
    /// short-lived, so the list of routes would otherwise keep growing.
    fn idle_results_route(&self) -> Option<usize> {
        (0..self.list.len()).find(|&index| {
            let mut suspects = self.suspects.iter();
            let route = &self.list[index];
            is_results(&route.to) && route.is_idle() && suspects.all(|entry| entry.route != index)
        })
    }

    /// Returns the index of the route to the destination `to`, if that route exists.
    pub(super) fn position(&self, to: &Destination) -> Option<usize> {
        self.list.iter().position(|route| match (&route.to, to) {
            (Destination::Reply(_), Destination::Reply(_)) => true,
            (one, other) => one == other,
        })
    }

    /// Makes the destination `index` use the delay queue whose delay is 1 ms longer. This works around a delay queue
    /// that does not confirm messages or has conflicting arguments. Returns `false`, and changes nothing, if the
    /// destination is not a delay queue or `--no-declare` is given.
    pub(super) fn lengthen_delay(&mut self, index: usize, config: &Config) -> bool {
        let work = &config.work;
        let route = &mut self.list[index];
        let Destination::Delay(delay) = &mut route.actual else {
            return false;
        };
        if work.declare == Declare::No {
            return false;
        }

        *delay += Duration::from_millis(1);
        route.queue = route.actual.queue(&work.name).into();
        route.state = QueueState::Unknown;
        true
    }

    /// Takes the next message that may be published now. Messages that are suspected of closing a channel or connection
    /// are not considered.
    pub(super) fn next(&mut self, now: Instant) -> Option<Entry<P>> {
        // Taking the first route that has room is fair: each route has its own limit on unconfirmed messages, so it
        // cannot starve the routes after it.
        for route in &mut self.list {
            if route.is_open(now) && !route.waiting.is_empty() && route.throttle.window.has_room() {
                return route.waiting.pop_front();
            }
        }
        None
    }

    /// Returns the position in `suspects` of the next message that may be published again now. `suspects` holds the
    /// messages that may have closed a channel or connection. Those whose queue is paused or not yet declared are
    /// skipped, so that they do not hold up the others.
    pub(super) fn due_suspect(&self, now: Instant) -> Option<usize> {
        self.suspects.iter().position(|entry| {
            let is_due = entry
                .suspicion
                .is_none_or(|suspicion| suspicion.is_due(now));
            is_due && self.list[entry.route].is_open(now)
        })
    }

    /// Puts `entries` back among the messages that wait to be published, in order of their numbers.
    pub(super) fn requeue(&mut self, entries: Vec<Entry<P>>) {
        let mut touched = Vec::new();
        for entry in entries {
            let route = match entry.suspicion {
                Some(_) => None,
                None => Some(entry.route),
            };
            self.queue(route).push_back(entry);
            if !touched.contains(&route) {
                touched.push(route);
            }
        }

        for route in touched {
            let queue = self.queue(route).make_contiguous();
            queue.sort_unstable_by_key(|entry| entry.number);
        }
    }

    fn queue(&mut self, route: Option<usize>) -> &mut VecDeque<Entry<P>> {
        match route {
            Some(route) => &mut self.list[route].waiting,
            None => &mut self.suspects,
        }
    }

    /// Marks `entries` as possible causes of a closed channel or connection, and queues them to be published again one
    /// at a time.
    pub(super) fn suspect(&mut self, mut entries: Vec<Entry<P>>) {
        for entry in &mut entries {
            entry.suspicion.get_or_insert_default();
        }
        self.requeue(entries);
    }

    /// Returns the messages that were suspected of making the broker close a channel or connection to normal
    /// publishing, because the real cause has been found. The exception is a message that was the only unconfirmed
    /// message during an earlier close: it is still published alone.
    pub(super) fn clear_suspects(&mut self) {
        let mut suspects = Vec::from(std::mem::take(&mut self.suspects));
        for entry in &mut suspects {
            entry.suspicion = entry.suspicion.filter(Suspicion::has_failed_in_isolation);
        }
        self.requeue(suspects);
    }

    /// Returns the number of messages that wait to be published to the destination `index`, including those set aside
    /// in `suspects`.
    pub(super) fn waiting(&self, index: usize) -> usize {
        let suspects = self.suspects.iter();
        self.list[index].waiting.len() + suspects.filter(|entry| entry.route == index).count()
    }

    /// Returns the number of messages that wait to be published to any destination, including those set aside in
    /// `suspects`.
    pub(super) fn count_waiting(&self) -> usize {
        let waiting = self.list.iter().map(|route| route.waiting.len());
        self.suspects.len() + waiting.sum::<usize>()
    }

    /// Removes and returns the waiting messages that match `predicate`.
    pub(super) fn take_if(&mut self, predicate: impl Fn(&Entry<P>) -> bool) -> Vec<Entry<P>> {
        let mut taken = Vec::new();
        let waiting = self.list.iter_mut().map(|route| &mut route.waiting);
        for queue in waiting.chain([&mut self.suspects]) {
            if queue.iter().any(&predicate) {
                let (matching, rest) = std::mem::take(queue).into_iter().partition(&predicate);
                taken.extend::<VecDeque<_>>(matching);
                *queue = rest;
            }
        }
        taken
    }
}

fn is_results(to: &Destination) -> bool {
    matches!(to, Destination::Results(_))
}

fn route<P>(to: Destination, config: &Config) -> Route<P> {
    Route {
        actual: to.clone(),
        queue: to.queue(&config.work.name).into(),
        state: initial_state(&to, config),
        to,
        known: KnownQueue::default(),
        replies: Vec::new(),
        declare_wanted: false,
        waiting: VecDeque::new(),
        throttle: Throttle::new(config.window, config.keep_channel),
        stalls: 0,
    }
}

/// Returns the initial state of the queue of `to`: `Unknown` if the queue must be declared before the first publish,
/// and otherwise `Ready`. No message is lost if an undeclared queue is missing, because the broker returns it.
pub(super) fn initial_state(to: &Destination, config: &Config) -> QueueState {
    let needs_declare = match to {
        Destination::Reply(_) | Destination::Results(_) => false,
        Destination::Work => {
            config.declared_by != DeclaredBy::Consumer && config.work.declare == Declare::Yes
        }
        Destination::Delay(_) | Destination::Dead(_) => true,
    };
    if needs_declare {
        QueueState::Unknown
    } else {
        QueueState::Ready
    }
}
