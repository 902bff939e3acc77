//! Finds the senders (such as `new_task`) that are still sending tasks. Each writes to the job's history every few
//! seconds until its input ends. So it suffices to read the recent messages, as judged by the broker's clock.

use std::collections::BTreeMap;
use std::time::Duration;
use wq_amqp::Connection;
use wq_base::Fault;
use wq_queue::control::stream::read_recent;
use wq_queue::history::Header;
use wq_queue::queues::{Auxiliary, QueueName, inspect_briefly};

/// A sender that has written nothing to the job's history for this long is assumed to have died.
pub(crate) const SENDER_TIMEOUT: Duration = Duration::from_secs(20);

/// The maximum number of senders that are tracked. The limit is needed because anyone who may send tasks can write
/// to the history.
const MAX_SENDERS: usize = 10_000;

/// The senders that have recently written to the job's history, each as `HOST:PID`, not escaped for printing.
#[derive(Debug, Default)]
pub(crate) struct RecentSenders {
    pub active: Vec<String>,
    /// The senders that have finished sending.
    pub finished: Vec<String>,
}

/// Returns the senders (such as `new_task`) that have recently written to the job's history, or none if there is no
/// history.
pub(crate) fn recent_senders(
    connection: &mut Connection,
    work: &QueueName,
) -> Result<RecentSenders, Fault> {
    let stream = Auxiliary::History.name(work);
    if inspect_briefly(connection, &stream)?.is_none() {
        return Ok(RecentSenders::default());
    }

    // The names of the senders whose final message has not been seen, by writer ID.
    let mut unfinished: BTreeMap<String, String> = BTreeMap::new();
    let mut finished = Vec::new();
    read_recent(connection, &stream, SENDER_TIMEOUT, |message| {
        let first_line = message.split(|byte| *byte == b'\n').next();
        let Some(header) = first_line.and_then(Header::decode) else {
            return;
        };
        // Only a sender's header has a batch.
        if header.batch.is_none() {
            return;
        }

        let is_final_message = header.last;
        if is_final_message {
            let sender = unfinished.remove(&header.writer);
            if finished.len() < MAX_SENDERS {
                finished.extend(sender);
            }
        } else if unfinished.len() < MAX_SENDERS {
            let sender = format!("{}:{}", header.host, header.pid);
            unfinished.insert(header.writer, sender);
        }
    })?;

    let active = unfinished.into_values().collect();
    Ok(RecentSenders { active, finished })
}
