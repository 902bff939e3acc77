//! Stores a cancellation, pause or resume, and waits for the running workers to confirm it.

use super::config::Config;
use super::not_obeying;
use std::time::Duration;
use wq_amqp::Connection;
use wq_base::output::Report;
use wq_base::{Fault, Kind, Limit, escape};
use wq_observer::requests::{Client, Survey, WorkerRequest, WorkerStatus};
use wq_queue::control::stream::{Appended, Change, append};
use wq_queue::queues::{IndexWriter, OptionalQueue};

/// How long a command waits for the next reply to its request while some workers have not replied.
pub(super) const REPLY_TIMEOUT: Duration = Duration::from_secs(3);

/// Stores `change` (a cancellation, pause or resume) durably in the broker, and asks the workers to
/// apply it. Returns their replies, or `None` if they could not be asked.
pub(super) fn store_and_broadcast(
    config: &Config,
    change: &Change,
    report: &Report,
) -> Result<Option<Survey>, Fault> {
    let queue = &config.queue.name;
    let (appended, connection) = config.connect(report, |mut connection| {
        config.existing_queue(&connection)?;
        let appended = append_making_room(config, &mut connection, change, report)?;
        Ok((appended, connection))
    })?;

    let mut client =
        Client::new(config.connector.clone(), queue.clone()).with_connection(connection);
    let survey = client.broadcast(
        &WorkerRequest::Refresh {
            record: appended.id,
        },
        REPLY_TIMEOUT,
    );
    // Before `final_at`, a crash of the broker could lose the change, and a cancellation would also cover new tasks.
    config.sleep_until(appended.final_at)?;

    match survey {
        Ok(survey) => {
            let not_applied = survey.replies.iter().filter(|reply| !reply.applied);
            if let Some(text) = not_obeying::warning(not_applied.map(|reply| &reply.status)) {
                report.warn(&escape(text.as_bytes()));
            }
            Ok(Some(survey))
        }
        Err(fault) if fault.kind == Kind::Interrupted => Err(fault),
        Err(fault) => {
            report.note(&format!(
                "workers will notice within five seconds, but cannot be asked to confirm: {fault}"
            ));
            Ok(None)
        }
    }
}

/// Appends `change` to the stream of cancellations and pauses. If the broker's limit on the number of queues prevents
/// creating that stream, deletes queues that are not essential, asks the workers to do the same, and tries again.
fn append_making_room(
    config: &Config,
    connection: &mut Connection,
    change: &Change,
    report: &Report,
) -> Result<Appended, Fault> {
    let queue = &config.queue.name;
    match append(connection, queue, change.clone()) {
        Err(fault) if fault.limit() == Some(Limit::Queues) => {}
        result => return result,
    }

    let writer = IndexWriter::new(&config.connector, &config.queue);
    for optional in OptionalQueue::DELETION_ORDER {
        writer.make_room(optional, |text| report.warn(&text));
    }

    let request = WorkerRequest::FreeResources {
        resource: Limit::Queues,
    };
    // An error is ignored: if no queue was freed, the `append` below reports the limit.
    let _ = Client::new(config.connector.clone(), queue.clone()).broadcast(&request, REPLY_TIMEOUT);

    append(connection, queue, change.clone())
}

/// Returns how many consumers have not confirmed a cancellation, pause or resume: they did not
/// reply, or replied that they had not applied it.
pub(super) fn unconfirmed(survey: &Survey) -> u64 {
    survey.unreached() + survey.replies.iter().filter(|reply| !reply.applied).count() as u64
}

/// Returns the worker's name as `HOST:PID`, escaped.
pub(super) fn worker_name(worker: &WorkerStatus) -> String {
    format!("{}:{}", escape(worker.host.as_bytes()), worker.pid)
}
