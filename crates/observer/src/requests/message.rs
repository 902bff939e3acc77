//! The requests that are sent to running workers, and the workers' replies.
//!
//! Both are untrusted input. Unknown fields are ignored, so fields can be added within a version.

use super::status::{FailedAttempt, WorkerStatus};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::num::NonZeroU16;
use std::str::FromStr;
use wq_base::{Limit, escape};
use wq_queue::control::envelope::{MAX_TEXT_BYTES, decode, encode, truncate};

const MAX_REQUEST_BYTES: usize = 512 << 10;

/// The maximum number of `--worker` targets in one request, so that it stays within `MAX_REQUEST_BYTES`.
pub const MAX_TARGETS: usize = 1000;

/// The maximum size of a worker's reply. It fits the largest reply that a worker sends, even if
/// JSON escapes every byte of its texts.
const MAX_REPLY_BYTES: usize = 1 << 20;

/// The maximum number of running tasks, and of terminated tasks, that a worker's reply lists.
const MAX_LISTED_TASKS: usize = 128;

/// The value at which numbers in a worker's reply are capped, so that sums over all workers cannot overflow.
const MAX_NUMBER: u64 = 1 << 44;

/// A request that is sent to all workers of a queue. Where a request has `targets`, an empty list
/// means every worker. No request can make a worker run a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "request", rename_all = "kebab-case")]
pub enum WorkerRequest {
    /// Asks each worker only to reply with its status.
    Status {
        /// Whether the request only serves a display. At the broker's limit on connections, a worker then leaves out its
        /// reply instead of making room for it.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_optional: bool,
    },
    /// Asks each worker to read the stream of pauses and cancellations up to the record with this
    /// ID, and then to reply.
    Refresh { record: String },
    /// Asks the `targets` to change their number of slots (tasks that run at once).
    Concurrency {
        slots: NonZeroU16,
        targets: Vec<Target>,
    },
    /// Asks the `targets` to finish their running tasks and exit.
    Stop { targets: Vec<Target> },
    /// Tells a worker that the `worker -S` process which started it over ssh has lost contact with its host and given
    /// up on that host. The worker then stops, without resuming any commands that it has suspended.
    Dismiss { target: Target },
    /// Announces that the worker with the ID `watcher` is checking for the end of the job, so the other workers need
    /// not check. `workers` is how many workers it has counted. Only workers that have tasks reply.
    Watch {
        watcher: u64,
        workers: u16,
        /// Whether the announcing worker has just seen that the stream of pauses and cancellations
        /// does not exist. That saves the other workers from checking for it themselves.
        #[serde(default)]
        lacks_stream: bool,
        /// The random number that identifies a non-persistent message which the announcing worker has seen on the
        /// broker. If that message is still there after an outage, the broker has not restarted.
        #[serde(default)]
        marker: Option<u64>,
    },
    /// Announces that the worker `watcher` has found the job finished. `dead` is the number of dead letters, if known.
    Finished { watcher: u64, dead: Option<u64> },
    /// Announces that a worker, which had been pausing after repeated task failures, is succeeding again. Other workers
    /// that pause for the same cause may then be able to continue too.
    Recovered,
    /// Asks all workers to give up their optional resources of one kind, such as queues or
    /// connections, because a client has hit the broker's limit for that kind.
    #[serde(rename = "release")]
    FreeResources { resource: Limit },
}

impl WorkerRequest {
    pub const STATUS: Self = Self::Status { is_optional: false };

    pub fn encode(&self) -> Vec<u8> {
        encode(self)
    }

    /// Decodes a request. Returns `None` if the message is malformed, too large or of another protocol version.
    pub fn decode(body: &[u8]) -> Option<Self> {
        decode(body, MAX_REQUEST_BYTES)
    }
}

/// The workers that a request addresses, written `HOST[:PID]`: all workers on a host, or a single worker there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    host: String,
    pid: Option<u32>,
}

impl Target {
    pub fn is_single_worker(&self) -> bool {
        self.pid.is_some()
    }

    /// Whether this target names the worker with this `host`, `alias` and `pid`. `alias` is an ssh destination,
    /// which also matches without its user and port.
    pub fn matches(&self, host: &str, alias: &str, pid: u32) -> bool {
        let address = alias.rsplit(['@', '/']).next().unwrap_or_default();
        let without_port = match address.rsplit_once(':') {
            Some((name, _)) if alias.starts_with("ssh://") => name,
            _ => address,
        };

        let names = [host, alias, without_port];
        names
            .iter()
            .any(|name| self.host.eq_ignore_ascii_case(name))
            && self.pid.is_none_or(|wanted| wanted == pid)
    }
}

impl FromStr for Target {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const EXPECTED: &str = "expected HOST or HOST:PID, as `worker status` shows them";
        let (host, pid) = match text.rsplit_once(':') {
            Some((host, pid)) => (host, Some(pid.parse().map_err(|_| EXPECTED)?)),
            None => (text, None),
        };
        if host.is_empty() || host.len() > MAX_TEXT_BYTES {
            return Err(EXPECTED);
        }

        let host = host.to_owned();
        Ok(Self { host, pid })
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&escape(self.host.as_bytes()))?;
        self.pid.map_or(Ok(()), |pid| write!(f, ":{pid}"))
    }
}

