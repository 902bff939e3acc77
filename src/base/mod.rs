//! Small things that all else rests on. They know nothing of AMQP's library, and not of each
//! other, but for faults and what is shown of bytes.

mod endpoint;
mod fault;
#[cfg(test)]
pub(crate) mod fuzz;
pub mod refusal;
mod signals;
mod text;
mod time;

pub use endpoint::{Endpoint, LogIn, Password, Scheme, with_password};
pub use fault::{ExitCode, Fault, Kind, Limit, Reply};
pub use signals::{
    Cancellation, EndsAt, WhenCancelled, cancellation, interruptible, is_cancelled,
    is_first_process, on_signal, spawn, supervise, within,
};
pub(crate) use text::is_harmful;
pub use text::{MARK, conceal, counted, escape, quoted, without_mark};
pub use time::{Backoff, duration, duration_in, jittered, milliseconds, rounded};
