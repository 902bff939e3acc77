//! Finds the senders (such as `new_task`) that are still sending tasks. Each writes to the job's history every few
//! seconds until its input ends. So it suffices to read the recent messages, as judged by the broker's clock.

use std::collections::BTreeMap;
use std::time::Duration;
use wq_amqp::Connection;
use wq_base::Fault;
use wq_queue::control::stream::read_recent;
use wq_queue::history::{Batch, Header};
use wq_queue::queues::{Auxiliary, QueueName, inspect_briefly};

/// A sender that has written nothing to the job's history for this long is assumed to have died.
pub const SENDER_TIMEOUT: Duration = Duration::from_secs(20);

/// The maximum number of senders that are tracked. The limit is needed because anyone who may send tasks can write
/// to the history.
const MAX_SENDERS: usize = 10_000;

/// A function that returns whether the sender of a batch has sent all that it can send before this process exits.
pub type AwaitsUs = fn(&Batch) -> bool;

/// The senders that have recently written to the job's history, each as `HOST:PID`, not escaped for printing.
#[derive(Debug, Default)]
pub(crate) struct RecentSenders {
    pub active: Vec<String>,
    /// The senders that have finished sending, or that need not be waited for.
    pub finished: Vec<String>,
}

/// A sender whose final message has not been seen.
struct UnfinishedSender {
    name: String,
    batch: Batch,
}

/// Returns the senders (such as `new_task`) that have recently written to the job's history, or none if there is no
/// history. A sender whose batch `awaits_us` is listed as finished.
pub(crate) fn recent_senders(
    connection: &mut Connection,
    work: &QueueName,
    awaits_us: AwaitsUs,
) -> Result<RecentSenders, Fault> {
    let stream = Auxiliary::History.name(work);
    if inspect_briefly(connection, &stream)?.is_none() {
        return Ok(RecentSenders::default());
    }

    let mut unfinished: BTreeMap<String, UnfinishedSender> = BTreeMap::new();
    let mut finished = Vec::new();
    read_recent(connection, &stream, SENDER_TIMEOUT, |message| {
        let first_line = message.split(|byte| *byte == b'\n').next();
        let Some(header) = first_line.and_then(Header::decode) else {
            return;
        };
        // Only a sender's header has a batch.
        let Some(batch) = header.batch else {
            return;
        };

        let is_final_message = header.last;
        if is_final_message {
            let sender = unfinished.remove(&header.writer);
            if finished.len() < MAX_SENDERS {
                finished.extend(sender.map(|sender| sender.name));
            }
        } else if unfinished.len() < MAX_SENDERS {
            let sender = UnfinishedSender {
                name: format!("{}:{}", header.host, header.pid),
                batch,
            };
            unfinished.insert(header.writer, sender);
        }
    })?;

    let mut active = Vec::new();
    for sender in unfinished.into_values() {
        if awaits_us(&sender.batch) {
            finished.push(sender.name);
        } else {
            active.push(sender.name);
        }
    }
    Ok(RecentSenders { active, finished })
}
