//! What a run writes: the commands' output on `stdout`, the `joblog`, and a `summary` with the `failures` and
//! the `tally` of this call.

pub(super) mod failures;
pub(super) mod joblog;
pub(super) mod stdout;
pub(super) mod summary;
pub(super) mod tally;
