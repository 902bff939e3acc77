//! Sends independent requests to a distant broker concurrently, to save round trips.
//!
//! A request that the broker may refuse needs a channel of its own, because a refusal closes the channel. Opening the
//! channel, making the request and closing the channel take three round trips. A pipelined connection needs only one:
//! it sends the request without waiting for the channel to open (`wire::early_replies`), and closes the channel in the
//! background. Independent requests each get a thread, so their round trips overlap.
//!
//! Pipelining takes dozens of channels instead of a single channel, so it is used only if the broker is distant or the
//! caller asks for it with [`crate::Route::eager`]. Once the broker has refused a channel, new connections are not
//! pipelined.

use crate::Connection;
use std::sync::atomic::Ordering;
use std::time::Duration;
use wq_base::concurrently;

/// The shortest round-trip time to the broker at which requests are sent concurrently, each on its own channel. With a
/// nearer broker, the additional channels would save little time.
const MIN_ROUND_TRIP: Duration = Duration::from_millis(10);

/// The maximum number of requests that one call of `Connection::batch` sends concurrently.
const MAX_BATCH: usize = 32;

/// The minimum number of channels per connection (`channel_max`) that the broker must allow for requests to be sent
/// concurrently, each on its own channel. It leaves room for two sets of `MAX_BATCH` concurrent requests, and for the
/// channels of earlier requests that are still closing.
const MIN_CHANNELS: u16 = 128;

impl Connection {
    /// Makes this connection send independent requests concurrently, each on its own channel, if the broker is distant
    /// and allows enough channels. Returns whether requests are sent concurrently from here on.
    ///
    /// Concurrent requests may still exceed a limit on channels, and the broker may then close the connection. Run them
    /// inside [`crate::Route::within_channel_limit`] to learn whether they must be repeated.
    pub fn hide_latency(&self) -> bool {
        let wire = &self.kill_switch.wire;
        let is_limited = (1..MIN_CHANNELS).contains(&wire.channel_max.load(Ordering::Relaxed));
        if self.is_worth_pipelining() && !is_limited && !self.route.lacks_channels() {
            wire.pipelined.get_or_init(|| self.route.clone());
        }

        self.sends_together()
    }

    /// Whether requests are sent concurrently: that mode was turned on, and it is still worthwhile. The second
    /// condition is needed because a slow login makes a nearby broker seem distant until the first request is answered.
    pub(super) fn sends_together(&self) -> bool {
        self.is_pipelined() && self.is_worth_pipelining()
    }

    fn is_worth_pipelining(&self) -> bool {
        self.route.is_eager() || self.round_trip() >= MIN_ROUND_TRIP
    }

    pub(super) fn is_pipelined(&self) -> bool {
        self.kill_switch.wire.pipelined.get().is_some()
    }

    /// Calls `request` for each of `items`: concurrently if the connection is pipelined, and otherwise in order.
    /// Returns the results in the order of `items`.
    pub fn batch<T: Send, R: Send>(
        &self,
        items: impl IntoIterator<Item = T>,
        request: impl Fn(&mut Self, T) -> R + Sync,
    ) -> Vec<R> {
        let mut items = items.into_iter().peekable();
        let mut results = Vec::new();

        while items.peek().is_some() {
            // Do not send requests concurrently while an earlier request has timed out unanswered, which suggests that
            // a cluster node is down. In that state requests get a very short timeout, which could expire merely
            // because a request is waiting behind the others.
            let is_batch = self.sends_together() && !self.has_stalls();
            let size = if is_batch { MAX_BATCH } else { 1 };

            let batch = items.by_ref().take(size).collect();
            results.extend(self.all_at_once(batch, &request));
        }

        results
    }

    /// Runs `first` and `second`, which are independent series of requests: concurrently if the connection is
    /// pipelined, and otherwise in order.
    pub fn overlap<A: Send, B>(
        &self,
        first: impl FnOnce(&mut Self) -> A + Send,
        second: impl FnOnce(&mut Self) -> B,
    ) -> (A, B) {
        let mut one = self.twin();
        let mut other = self.twin();
        let first = move || first(&mut one);
        let second = move || second(&mut other);

        if self.sends_together() {
            concurrently(first, second)
        } else {
            (first(), second())
        }
    }

    fn all_at_once<T: Send, R: Send>(
        &self,
        mut items: Vec<T>,
        request: &(impl Fn(&mut Self, T) -> R + Sync),
    ) -> Vec<R> {
        let Some(item) = items.pop() else {
            return Vec::new();
        };

        let mut twin = self.twin();
        if items.is_empty() {
            return vec![request(&mut twin, item)];
        }

        let (last, mut results) = concurrently(
            move || request(&mut twin, item),
            || self.all_at_once(items, request),
        );

        results.push(last);
        results
    }

    /// Returns another handle to this connection, with the same request timeouts.
    fn twin(&self) -> Self {
        let mut twin = self.share();
        twin.is_background = self.is_background;
        twin
    }
}
