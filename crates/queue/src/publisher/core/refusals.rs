//! Error messages for refused and unconfirmed messages.

use super::throttle::Refusal;
use crate::queues::{Declare, QueueName, describe_missing_leader};
use humantime::format_duration;
use std::time::Duration;
use wq_base::{Fault, Kind, escape};

/// Formats a count as `the task` or `3 tasks`.
fn tasks(count: usize) -> String {
    match count {
        1 => "the task".to_owned(),
        _ => format!("{count} tasks"),
    }
}

/// Describes why the queue `name` does not accept tasks.
pub fn describe(refusal: &Refusal, name: &str, declare: Declare) -> String {
    let name = escape(name.as_bytes());
    match refusal {
        Refusal::Nack => {
            format!("the broker refused the task (nack): queue `{name}` is full or unavailable")
        }
        Refusal::Unroutable(reason) => match declare {
            Declare::No => format!(
                "the task is unroutable: there is no queue `{name}` ({reason}); check --queue, or \
                 omit --no-declare to create it"
            ),
            Declare::Yes => {
                format!("the task is unroutable: queue `{name}` was deleted ({reason})")
            }
        },
        Refusal::Undeclared(cause) => cause.clone(),
    }
}

/// A timeout and the command-line option that set it.
#[derive(Clone, Copy)]
pub(super) struct Timeout {
    pub(super) duration: Duration,
    pub(super) option: &'static str,
}

/// Builds the fault for an expired confirm timeout, with `count` tasks unconfirmed. The message names the cause:
/// `refusal` if the queue has been refusing messages, or else `blocked`, the broker's reason for blocking the
/// connection.
pub(super) fn confirm_timed_out(
    queue: &QueueName,
    Timeout { duration, option }: Timeout,
    count: usize,
    blocked: Option<&str>,
    refusal: Option<String>,
) -> Fault {
    let limit = format_duration(duration);
    if let Some(refusal) = refusal {
        let text = format!("{refusal}; gave up after {limit} without a confirm ({option})");
        return Fault::new(Kind::NotAccepted, text);
    }

    let cause = match blocked {
        Some(reason) => format!("it has stopped accepting tasks: {reason}"),
        None => "it is overloaded or frozen".to_owned(),
    };
    let subject = if count == 1 { "The task" } else { "They" };
    let text = format!(
        "the broker did not confirm {} for queue `{queue}` within {limit} \
         ({option}); {cause}. {subject} may or may not be in the queue",
        tasks(count)
    );
    Fault::new(Kind::NotAccepted, text)
}

/// Builds the fault for an expired confirm timeout if the broker has not confirmed a single message, although it has
/// declared the queue. A quorum queue without a leader behaves like that.
pub(super) fn never_confirmed(queue: &QueueName, timeout: Timeout, count: usize) -> Fault {
    let timed_out = confirm_timed_out(queue, timeout, count, None, None);
    let text = format!(
        "{timed_out}. If this persists, {}",
        describe_missing_leader(queue)
    );
    Fault::new(timed_out.kind, text)
}

/// Builds the fault for a broker that has sent no confirm or other reply for the time `limit`.
pub(super) fn stalled(limit: Duration) -> Fault {
    let text = format!(
        "the broker has sent no confirm or other reply for {}",
        format_duration(Duration::from_secs(limit.as_secs()))
    );
    Fault::new(Kind::Lost, text)
}

/// Builds the fault for a message that closed the channel or connection when it was published alone.
pub(super) fn permanently_refused(fault: Fault) -> Fault {
    if fault.kind == Kind::NotAccepted {
        return fault;
    }

    let text = format!("the broker does not accept this task: {fault}");
    let refused = Fault::new(Kind::NotAccepted, text);
    match fault.reply() {
        Some(reply) => refused.with_reply(reply.clone()),
        None => refused,
    }
}
