//! How long a restarted broker may hold back delayed tasks.
//!
//! When a broker starts, its delay queues begin to release tasks before the work queue accepts messages. The broker
//! retries such a failed move only after one or two periods of the timeout [`SETTING`]. Until then, no count that AMQP
//! provides includes the task.

use std::time::Duration;
use wq_amqp::Connection;

/// The name of the RabbitMQ setting for how many milliseconds the broker waits before it retries moving a task from a
/// delay queue to the work queue. A broker may announce the value among its server properties.
const SETTING: &str = "dead_letter_worker_publisher_confirm_timeout";

const MARGIN: Duration = Duration::from_secs(5);

/// The longest time for which a restarted broker with default settings holds back delayed tasks. RabbitMQ retries
/// moving them to the work queue every 180 s and may need two such periods; 5 s are added as a margin.
pub const HOLD_TIME: Duration = Duration::from_secs(365);

/// The explanation for users of why the counts may miss delayed tasks.
pub const HOLD_REASON: &str = "after an outage, the broker may hold back delayed tasks";

/// Returns how long this broker may hold back delayed tasks after a restart: twice the retry period that it announces
/// in the server property `SETTING`, plus a margin. Returns the default, [`HOLD_TIME`], if it announces none.
pub fn hold_time(connection: &Connection) -> Duration {
    let period = connection.server_property(SETTING);
    let period = period.and_then(|text| text.parse::<u32>().ok());
    period.map_or(HOLD_TIME, |ms| {
        2 * Duration::from_millis(ms.into()) + MARGIN
    })
}

/// Returns the message that the broker may hold back delayed tasks ([`HOLD_REASON`]) for `time`.
pub fn describe_hold(time: Duration) -> String {
    if time == HOLD_TIME {
        format!("{HOLD_REASON} for six minutes")
    } else {
        format!("{HOLD_REASON} for {}", humantime::format_duration(time))
    }
}
