//! Running tasks.

/// Pausing on a busy host: `--max-load` and `--min-memory`.
mod busy_host;

/// Broken hosts and outages.
mod circuit_breaker;

/// Good tasks on a host that fails too few of them for the circuit breaker.
mod bad_hosts;

/// How commands are run.
mod command;

/// Results sent through direct reply-to.
mod direct_reply_to;

/// What the exit code says about failed and remaining tasks.
mod exit_codes;

/// Tasks whose command fails or kills its worker.
mod failures;

/// Command lines that lack `--fields` or `--colsep`.
mod forgotten_options;

/// Persistent commands.
mod lines;

/// `--log-dir`.
mod log_dir;

/// Metrics and health probes over HTTP (`worker --metrics`).
mod metrics;

/// Service manager notifications (`NOTIFY_SOCKET`).
mod notify;

/// Closed or unwritable stdout and stderr.
mod ordinary_jobs;
mod output_errors;

/// Slots that start their next task without waiting for the event loop.
mod output_order;

/// Running as PID 1 in a container.
#[cfg(target_os = "linux")]
mod pid_1;

/// Automatic prefetch of short tasks.
mod prefetch;

/// `--rate` across workers.
mod rate_limit;

/// Dead letters, retries and results that the broker accepts slowly or refuses.
mod republishing;

/// Workers under tight resource limits.
mod resource_limits;

/// Ctrl+C, SIGTERM and `--grace`.
mod stopping;

/// Work that must not appear to be done.
mod unfinished_work;

/// `--until-done`: a worker stays until the whole job is finished.
mod until_done;
