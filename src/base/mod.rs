//! Shared foundations: faults, broker URLs, signals, threads, text and time. Nothing here depends
//! on the AMQP client library or on any other module of the crate.

mod body_line;
mod body_values;
mod concealment;
mod endpoint;
mod fault;
mod file;
#[cfg(test)]
pub(crate) mod fuzz;
mod init;
mod numbers;
mod password;
pub mod private_broker;
pub mod refusal;
mod signals;
pub mod system;
mod text;
mod threads;
mod time;

pub use body_line::{line, truncated_line};
pub use body_values::{join_values, split_values};
pub use concealment::{CONCEALED, disable_process_inspection};
pub use endpoint::{AuthMechanism, Endpoint, Scheme, UrlOptions, split_urls, with_password};
pub use fault::{ExitCode, Fault, Kind, Limit, Reply};
pub use file::{read_bounded, replace_file, state_home, try_lock, working_directory};
pub use init::{is_pid_1, supervise};
pub use numbers::positive;
pub use password::Password;
pub use signals::{
    SignalEscalation, is_ignored, keep_hangup_ignored, on_signal, request_stop, signal_flag,
};
pub use text::{BOM, counted, escape, is_terminal_control, quoted, redact, strip_bom};
pub use threads::{
    InterruptHandle, WhenInterrupted, concurrently, interrupt_handle, interruptible,
    is_interrupted, lock, run_with_timeout, sleep_until, spawn,
};
pub use time::{Backoff, duration, duration_in, jittered, milliseconds, now_ms, rounded};
