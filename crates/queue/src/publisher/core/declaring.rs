//! Declares each destination's queue before messages are published to it.

use super::Core;
use super::connection::ConnectionPhase;
use super::io::{Content, DeclaredBy, Notice, PublisherAction, Scope};
use super::route::{QueueState, Route, WORK_ROUTE};
use super::throttle::Refusal;
use crate::queues::{
    Declare, Destination, END_OF_WAIT, KnownQueue, NEW_QUEUE_SYNC_TIME, Stop, Thoroughness,
    WorkQueue, describe_wait_for_owner,
};
use std::ops::Range;
use std::time::Instant;
use wq_base::refusal::{Mismatch, is_missing, names_queue};
use wq_base::{Fault, Kind};

impl<P: Content> Core<P> {
    /// Whether a passive declare of the work queue can be sent as part of opening the connection. This is so if the
    /// queue is needed, has not been checked yet, and only has to be checked for existence.
    pub(super) fn expects_work_queue(&self) -> bool {
        let work = &self.routes[WORK_ROUTE];
        self.config.work.declare == Declare::Yes
            && self.care == Thoroughness::Quick
            && work.state == QueueState::Unknown
            && work.replies.is_empty()
            && self.is_needed(WORK_ROUTE)
    }

    /// Returns the indexes of the destinations in `self.routes` that cannot be used until the queue of destination
    /// `index` exists. This is normally just `index`. If the publisher declares the work queue, all destinations depend
    /// on that queue, because a delay queue would drop its expired messages without it.
    fn dependents(&self, index: usize) -> Range<usize> {
        match self.config.declared_by {
            DeclaredBy::Publisher(_) if index == WORK_ROUTE => 0..self.routes.list.len(),
            _ => index..index + 1,
        }
    }

    fn is_needed(&self, index: usize) -> bool {
        let dependents = self.dependents(index);
        let mut suspects = self.routes.suspects.iter();
        let is_suspect = suspects.any(|entry| dependents.contains(&entry.route));
        let mut routes = self.routes.list[dependents].iter();
        is_suspect || routes.any(|route| route.declare_wanted || !route.waiting.is_empty())
    }

    /// Returns the index of the next destination in `self.routes` whose queue must be declared now, if there is any.
    pub(super) fn next_to_declare(&self, now: Instant) -> Option<usize> {
        let routes = &self.routes.list;
        let is_sequential = self.config.declared_by != DeclaredBy::Consumer;

        // Declare no queue while the broker blocks the connection, because the request would get no reply. The block is
        // heeded only while a channel is open, because the news that it has ended arrives only through a channel.
        let is_blocked = self.is_blocked() && self.connection.channel == ConnectionPhase::Open;
        if !self.connection.is_open()
            || is_blocked
            || (is_sequential && routes.iter().any(Route::is_requested))
        {
            return None;
        }

        let eligible = if is_sequential && !routes[WORK_ROUTE].is_ready() {
            1
        } else {
            routes.len()
        };
        (0..eligible).find(|&index| {
            let is_unknown = routes[index].state == QueueState::Unknown;
            is_unknown && routes[index].throttle.is_open(now) && self.is_needed(index)
        })
    }

    /// Takes the next step in declaring the queue of the destination `self.routes[index]`, which can need several
    /// requests to the broker. Each call reruns the whole declaring procedure against the stored replies. The first
    /// request that has no reply yet is queued for sending.
    pub(super) fn advance_declaration(&mut self, index: usize, now: Instant) {
        if self.routes[index].is_missing() && self.has_other_owner(index) {
            let text = self.describe_wait(index);
            return self.on_declare_failed(index, &Fault::new(Kind::Unavailable, text), now);
        }

        let (care, version) = (self.care, self.connection.version);
        let work = self.work_queue_as_found();
        let route = &mut self.routes[index];

        let mut replies = route.replies.iter().cloned();
        let mut replay_reply = |request| match replies.next() {
            Some(reply) => reply.map_err(Stop::Refused),
            None => Err(Stop::Unanswered(request)),
        };
        let result = route.actual.ensure(
            &work,
            self.config.queue_type,
            care,
            version,
            &mut replay_reply,
        );

        match result {
            Ok(queue) => self.on_declared(index, &queue, now),
            Err(Stop::Refused(fault)) => self.on_declare_failed(index, &fault, now),
            Err(Stop::Unanswered(request)) => {
                self.last_request += 1;
                route.state = QueueState::Requested(self.last_request);
                let number = self.last_request;
                self.outbox
                    .push_back(PublisherAction::Request { number, request });
            }
        }
    }

