//! Sends independent requests to a distant broker concurrently, to save round trips.
//!
//! A request that the broker may refuse needs a channel of its own, and so takes three round trips. On
//! a pipelined connection it takes one: the channel opens with the request (`wire::early_replies`), and
//! closes in the background. Independent requests each get a thread, and share that round trip.
//!
//! Pipelining takes dozens of channels instead of a single channel. Requests are therefore sent one at a time if the
//! broker is near, unless the route is [`super::Route::eager`]. New connections are not pipelined once the broker has
//! refused a channel.

use super::Connection;
use crate::base::concurrently;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The shortest round-trip time to the broker at which requests are sent concurrently, each on its own channel. With a
/// nearer broker, the additional channels would save little time.
const MIN_ROUND_TRIP: Duration = Duration::from_millis(10);

/// The maximum number of requests that one call of `Connection::batch` sends concurrently.
const MAX_BATCH: usize = 32;

/// The minimum number of channels per connection (`channel_max`) that the broker must allow for requests to be sent
/// concurrently. It leaves room for two batches of requests, and for the channels of earlier batches that are still
/// closing.
const MIN_CHANNELS: u16 = 128;

impl Connection {
    /// Starts to pipeline requests if the broker is distant. Returns whether requests are now sent concurrently.
    ///
    /// If the pipelined requests exceed a limit on channels, the broker may close the connection.
    /// [`super::Route::within_channel_limit`] then tells the caller to repeat the requests.
    pub fn hide_latency(&self) -> bool {
        let wire = &self.kill_switch.wire;
        let is_limited = (1..MIN_CHANNELS).contains(&wire.channel_max.load(Ordering::Relaxed));
        if self.is_worth_pipelining() && !is_limited && !self.route.lacks_channels() {
            wire.pipelined.get_or_init(|| self.route.clone());
        }
        self.sends_together()
    }

    /// Whether requests are sent concurrently. The round-trip time is checked again here, because a slow login makes a
    /// nearby broker seem distant until the first reply to a request arrives.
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
            // Send one request at a time while an earlier request is stalled, which suggests that a node is down. Each
            // request then has a short timeout, which could expire while the request waits behind the rest of a batch.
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
        let (mut one, mut other) = (self.twin(), self.twin());
        let (first, second) = (move || first(&mut one), move || second(&mut other));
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
