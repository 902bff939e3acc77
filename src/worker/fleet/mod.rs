//! The worker's side of [`crate::control`]: it answers requests, and obeys cancellations and pauses.
//!
//! [`Fleet`] lives on the main thread and never blocks. Three threads do its I/O: `listener` receives
//! requests, `responder` sends replies, and `follower` reads the stream. They report through
//! [`Notice`]s, which the event loop passes to [`Fleet::handle`]; the loop then carries out each
//! [`Effect`]. All of this is optional: without permission, or at a broker limit, tasks still run.

mod coordinator;
mod duties;
mod effect;
mod follower;
mod listener;
mod notice;
mod receipts;
mod responder;
mod scarcity;
mod stream_state;
mod threads;
mod topology;

pub use coordinator::{Fleet, FleetConfig};
pub use effect::Effect;
pub use notice::Notice;
