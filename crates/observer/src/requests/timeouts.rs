//! How long a reply to a request may take.

use std::time::Duration;

/// The minimum time to wait for the reply of a worker that is known to be listening for requests. The value allows for
/// a worker that is far from the broker even if this client is near: with a round trip of 300 ms, a worker needs 3.3 s
/// to finish its current request, connect with TLS and reply.
const WORKER_TIMEOUT: Duration = Duration::from_secs(4);

/// The minimum time to wait for a worker that must read a new pause or cancellation from the stream before
/// it replies. If the stream was only just created, the worker also has to open a connection to it.
const READER_TIMEOUT: Duration = Duration::from_secs(10);

/// The number of round trips that are added to the timeout for a worker's reply, assuming that the
/// worker is as far from the broker as this client.
const ROUND_TRIPS: u32 = 8;

/// The latency between this client and the broker.
#[derive(Clone, Copy, Debug, Default)]
pub struct Distance {
    pub round_trip: Duration,
    /// The time to open a connection, including TLS and the login.
    pub connect_time: Duration,
}

/// The kind of client whose reply to a request is still missing, which decides how long to wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Awaited {
    /// A worker that is known to be listening for requests.
    Worker,
    /// A listening worker that must read the stream of pauses and cancellations before it replies.
    Reader,
    /// A consumer of the work queue that is not known to be listening for requests, and so may never reply.
    Consumer,
}

impl Distance {
    /// Returns how long to wait for the next reply to a request, allowing for network latency.
    /// `nearby` is the timeout that suffices for a worker near the broker.
    pub fn reply_timeout(self, nearby: Duration, awaited: Awaited) -> Duration {
        let least = match awaited {
            Awaited::Worker => nearby.max(WORKER_TIMEOUT),
            Awaited::Reader => nearby.max(READER_TIMEOUT),
            Awaited::Consumer => nearby,
        };
        least + self.connect_time + self.round_trip * ROUND_TRIPS
    }
}
