//! The stall timeout, which triggers a reconnect, and the confirm timeout, which fails publishing.

use super::connection::ConnectionPhase;
use super::io::{Action, Content, Notice};
use super::refusals::Timeout;
use super::route::Route;
use super::{Core, refusals};
use std::time::{Duration, Instant};

/// The initial stall timeout. If an unblocked broker does not confirm the oldest message within it,
/// the publisher reconnects, preferably to another node. Confirms normally take milliseconds.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(10);

/// How often the stall timeout can double. Doubling keeps a slow broker from receiving the same
/// messages repeatedly.
const MAX_DOUBLINGS: u32 = 5;

/// The assumed speed of a very slow link, which extends the stall timeout for written bytes that
/// may still be in socket buffers.
const SLOW_LINK_BYTES_PER_SECOND: u64 = 100_000;

/// The maximum number of bytes that Linux buffers for both ends of a connection.
const MAX_BUFFERED_BYTES: usize = 8 << 20;

/// How long publishing may pause for outstanding confirms before the channel is replaced.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(4);

/// The grace period after a deadline. If this process was suspended or blocked on its output, the
/// broker's confirms may not have been read yet.
const GRACE_PERIOD: Duration = Duration::from_millis(500);

impl<P: Content> Core<P> {
    /// Reports refusals and acts on expired timeouts.
    pub(super) fn check_timeouts(&mut self, now: Instant) {
        if !self.connection.is_open() {
            return;
        }
        self.report_refusals(now);
        if self.deadline().is_none_or(|at| at > now) {
            self.grace_until = None;
            return;
        }
        let grace_end = *self.grace_until.get_or_insert(now + GRACE_PERIOD);
        if grace_end <= now {
            self.grace_until = None;
            if self.confirm_deadline().is_some_and(|at| at <= now) {
                self.give_up(now);
            } else {
                self.reconnect_stalled(now);
            }
        }
    }

    fn report_refusals(&mut self, now: Instant) {
        for index in 0..self.routes.list.len() {
            let waiting = self.routes.waiting(index);
            let route = &mut self.routes[index];
            if waiting == 0 || route.throttle.window.used.messages > 0 {
                continue;
            }
            if let Some(refusal) = route.throttle.take_due_notice(now) {
                self.outbox.push_back(Action::Notify(Notice::Refused {
                    queue: route.queue.clone(),
                    waiting,
                    refusal,
                }));
            }
        }
    }

    /// Whether publishing is paused until nothing is in flight, so that the channel can be
    /// replaced.
    pub(super) fn is_draining(&self, now: Instant) -> bool {
        let wants_channel = |route: &Route<P>| {
            route.throttle.wants_channel && route.throttle.is_open(now) && !route.waiting.is_empty()
        };
        self.connection.channel == ConnectionPhase::Open
            && (self.in_flight.is_empty()
                || now < self.connection.stall_timer_start + DRAIN_TIMEOUT)
            && self.routes.list.iter().any(wants_channel)
    }

    /// Returns the next time at which timeouts must be checked.
    pub(super) fn next_deadline(&self, now: Instant) -> Option<Instant> {
        let draining = self.is_draining(now);
        let draining = draining.then(|| self.connection.stall_timer_start + DRAIN_TIMEOUT);
        let deadline = self.deadline().filter(|at| *at > now).or(self.grace_until);
        deadline.into_iter().chain(draining).min()
    }

    fn deadline(&self) -> Option<Instant> {
        let is_waiting = !self.in_flight.is_empty() || self.is_refused();
        let confirm_deadline = self.confirm_deadline().filter(|_| is_waiting);
        confirm_deadline
            .into_iter()
            .chain(self.stall_deadline())
            .min()
    }

    /// Returns the time at which the oldest in-flight message exceeds the stall timeout.
    fn stall_deadline(&self) -> Option<Instant> {
        let oldest = self.in_flight.oldest();
        let oldest = oldest.filter(|_| self.connection.blocked.is_none())?;
        let routes = self.routes.list.iter();
        let bytes: usize = routes.map(|route| route.throttle.window.used.bytes).sum();
        let buffered = u64::try_from(bytes.min(MAX_BUFFERED_BYTES)).unwrap_or(u64::MAX);
        let timeout =
            STALL_TIMEOUT + Duration::from_millis(buffered * 1000 / SLOW_LINK_BYTES_PER_SECOND);
        Some(self.connection.stall_timer_start + timeout * 2_u32.pow(self.doublings(oldest.route)))
    }

    /// Returns how many times the stall timeout of `route` has doubled.
    fn doublings(&self, route: usize) -> u32 {
        let stalls = self.routes[route].stalls;
        if self.connection.was_healthy() {
            0
        } else {
            stalls.min(MAX_DOUBLINGS)
        }
    }

    /// Reconnects after a stall. If the stalled message was for a delay queue, its route also switches
    /// to a queue whose delay is 1 ms longer.
    fn reconnect_stalled(&mut self, now: Instant) {
        if let Some(oldest) = self.in_flight.oldest() {
            let index = oldest.route;
            self.routes[index].stalls = self.doublings(index) + 1;
            self.routes.lengthen_delay(index, &self.config);
        }
        let since = self.connection.stall_timer_start;
        let fault = refusals::stalled(now.saturating_duration_since(since));
        self.outbox.push_back(Action::Disconnect);
        self.abandon_connection(fault, now);
    }

    /// Whether any destination with waiting messages is refusing them.
    pub(super) fn is_refused(&self) -> bool {
        let mut routes = self.routes.list.iter().enumerate();
        routes.any(|(index, route)| {
            route.throttle.refusal().is_some() && self.routes.waiting(index) > 0
        })
    }

    /// Returns the time at which the confirm timeout expires.
    pub(super) fn confirm_deadline(&self) -> Option<Instant> {
        let limit = self.effective_confirm_timeout()?.duration;
        self.progress.checked_add(limit)
    }

    /// Returns the confirm timeout in effect. A queue that temporarily cannot be declared is treated
    /// like an unreachable broker, so `--retry-for` applies if it is longer.
    fn effective_confirm_timeout(&self) -> Option<Timeout> {
        let limit = self.config.confirm_timeout?;
        let is_unavailable = self.routes.list.iter().any(Route::is_undeclared);
        match self.config.retry_for {
            None if is_unavailable => None,
            Some(longer) if is_unavailable && longer > limit => Some(Timeout {
                duration: longer,
                option: "--retry-for",
            }),
            _ => Some(Timeout {
                duration: limit,
                option: "--confirm-timeout",
            }),
        }
    }

    /// Reports that the confirm timeout has expired.
    pub(super) fn give_up(&mut self, now: Instant) {
        let Some(timeout) = self.effective_confirm_timeout() else {
            return;
        };
        let declare = self.config.work.declare;
        let refusal = self.routes.list.iter().find_map(|route| {
            let refusal = route.throttle.refusal()?;
            Some(refusals::describe(refusal, &route.queue, declare))
        });
        let fault = refusals::confirm_timed_out(
            &self.config.work.name,
            timeout,
            self.unfinished(),
            self.connection.blocked.as_deref(),
            refusal,
        );
        self.progress = now;
        self.outbox.push_back(Action::GiveUp(fault));
    }
}
