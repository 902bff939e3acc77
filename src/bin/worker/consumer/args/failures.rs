//! The options that control what happens to failed tasks.

use crate::consumer::core::{BreakerMode, FailurePolicy, OnFailure};
use clap::builder::PossibleValue;
use clap::{Args, ValueEnum};
use std::time::Duration;
use work_queue::base::{duration, duration_in};

#[derive(Args, Debug)]
pub struct FailureArgs {
    /// What to do with a task whose COMMAND failed
    #[arg(long, value_name = "WHAT", default_value = "retry")]
    on_failure: OnFailure,

    /// Retry a failed task up to N times
    #[arg(long, alias = "retry", value_name = "N", default_value = "3")]
    pub(super) retries: u32,

    /// Wait DUR before the first retry; the delay doubles with each further one
    #[arg(long, value_name = "DUR", default_value = "1s", value_parser = retry_delay)]
    backoff: Duration,

    /// Wait at most DUR before a retry
    #[arg(long, value_name = "DUR", default_value = "5m", value_parser = retry_delay)]
    backoff_max: Duration,

    /// Dead-letter a task at once after these exit codes, separated by commas
    #[arg(long, value_name = "CODE", value_delimiter = ',', value_parser = exit_code)]
    fatal_exit: Vec<u8>,

    /// When all tasks fail, back off for up to DUR to wait out an outage; `off` never backs off
    ///
    /// After five new tasks have failed in a row, the worker tries only single tasks, with
    /// exponential backoff up to 30s, until one succeeds. These attempts use up no retries. Without
    /// this option, it does so only while another worker of the queue is healthy.
    ///
    /// DUR (default: 30s) also limits how long the last attempt of a task waits for a busy worker on
    /// which it has not failed.
    #[arg(long, value_name = "DUR", value_parser = breaker_mode)]
    pub circuit_breaker: Option<BreakerMode>,

    /// Exit with 1 if a task was dead-lettered or dropped
    ///
    /// Also exit with 1 if a persistent command had to be killed.
    #[arg(long)]
    pub fail: bool,

    /// Dead-letter a task after N redeliveries (its workers died or were interrupted); 0: never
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

impl ValueEnum for OnFailure {
    fn value_variants<'a>() -> &'a [Self] {
        &[Self::Retry, Self::Requeue, Self::DeadLetter, Self::Drop]
    }

    fn to_possible_value(&self) -> Option<PossibleValue> {
        Some(match self {
            Self::Retry => PossibleValue::new("retry")
                .help("Retry with backoff, up to --retries times, then dead-letter it"),
            Self::Requeue => PossibleValue::new("requeue")
                .help("Put it at the end of the queue at once, any number of times"),
            Self::DeadLetter => {
                PossibleValue::new("dead-letter").help("Put it in the dead-letter queue")
            }
            Self::Drop => PossibleValue::new("drop").help("Discard it"),
        })
    }
}

pub(super) fn exit_code(text: &str) -> Result<u8, String> {
    let code = text.trim().parse();
    code.map_err(|_| "it must be a number from 0 to 255".to_owned())
}

/// Parses a retry delay of 1 ms to 20 days. The range comes from the broker: `x-message-ttl` and `x-expires` hold whole
/// milliseconds below 2^32, and a delay queue must expire later than its tasks.
fn retry_delay(text: &str) -> Result<Duration, String> {
    let range = Duration::from_millis(1)..=Duration::from_secs(20 * 24 * 60 * 60);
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
