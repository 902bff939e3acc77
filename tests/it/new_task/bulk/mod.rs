//! Sending lists: their formats, limits and hints, and faults in mid-run.

/// `new_task --csv`.
mod csv;

/// Empty lines, words and rows.
mod empty;

/// Faults during a bulk send.
mod faults;

/// Several lines per task (`-n`).
mod groups;

/// The sender's hints and warnings on stderr.
mod hints;

/// Limits of the input and of the broker produce a message, not a crash or a hang.
mod limits;

/// The metrics that `--metrics-file` writes.
mod metrics_file;

/// Reading tasks from files and pipes.
mod records;

/// `new_task --skip-sent`.
mod skip_sent;