    fn work_queue_as_found(&self) -> WorkQueue {
        let actual = self.routes[WORK_ROUTE].known.queue_type;
        self.config.work.as_found(actual)
    }

    /// Whether this publisher must not create the queue of `self.routes[index]` again.
    pub(super) fn has_other_owner(&self, index: usize) -> bool {
        let work = &self.config.work;
        let route = &self.routes[index];

        let is_named_by_user = match &route.actual {
            Destination::Work => true,
            Destination::Dead(name) => *name != work.name.dead_letters(),
            Destination::Delay(_) | Destination::Reply(_) | Destination::Results(_) => false,
        };
        is_named_by_user && route.known.has_other_owner(work)
    }

    /// Explains the wait for the owner of the queue of `self.routes[index]`. Only workers publish dead letters.
    pub(super) fn describe_wait(&self, index: usize) -> String {
        let route = &self.routes[index];
        let wait = describe_wait_for_owner(&route.queue);
        match route.actual {
            Destination::Dead(_) => format!("{wait}; {END_OF_WAIT}"),
            _ => wait,
        }
    }

    /// Handles the reply to the declare request `number`.
    pub(super) fn on_declare_reply(&mut self, number: u64, reply: Result<(), Fault>, now: Instant) {
        let is_requested =
            |index: &usize| self.routes[*index].state == QueueState::Requested(number);
        let Some(index) = (0..self.routes.list.len()).find(is_requested) else {
            return;
        };

        self.routes[index].replies.push(reply);
        self.advance_declaration(index, now);
    }

    /// Lets messages be published to `self.routes[index]`, whose queue is now known to exist.
    fn on_declared(&mut self, index: usize, queue: &KnownQueue, now: Instant) {
        let route = &mut self.routes[index];
        route.known = queue.clone();
        route.replies.clear();
        route.state = if queue.is_declared {
            QueueState::Ready
        } else {
            QueueState::Found
        };

        self.clear_declare_failures(index);
        if queue.may_be_unsynced {
            self.pause_until_on_disk(index, now);
        }

        if let Some(text) = queue.loss_warning(&self.config.work) {
            self.notify(Notice::MayDrop(text));
        }

        // The type decides whether `--priority` works, unless the queue has priorities of its own.
        if let (Some(queue_type), false) = (queue.queue_type, queue.has_own_priorities()) {
            self.outbox
                .push_back(PublisherAction::QueueTypeDetected(queue_type));
        }

        // A queue that was only found to exist must still be declared, which is done on the publishing channel.
        if self.connection.channel == ConnectionPhase::Open {
            self.declare_found(index);
        }
    }

    /// Resets the failure counts of the routes that have waited for the queue of `self.routes[index]` to be declared.
    fn clear_declare_failures(&mut self, index: usize) {
        for dependent in self.dependents(index) {
            let route = &mut self.routes[dependent];
            if route.is_undeclared() {
                // A successful declaration resets the throttle just as a confirm does.
                route.throttle.on_confirm();
            }
        }
    }

    /// Pauses the routes that need the new queue of `self.routes[index]`, until that queue is on disk.
    ///
    /// If the broker is killed within a second of declaring a quorum queue, the queue restarts empty and leaderless
    /// (RabbitMQ 3.10 writes its member directory late). A queue that already existed gets no pause, although another
    /// client may only just have created it.
    fn pause_until_on_disk(&mut self, index: usize, now: Instant) {
        for dependent in self.dependents(index) {
            let throttle = &mut self.routes[dependent].throttle;
            throttle.pause_until(now + NEW_QUEUE_SYNC_TIME);
        }
    }

    /// If the queue of `self.routes[index]` is so far only known to exist, declares it on the publishing channel
    /// without waiting for the reply. If the broker refuses the declaration, it closes the channel.
    pub(super) fn declare_found(&mut self, index: usize) {
        let route = &self.routes[index];
        if route.state == QueueState::Found {
            let (work, version) = (self.work_queue_as_found(), self.connection.version);
            self.outbox.push_back(PublisherAction::Declare {
                queue: route.queue.to_string(),
                arguments: route
                    .actual
                    .arguments(&work, self.config.queue_type, version),
            });
        }
    }

