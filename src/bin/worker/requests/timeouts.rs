//! How long a reply to a request may take.

use std::time::Duration;

/// How long a worker on the roster is awaited at least. It is certainly connected, but may be far
/// from the broker although the client is near: at 300 ms, it needs 3.3 s to finish its current
/// request, connect with TLS and reply.
const WORKER_TIMEOUT: Duration = Duration::from_secs(4);

/// How long a worker that must read a record before it replies is awaited at least. For a queue's
/// first record, it also has to open a connection to the new stream.
const READER_TIMEOUT: Duration = Duration::from_secs(10);

/// The round trips of that work, for a worker that is as distant as the client.
const ROUND_TRIPS: u32 = 8;

/// The client's own way to the broker.
#[derive(Clone, Copy, Debug, Default)]
pub struct Distance {
    pub round_trip: Duration,
    /// With TLS and the login.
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
    /// How long to wait after the last reply, if `nearby` is enough for a worker near the broker.
    pub fn reply_timeout(self, nearby: Duration, awaited: Awaited) -> Duration {
        let least = match awaited {
            Awaited::Worker => nearby.max(WORKER_TIMEOUT),
            Awaited::Reader => nearby.max(READER_TIMEOUT),
            Awaited::Consumer => nearby,
        };
        least + self.connect_time + self.round_trip * ROUND_TRIPS
    }
}
