//! How long a restarted broker may hold back delayed tasks.
//!
//! A starting broker runs its delay queues before the work queue accepts messages. A task that is due by then is
//! moved only after one or two periods of [`SETTING`]. Until then, no count that AMQP provides includes the task.

use std::time::Duration;
use work_queue::amqp::Connection;

/// The RabbitMQ setting for how many milliseconds pass before a due task is sent again from its delay queue. A broker
/// can announce the value among its server properties.
const SETTING: &str = "dead_letter_worker_publisher_confirm_timeout";

const MARGIN: Duration = Duration::from_secs(5);

/// The longest time for which a restarted broker holds back delayed tasks, if `SETTING` has its default of three
/// minutes.
pub const HOLD_TIME: Duration = Duration::from_secs(365);

/// The explanation for users of why the counts may miss delayed tasks.
pub const HOLD_REASON: &str = "after an outage, the broker may hold back delayed tasks";

/// Returns how long this broker may hold back delayed tasks after a restart. Returns [`HOLD_TIME`] if the broker does
/// not announce its `SETTING`.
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
