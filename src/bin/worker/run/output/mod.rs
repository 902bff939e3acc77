//! What a run writes: the commands' output on `stdout`, the `joblog`, and a `summary` with the `failures`.
//! `destination` remembers where the output has gone.

pub(super) mod destination;
pub(super) mod failures;
pub(super) mod joblog;
pub(super) mod stdout;
pub(super) mod summary;
