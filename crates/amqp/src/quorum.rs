//! Waits for the deliveries and acknowledgements that a quorum queue has yet to process.
//!
//! A classic queue handles a channel's requests in order. A quorum queue commits each request to its log first, and AMQP
//! has no way to wait for that. So these functions poll the queue's counts.

use crate::{Channel, Consuming, Declared};
use std::thread;
use std::time::{Duration, Instant};
use wq_base::Fault;

/// How long to wait for the counts to show that the queue has caught up. A commit usually takes a few milliseconds.
pub const COMMIT_TIMEOUT: Duration = Duration::from_secs(2);

const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// How many acknowledgements and requeues are certain to reach a quorum queue. RabbitMQ holds back further ones while 32
/// await their commit (`quorum_commands_soft_limit`), and discards those when the channel closes.
const MAX_SAFE_SETTLEMENTS: usize = 16;

impl Consuming<'_> {
    /// Waits until no delivery is on its way from the quorum queue `queue`, because the prefetch is used up or the queue
    /// is empty. Call this before [`Self::cancel`]: the broker takes back a delivery that crosses the cancellation, and
    /// marks it as redelivered.
    pub fn await_deliveries(&self, queue: &str) -> Result<(), Fault> {
        let deadline = Instant::now() + COMMIT_TIMEOUT;
        while self.has_credit() && Instant::now() < deadline {
            let counts = self.channel().inspect(queue)?;
            // The counts are false if they lack this consumer.
            if counts.ready == 0 && counts.consumers > 0 {
                break;
            }
            thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }
}

impl Channel {
    /// Whether a quorum queue could lose the latest acknowledgements or requeues if this channel closed now.
    pub fn may_lose_settlements(&self) -> bool {
        self.settlements.get() > MAX_SAFE_SETTLEMENTS
    }

    /// Waits until the quorum queue `queue` has no consumer, or for [`COMMIT_TIMEOUT`], and returns its counts. Such a
    /// queue counts a cancelled or closed consumer until it has processed the end of all its deliveries.
    pub fn await_no_consumers(&self, queue: &str) -> Result<Declared, Fault> {
        let deadline = Instant::now() + COMMIT_TIMEOUT;
        loop {
            let counts = self.count(queue)?;
            if counts.consumers == 0 || Instant::now() >= deadline {
                return Ok(counts);
            }
            thread::sleep(POLL_INTERVAL);
        }
    }
}
