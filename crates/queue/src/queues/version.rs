//! Warns about RabbitMQ versions that are too old or have a bug that affects this program.

use super::name::QueueName;
use wq_amqp::BrokerVersion;

/// The first RabbitMQ version whose quorum queues have a message TTL, which delay queues need.
const OLDEST_SUPPORTED: BrokerVersion = (3, 10);

/// The RabbitMQ version that fails to encode its "not found" reply if the missing queue's name is not ASCII.
const ASCII_ONLY: BrokerVersion = (3, 13);

/// Returns a warning if RabbitMQ is too old, or cannot handle the name of `queue`. A version below 3
/// gets no warning, because it means that the version is unknown or that the broker is not RabbitMQ.
pub fn version_warning(version: BrokerVersion, queue: &QueueName) -> Option<String> {
    let (major, minor) = version;
    let problem = if ((3, 0)..OLDEST_SUPPORTED).contains(&version) {
        "is too old: retries and delays need 3.10 or later"
    } else if version == ASCII_ONLY && !queue.as_str().is_ascii() {
        "cannot handle a queue whose name is not ASCII; use another name"
    } else {
        return None;
    };

    Some(format!("RabbitMQ {major}.{minor} {problem}"))
}
