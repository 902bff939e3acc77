//! The facts that the connections of one connector share about the broker: the time to connect, and any limit on
//! channels.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use wq_base::milliseconds;

/// The minimum number of round trips that opening a connection takes: one for TCP and three for AMQP.
const ROUND_TRIPS_TO_CONNECT: u32 = 4;

/// If opening a connection takes at least this long, connections are worth opening before they are needed.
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
    /// Creates a `Route` whose connections send independent requests concurrently even if the broker is near. Each such
    /// request takes a channel of its own, so use this only for a broker without a limit on channels.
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

    /// Whether connecting takes so long that connections should be opened before they are needed.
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

    /// Runs `requests` and returns their result. Returns `None` if the broker's limit on channels was hit for the first
    /// time while they ran. The caller must then repeat the requests on a new connection, which will send them one at a
    /// time and so need fewer channels.
    pub fn within_channel_limit<T>(&self, requests: impl FnOnce() -> T) -> Option<T> {
        let was_known = self.lacks_channels();
        let result = requests();

        let has_hit_limit = !was_known && self.lacks_channels();
        if has_hit_limit { None } else { Some(result) }
    }

    pub(super) fn record_channel_limit(&self) {
        self.0.lacks_channels.store(true, Ordering::Relaxed);
    }
}
