//! Converts the events of a task into the descriptions of its outcome that `worker run` records.

use crate::core::{Disposition, TaskEvent};
use std::time::{Duration, UNIX_EPOCH};
use wq_base::stderr::describe_failure;
use wq_files::content::short_digest;
use wq_queue::task::{TaskBody, headers, line};
use wq_slots::sink::{Attempt, Ending, Failure};
use wq_slots::{DeliveredTask, ExitStatus};

/// Returns the task's final outcome, or `None` if `event` is not the task's end.
pub(super) fn ending(job: &DeliveredTask, event: &TaskEvent) -> Option<Ending> {
    match event {
        TaskEvent::Done { .. } if headers::attempt(&job.task) > 1 => Some(Ending::Retried),
        TaskEvent::Done { .. } => Some(Ending::Done),
        TaskEvent::Cancelled => Some(Ending::Discarded),
        TaskEvent::Failed { disposition, .. } => match disposition {
            Disposition::DeadLetter => Some(Ending::Dead),
            Disposition::Drop => Some(Ending::Discarded),
            _ => None,
        },
        // This covers only a task that was dead-lettered without running. If the task has run here, its `Failed` event
        // has already reported the dead letter.
        TaskEvent::DeadLettered { .. } if job.slot.is_none() => Some(Ending::Dead),
        _ => None,
    }
}

/// Describes the attempt whose end `event` reports. A task that has failed without an exit code or a signal gets the
/// exit code 1.
pub(super) fn attempt(job: &DeliveredTask, event: &TaskEvent, host: &str) -> Attempt {
    let elapsed = match event {
        TaskEvent::Done { elapsed, .. } | TaskEvent::Failed { elapsed, .. } => *elapsed,
        _ => Duration::ZERO,
    };
    let (exit_code, signal) = exit_code_and_signal(event);

    let body = TaskBody::repeated(&job.task.body);
    let now = UNIX_EPOCH.elapsed().unwrap_or_default();
    Attempt {
        host: host.to_owned(),
        slot: job.slot.unwrap_or(0),
        started: now.saturating_sub(elapsed),
        elapsed,
        exit_code,
        signal,
        body: body.bytes,
        body_size: body.size,
    }
}

/// Returns the exit code and the signal with which an attempt has ended. Both are 0 only after a success.
fn exit_code_and_signal(event: &TaskEvent) -> (u8, u8) {
    const OTHER_FAILURE: (u8, u8) = (1, 0);

    match event {
        TaskEvent::Done { .. } => (0, 0),
        TaskEvent::Failed { status, .. } => match *status {
            ExitStatus::Exit(code) => (nonzero_byte(code), 0),
            ExitStatus::Signal(signal) => (0, nonzero_byte(signal)),
            _ => OTHER_FAILURE,
        },
        _ => OTHER_FAILURE,
    }
}

/// Returns `number` if it is between 1 and 255, and otherwise 1.
fn nonzero_byte(number: i32) -> u8 {
    u8::try_from(number).unwrap_or(1).max(1)
}

/// Describes why the attempt has failed, or returns `None` if it has not. `stderr` is the end of the command's
/// stderr.
pub(super) fn failure(job: &DeliveredTask, event: &TaskEvent, stderr: &[u8]) -> Option<Failure> {
    let (error, is_exit_1) = match event {
        TaskEvent::Failed { status, .. } => (
            describe_failure(&status.describe(), stderr),
            *status == ExitStatus::Exit(1),
        ),
        TaskEvent::DeadLettered { reason } if job.slot.is_none() => (reason.clone(), false),
        _ => return None,
    };

    Some(Failure {
        input: job.task.items_line(),
        error: line(error.as_bytes()),
        is_exit_1,
        has_stderr: !stderr.trim_ascii().is_empty(),
        stderr_digest: short_digest(stderr),
    })
}
