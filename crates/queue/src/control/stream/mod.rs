//! The stream `QUEUE.cancelled`, which stores cancellations and pauses. Every worker reads it from
//! the beginning before its first task.

mod flag;
mod reader;
mod record;
mod writer;

pub use flag::exists;
pub use reader::{Reader, find_latest, pause_state, read_from, read_recent};
pub use record::{Change, Pause, StreamRecord};
pub use writer::{Appended, append};
