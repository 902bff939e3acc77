//! Follows the attempts of this run for its summary, and for the notes about failures and retries.

use crate::run::line::job_args::JobArgs;
use crate::run::reporting::failures::Failures;
use crate::run::reporting::summary::Observed;
use crate::run::session::older_jobs;
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};
use wq_base::output::{Report, Verbosity};
use wq_files::output_file::Skip;
use wq_job::progress::made_files::MadeFiles;
use wq_job::progress::restarts::Restarts;
use wq_job::store::Job;
use wq_ledger::Totals;
use wq_sender::ListRecord;
use wq_slots::sink::{Attempt, Ending, Failure, OutputRemark, TaskOutcome};
use wq_template::OutputTemplate;

pub(super) struct Attempts {
    pub failures: Failures,
    pub observed: Observed,
    /// Tracks the inputs that are started again after an interruption. `None` if the job has `--output` or a persistent
    /// command (`--lines`, `--json-lines`), or if the file for tracking cannot be opened.
    pub restarts: Option<Restarts>,
    /// When the `--output` files were made, if they may complete an older job.
    pub made_files: Option<MadeFiles>,
    /// The maximum number of retries per input, to be mentioned in a note at the first retry. `None` if no note is due.
    pub unannounced_retries: Option<u32>,
    /// The positions of the groups that have succeeded in this run. `None` if the job has no groups.
    pub successful_groups: Option<Vec<u64>>,
    output: Option<OutputTemplate>,
    report: Report,
}

impl Attempts {
    pub fn new(job: &Job, options: &JobArgs, before: Totals, report: &Report) -> Self {
        Self {
            failures: Failures::of_job(&job.record),
            observed: Observed {
                before,
                lacks_retries: lacks_retries(options),
                ..Observed::default()
            },
            restarts: open_restarts(job, options),
            made_files: watch_made_files(job, options),
            unannounced_retries: None,
            successful_groups: job.record.has_groups().then(Vec::new),
            output: options.worker.command.output(),
            report: report.for_thread(Verbosity::Verbose),
        }
    }

    /// Whether the error of `failure` need not be shown, because it only repeats the first error of its input.
    pub fn is_known_error(&self, position: u64, failure: &Failure) -> bool {
        self.failures.is_repeat(position, failure) && !self.report.is_verbose()
    }

    /// Whether the stderr of `outcome` need not be shown, because the first attempt has printed the same.
    pub fn has_known_stderr(&self, position: u64, outcome: &TaskOutcome) -> bool {
        let is_repeat = |failure| self.failures.is_exact_repeat(position, failure);
        outcome.failure.as_deref().is_some_and(is_repeat) && !self.report.is_verbose()
    }

    /// Returns the outcome that a slot would have reported for `record`, which has this `skip`.
    pub fn outcome_of_skipped(
        &self,
        record: &ListRecord,
        skip: Skip,
        wants_attempt: bool,
    ) -> TaskOutcome {
        let remark = match skip {
            Skip::Outdated(cause) => Some(OutputRemark::Outdated(cause)),
            _ => None,
        };
        let attempt = || Attempt {
            host: self.report.host().to_owned(),
            slot: 0,
            started: UNIX_EPOCH.elapsed().unwrap_or_default(),
            elapsed: Duration::ZERO,
            exit_code: 0,
            signal: 0,
            body: record.body.clone(),
            body_size: record.body.len(),
        };

        TaskOutcome {
            position: Some(record.number),
            ending: ending_of(skip),
            is_up_to_date: true,
            remark,
            failure: None,
            attempt: (wants_attempt || remark.is_some()).then(|| attempt().into()),
            file: None,
        }
    }

    /// Counts a stored outcome for the summary and for `--halt`.
    pub fn on_outcome(&mut self, position: u64, outcome: &TaskOutcome) {
        self.observed.tally.count(outcome);
        if let Some(groups) = &mut self.successful_groups
            && outcome.ending.is_success()
        {
            groups.push(position);
        }
        if let Some(OutputRemark::Outdated(cause)) = outcome.remark {
            let output = self
                .output_of(outcome)
                .unwrap_or_else(|| "an output".into());
            self.observed.outdated.add(cause, &output);
        }

        let failure = outcome.failure.as_deref();
        let recovery = self.failures.on_outcome(position, failure);

        // Name the input whose error has been printed. `--verbose` has already done so, at the failed attempt.
        if let Some(text) = recovery
            && !self.report.is_verbose()
            && outcome.ending.is_success()
        {
            self.report.warn_always(&text);
        }

        if let Some(files) = &mut self.made_files {
            files.on_outcome(position, outcome);
        }
    }

    fn output_of(&self, outcome: &TaskOutcome) -> Option<PathBuf> {
        self.output.as_ref()?.path(outcome.whole_body()?).ok()
    }

    /// Handles a failed attempt after which `input` runs again.
    pub fn on_retry(&mut self, input: Option<u64>, failure: &Failure) {
        if let Some(max_retries) = self.unannounced_retries.take() {
            self.report.note(&format!(
                "a failed input goes to the end of the list and starts again, up to {max_retries} times; \
                 to turn retries off, add --retries 0"
            ));
        }

        if let Some(position) = input {
            self.failures.on_retry(position, failure);
            self.mark_completed(position);
        }
    }

    /// Notes that the attempt at `position` was not interrupted.
    pub fn mark_completed(&mut self, position: u64) {
        if let Some(restarts) = &mut self.restarts {
            restarts.on_verdict(position);
        }
    }
}

/// Returns how an input with this `skip` ends.
pub(super) fn ending_of(skip: Skip) -> Ending {
    match skip {
        Skip::Outdated(_) => Ending::Outdated,
        _ => Ending::Done,
    }
}

fn open_restarts(job: &Job, options: &JobArgs) -> Option<Restarts> {
    let command = &options.worker.command;
    if command.output().is_some() || command.is_persistent() {
        return None;
    }
    Restarts::open(job)
}

fn watch_made_files(job: &Job, options: &JobArgs) -> Option<MadeFiles> {
    let template = options.worker.command.output()?;
    if older_jobs::candidates(job).is_empty() {
        return None;
    }
    Some(MadeFiles::new(job, template))
}

/// Whether a failed input gets no retry, although the user has not asked for that.
fn lacks_retries(options: &JobArgs) -> bool {
    options.worker.retries() == 0 && options.has_default_retries && !options.run.may_halt()
}
