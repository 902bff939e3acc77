//! What every other crate needs: faults and exit codes, broker URLs, signals, threads, text, time and output.
//!
//! This crate never talks to a broker. Start reading at `fault`, then [`output::Report`], through which all messages
//! are printed.
//!
//! - [`output`]: text, JSON events and progress bars.
//! - [`stdio`]: the standard streams, through which all input and output must go.
//! - [`open_line`]: knows whether stderr ends inside a line.
//! - [`terms`]: the words that differ between messages about a queue and messages about a job.
//! - [`command_text`]: decides what a message may quote of the user's command.
//! - [`stderr`]: finds the line of a command's stderr that explains a failure.
//! - [`refusal`]: explains the broker's error replies.
//! - [`disk`], [`system`] and [`private_broker`]: describe this machine.
//! - [`inherited`]: corrects the signals and the umask that the caller has passed on.
//! - [`helper`]: runs this executable in another role.
//! - [`systemd`]: notifies a service manager.
//! - [`job_control`]: handles Ctrl+Z, and knows whether Ctrl+C reaches this process.
//! - [`list`], [`group`], [`outcome`] and [`outdated`]: the terms that senders, workers and a job's ledger share.
//! - [`number_map`]: a compact map from numbers to small values.

mod body_line;
mod body_values;
pub mod command_text;
mod concealment;
pub mod disk;
mod endpoint;
mod fault;
mod file;
pub mod group;
pub mod helper;
pub mod inherited;
mod init;
pub mod job_control;
pub mod list;
pub mod number_map;
mod numbers;
pub mod open_line;
pub mod outcome;
pub mod outdated;
pub mod output;
mod password;
pub mod private_broker;
pub mod refusal;
mod signals;
pub mod stderr;
pub mod stdio;
pub mod system;
pub mod systemd;
pub mod terms;
mod text;
mod threads;
mod time;

pub use body_line::{line, truncated_line};
pub use body_values::{join_values, split_values};
pub use concealment::{CONCEALED, disable_process_inspection, without_password};
pub use endpoint::{AuthMechanism, Endpoint, Scheme, UrlOptions, split_urls, with_password};
pub use fault::{ExitCode, Fault, Kind, Limit, Reply};
pub use file::{MOVE_STATE, read_bounded, replace_file, state_home, try_lock, working_directory};
pub use init::{is_pid_1, supervise};
pub use numbers::positive;
pub use password::Password;
pub use signals::{
    SignalEscalation, is_ignored, keep_hangup_ignored, latest_signal, on_signal, request_stop,
    signal_flag, stop_signal_name,
};
pub use text::{BOM, FORMULA_STARTS, counted, decode, escape, quoted, redact, strip_bom};
pub use threads::{
    InterruptHandle, WhenInterrupted, check_room_for_threads, concurrently, interrupt_handle,
    interruptible, is_interrupted, lock, no_thread, run_with_timeout, sleep_until, spawn,
};
pub use time::{Backoff, duration, duration_in, jittered, milliseconds, now_ms, rounded};
