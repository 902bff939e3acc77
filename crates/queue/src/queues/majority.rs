//! Recognizes the false counts of zero that a cluster reports for a quorum queue without a leader or a majority.

use super::auxiliary::Auxiliary;
use super::name::QueueName;
use super::request::inspect_briefly;
use crossbeam_channel::never;
use std::time::Duration;
use wq_amqp::{Connection, Declared, is_listening};
use wq_base::{Endpoint, Fault, Kind, run_with_timeout};

/// The timeout for connecting to a cluster node to see whether it is up. A slower node is treated
/// as down, which only costs one more request.
const DIAL_TIMEOUT: Duration = Duration::from_millis(300);

/// The timeout for checking whether one cluster node is up, including name resolution, which has no timeout of its own.
const NODE_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the message and consumer counts of the work queue, or `None` if it does not exist.
/// Counts of zero, which a failing cluster may report falsely, are checked with [`verify_zeros`].
pub fn inspect_work_queue(
    connection: &Connection,
    work: &QueueName,
) -> Result<Option<Declared>, Fault> {
    let found = inspect_briefly(connection, work.as_str())?;
    found
        .map(|counts| verify_zeros(connection, work, counts))
        .transpose()
}

/// Checks the work queue's message and consumer `counts`, and returns them. If both are zero, they may be false,
/// because a cluster also reports zeros for a queue without a leader. In that case, checks the cluster's health and, if
/// a node is down, gets the number of ready tasks from the queue's leader.
///
/// # Errors
/// Fails with [`Kind::Unavailable`] if the zeros may be false, or with a transient fault if the connection was lost
/// during the check.
pub fn verify_zeros(
    connection: &Connection,
    work: &QueueName,
    counts: Declared,
) -> Result<Declared, Fault> {
    if !counts.is_blank() {
        return Ok(counts);
    }

    if !accepts_changes(connection, work) {
        let why = "the cluster may have lost its majority";
        return Err(uncountable(work, Kind::Unavailable, why));
    }

    let down_count = nodes_down(connection);
    if down_count == 0 {
        return Ok(counts);
    }

    // The queue may lack a leader although the cluster still accepts changes: Mnesia (the older metadata store) accepts
    // changes even in a minority, and the queue may be replicated on only some of the nodes.
    match ready_by_leader(connection, work, down_count)? {
        Some(ready) => Ok(Declared { ready, ..counts }),
        None => Ok(counts),
    }
}

/// Gets the number of ready tasks from the queue's leader, while `down_count` nodes are down. Returns `None` if the
/// leader may not be asked and nothing suggests that it is missing.
fn ready_by_leader(
    connection: &Connection,
    work: &QueueName,
    down_count: usize,
) -> Result<Option<u32>, Fault> {
    const NO_LEADER: &str = "it has no leader, or has lost a majority of its nodes";

    let name = work.clone();
    let request = move |shared: &mut Connection| shared.channel()?.count_by_leader(name.as_str());
    match connection.request_briefly(work.as_str(), request) {
        Some(Ok(ready)) => Ok(Some(ready)),
        None => Err(uncountable(work, Kind::Unavailable, NO_LEADER)),
        Some(Err(fault)) if fault.is_transient() => Err(uncountable(work, fault.kind, NO_LEADER)),
        Some(Err(fault))
            if fault.kind == Kind::Refused && is_majority_down(connection, down_count) =>
        {
            let why = "too many nodes are down, and asking its leader needs the read permission";
            Err(uncountable(work, Kind::Unavailable, why))
        }
        // The user lacks the read permission, or the queue has a single active consumer.
        Some(Err(_)) => Ok(None),
    }
}

/// Whether so many of the nodes in the user's URLs are down that the cluster has probably lost its majority. One node
/// is never enough, because a list of two URLs usually names only a part of a larger cluster.
fn is_majority_down(connection: &Connection, down_count: usize) -> bool {
    down_count > 1 && 2 * down_count > connection.other_nodes.len()
}

fn uncountable(work: &QueueName, kind: Kind, why: &str) -> Fault {
    Fault::new(kind, format!("queue `{work}` cannot be counted: {why}"))
}

/// Whether the cluster replies at all to a request that would change its metadata. A refusal counts as a reply. No
/// reply means that the cluster may have lost its majority, because its metadata store Khepri then leaves changes
/// unanswered.
fn accepts_changes(connection: &Connection, work: &QueueName) -> bool {
    let writable = Auxiliary::ControlExchange.name(work);
    let readable = Auxiliary::StreamExchange.name(work);
    let probe = move |shared: &mut Connection| shared.channel()?.probe(&writable, &readable);
    connection.request_briefly("", probe).is_some()
}

/// Counts the other nodes in the list of URLs that accept no connection.
fn nodes_down(connection: &Connection) -> usize {
    let margin = 2 * connection.round_trip();
    let is_up = |node: &Endpoint| {
        let node = node.clone();
        let dial = move || Ok(is_listening(&node, DIAL_TIMEOUT + margin));
        matches!(
            run_with_timeout(NODE_TIMEOUT + 2 * margin, &never(), dial),
            Some(Ok(true))
        )
    };

    let nodes = connection.other_nodes.iter();
    nodes.filter(|node| !is_up(node)).count()
}

/// Explains why the queue `work` may not reply although the broker does.
pub fn describe_missing_leader(work: &QueueName) -> String {
    let delete = work.hint("worker", "delete --yes");
    format!(
        "queue `{work}` may have no leader; in a cluster, start the nodes that are down; if the broker was killed \
         within a second of the queue's creation, the queue never gets a leader: remove it with `{delete}`, and send \
         its tasks again"
    )
}
