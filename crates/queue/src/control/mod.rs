//! The control messages for the workers of a queue, such as cancellations and pauses.
//!
//! - [`stream`] stores cancellations and pauses, which must also reach workers that start later.
//! - [`envelope`] encodes the stream's JSON records and the requests to running workers.

pub mod envelope;
pub mod stream;
