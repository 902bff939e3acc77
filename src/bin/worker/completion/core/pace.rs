//! How often each step of a round is taken, and how long it may wait.

use std::time::{Duration, Instant};

/// How often the watcher of `--until-done` announces itself while the job is unfinished.
pub const WATCH_INTERVAL: Duration = Duration::from_secs(2);

/// The least and the most time between two rounds, except for a watcher of a large fleet.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(100);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The interval between surveys of `worker wait` while tasks are queued. These surveys serve only for warnings.
pub(super) const BACKLOG_SURVEY_INTERVAL: Duration = Duration::from_secs(15);

/// The largest number of workers that a watcher always surveys in full. With so few workers, it is not worth asking
/// the busy workers first.
pub const SMALL_FLEET: u16 = 8;

/// How long a worker with tasks, near the broker, may take to reply to an announcement.
pub(super) const BUSY_REPLY_TIMEOUT: Duration = Duration::from_millis(400);

/// The time that is added to `BUSY_REPLY_TIMEOUT` for each worker, since the announcement goes to all workers. A
/// missed reply only causes an extra survey.
pub(super) const BUSY_REPLY_TIME_PER_WORKER: Duration = Duration::from_millis(5);

/// How long before the confirming search the delay queues are counted again. If a leader election hid a task from
/// the first search, and the task becomes due during the second search, only this count sees the task.
pub(super) const RECOUNT_LEAD: Duration = Duration::from_millis(250);

/// How often the notice that delayed tasks may be held back is renewed. Each notice lasts for two intervals.
pub(super) const HOLD_NOTICE_INTERVAL: Duration = Duration::from_secs(5);

/// When each of the rate-limited steps was last taken.
#[derive(Default)]
pub(super) struct Latest {
    pub announcement: Option<Instant>,
    pub survey: Option<Instant>,
    pub hold_notice: Option<Instant>,
}

pub(super) fn is_due(latest: Option<Instant>, interval: Duration, now: Instant) -> bool {
    latest.is_none_or(|at| now >= at + interval)
}

/// Returns the time between two rounds for an observer that has run for `age`. A new observer polls more often, so
/// that it notices the end of a short job quickly.
pub(super) fn poll_interval(age: Duration) -> Duration {
    (age / 4).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL)
}
