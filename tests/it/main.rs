//! Integration tests of both commands against real RabbitMQ brokers. `scripts/test` starts the
//! brokers.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

/// Shared fixtures and helpers.
mod env;

/// The tutorial's lessons.
mod lessons;

/// Error messages and exit codes.
mod errors;

/// Peers that send malformed, oversized or slow replies.
mod hostile;

/// Terminal escape sequences in untrusted text.
mod escapes;

/// Passwords, which must not show anywhere.
mod secrets;

/// The minimal broker permissions of each command.
mod permissions;

/// Slots that start their next task without waiting for the event loop.
mod next_tasks;

/// Persistent commands.
mod lines;

/// Automatic prefetch of short tasks.
mod prefetching;

/// Lost connections, restarted and frozen brokers.
mod recovery;

/// State that survives a broker crash. The name sorts first so that this slowest test starts first.
mod a_death;

/// TLS: trust, client certificates, protocol versions and traffic.
mod tls;

/// Ctrl+C, SIGTERM and `--grace`.
mod stopping;

/// Pausing, resizing and stopping workers, and cancelling tasks, from another terminal.
mod steering;

/// Ctrl+C and SIGTERM while one task is sent.
mod interrupting;

/// Closed or unwritable stdout and stderr.
mod unread;

/// Pausing on a busy host: `--max-load` and `--min-memory`.
mod host;

/// Running as PID 1 in a container.
#[cfg(target_os = "linux")]
mod first_process;

/// Common command-line mistakes and their hints.
mod mistakes;

/// Input files with byte order marks, other line endings or other encodings.
mod saved_files;

/// Listing, replaying and dropping dead letters.
mod dead_letters;

/// The subcommands that observe and clean up a queue.
mod administration;

/// Cancelling and purging tasks.
mod cancelling;

/// `worker --status` with the management API.
mod management;

/// Metrics and health probes over HTTP (`worker --metrics`).
mod metrics;

/// Service manager notifications (`NOTIFY_SOCKET`).
mod notify;

/// Terminal output: slot rows, progress bars and notes.
mod terminal;

/// Task bodies, properties and JSON events.
mod tasks;

/// Bulk sends: input formats, limits and faults.
mod bulk;

/// Data stored by earlier releases.
mod stored;

/// Output and environment that scripts written for earlier releases rely on.
mod compatibility;

/// Saving unconfirmed tasks with `--unsent`.
mod unsent;

/// Results that are collected later.
mod results;

/// Waiting for results with `new_task --wait`.
mod waiting;

/// Job logs: `--joblog` and `--resume`.
mod joblog;

/// Prefixing output lines with their task (`--tag`).
mod tagging;

/// Stopping early with `--halt`, and limiting outstanding tasks with `--ahead`.
mod halting;

/// Delays, priorities and expiration on classic and quorum queues.
mod delays;

/// Differences between RabbitMQ versions.
mod series;

/// Limiting the queue length with `--max-backlog`.
mod backlog;

/// Behaviour that depends on the queue type.
mod queue_types;

/// The number of network round trips per send.
mod round_trips;

/// How commands are run.
mod running;

/// Tasks whose command fails or kills its worker.
mod failures;

/// Workers under tight resource limits.
mod adversity;

/// Dead letters, retries and results that the broker accepts slowly or refuses.
mod copies;

/// Results sent through direct reply-to.
mod answers;

/// The model broker of the simulation, compared with a real one (`scripts/simulate --compare`).
mod model;

/// Interoperability with the tutorial's Python and PHP programs.
mod interop;

/// Completions for shells.
mod completions;

/// Broker URLs in the forms that other clients use, and the files that they name.
mod urls;

/// The classification of the broker's connection, channel and queue limits.
mod limit_replies;

/// Completeness of the help texts and manual pages.
mod help;

/// README and the help texts.
mod readme;

/// Broken hosts and outages.
mod circuit_breaker;

/// `--rate` across workers.
mod rate_limit;

/// Work that must not appear to be done.
mod false_success;
