//! What both commands share on the command line and in the terminal.

/// Completions for shells.
mod completions;

/// Error messages and exit codes.
mod errors;

/// Terminal escape sequences in untrusted text.
mod escapes;

/// Completeness of the help texts and manual pages.
mod help;

/// Common command-line mistakes and their hints.
mod hints;

/// Signals, limits and directories that the caller passes on.
#[cfg(target_os = "linux")]
mod inherited;

/// Standard streams that another program has made non-blocking.
mod nonblocking;

/// Passwords, which must not show anywhere.
mod secrets;

/// Terminal output: slot rows, progress bars and notes.
mod terminal;
