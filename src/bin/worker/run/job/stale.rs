//! Handles the tasks that remain in the queue of a finished job from an input list that a newer list has replaced.
//!
//! Such old tasks remain if every input of the newer list was already done, so that no worker ran, or if they are
//! retries that were not due yet. No run will start them, so `worker status` and `worker wait` must not count them as
//! work.

use super::broker::with_connection;
use super::store::Job;
use crate::observe::Leftovers;
use work_queue::amqp::connector::Connector;
use work_queue::base::counted;
use work_queue::output::Report;

/// Prints that `job` is done if its queue has no workers and holds only tasks from a replaced input list, which will
/// never run. Returns whether that was the case.
pub fn note_if_done(job: &Job, connector: &Connector, report: &Report) -> bool {
    let queues = &job.record.queues;
    if !job.record.has_succeeded() || !queues.has_stale_tasks {
        return false;
    }
    let count = |connection: &mut _| Leftovers::count(connection, &job.name);
    let leftovers = with_connection(&connector.without_retries(), report, count);
    let idle = leftovers.ok().flatten().filter(|it| it.consumers == 0);
    let stale = idle.map(|it| it.tasks + it.dead);
    let Some(count) = stale.filter(|count| (1..=queues.stale_tasks).contains(count)) else {
        return false;
    };
    report.note(&format!(
        "job {} is done; its queue still has {} of an earlier list, which will not run",
        job.name,
        counted(count, "task")
    ));
    true
}
