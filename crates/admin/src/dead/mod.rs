//! `worker dead`: summarizes, lists, replays and drops dead letters.
//!
//! `session` connects and waits until no other client is reading the dead-letter queue. `cursor` then fetches the
//! messages from the broker, and `letters` selects those that the command applies to.

mod age;
mod bodies;
mod cause;
mod cursor;
mod discard;
mod grouping;
mod letter;
mod letters;
mod list;
mod other_queues;
pub mod overview;
mod owner;
mod pending;
mod renewal;
mod replay;
mod room;
mod room_watch;
mod session;
mod summary;

pub(super) use age::describe_ages;
pub use bodies::Terminator;
pub(super) use bodies::list_bodies;
pub(super) use discard::discard;
pub use discard::drop_letters;
pub use grouping::CauseSummary;
pub use letter::Selection;
pub(super) use list::list;
pub(super) use owner::OwnerCheck;
pub use pending::{note_awaiting_retry, note_causes, note_retry_causes, retry_causes};
pub(super) use replay::replay;
pub use replay::replay_letters;
pub use summary::causes;
pub(super) use summary::summarize;
