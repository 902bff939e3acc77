//! A task's result, decoded from a worker's message.

use super::state::ResultKey;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use wq_amqp::{AckToken, Delivery};
use wq_queue::task::TaskBody;

/// A worker's report on a finished task.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskResult {
    pub key: ResultKey,
    /// The task's position in its list, counted from 1. Lists that were sent with the same
    /// `--results` name are numbered consecutively.
    pub number: u64,
    pub id: String,
    /// The task's body, where it is known.
    pub body: Option<Box<TaskBody>>,
    pub stdout: Vec<u8>,
    /// The tail of the command's stderr.
    pub stderr: String,
    /// How the task ended: `done`, `dead-lettered`, `dropped` or `cancelled`.
    pub outcome: String,
    /// The command's exit code, if it exited normally.
    pub exit_code: Option<u8>,
    /// The signal that terminated the command.
    pub signal: Option<u8>,
    /// The reason for a failure.
    pub error: Option<String>,
    /// The worker's host name.
    pub host: Option<String>,
    /// The start of the last attempt, by the worker's clock.
    pub started: Option<SystemTime>,
    pub elapsed: Option<Duration>,
    /// Whether stdout was truncated to fit into a message.
    pub is_truncated: bool,
    /// Whether a worker without a command only simulated the task.
    pub is_simulated: bool,
    /// The token with which the result's message is acknowledged once the output is written.
    pub token: Option<AckToken>,
}

impl TaskResult {
    /// Decodes a result message. The task's ID and body come from the worker's headers.
    pub fn new(key: ResultKey, delivery: Delivery) -> Self {
        let properties = &delivery.properties;
        let header = |name: &str| properties.header(name);
        let code = |name: &str| header(name)?.parse().ok();
        let time = |name: &str| Some(Duration::from_millis(header(name)?.parse().ok()?));
        let elapsed = time("task-duration-ms");
        let started = time("task-started-at").and_then(|since| UNIX_EPOCH.checked_add(since));

        Self {
            key,
            number: key.number,
            id: header("task-id").unwrap_or_default(),
            body: TaskBody::from_result(properties).map(Box::new),
            stderr: header("task-stderr").unwrap_or_default(),
            outcome: header("task-outcome").unwrap_or_default(),
            exit_code: code("task-exit-code"),
            signal: code("task-signal"),
            error: header("task-error"),
            host: header("task-host"),
            // Older workers omit the start time; assume that the task has just finished.
            started: started.or_else(|| SystemTime::now().checked_sub(elapsed.unwrap_or_default())),
            elapsed,
            is_truncated: header("task-truncated").is_some(),
            is_simulated: header("task-simulated").is_some_and(|value| value == "true"),
            token: Some(delivery.token),
            stdout: delivery.body,
        }
    }

    /// Whether the task succeeded and its output is complete.
    pub fn is_success(&self) -> bool {
        self.outcome == "done" && self.status() == 0
    }

    /// Returns the status as a shell reports it: the exit code, or 128 plus the signal. Truncated
    /// output counts as a failure.
    pub fn status(&self) -> u8 {
        match (self.exit_code, self.signal) {
            (Some(0) | None, None) if self.is_truncated => 1,
            (Some(code), _) => code,
            (None, Some(signal)) => 128_u8.saturating_add(signal),
            (None, None) if self.outcome == "done" => 0,
            (None, None) => 1,
        }
    }
}
