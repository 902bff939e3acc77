//! The facts that the connections of one connector share about the broker: the time to connect, and any limit on
//! channels.

use crate::base::milliseconds;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

/// A connection takes at least one round trip for TCP and three for AMQP.
const ROUND_TRIPS_TO_CONNECT: u32 = 4;

/// A connection that takes this long to open is worth opening before it is needed.
const SLOW_CONNECT: Duration = Duration::from_millis(200);

#[derive(Clone, Debug, Default)]
pub struct Route(Arc<Measured>);

#[derive(Debug, Default)]
struct Measured {
    connect_ms: AtomicU64,
    lacks_channels: AtomicBool,
    is_eager: bool,
}

impl Route {
    /// Creates a route whose connections pipeline their requests even if the broker is near. Pipelining takes many
    /// channels, so this route suits only a broker without a limit on channels.
    pub fn eager() -> Self {
        Self(Arc::new(Measured {
            is_eager: true,
            ..Measured::default()
        }))
    }

    pub(super) fn is_eager(&self) -> bool {
        self.0.is_eager
    }

    /// Returns how long the latest connection took to open, including TLS and the login. Returns zero before the first
    /// connection.
    pub fn connect_time(&self) -> Duration {
        Duration::from_millis(self.0.connect_ms.load(Ordering::Relaxed))
    }

    /// Whether connections should be opened ahead of their use.
    pub fn is_slow(&self) -> bool {
        self.connect_time() >= SLOW_CONNECT
    }

    /// Estimates the time that it takes to open a connection and then make `round_trips` round trips, for use in
    /// timeouts.
    pub fn time_for(&self, round_trips: u32) -> Duration {
        self.connect_time() * (ROUND_TRIPS_TO_CONNECT + round_trips) / ROUND_TRIPS_TO_CONNECT
    }

    pub(super) fn record_connect_time(&self, time: Duration) {
        self.0
            .connect_ms
            .store(milliseconds(time), Ordering::Relaxed);
    }

    /// Whether the broker has refused a channel because of a limit.
    pub(super) fn lacks_channels(&self) -> bool {
        self.0.lacks_channels.load(Ordering::Relaxed)
    }

    /// Runs `requests` and returns their result. Returns `None` if the broker refused a channel for the first time
    /// during the call. The caller must then repeat the requests on a new connection, which is not pipelined.
    pub fn within_channel_limit<T>(&self, requests: impl FnOnce() -> T) -> Option<T> {
        let was_known = self.lacks_channels();
        let result = requests();
        (was_known || !self.lacks_channels()).then_some(result)
    }

    pub(super) fn record_channel_limit(&self) {
        self.0.lacks_channels.store(true, Ordering::Relaxed);
    }
}
