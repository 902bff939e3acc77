//! Checks for `worker delete` whose letters a queue holds.

use super::letter::Selection;
use super::letters::Purpose;
use super::session::Session;
use crate::admin::config::Config;
use crate::amqp::Properties;
use crate::base::Fault;
use crate::output::Report;
use crate::task::headers;

/// Whether every message in `Q.dead` is a dead letter of the work queue `Q`. While another client
/// reads them, only the first is examined: that client prevents the deletion anyway.
pub fn has_only_own_letters(config: &Config, report: &Report) -> Result<bool, Fault> {
    let work = &config.queue.name;
    let is_own = |properties: &Properties| {
        let origin = properties.header(headers::QUEUE);
        let origin = origin.or_else(|| properties.header("x-first-death-queue"));
        origin.as_deref() == Some(work.as_str())
    };
    let queue = work.dead_letters();
    let all = Selection::default();
    let session = Session::open(config, &queue, report)?;
    // If this is somebody's work queue, reading a batch would count as a delivery of its tasks.
    if session.peek()?.is_some_and(|first| !is_own(&first)) {
        return Ok(false);
    }
    if session.has_readers()? {
        return Ok(true);
    }
    let mut letters = session.letters(&all, Purpose::Look, report)?;
    while let Some(batch) = letters.next_batch()? {
        if !batch.iter().all(|letter| is_own(&letter.task.properties)) {
            return Ok(false);
        }
    }
    letters.finish(report).map(|()| true)
}