/// One worker's reply to any request. Its strings are untrusted, and must be escaped before they are displayed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Reply {
    pub status: WorkerStatus,
    /// Whether the worker has carried out the request. False if it was not addressed, or was unable to.
    pub applied: bool,
    /// The running tasks that the worker has terminated because of the cancellation that a [`WorkerRequest::Refresh`]
    /// named. Empty in replies to other requests.
    pub terminated: Vec<TerminatedTask>,
}

/// A task whose command was running when it was cancelled.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TerminatedTask {
    pub id: String,
    /// The start of the task's body.
    pub body: String,
}

impl Reply {
    pub fn encode(self) -> Vec<u8> {
        encode(self.bounded())
    }

    /// Decodes a reply. Returns `None` if the message is malformed, too large or of another protocol version.
    pub fn decode(body: &[u8]) -> Option<Self> {
        decode(body, MAX_REPLY_BYTES).map(Self::bounded)
    }

    /// Shortens the reply's texts and lists and caps its numbers, so that the reply fits in a message and sums over all
    /// workers cannot overflow.
    fn bounded(mut self) -> Self {
        let status = &mut self.status;
        for text in [
            &mut status.id,
            &mut status.host,
            &mut status.alias,
            &mut status.version,
            &mut status.reason,
            &mut status.stream_error,
            &mut status.rate_outage,
        ] {
            truncate(text);
        }

        for number in [
            &mut status.uptime_ms,
            &mut status.slots,
            &mut status.consumers,
            &mut status.deliveries,
            &mut status.done,
            &mut status.failed,
            &mut status.dead,
            &mut status.recent_done,
            &mut status.recent_ms,
            &mut status.prefetched,
            &mut status.running,
            &mut status.settling,
            &mut status.retrying,
            &mut status.fetching,
            &mut status.returning,
        ] {
            *number = MAX_NUMBER.min(*number);
        }

        status.tasks.truncate(MAX_LISTED_TASKS);
        status.tasks.shrink_to_fit();
        for task in &mut status.tasks {
            truncate(&mut task.id);
            truncate(&mut task.body);
            task.log.iter_mut().for_each(truncate);
            task.age_ms = task.age_ms.min(MAX_NUMBER);
        }

        status.failures.truncate(FailedAttempt::MAX_LISTED);
        status.failures.shrink_to_fit();
        for failure in &mut status.failures {
            let FailedAttempt {
                id,
                body,
                host,
                error,
                ..
            } = failure;
            [id, body, host, error].into_iter().for_each(truncate);
        }

        self.terminated.truncate(MAX_LISTED_TASKS);
        self.terminated.shrink_to_fit();
        for task in &mut self.terminated {
            truncate(&mut task.id);
            truncate(&mut task.body);
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::super::status::RunningTask;
    use super::*;

    #[test]
    fn only_well_formed_requests_of_this_version_are_accepted() {
        let decoded = |text: &str| WorkerRequest::decode(text.as_bytes());
        let stop = r#"{"protocol":1,"request":"stop","targets":[],"new_field":1}"#;
        assert_eq!(
            decoded(stop),
            Some(WorkerRequest::Stop {
                targets: Vec::new()
            })
        );
        for text in [
            r#"{"protocol":2,"request":"stop","targets":[]}"#,
            r#"{"request":"stop","targets":[]}"#,
            r#"{"protocol":1,"request":"run"}"#,
            r#"{"protocol":1,"request":"concurrency","slots":0,"targets":[]}"#,
            &"[".repeat(4000),
            &(stop.to_owned() + &" ".repeat(MAX_REQUEST_BYTES)),
        ] {
            assert_eq!(decoded(text), None, "{text}");
        }
    }

    #[test]
    fn the_largest_reply_is_truncated_and_still_accepted() {
        let text = "\x01".repeat(1000);
        let mut reply = Reply::default();
        reply.status.reason = "ä".repeat(1000);
        reply.status.done = u64::MAX;
        let running = RunningTask {
            id: text.clone(),
            body: text.clone(),
            log: Some(text.clone()),
            ..RunningTask::default()
        };
        reply.status.tasks = vec![running; 1000];
        let failure = FailedAttempt {
            id: text.clone(),
            body: text.clone(),
            host: text.clone(),
            error: text.clone(),
            ..FailedAttempt::default()
        };
        reply.status.failures = vec![failure; 1000];
        reply.terminated = vec![
            TerminatedTask {
                id: text.clone(),
                body: text
            };
            1000
        ];
        let status = Reply::decode(&reply.encode()).unwrap().status;
        assert_eq!(status.reason, "ä".repeat(126) + "…");
        assert_eq!(status.tasks.len(), MAX_LISTED_TASKS);
        assert_eq!(status.done, MAX_NUMBER);
    }

    #[test]
    fn a_target_is_a_whole_host_name_with_an_optional_pid() {
        let matches = |text: &str| {
            text.parse::<Target>()
                .map(|target| target.matches("gpu10", "ssh://me@node1:2222", 7))
                .ok()
        };
        assert_eq!(["GPU10", "gpu10:7"].map(matches), [Some(true); 2]);
        assert_eq!(["gpu1", "gpu10:70"].map(matches), [Some(false); 2]);
        assert_eq!(["", ":7", "gpu10:", "gpu10:x"].map(matches), [None; 4]);
    }
}
