//! Detects commands that have received dead letters without acknowledging them. The broker's count of the dead-letter
//! queue omits such messages.
//!
//! Such a command always has a consumer on that queue. Detecting the consumer needs no permission beyond reading the
//! dead letters, and no further object in the broker.

use wq_amqp::{Connection, Declared};
use wq_queue::queues::{Auxiliary, inspect_briefly};

/// Returns how many consumers of the dead-letter queue `queue` may have received messages that they will put back, and
/// that are meanwhile missing from its `counts`. Workers that use `queue` as their work queue are not included, because
/// they remove its messages for good.
pub fn readers(connection: &Connection, queue: &str, counts: Declared) -> u32 {
    if counts.consumers == 0 {
        return 0;
    }

    let consumers_of = |list: Auxiliary| {
        let found = inspect_briefly(connection, &list.name(queue));
        found.ok().flatten().unwrap_or_default().consumers
    };
    let workers = match consumers_of(Auxiliary::Roster) {
        0 => 0,
        // Subtract the paused workers, because they are registered but are not consumers of `queue`.
        all => all.saturating_sub(consumers_of(Auxiliary::Paused)),
    };
    counts.consumers.saturating_sub(workers)
}
