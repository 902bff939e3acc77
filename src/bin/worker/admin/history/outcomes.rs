//! What became of the tasks of a job, for `worker run` and `worker jobs`.

use super::{Period, read};
use crate::admin::config::Config;
use crate::observe::history::{Reader, Scope};
use crate::sink::Batches;
use std::ops::ControlFlow;
use work_queue::base::Fault;
use work_queue::history::{Attempt, Header};
use work_queue::output::Report;

/// Passes every attempt in the job's history to `on_attempt`, waiting briefly for records that running workers have not
/// written yet.
///
/// `lists` holds the batch IDs of the input lists that the job was given over time. If it is given, attempts from
/// before the latest list may be skipped, and an attempt may be passed twice.
pub fn attempts(
    config: &Config,
    lists: Option<Batches>,
    report: &mut Report,
    mut on_attempt: impl FnMut(&Header, &Attempt<'_>),
) -> Result<(), Fault> {
    let period = Period {
        lists,
        ..Period::default()
    };
    read(config, &period, report, |_, header, attempt| {
        on_attempt(header, attempt);
    })
    .map(drop)
}

/// Returns how many tasks have failed and still have a retry to come, or 0 if the history cannot be read. If
/// `lists` (the batch IDs of a job's successive input lists) is given, only the tasks of the latest list count.
pub fn awaiting_retry(config: &Config, lists: Option<Batches>) -> u64 {
    let scope = Scope {
        batches: Vec::from_iter(lists.as_ref().map(|lists| lists.latest().to_owned())),
        since_ms: None,
    };
    let mut reader = Reader::new(&config.queue.name, scope).skipping_replaced(lists);

    let Ok(mut connection) = config.connector.without_retries().connect() else {
        return 0;
    };
    let read = reader.read(&mut connection, |_, _| ControlFlow::Continue(()));
    let _ = connection.close();
    read.map_or(0, |_| reader.accounts().account(&[]).0.retrying)
}
