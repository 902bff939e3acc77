//! The status as a JSON event. An unknown value is `null`.

use super::view::View;
use crate::not_obeying;
use serde_json::json;
use wq_base::output::Fields;
use wq_observer::requests::{FailedAttempt, RunningTask, WorkerStatus};

/// Returns the fields of the status event. A count that is not exact is `null`, and has a lower bound in `at_least`.
pub(crate) fn fields(view: &View) -> Fields {
    let snapshot = view.snapshot;
    let workers: Vec<_> = snapshot.workers.iter().map(worker_fields).collect();
    let tasks: Vec<_> = view
        .tasks()
        .into_iter()
        .map(|(worker, task)| task_fields(worker, task))
        .collect();

    let mut warnings = snapshot.blind_spots();
    warnings.extend(snapshot.describe_backoff());
    warnings.extend(snapshot.senders.describe());
    warnings.extend(snapshot.hidden_dead_letters());
    warnings.extend(not_obeying::warning(&snapshot.workers));

    json!({
        "queue": view.queue.as_str(),
        "waiting": snapshot.waiting().exact(),
        "running": snapshot.running().exact(),
        "delayed": snapshot.delayed().exact(),
        "dead": snapshot.dead.exact(),
        "done": view.seen.done().exact(),
        "failed": view.seen.failed().exact(),
        "at_least": {
            "waiting": snapshot.waiting().minimum(),
            "running": snapshot.running().minimum(),
            "delayed": snapshot.delayed().minimum(),
            "dead": snapshot.dead.minimum(),
            "done": view.seen.done().minimum(),
            "failed": view.seen.failed().minimum(),
        },
        "unacknowledged": snapshot.stats.map(|stats| stats.unacknowledged),
        "done_per_second": view.throughput(),
        "seconds_left": view.time_left().map(|left| left.as_secs()),
        "paused": snapshot.is_paused(),
        "alarm": snapshot.alarm,
        "silent": snapshot.silent,
        "warnings": warnings,
        "workers": workers,
        "tasks": tasks,
        "errors": view.seen.latest_failures().iter().map(failure_fields).collect::<Vec<_>>(),
    })
}

fn worker_fields(worker: &WorkerStatus) -> Fields {
    json!({
        "host": worker.host,
        "pid": worker.pid,
        "version": worker.version,
        "uptime_ms": worker.uptime_ms,
        "slots": worker.slots,
        "running": worker.running,
        "prefetched": worker.prefetched,
        "done": worker.done,
        "failed": worker.failed,
        "state": worker.state,
        "reason": worker.reason,
        "simulated": worker.simulated,
    })
}

fn failure_fields(failure: &FailedAttempt) -> Fields {
    json!({
        "id": failure.id,
        "body": failure.body,
        "attempt": failure.attempt,
        "age_ms": failure.age_ms,
        "host": failure.host,
        "error": failure.error,
    })
}

fn task_fields(worker: &WorkerStatus, task: &RunningTask) -> Fields {
    json!({
        "id": task.id,
        "body": task.body,
        "attempt": task.attempt,
        "age_ms": task.age_ms,
        "cancelled": task.cancelled,
        "log": task.log,
        "host": worker.host,
        "pid": worker.pid,
    })
}
