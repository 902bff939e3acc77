//! Excuses an output whose input file grew while its command ran, if several inputs name that file, as they may name a
//! database. The slot of the first such input cannot know that, but the run has seen the list.

use crate::run::line::job_args::JobArgs;
use crate::run::session::review::Review;
use wq_base::outdated::{Cause, OnChange};
use wq_files::output_file::{OutputSettings, Skip, Target};
use wq_job::store::Job;
use wq_slots::sink::{Ending, OutputRemark, TaskOutcome};

/// The settings of `--output` with `--changed skip-all`, if the outputs are in this directory.
#[derive(Clone)]
pub(super) struct SharedGrowth(Option<OutputSettings>);

impl SharedGrowth {
    pub fn new(job: &Job, options: &JobArgs) -> Self {
        let mut settings = options.worker.command.output_settings();
        if let Some(settings) = &mut settings {
            settings.is_forced = false;
            settings.on_change = Some(OnChange::SkipAll);
        }

        let are_outputs_here = job.record.workdir().is_none();
        Self(if are_outputs_here { settings } else { None })
    }

    /// Returns `outcome` as a success, if it is excused.
    pub fn excuse(&self, outcome: &TaskOutcome, review: &Review) -> Option<TaskOutcome> {
        if outcome.remark != Some(OutputRemark::Outdated(Cause::Growth)) {
            return None;
        }
        let body = outcome.whole_body()?;
        if !review.names_shared_file(body) {
            return None;
        }

        // The next call must not find the growth in the output's stamp.
        if let Some(Ok(target)) = self.0.as_ref().map(|settings| Target::new(settings, body)) {
            target.on_skip(Skip::Accepted);
        }
        Some(TaskOutcome {
            ending: Ending::Done,
            remark: None,
            ..outcome.clone()
        })
    }
}
