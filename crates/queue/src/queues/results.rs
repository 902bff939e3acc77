//! Results queues, and the addresses to which a worker may send results.

use super::auxiliary::Auxiliary;
use super::defaults::LONGEST_TASK;
use super::destination::Destination;
use super::name::{QueueName, reject_line_breaks};
use super::queue_type::QueueType;
use crate::task::SHORT_STRING_MAX;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;
use wq_amqp::{BrokerVersion, QueueArguments};
use wq_base::{Fault, escape};

/// The name under which results are stored in the broker: the value of `--results`, or a generated UUID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResultsName(String);

impl ResultsName {
    /// Generates a unique name.
    pub fn unique() -> Self {
        Self(uuid::Uuid::now_v7().to_string())
    }

    /// Returns the name as it is sent to the broker, not escaped for display.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the name of the results queue for `work`; `None` if it would be too long.
    pub fn queue(&self, work: &QueueName) -> Option<String> {
        let name = Auxiliary::Results(&self.0).name(work);
        // Check the length of the lock queue's name, which is the longest of the names derived from `name`.
        let longest = Auxiliary::ResultsLock.name(Auxiliary::ResultsState.name(&name));
        if longest.len() > SHORT_STRING_MAX {
            return None;
        }
        Some(name)
    }
}

impl FromStr for ResultsName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.is_empty() {
            return Err("it is empty".to_owned());
        }

        let state = Auxiliary::ResultsState.name("");
        if text.ends_with(&state) {
            return Err(format!("names of results must not end with `{state}`"));
        }
        if text.len() > SHORT_STRING_MAX {
            return Err(format!("it is longer than {SHORT_STRING_MAX} bytes"));
        }

        reject_line_breaks(text).map(|name| Self(name.to_owned()))
    }
}

/// Displays the name escaped.
impl fmt::Display for ResultsName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&escape(self.0.as_bytes()))
    }
}

/// A queue that keeps results until they are collected.
#[derive(Clone, Debug)]
pub struct ResultsQueue {
    /// The name of the result set, as in `--collect NAME`.
    pub results: ResultsName,
    pub name: String,
    pub queue_type: QueueType,
    /// How long the queue may be unused before the broker deletes it (`x-expires`).
    pub expires: Duration,
}

impl ResultsQueue {
    /// Returns the arguments for declaring the queue.
    pub fn arguments(&self) -> QueueArguments {
        let arguments = self.queue_type.arguments();
        arguments.with_milliseconds("x-expires", self.expires)
    }

    /// Returns the queue that records how many results are expected and which were collected.
    pub fn state(&self) -> Self {
        Self {
            name: Auxiliary::ResultsState.name(&self.name),
            ..self.clone()
        }
    }
}

/// Returns the `x-consumer-timeout` for a consumer. Returns `None` unless the queue is a quorum queue of RabbitMQ 4.3 or
/// later, because no other queue accepts the argument from a consumer.
pub fn consumer_timeout(queue_type: QueueType, version: BrokerVersion) -> Option<Duration> {
    if queue_type == QueueType::Quorum && version >= (4, 3) {
        Some(LONGEST_TASK)
    } else {
        None
    }
}

/// Whether `fault` says that the queue's type does not support the consumer argument `x-consumer-timeout`.
pub fn is_timeout_refused(fault: &Fault) -> bool {
    let reply = fault.reply();
    reply.is_some_and(|reply| reply.code == 406 && reply.text.contains("x-consumer-timeout"))
}

/// The `reply_to` addresses that a worker accepts, so that a task cannot make it write to an
/// arbitrary queue.
#[derive(Clone, Debug)]
pub struct ReplyPolicy {
    /// The name prefix of the work queue's results queues.
    results: String,
    /// The name suffix of the queues that record which results were collected. Workers must not write to those queues.
    state: String,
    /// Further queues to which results may be sent, as given with `--reply-to`.
    named: Vec<QueueName>,
}

impl ReplyPolicy {
    /// Creates the policy for a worker on `work` that also allows the queues `named`.
    pub fn new(work: &QueueName, named: Vec<QueueName>) -> Self {
        Self {
            results: Auxiliary::Results("").name(work),
            state: Auxiliary::ResultsState.name(""),
            named,
        }
    }

    /// Returns the destination for the result of a task with this `reply_to`; `None` if it is not allowed.
    pub fn destination(&self, reply_to: &str) -> Option<Destination> {
        // Direct reply-to is always allowed. So are server-named queues (`amq.gen-`), in which
        // other clients, such as RabbitMQ's RPC tutorial, receive their replies.
        let transient = ["amq.rabbitmq.reply-to.", "amq.gen-"];
        if transient.iter().any(|prefix| reply_to.starts_with(prefix)) {
            return Some(Destination::Reply(reply_to.to_owned()));
        }

        let is_ours = reply_to.starts_with(&self.results) && !reply_to.ends_with(&self.state);
        let is_allowed = is_ours || self.named.iter().any(|name| name.as_str() == reply_to);
        if !is_allowed {
            return None;
        }
        Some(Destination::Results(reply_to.to_owned()))
    }

    /// Whether a sender is blocked until a result arrives at `reply_to`. False for the queue of
    /// `--results NAME`, whose results can be collected at any time.
    pub fn is_awaited(&self, reply_to: &str) -> bool {
        let results = reply_to.strip_prefix(&self.results);
        let is_named = results.is_some_and(|name| uuid::Uuid::try_parse(name).is_err());
        !is_named && self.destination(reply_to).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_cannot_choose_just_any_queue() {
        let policy = ReplyPolicy::new(&"q".parse().unwrap(), vec!["mine".parse().unwrap()]);
        let reply = |name: &str| Some(Destination::Reply(name.to_owned()));
        let results = |name: &str| Some(Destination::Results(name.to_owned()));
        for name in ["amq.rabbitmq.reply-to.x", "amq.gen-x"] {
            assert_eq!(policy.destination(name), reply(name));
        }
        for name in ["q.results.x", "mine"] {
            assert_eq!(policy.destination(name), results(name));
        }
        for name in ["q", "q.dead", "q.results.x.state", "other.results.x", ""] {
            assert_eq!(policy.destination(name), None);
        }
    }

    #[test]
    fn names_leave_room_for_the_queues() {
        assert!("".parse::<ResultsName>().is_err());
        assert!("a.state".parse::<ResultsName>().is_err());
        let name: ResultsName = "n".repeat(240).parse().unwrap();
        assert_eq!(name.queue(&"queue".parse().unwrap()), None);
        let queue = name.queue(&"q".parse().unwrap());
        assert_eq!(queue.map(|name| name.len()), None);
        assert!(ResultsName::unique().queue(&"q".parse().unwrap()).is_some());
    }
}
