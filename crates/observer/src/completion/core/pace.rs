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

/// How long to wait for a reply after asking whether any worker is busy. Idle workers do not reply. The time suffices
/// for a worker that is near the broker.
pub(super) const BUSY_REPLY_TIMEOUT: Duration = Duration::from_millis(400);

/// The extra time per worker to wait for a reply after asking whether any worker is busy, since the broker must deliver
/// that request to every worker. A wait that is too short is harmless: it only causes an extra status request.
pub(super) const BUSY_REPLY_TIME_PER_WORKER: Duration = Duration::from_millis(5);

/// The end of a job is confirmed by two searches for tasks, and the delay queues are counted once more this long before
/// the second. Otherwise a delayed task could be missed twice: hidden by a leader election in the broker during the
/// first search, and on its way to the work queue during the second.
pub(super) const RECOUNT_LEAD: Duration = Duration::from_millis(250);

/// How often to publish a notice, for `worker status` to display, that a restarted broker may be holding back delayed
/// tasks. Each notice expires after twice this time.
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
