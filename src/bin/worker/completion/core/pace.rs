//! How often each step of a round is taken, and how long it may wait.

use std::time::{Duration, Instant};

/// How often the watcher of `--until-done` announces itself while the job is unfinished.
pub const WATCH_INTERVAL: Duration = Duration::from_secs(2);

/// The least and the most time between two rounds, except for a watcher of a large fleet.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(100);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// While tasks are queued, the surveys of `worker wait` serve only for warnings, and are this rare.
pub(super) const BACKLOG_SURVEY_INTERVAL: Duration = Duration::from_secs(15);

/// Up to this many workers, asking all of them costs less than the time that avoiding it would take.
pub const SMALL_FLEET: u16 = 8;

/// How long a worker with tasks, near the broker, may take to reply to an announcement.
pub(super) const BUSY_REPLY_TIMEOUT: Duration = Duration::from_millis(400);

/// Added to that per worker, since the announcement goes to all. A reply that is missed costs a survey.
pub(super) const BUSY_REPLY_TIME_PER_WORKER: Duration = Duration::from_millis(5);

/// How long before the confirmation the delay queues are counted again. If an election has hidden a task
/// from the search, and it is due during the confirmation, only this count sees it.
pub(super) const RECOUNT_LEAD: Duration = Duration::from_millis(250);

/// How often the notice of a hold is renewed. It lasts twice as long.
pub(super) const HOLD_NOTICE_INTERVAL: Duration = Duration::from_secs(5);

/// When the steps that are rationed were last taken.
#[derive(Default)]
pub(super) struct Latest {
    pub announcement: Option<Instant>,
    pub survey: Option<Instant>,
    pub hold_notice: Option<Instant>,
}

pub(super) fn is_due(latest: Option<Instant>, interval: Duration, now: Instant) -> bool {
    latest.is_none_or(|at| now >= at + interval)
}

/// The time between two rounds of an observer of this `age`, which keeps a short job short.
pub(super) fn poll_interval(age: Duration) -> Duration {
    (age / 4).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL)
}
