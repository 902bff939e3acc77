//! `worker dead`.

/// Listing, replaying and dropping dead letters.
mod actions;

/// Letters from a worker whose clock is wrong.
mod clocks;

/// Several commands at the same letters.
mod concurrency;

/// What `worker dead` and `worker wait` print about the letters.
mod output;

/// `worker dead`: grouping and selection.
mod selection;
