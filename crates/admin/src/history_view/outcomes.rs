//! What became of the tasks of a job, for `worker run` and `worker jobs`.

use super::{Period, read};
use crate::config::Config;
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use wq_base::Fault;
use wq_base::output::Report;
use wq_observer::observe::history_reader::{Reader, Scope};
use wq_queue::history::{Attempt, Header, Outcome};
use wq_queue::task::Batches;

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
    latest_failures(config, lists, Outcome::Failed, |_, _| ())
        .map_or(0, |failures| failures.len() as u64)
}

/// Returns what `describe` makes of the latest failure of each task that has this `outcome`, in the order of the tasks.
/// Returns `None` if the history cannot be read.
pub(crate) fn latest_failures<T>(
    config: &Config,
    lists: Option<Batches>,
    outcome: Outcome,
    describe: impl Fn(&Header, &Attempt<'_>) -> T,
) -> Option<Vec<T>> {
    let scope = Scope {
        batches: Vec::from_iter(lists.as_ref().map(|lists| lists.latest().to_owned())),
        since_ms: None,
    };
    let mut reader = Reader::new(&config.queue.name, scope).skipping_replaced(lists);

    let mut failures = BTreeMap::new();
    let mut connection = config.connector.without_retries().connect().ok()?;
    let has_history = reader.read(&mut connection, |header, attempt| {
        if attempt.outcome == outcome {
            failures.insert(attempt.task_number(), describe(header, attempt));
        }
        ControlFlow::Continue(())
    });
    let _ = connection.close();

    if !has_history.ok()? {
        return None;
    }
    failures.retain(|number, _| reader.accounts().outcome_of(*number) == Some(outcome));
    Some(failures.into_values().collect())
}
