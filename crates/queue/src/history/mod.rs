//! The record of a job in the stream `QUEUE.history`, which `--history` turns on.
//!
//! - `record` is the stored format.
//! - `writer` sends the records of one worker or sender, which wait in a `buffer`.
//! - `cut_short` describes a list that its sender did not finish.
//!
//! No task depends on the history. Records may be lost, but a reader must be able to detect the loss.

mod buffer;
mod cut_short;
mod record;
mod writer;

pub use buffer::Buffer;
pub use cut_short::CutShort;
pub use record::{
    Attempt, Batch, Header, Outcome, RecordedBody, VERSION, batch_of, body_start, push_line,
};
pub use writer::{Origin, Writer};
