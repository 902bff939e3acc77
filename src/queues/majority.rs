//! Recognizes the zeros that a cluster reports for a quorum queue without a majority of its nodes.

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

/// Checks that the zeros which were just counted for the work queue are true.
///
/// # Errors
/// [`Kind::Unavailable`] if they may be false, or a transient fault if the check cost the connection.
pub fn check_majority(connection: &Connection, work: &QueueName) -> Result<(), Fault> {
    let unknown = |kind, why| Fault::new(kind, format!("queue `{work}` cannot be counted: {why}"));
    if !accepts_changes(connection, work) {
        let why = "the cluster may have lost its majority";
        return Err(unknown(Kind::Unavailable, why));
    }
    if !connection.is_clustered {
        return Ok(());
    }
    // Mnesia accepts changes even in a minority, and the queue may have fewer nodes than the cluster.
    let name = work.clone();
    let request = move |shared: &mut Connection| shared.channel()?.confirm_empty(name.as_str());
    let no_leader = "it has no leader, or has lost a majority of its nodes";
    match connection.request_briefly(work.as_str(), request) {
        Some(Ok(true)) => Ok(()),
        Some(Ok(false)) => Err(unknown(Kind::Unavailable, "a task has just appeared")),
        // The user may not read, or the queue has a single active consumer.
        Some(Err(fault)) if !fault.is_transient() => Ok(()),
        Some(Err(fault)) => Err(unknown(fault.kind, no_leader)),
        None => Err(unknown(Kind::Unavailable, no_leader)),
    }
}

/// Without a majority, Khepri still counts queues, but leaves every change unanswered. A refusal is
/// a reply.
fn accepts_changes(connection: &Connection, work: &QueueName) -> bool {
    let writable = Auxiliary::ControlExchange.name(work);
    let readable = Auxiliary::StreamExchange.name(work);
    let probe = move |shared: &mut Connection| shared.channel()?.probe(&writable, &readable);
    connection.request_briefly("", probe).is_some()
}
