//! Reads the ages of the dead letters, so that a user can tell the failures of an earlier run from new failures.

use super::letter::{Selection, failed_at};
use super::letters::Purpose;
use super::session::Session;
use crate::config::Config;
use crate::status::columns::compact;
use std::time::{Duration, Instant};
use wq_base::Fault;
use wq_base::output::Report;

/// The time limit for reading dead letters to find their ages. After it, no further batch is fetched.
const READ_TIME: Duration = Duration::from_secs(1);

/// Describes the ages of the dead letters, such as `5m02s to 7d00h old`. Returns `None` if the queue does not hold
/// exactly `count` letters, if another client is reading them, or if reading them could make the broker drop some.
pub(crate) fn describe_ages(config: &Config, count: u64, report: &Report) -> Option<String> {
    let config = Config {
        queue: config.queue.clone(),
        dead_letters: config.dead_letters.clone(),
        retry_delays: Vec::new(),
        connector: config.connector.without_retries(),
        management: None,
        instead_of_log: None,
        lists: None,
        has_hosts: false,
        has_groups: false,
        delete_stream: None,
    };

    let ages = read_ages(&config, count, report);
    let unknown = |fault: &Fault| report.detail(&format!("cannot read the dead letters: {fault}"));
    ages.inspect_err(unknown).ok()?
}

/// Describes how long ago the dead letters failed, reading for at most `READ_TIME`. Returns `None` if reading could
/// lose a dead letter, or if their number is no longer `count`.
fn read_ages(config: &Config, count: u64, report: &Report) -> Result<Option<String>, Fault> {
    let all = Selection::default();
    let session = Session::open(config, &config.dead_letters, report)?;
    if !session.can_read_without_loss() {
        return Ok(None);
    }

    let mut letters = session.letters(&all, Purpose::Read, report)?;
    if u64::from(letters.total()) != count {
        return Ok(None);
    }

    let deadline = Instant::now() + READ_TIME;
    let mut ages = Vec::new();
    while let Some(batch) = letters.next_batch()? {
        let times = batch.iter().filter_map(|letter| failed_at(&letter.task));
        ages.extend(times.map(|at| at.elapsed().unwrap_or_default()));
        if Instant::now() >= deadline {
            break;
        }
    }
    letters.requeue()?;

    let (Some(newest), Some(oldest)) = (ages.iter().min(), ages.iter().max()) else {
        return Ok(None);
    };
    let newest = compact(*newest);
    let oldest = compact(*oldest);

    let is_partial = (ages.len() as u64) < count;
    let description = if is_partial {
        format!("the first {oldest} old")
    } else if newest == oldest {
        format!("{oldest} old")
    } else {
        format!("{newest} to {oldest} old")
    };
    Ok(Some(description))
}
