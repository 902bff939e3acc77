//! Counts a queue's messages and consumers. A count that may be wrong is reported as an error, never as zero.
//!
//! RabbitMQ reports 0 messages and 0 consumers for a quorum queue in two cases: the leader takes over
//! 250 ms to reply, or the queue has no leader. This module recognizes a slow leader by the time that
//! the reply took. A queue lacks a leader until an election ends, so a caller that acts on two zeros
//! must count again after [`ELECTION_TIME`].

use crate::{Channel, Declared};
use std::time::{Duration, Instant};
use wq_base::{Fault, Kind, escape};

/// How long RabbitMQ waits for a quorum queue's leader to report the numbers of messages and consumers, before it
/// reports zeros instead (`rabbit_quorum_queue:stat`).
const LEADER_TIMEOUT: Duration = Duration::from_millis(250);

/// The allowance for network jitter when a queue is counted. If a distant broker reports 0 messages and 0 consumers,
/// and takes this much longer than its fastest round trip, the zeros are not trusted: RabbitMQ also reports zeros when
/// it gives up waiting for a quorum queue's leader.
const MAX_JITTER: Duration = Duration::from_millis(100);

/// The maximum number of attempts to count a queue's messages and consumers. A slow reply of zeros causes another
/// attempt, because RabbitMQ also reports zeros when the queue's leader does not answer. A few attempts suffice,
/// because a busy machine seldom delays a correct reply every time.
const ATTEMPTS: usize = 3;

/// How long a quorum queue may be without a leader after the leader's node has died. RabbitMQ 4.3
/// usually needs 0.2 s.
pub const ELECTION_TIME: Duration = Duration::from_millis(1500);

impl Declared {
    /// Whether the queue has zero ready messages and zero consumers. The broker also reports two zeros if it does not
    /// know the counts.
    pub fn is_blank(self) -> bool {
        self == Self::default()
    }

    /// Whether the counts may be wrong: both are zero, and the reply took so long (`elapsed`) that the
    /// broker may have stopped waiting for the queue's leader. `round_trip` is the connection's fastest
    /// round trip.
    pub fn may_be_false(self, elapsed: Duration, round_trip: Duration) -> bool {
        self.is_blank() && elapsed >= LEADER_TIMEOUT.max(round_trip + MAX_JITTER)
    }
}

impl Channel {
    /// Returns the counts of `queue` like [`Channel::inspect`], but repeats the request if the counts
    /// may be wrong. Use this method if a decision depends on the counts.
    ///
    /// # Errors
    /// [`Kind::Unavailable`] if the counts of every attempt may be wrong. The channel stays open.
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

    /// Counts the ready messages of the quorum queue `queue` by fetching one message, which comes with the number of
    /// remaining messages. This count is reliable, because only a leader with a majority of the replicas can answer.
    /// Without such a leader, the broker stays silent or closes the connection.
    ///
    /// The fetched message is requeued and may then count as redelivered, so this method is a last
    /// resort. It requires the *read* permission on the queue.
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
