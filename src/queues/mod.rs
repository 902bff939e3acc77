//! The work queue, and the queues next to it: how they are named and declared, by both commands.

mod cancelled;
mod destination;
mod ensure;
mod results;
mod work_queue;

pub use cancelled::{Cancellation, Cancelled, is_none_cancelled};
pub use destination::{DEFAULT_QUEUE, Destination, QueueName};
pub use ensure::{Ask, Asker, Care, Stop, What, inspect, make_durable, may_forget};
pub use results::{ReplyPolicy, ResultsName, ResultsQueue, consumer_timeout};
pub use work_queue::{Declare, KnownQueue, QueueType, WorkQueue, priority_note};

/// A killed broker may forget a quorum queue or stream that was declared less than this long ago.
pub const NEW_QUEUE_SYNC_TIME: std::time::Duration = std::time::Duration::from_secs(2);
