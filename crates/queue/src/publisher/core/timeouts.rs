//! The publisher's two timeouts for missing confirms: the stall timeout, which triggers a reconnect, and the confirm
//! timeout, which makes publishing fail.

use super::connection::ConnectionPhase;
use super::io::{Content, Notice, PublisherAction};
use super::refusals::Timeout;
use super::route::Route;
use super::{Core, refusals};
use std::time::{Duration, Instant};

/// How long the publisher initially waits for the confirm of the oldest message before it reconnects, preferably to
/// another node. Confirms normally take milliseconds. The timeout does not apply while the broker blocks the
/// connection.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(10);

/// The maximum number of times that `STALL_TIMEOUT`, the wait for a confirm before reconnecting, is doubled. Doubling
/// keeps a slow broker from receiving the same messages repeatedly.
const MAX_DOUBLINGS: u32 = 5;

/// The assumed speed of a very slow network. The wait for a confirm is extended by the time that the bytes in the
/// socket buffers would take at this speed.
const SLOW_LINK_BYTES_PER_SECOND: u64 = 100_000;

/// The maximum number of bytes that Linux buffers for both ends of a connection.
const MAX_BUFFERED_BYTES: usize = 8 << 20;

/// The longest time that publishing pauses to collect the outstanding confirms when the channel is to be replaced.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(4);

/// The extra time to wait after a timeout expires, before acting on it. If this process was suspended or blocked on its
/// output, the broker's confirms may have arrived but not been read yet.
const GRACE_PERIOD: Duration = Duration::from_millis(500);

impl<P: Content> Core<P> {
    /// Notifies the user of queues that refuse messages, and reconnects or gives up if the broker has not confirmed in
    /// time.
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
                self.give_up_on_confirms(now);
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
                self.outbox
                    .push_back(PublisherAction::Notify(Notice::Refused {
                        queue: route.queue.clone(),
                        waiting,
                        refusal,
                    }));
            }
        }
    }

    /// Whether publishing is paused until all published messages are confirmed, so that the channel can then be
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
        let deadline = self.deadline().filter(|at| *at > now).or(self.grace_until);
        if !self.is_draining(now) {
            return deadline;
        }

        let drain_end = self.connection.stall_timer_start + DRAIN_TIMEOUT;
        Some(deadline.map_or(drain_end, |deadline| deadline.min(drain_end)))
    }

    fn deadline(&self) -> Option<Instant> {
        let is_waiting = !self.in_flight.is_empty() || self.is_refused();
        let confirm_deadline = if is_waiting {
            self.confirm_deadline()
        } else {
            None
        };
        confirm_deadline
            .into_iter()
            .chain(self.stall_deadline())
            .min()
    }

    /// Returns the time at which the publisher reconnects unless the broker has confirmed the oldest message by then.
    fn stall_deadline(&self) -> Option<Instant> {
        if self.is_blocked() {
            return None;
        }
        let oldest = self.in_flight.oldest()?;

        let routes = self.routes.list.iter();
        let bytes: usize = routes.map(|route| route.throttle.window.used.bytes).sum();
        let buffered = u64::try_from(bytes.min(MAX_BUFFERED_BYTES)).unwrap_or(u64::MAX);
        let timeout =
            STALL_TIMEOUT + Duration::from_millis(buffered * 1000 / SLOW_LINK_BYTES_PER_SECOND);

        Some(self.connection.stall_timer_start + timeout * 2_u32.pow(self.doublings(oldest.route)))
    }

    /// Returns how many times to double the timeout for a confirm from the destination `route`. The timeout doubles
    /// once for each recent reconnect that was caused by this destination not confirming in time.
    fn doublings(&self, route: usize) -> u32 {
        let stalls = self.routes[route].stalls;
        if self.connection.was_healthy() {
            0
        } else {
            stalls.min(MAX_DOUBLINGS)
        }
    }

    /// Reconnects because the broker has not confirmed the oldest message in time. If that message was for a delay
    /// queue, also switches to the queue whose delay is 1 ms longer, in case the queue itself is stuck.
    fn reconnect_stalled(&mut self, now: Instant) {
        if let Some(oldest) = self.in_flight.oldest() {
            let index = oldest.route;
            self.routes[index].stalls = self.doublings(index) + 1;
            self.routes.lengthen_delay(index, &self.config);
        }

        let since = self.connection.stall_timer_start;
        let fault = refusals::stalled(now.saturating_duration_since(since));
        self.outbox.push_back(PublisherAction::Disconnect);
        self.abandon_connection(fault, now);
    }

    /// Whether any destination with waiting messages is refusing them.
    pub(super) fn is_refused(&self) -> bool {
        let mut routes = self.routes.list.iter().enumerate();
        routes.any(|(index, route)| {
            route.throttle.refusal().is_some() && self.routes.waiting(index) > 0
        })
    }

    /// Returns the time at which the publisher gives up unless the broker confirms a message, or `None` if there is no
    /// such limit.
    pub(super) fn confirm_deadline(&self) -> Option<Instant> {
        let limit = self.effective_confirm_timeout()?.duration;
        self.progress.checked_add(limit)
    }

    /// Returns how long the publisher waits for any confirm before it gives up, or `None` for no limit. This is
    /// normally `--confirm-timeout`. While a queue temporarily cannot be declared, the longer of `--confirm-timeout`
    /// and `--retry-for` applies, because that situation is like an unreachable broker.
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

    /// Queues a `GiveUp` action, with an error that says that the broker has not confirmed any message in time.
    pub(super) fn give_up_on_confirms(&mut self, now: Instant) {
        let Some(timeout) = self.effective_confirm_timeout() else {
            return;
        };

        let declare = self.config.work.declare;
        let refusal = self.routes.list.iter().find_map(|route| {
            let refusal = route.throttle.refusal()?;
            Some(refusals::describe(refusal, &route.queue, declare))
        });

        let (work, count) = (&self.config.work.name, self.unfinished());
        let blocked = self.connection.blocked.as_deref();
        let fault = if refusal.is_none() && blocked.is_none() && !self.connection.has_confirmed {
            refusals::never_confirmed(work, timeout, count)
        } else {
            refusals::confirm_timed_out(work, timeout, count, blocked, refusal)
        };

        self.progress = now;
        self.outbox.push_back(PublisherAction::GiveUp(fault));
    }
}
