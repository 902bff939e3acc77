//! Checks before the first task that `--until-done` will be able to see the end of the job.

use wq_amqp::Connection;
use wq_base::refusal::is_missing;
use wq_base::{Fault, Kind};
use wq_queue::queues::{Auxiliary, QueueName};

/// Fails unless `queue` exists and the account has the permissions for `--until-done`: to send status requests, to
/// reply to them, and to read the list of delay queues. Changes nothing on the broker.
pub fn check_may_watch(connection: &mut Connection, queue: &QueueName) -> Result<(), Fault> {
    let control = Auxiliary::ControlExchange.name(queue);
    let requests = Auxiliary::Requests(0).name(queue);
    let index = Auxiliary::DelayIndex.name(queue);

    // Each probe tests the write permission on one name and the read permission on another.
    let probes = [
        (control.as_str(), &control),
        (&requests, &requests),
        ("amq.default", &index),
    ];

    // The probes do not wait for replies. A refusal closes the channel, so it surfaces as a failure of `inspect` below.
    let channel = connection.channel()?;
    for (writable, readable) in probes {
        channel.probe_nowait(writable, readable).map_err(explain)?;
    }

    // Require the queue to exist. Otherwise the worker would create it, and a mistyped name would look like a finished
    // job.
    let Err(fault) = channel.inspect(queue.as_str()) else {
        // The queue exists and no probe was refused, so the channel is still open and can be reused.
        connection.spare = Some(channel);
        return Ok(());
    };

    let is_queue_missing = fault
        .reply()
        .is_some_and(|reply| is_missing(reply, queue.as_str()));
    if is_queue_missing {
        let text = format!("there is no queue `{queue}`; with --until-done, send the tasks first");
        return Err(Fault::new(Kind::Queue, text));
    }
    Err(explain(fault))
}

fn explain(fault: Fault) -> Fault {
    if fault.is_transient() {
        return fault;
    }
    let text = format!(
        "--until-done needs the permissions both to run `worker wait` and to reply to it: {fault}"
    );
    Fault::new(fault.kind, text)
}
