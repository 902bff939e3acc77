//! The options that control what happens to failed tasks.

use clap::Args;
use std::time::Duration;
use work_queue::cli::Choices;
use wq_base::{duration, duration_in};
use wq_consumer::core::{BreakerMode, FailurePolicy, OnFailure};

const FAILURE_ACTIONS: Choices<OnFailure> = Choices(&[
    (
        OnFailure::Retry,
        "retry",
        "Retry with backoff, up to --retries times, then dead-letter it",
    ),
    (
        OnFailure::Requeue,
        "requeue",
        "Put it at the end of the queue at once, any number of times",
    ),
    (
        OnFailure::DeadLetter,
        "dead-letter",
        "Keep it for `worker dead`, without any retry",
    ),
    (OnFailure::Drop, "drop", "Discard it"),
]);

#[derive(Args, Debug)]
pub struct FailureArgs {
    /// What to do with a task whose COMMAND failed
    #[arg(long, value_name = "WHAT", default_value = "retry", value_parser = FAILURE_ACTIONS)]
    on_failure: OnFailure,

    /// Retry a failed task up to N times
    #[arg(long, value_name = "N", default_value = "3")]
    pub(super) retries: u32,

    /// Wait DUR before the first retry; the delay doubles with each further retry
    #[arg(long, value_name = "DUR", default_value = "1s", value_parser = retry_delay)]
    backoff: Duration,

    /// Wait at most DUR before a retry
    #[arg(long, value_name = "DUR", default_value = "5m", value_parser = retry_delay)]
    backoff_max: Duration,

    /// Do not retry after these exit codes, separated by commas; dead-letter the task at once
    #[arg(long, value_name = "CODE", value_delimiter = ',', value_parser = exit_code)]
    pub(super) fatal_exit: Vec<u8>,

    /// If all tasks fail, assume an outage and back off for up to DUR; `off` never backs off
    ///
    /// After five tasks in a row have failed on their first attempt, the worker backs off: it tries one task at a
    /// time, with growing delays of up to 30s, until a task succeeds. These attempts do not count towards
    /// --retries. Without this option, the worker backs off only if its own host seems to be broken, because tasks
    /// succeed on another worker of the queue.
    ///
    /// DUR also limits another wait. In case a host is at fault, a task's last attempt is left to a worker on which
    /// the task has not failed yet. If such workers complete no task for 30s, another worker usually runs the
    /// attempt. This option changes the 30s to DUR.
    #[arg(long, value_name = "DUR", value_parser = breaker_mode)]
    pub circuit_breaker: Option<BreakerMode>,

    /// Also exit with 1 for dropped tasks and older dead letters
    ///
    /// A worker that ends by itself always exits with 1 if it has dead-lettered a task, which the broker then keeps
    /// for `worker dead`. With this option, so does a worker that is stopped, or has dropped a task under
    /// `--on-failure drop`. --exit-when-empty and --until-done then also count older dead letters. With --lines or
    /// --json-lines, also exit with 1 if COMMAND had to be killed.
    #[arg(long)]
    pub fail: bool,

    /// Dead-letter a task after N redeliveries; 0 means no limit
    ///
    /// A task is redelivered if its worker dies, is interrupted or loses its connection.
    #[arg(long, value_name = "N", default_value = "20")]
    pub max_redeliveries: u32,
}

impl FailureArgs {
    pub fn policy(&self) -> FailurePolicy {
        FailurePolicy {
            on_failure: self.on_failure,
            retries: self.retries,
            backoff: self.backoff,
            backoff_max: self.backoff_max,
            fatal_exit: self.fatal_exit.clone(),
        }
    }
}

pub(super) fn exit_code(text: &str) -> Result<u8, String> {
    let code = text.trim().parse();
    code.map_err(|_| "it must be a number from 0 to 255".to_owned())
}

/// Parses a retry delay of 1 ms to 20 days. A retry waits in a broker queue that must expire later than the retry, and
/// both times (`x-message-ttl`, `x-expires`) must be whole milliseconds below 2^32.
fn retry_delay(text: &str) -> Result<Duration, String> {
    let range = Duration::from_millis(1)..=Duration::from_hours(20 * 24);
    duration_in(text, range, "it must be between 1ms and 20 days")
}

fn breaker_mode(text: &str) -> Result<BreakerMode, String> {
    if text == "off" {
        return Ok(BreakerMode::Off);
    }
    duration(text)
        .map(BreakerMode::Outage)
        .map_err(|error| format!("{error}; or `off`"))
}
