//! Finds the senders (such as `new_task`) that are still sending tasks. Each writes to the job's history every few
//! seconds until its input ends. So it suffices to read the recent messages, as judged by the broker's clock.

use std::collections::BTreeMap;
use std::time::Duration;
use work_queue::amqp::Connection;
use work_queue::base::Fault;
use work_queue::control::stream::read_recent;
use work_queue::history::Header;
use work_queue::queues::{Auxiliary, QueueName, inspect_briefly};

/// A sender that has written nothing to the job's history for this long is assumed to have died.
pub const SENDER_TIMEOUT: Duration = Duration::from_secs(20);

/// The maximum number of senders that are tracked. The limit is needed because anyone who may send tasks can write
/// to the history.
const MAX_SENDERS: usize = 10_000;

/// The senders that have recently written to the job's history, each as `HOST:PID`, not escaped for printing.
#[derive(Debug, Default)]
pub struct RecentSenders {
    pub active: Vec<String>,
    /// The senders that have finished sending, or that need not be waited for.
    pub finished: Vec<String>,
}

/// Returns the senders (such as `new_task`) that have recently written to the job's history, or none if there is no
/// history. `is_fed` returns whether this process writes into a given pipe. A sender that reads such a pipe is listed
/// as finished, because it cannot end before this process does and so must not be waited for.
pub fn recent_senders(
    connection: &mut Connection,
    work: &QueueName,
    is_fed: fn(&str) -> bool,
) -> Result<RecentSenders, Fault> {
    let stream = Auxiliary::History.name(work);
    if inspect_briefly(connection, &stream)?.is_none() {
        return Ok(RecentSenders::default());
    }

    let mut active = BTreeMap::new();
    let mut finished = Vec::new();
    read_recent(connection, &stream, SENDER_TIMEOUT, |message| {
        let first_line = message.split(|byte| *byte == b'\n').next();
        let header = first_line.and_then(Header::decode);
        // Only a sender's header has a batch.
        let Some(header) = header.filter(|header| header.batch.is_some()) else {
            return;
        };

        if header.last {
            let name = active.remove(&header.writer).map(|(name, _)| name);
            if finished.len() < MAX_SENDERS {
                finished.extend(name);
            }
        } else if active.len() < MAX_SENDERS {
            let name = format!("{}:{}", header.host, header.pid);
            active.insert(
                header.writer,
                (name, header.batch.and_then(|batch| batch.pipe)),
            );
        }
    })?;

    let mut awaited = Vec::new();
    for (name, pipe) in active.into_values() {
        if pipe.as_deref().is_some_and(is_fed) {
            finished.push(name);
        } else {
            awaited.push(name);
        }
    }
    Ok(RecentSenders {
        active: awaited,
        finished,
    })
}
