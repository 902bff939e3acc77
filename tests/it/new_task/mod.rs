//! Sending tasks and receiving their results.

/// Limiting the queue length with `--max-backlog`.
mod backlog;

/// Bulk sends: input formats, limits and faults.
mod bulk;

/// Delays, priorities and expiration on classic and quorum queues.
mod delays;

/// Input files with byte order marks, other line endings or other encodings.
mod encodings;

/// Stopping early with `--halt`, and limiting outstanding tasks with `--ahead`.
mod halt;

/// The spellings of `TASK_HISTORY`.
mod history_variable;

/// Ctrl+C and SIGTERM while one task is sent.
mod interrupts;

/// Job logs: `--joblog` and `--resume`.
mod joblog;

/// Task bodies, properties and JSON events.
mod properties;

/// Results that are collected later.
mod results;

/// The number of network round trips per send.
mod round_trips;

/// Prefixing output lines with their task (`--tag`).
mod tag;

/// Saving unconfirmed tasks with `--unsent`.
mod unsent;

/// Waiting for results with `new_task --wait`.
mod wait;
