//! The intervals and timeouts of the repeated checks on whether a job is finished.

use std::time::{Duration, Instant};

/// How often the worker that watches for the end of the job (`--until-done`) tells the other workers that it is still
/// watching.
pub const WATCH_INTERVAL: Duration = Duration::from_secs(2);

/// The minimum and the maximum time between two checks on whether the job is finished. With more than `SMALL_FLEET`
/// workers, `--until-done` uses `WATCH_INTERVAL` instead.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(100);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How often `worker wait` asks the workers for their status while tasks are still queued. The job cannot be finished
/// then, so the replies serve only for warnings.
pub(super) const BACKLOG_SURVEY_INTERVAL: Duration = Duration::from_secs(15);

/// The maximum number of workers for which `--until-done` always asks every worker for its status. With more workers,
/// it first sends a cheaper request that only busy workers reply to.
pub const SMALL_FLEET: u16 = 8;

/// How long to wait for a reply to the request that only busy workers answer. It suffices for a worker near the broker.
pub(super) const BUSY_REPLY_TIMEOUT: Duration = Duration::from_millis(400);

/// The time that is added to `BUSY_REPLY_TIMEOUT` for each worker, since the broker must deliver the request to all
/// workers. If the timeout is too short, the only cost is an extra status request.
pub(super) const BUSY_REPLY_TIME_PER_WORKER: Duration = Duration::from_millis(5);

/// How long before the second, confirming search for tasks the delay queues are counted once more. Only this count sees
/// a task that a leader election in the broker hid from the first search, and that becomes due during the second.
pub(super) const RECOUNT_LEAD: Duration = Duration::from_millis(250);

/// How often to renew the notice that tells `worker status` that a restarted broker may be holding back delayed tasks.
/// Each notice lasts for two intervals.
pub(super) const HOLD_NOTICE_INTERVAL: Duration = Duration::from_secs(5);

/// When each of the periodic actions was last performed, so that it is not repeated before its interval has passed.
#[derive(Default)]
pub(super) struct Latest {
    pub announcement: Option<Instant>,
    pub survey: Option<Instant>,
    pub hold_notice: Option<Instant>,
}

pub(super) fn is_due(latest: Option<Instant>, interval: Duration, now: Instant) -> bool {
    latest.is_none_or(|at| now >= at + interval)
}

/// Returns the time between two checks on a job that has been watched for `age`. Checks are more frequent at first, so
/// that the end of a short job is noticed quickly.
pub(super) fn poll_interval(age: Duration) -> Duration {
    (age / 4).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL)
}
