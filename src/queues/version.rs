//! The oldest broker that has the queues which the work needs.

use crate::amqp::BrokerVersion;

/// The first version whose quorum queues have a message TTL, on which delay queues rest.
const OLDEST_SUPPORTED: BrokerVersion = (3, 10);

/// The warning for a RabbitMQ that is too old. Lower numbers are unknown, or another broker's.
pub fn version_warning(version: BrokerVersion) -> Option<String> {
    let (major, minor) = version;
    ((3, 0)..OLDEST_SUPPORTED).contains(&version).then(|| {
        format!("RabbitMQ {major}.{minor} is too old: retries and delays need 3.10 or later")
    })
}
