//! What steers the workers of a queue, as far as a sender reads it too.
//!
//! - [`stream`] stores what must reach workers that start later: cancellations and pauses.
//! - [`envelope`] encodes its records, and the requests to running workers.

pub mod envelope;
pub mod stream;
