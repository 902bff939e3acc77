//! What a run writes: the commands' output on `stdout`, the `joblog`, and a `summary` with the `failures`, the
//! `outdated` inputs and the `tally` of this call.

pub(super) mod failures;
pub(super) mod joblog;
pub(super) mod outdated;
pub(super) mod stdout;
pub(super) mod summary;
pub(super) mod tally;
