//! The broker versions on which the work cannot run as intended.

use super::name::QueueName;
use crate::amqp::BrokerVersion;

/// The first version whose quorum queues have a message TTL, on which delay queues rest.
const OLDEST_SUPPORTED: BrokerVersion = (3, 10);

/// The version that fails to encode its reply when a queue is missing and the name is not ASCII.
const ASCII_ONLY: BrokerVersion = (3, 13);

/// The warning for a RabbitMQ that is too old, or that cannot handle the name of `queue`. Versions
/// below 3 are unknown, or another broker's.
pub fn version_warning(version: BrokerVersion, queue: &QueueName) -> Option<String> {
    let (major, minor) = version;
    let problem = if ((3, 0)..OLDEST_SUPPORTED).contains(&version) {
        "is too old: retries and delays need 3.10 or later"
    } else if version == ASCII_ONLY && !queue.as_str().is_ascii() {
        "breaks connections that look for a queue whose name is not ASCII; use another name"
    } else {
        return None;
    };
    Some(format!("RabbitMQ {major}.{minor} {problem}"))
}
