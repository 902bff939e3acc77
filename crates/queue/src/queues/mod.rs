//! The work queue and its auxiliary queues: how both commands name and declare them.

mod auxiliary;
mod bounds;
mod cancelled;
mod declaration;
mod defaults;
mod destination;
mod durability;
mod effects;
mod ensure;
mod existing;
mod hint;
mod index;
mod lock;
mod majority;
mod name;
mod queue_type;
mod request;
mod results;
mod stream;
mod version;
mod work_queue;

pub use auxiliary::{Auxiliary, Lifetime, ObjectType, Permission, RATE_TOKENS};
pub use bounds::{Bounds, Overflow};
pub use cancelled::{Cancellation, Cancelled};
pub use destination::Destination;
pub use durability::NEW_QUEUE_SYNC_TIME;
pub(crate) use durability::{make_durable, may_lose_new_queue};
pub use effects::{END_OF_WAIT, describe_wait_for_owner};
pub use index::{GUESSED_DELAYS, Index, IndexWriter, OptionalQueue};
pub use lock::lock;
pub use majority::{describe_missing_leader, inspect_work_queue, verify_zeros};
pub use name::{DEFAULT_QUEUE, QueueName};
pub use queue_type::{DefaultType, QueueType};
pub use request::{
    DeclareMode, DeclareRequest, Requester, Stop, Thoroughness, inspect, inspect_all,
    inspect_briefly,
};
pub use results::{ReplyPolicy, ResultsName, ResultsQueue, consumer_timeout, is_timeout_refused};
pub use stream::declare_stream;
pub(crate) use stream::declare_stream_nowait;
pub use version::version_warning;
pub use work_queue::{Declare, KnownQueue, WorkQueue, priority_note};