    /// Handles a queue declaration that the broker refused with `fault`, by closing the publishing channel. Every queue
    /// that was being declared on that channel must be checked again. Unless the work queue was simply missing, later
    /// checks also test the queue's arguments, not only its existence.
    pub(super) fn reset_found_queues(&mut self, fault: &Fault) {
        let is_missing = self.is_work_queue_missing(fault);
        if !is_missing {
            self.care = Thoroughness::Thorough;
        }

        for route in &mut self.routes.list {
            if route.state == QueueState::Found {
                route.state = QueueState::Unknown;
            }
        }

        // The refusal stands in for the replies that it implies, which saves those requests.
        let work = &mut self.routes[WORK_ROUTE];
        if is_missing {
            work.replies = vec![Err(fault.clone())];
        } else if is_mismatch(fault, &work.queue) {
            work.replies = vec![Ok(()), Err(fault.clone())];
        }
    }

    fn is_work_queue_missing(&self, fault: &Fault) -> bool {
        let work = self.config.work.name.as_str();
        fault.reply().is_some_and(|reply| is_missing(reply, work))
    }

    /// Handles the `fault` with which declaring the queue of `self.routes[index]` has failed. Arranges another attempt
    /// if one can succeed, and otherwise settles the messages that wait for the queue.
    fn on_declare_failed(&mut self, index: usize, fault: &Fault, now: Instant) {
        self.routes[index].replies.clear();
        self.routes[index].state = QueueState::Unknown;

        // A request for any queue can get this error, because the connection's first channel also checks that the work
        // queue exists.
        if self.is_work_queue_missing(fault) && self.config.work.declare == Declare::Yes {
            return self.redeclare_work_queue(fault);
        }

        // If a delay queue exists with other arguments, switch to another delay queue, which the next poll declares.
        if is_mismatch(fault, &self.routes[index].queue) {
            let has_switched = self.routes.lengthen_delay(index, &self.config);
            if has_switched {
                return;
            }
        }

        if fault.is_transient() {
            self.back_off_dependents(index, fault, now);
        } else if matches!(self.routes[index].actual, Destination::Results(_)) {
            self.discard_results(index);
        } else {
            self.refuse_route(index, fault);
        }
    }

    /// Schedules a new declaration of the work queue, which `fault` has reported as missing.
    fn redeclare_work_queue(&mut self, fault: &Fault) {
        let route = &mut self.routes[WORK_ROUTE];
        route.state = QueueState::Unknown;
        // The stored error stands in for the reply to the passive declare, which saves that request.
        route.replies = vec![Err(fault.clone())];
    }

    /// Starts a backoff for every route that needs the queue of `self.routes[index]`, which could not be declared.
    fn back_off_dependents(&mut self, index: usize, fault: &Fault, now: Instant) {
        for dependent in self.dependents(index) {
            let refusal = Refusal::Undeclared(fault.to_string());
            self.routes[dependent].throttle.on_refusal(refusal, now);
        }
    }

    /// Discards the results that wait for the queue of `self.routes[index]`, which was deleted after its results were
    /// collected, or expired unused. No client can receive these results, so they count as confirmed.
    fn discard_results(&mut self, index: usize) {
        for entry in self.routes.take_if(|entry| entry.route == index) {
            self.confirm(entry);
        }
    }

    /// Reports as refused all waiting messages that need the queue of `self.routes[index]`, which could not be
    /// declared. A later message causes a new attempt to declare the queue.
    fn refuse_route(&mut self, index: usize, fault: &Fault) {
        let dependents = self.dependents(index);
        let entries = self
            .routes
            .take_if(|entry| dependents.contains(&entry.route));
        for dependent in dependents {
            self.routes[dependent].declare_wanted = false;
        }

        if entries.is_empty() && self.config.declared_by != DeclaredBy::Consumer {
            // Report the failed declaration by giving up. No message is waiting that could be reported as refused
            // instead, and no later message could be published without the queue.
            self.outbox
                .push_back(PublisherAction::GiveUp(fault.clone()));
        }
        for entry in entries {
            self.refuse(entry, fault.clone(), Scope::Destination);
        }
    }
}

/// Whether `fault` reports that `queue` exists with different arguments.
fn is_mismatch(fault: &Fault, queue: &str) -> bool {
    let reply = fault.reply();
    reply.is_some_and(|reply| names_queue(reply, queue) && Mismatch::parse(&reply.text).is_some())
}
