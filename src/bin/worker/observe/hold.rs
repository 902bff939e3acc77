//! How long a restarted broker may hold back delayed tasks.
//!
//! A starting broker runs its delay queues before the work queue accepts messages. A task that is due by then is
//! moved only after one or two periods of [`SETTING`]. Until then, no count that AMQP provides includes the task.

use std::time::Duration;
use work_queue::amqp::Connection;

/// The broker's setting, in milliseconds. A broker can announce it among its server properties.
const SETTING: &str = "dead_letter_worker_publisher_confirm_timeout";

const MARGIN: Duration = Duration::from_secs(5);

/// The longest time for which a restarted broker holds back delayed tasks, if `SETTING` has its default of three
/// minutes.
pub const HOLD_TIME: Duration = Duration::from_secs(365);

/// Why delayed tasks may be in no count.
pub const HOLD_REASON: &str = "after an outage, the broker may hold back delayed tasks";

/// Returns the hold time for the setting that this broker announces, or else [`HOLD_TIME`].
pub fn hold_time(connection: &Connection) -> Duration {
    let period = connection.server_property(SETTING);
    let period = period.and_then(|text| text.parse::<u32>().ok());
    period.map_or(HOLD_TIME, |ms| {
        2 * Duration::from_millis(ms.into()) + MARGIN
    })
}

/// Returns [`HOLD_REASON`] followed by the hold `time`.
pub fn describe_hold(time: Duration) -> String {
    if time == HOLD_TIME {
        format!("{HOLD_REASON} for six minutes")
    } else {
        format!("{HOLD_REASON} for {}", humantime::format_duration(time))
    }
}
