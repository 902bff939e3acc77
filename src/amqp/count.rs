//! Counts a queue. A count that may be false is an error, never zero.
//!
//! RabbitMQ reports 0 messages and 0 consumers for a quorum queue whose leader takes over 250 ms,
//! and for one that has no leader. The first is recognized here, by the time that the reply took.
//! The second lasts for an election, so whoever acts on such zeros counts again after
//! [`ELECTION_TIME`].

use super::{Channel, Declared};
use crate::base::{Fault, Kind, escape};
use std::time::{Duration, Instant};

/// How long RabbitMQ waits for a leader's counts (`rabbit_quorum_queue:stat`).
const LEADER_TIMEOUT: Duration = Duration::from_millis(250);

/// How much longer than the fastest round trip a true zero may take on a distant broker.
const MAX_JITTER: Duration = Duration::from_millis(100);

/// A busy machine also delays true zeros, but seldom this many in a row.
const ATTEMPTS: usize = 3;

/// How long a quorum queue may be without a leader after the leader's node has died. RabbitMQ 4.3
/// usually needs 0.2 s.
pub const ELECTION_TIME: Duration = Duration::from_millis(1500);

impl Declared {
    /// Whether both counts are zero, as they also are if the broker does not know them.
    pub fn is_blank(self) -> bool {
        self == Self::default()
    }

    /// Whether a reply that took `elapsed` may be that of a broker that gave up on a slow leader.
    pub fn may_be_false(self, elapsed: Duration, round_trip: Duration) -> bool {
        self.is_blank() && elapsed >= LEADER_TIMEOUT.max(round_trip + MAX_JITTER)
    }
}

impl Channel {
    /// Like [`Channel::inspect`], for a caller that acts on the counts.
    ///
    /// # Errors
    /// [`Kind::Unavailable`] if the counts may be false. The channel stays open.
    pub fn count(&self, queue: &str) -> Result<Declared, Fault> {
        for _ in 0..ATTEMPTS {
            let started = Instant::now();
            let counts = self.inspect(queue)?;
            if !counts.may_be_false(started.elapsed(), self.kill_switch.wire.round_trip.get()) {
                return Ok(counts);
            }
        }
        let queue = escape(queue.as_bytes());
        let text = format!("queue `{queue}` cannot be counted: its leader is slow or unreachable");
        Err(Fault::new(Kind::Unavailable, text))
    }

    /// Counts the ready messages by asking for one, which only a leader with a majority can answer.
    /// Without one, the broker stays silent or closes the connection.
    ///
    /// A message is requeued and may then count as redelivered, so this is a last resort. It takes
    /// *read* on the queue.
    pub fn count_by_leader(&self, queue: &str) -> Result<u32, Fault> {
        self.request(|channel| {
            let Some(message) = channel.basic_get(queue, false)? else {
                return Ok(0);
            };
            let ready = message.message_count.saturating_add(1);
            message.nack(channel, true).map(|()| ready)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_slow_reply_with_two_zeros_may_be_false() {
        let may_be_false = |ready, consumers, elapsed, round_trip| {
            let [elapsed, round_trip] = [elapsed, round_trip].map(Duration::from_millis);
            Declared { ready, consumers }.may_be_false(elapsed, round_trip)
        };
        assert!(may_be_false(0, 0, 250, 1));
        assert!(!may_be_false(0, 0, 249, 1));
        assert!(!may_be_false(1, 0, 900, 1));
        assert!(!may_be_false(0, 1, 900, 1));
        // A distant broker needs longer for every reply.
        assert!(!may_be_false(0, 0, 450, 400));
        assert!(may_be_false(0, 0, 650, 400));
    }
}
