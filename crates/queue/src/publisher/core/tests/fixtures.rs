//! Configurations, destinations and faults for the scenario tests.

use super::*;
use wq_base::refusal::explain;
use wq_base::{Fault, Kind, Reply};

pub(super) fn work_queue(queue_type: Option<QueueType>, declare: Declare) -> WorkQueue {
    WorkQueue {
        name: "q".parse().unwrap(),
        queue_type,
        default_type: crate::queues::DefaultType::Safe,
        max_priority: None,
        declare,
    }
}

pub(super) fn config() -> Config {
    Config {
        work: work_queue(None, Declare::Yes),
        declared_by: DeclaredBy::Consumer,
        queue_type: QueueType::Classic,
        window: Size {
            messages: 100,
            bytes: 8 << 20,
        },
        confirm_timeout: None,
        retry_for: None,
        keep_channel: Duration::ZERO,
    }
}

/// The configuration that `new_task` uses.
pub(super) fn sender() -> Config {
    Config {
        declared_by: DeclaredBy::Publisher(Thoroughness::Quick),
        confirm_timeout: Some(Duration::from_secs(30)),
        retry_for: Some(Duration::from_secs(10)),
        ..config()
    }
}

pub(super) fn dead() -> Destination {
    Destination::Dead("q.dead".parse().unwrap())
}

pub(super) fn reply(address: &str) -> Destination {
    Destination::Reply(format!("amq.rabbitmq.reply-to.{address}"))
}

pub(super) const DELAY_1S: Destination = Destination::Delay(Duration::from_secs(1));

/// The fault for a queue that does not exist.
pub(super) fn missing(queue: &str) -> Fault {
    closed(404, &format!("NOT_FOUND - no queue '{queue}' in vhost '/'"))
}

/// The mismatch that reveals the work queue to be a quorum queue.
pub(super) fn quorum_mismatch() -> Fault {
    let text = "PRECONDITION_FAILED - inequivalent arg 'x-queue-type' for queue 'q' in vhost '/': \
                received none but current is the value 'quorum' of type 'longstr'";
    closed(406, text)
}

pub(super) fn lost() -> Fault {
    Fault::new(Kind::Lost, "gone")
}

pub(super) fn closed(code: u16, text: &str) -> Fault {
    let text = text.to_owned();
    explain(Reply { code, text })
}

/// The fault for a `connection.close` with `code`.
pub(super) fn connection_closed(code: u16) -> Fault {
    let text = String::new();
    Fault::new(Kind::Lost, "closed").with_reply(Reply { code, text })
}
