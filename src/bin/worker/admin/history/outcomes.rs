//! What became of the tasks of a job, for `worker run` and `worker jobs`.

use super::{Period, read};
use crate::admin::config::Config;
use work_queue::base::Fault;
use work_queue::history::{Attempt, Header};
use work_queue::output::Report;

/// Passes every attempt to `on_attempt`, including those that running workers have yet to write.
pub fn attempts(
    config: &Config,
    report: &mut Report,
    mut on_attempt: impl FnMut(&Header, &Attempt<'_>),
) -> Result<(), Fault> {
    read(config, &Period::default(), report, |_, header, attempt| {
        on_attempt(header, attempt);
    })
    .map(drop)
}
