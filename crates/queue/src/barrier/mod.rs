//! Lets `worker wait` separate the stages of a pipeline, as in `{ stage1; worker wait; stage2; } | new_task -f -`.
//!
//! Such a `worker wait` is a *barrier*. It keeps the sender's pipe open, so it cannot wait for the end of the sender's
//! input. It waits instead until the sender has found the pipe empty, at a time after the barrier began, and has sent
//! all that it read. The sender records that time in the history.
//!
//! `reader` is the sender's side, and `waiter` is the side of `worker wait`. They signal each other with `locks` on the
//! pipe. `pipes` finds the pipes that this process keeps open.

mod locks;
mod pipes;
mod reader;
mod waiter;

pub use locks::{announce_barrier, announce_start, feeds_starting_sender, has_barrier};
pub use pipes::{fed_pipe, pipe_name};
pub use reader::{MAX_SILENCE, PipeReader, PipeWatch, is_barrier};
pub use waiter::{await_starting_sender, awaits_us, is_announced};
