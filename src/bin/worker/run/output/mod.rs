//! What a run writes: the commands' output on `stdout`, the `joblog`, and a `summary` with the `failures`.

pub(super) mod failures;
pub(super) mod joblog;
pub(super) mod stdout;
pub(super) mod summary;
