//! Recognizes the zeros that a cluster without a majority reports for a quorum queue.

use super::auxiliary::Auxiliary;
use super::name::QueueName;
use super::request::inspect_briefly;
use crate::amqp::{Connection, Declared};
use crate::base::{Fault, Kind};

/// [`inspect_briefly`] for the work queue, whose zeros count only if the cluster has a majority.
pub fn inspect_work_queue(
    connection: &Connection,
    work: &QueueName,
) -> Result<Option<Declared>, Fault> {
    let found = inspect_briefly(connection, work.as_str())?;
    if found.is_some_and(Declared::is_blank) {
        check_majority(connection, work)?;
    }
    Ok(found)
}

/// Without a majority, a cluster still counts queues, but leaves every change unanswered.
///
/// # Errors
/// [`Kind::Unavailable`] if a change gets no reply. A refusal is a reply.
pub fn check_majority(connection: &Connection, work: &QueueName) -> Result<(), Fault> {
    let writable = Auxiliary::ControlExchange.name(work);
    let readable = Auxiliary::StreamExchange.name(work);
    let probe = move |shared: &mut Connection| shared.channel()?.probe(&writable, &readable);
    if connection.request_briefly("", probe).is_some() {
        return Ok(());
    }
    let text = format!("queue `{work}` cannot be counted: the cluster may have lost its majority");
    Err(Fault::new(Kind::Unavailable, text))
}
