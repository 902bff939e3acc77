//! How long a reply to a request may take.

use std::time::Duration;

/// The minimum time to wait for a worker on the roster. The worker is certainly connected, but may be far from the
/// broker although the client is near. With a round trip of 300 ms, the worker needs 3.3 s to finish its current
/// request, connect with TLS and reply.
const WORKER_TIMEOUT: Duration = Duration::from_secs(4);

/// The minimum time to wait for a worker that must read a record before it replies. For a queue's first record, the
/// worker also has to open a connection to the new stream.
const READER_TIMEOUT: Duration = Duration::from_secs(10);

/// The round trips that are allowed for a reply, assuming that the worker is as far from the broker as the client.
const ROUND_TRIPS: u32 = 8;

/// The latency between this client and the broker.
#[derive(Clone, Copy, Debug, Default)]
pub struct Distance {
    pub round_trip: Duration,
    /// The time to open a connection, including TLS and the login.
    pub connect_time: Duration,
}

/// Whose reply is missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Awaited {
    /// A worker on the roster.
    Worker,
    /// A worker on the roster that reads the control stream before it replies.
    Reader,
    /// A consumer that may never reply.
    Consumer,
}

impl Distance {
    /// Returns how long to wait after the last reply. `nearby` is the timeout that suffices for a worker near the
    /// broker.
    pub fn reply_timeout(self, nearby: Duration, awaited: Awaited) -> Duration {
        let least = match awaited {
            Awaited::Worker => nearby.max(WORKER_TIMEOUT),
            Awaited::Reader => nearby.max(READER_TIMEOUT),
            Awaited::Consumer => nearby,
        };
        least + self.connect_time + self.round_trip * ROUND_TRIPS
    }
}
