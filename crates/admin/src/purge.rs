//! `worker purge`: discards the tasks that wait in the work queue.

use super::config::{Config, Consent};
use serde_json::json;
use wq_amqp::Connection;
use wq_base::output::Report;
use wq_base::{Fault, Kind, counted};
use wq_queue::queues::verify_zeros;

/// Purges the work queue. Tasks that workers hold and delayed tasks are not affected.
///
/// # Errors
/// Fails if consent is missing and tasks are waiting. The message gives the number of tasks that would be discarded.
pub(super) fn run(config: &Config, consent: Consent, report: &mut Report) -> Result<(), Fault> {
    let queue = &config.queue.name;
    let count = config.connect(report, |connection| {
        purge_or_count(config, connection, consent)
    })?;

    // Without consent, the warning helps the user decide whether to give it.
    if count > 0 {
        report.warn(
            "discarded tasks have no results, so `new_task --wait` and `--collect` will keep \
             waiting for them; tasks removed by `worker cancel` do have results",
        );
    }
    let tasks = counted(count.into(), "task");
    consent.require(count, &tasks, queue)?;

    report.json_event(
        "emptied",
        || json!({ "queue": queue.as_str(), "tasks": count }),
    );
    report.flush();
    report.note(&format!(
        "{tasks} discarded from queue `{queue}`; delayed and prefetched tasks will still run"
    ));
    Ok(())
}

/// Purges the work queue if `consent` is given, and otherwise leaves it unchanged. Either way, returns the number of
/// tasks that were waiting in it.
fn purge_or_count(
    config: &Config,
    mut connection: Connection,
    consent: Consent,
) -> Result<u32, Fault> {
    let queue = &config.queue.name;
    let reported = config.existing_queue(&connection)?;
    // The broker also reports zeros if it does not know the counts.
    let verified = verify_zeros(&connection, queue, reported)?;

    let count = match consent {
        Consent::Given => purge(&mut connection, queue.as_str())?,
        Consent::Missing => verified.ready,
    };
    let _ = connection.close();
    Ok(count)
}

/// Purges `queue` and returns the number of discarded tasks. A failure is never reported as transient, because a retry
/// would also discard tasks that were sent in the meantime.
fn purge(connection: &mut Connection, queue: &str) -> Result<u32, Fault> {
    connection.channel()?.purge(queue).map_err(|fault| {
        if !fault.is_transient() {
            return fault;
        }
        let text = format!("{fault}. The queue may or may not have been emptied");
        Fault::new(Kind::NotAccepted, text)
    })
}
