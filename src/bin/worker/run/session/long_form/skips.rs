//! Warns if a command line without a job's name skips inputs that it may have been meant to run.
//!
//! Both warnings are guesses, so the job's record notes them, and each appears only once.

use super::{Call, messages};
use crate::run::session::review::Fingerprints;
use wq_base::output::Report;
use wq_job::store::Job;

impl Call<'_> {
    /// Warns if the `skipped` inputs of `job` have succeeded with another value of a variable that the command names.
    /// A variable that any of the line's `jobs` has reported is not reported again.
    pub(super) fn warn_about_changed_variables(
        &mut self,
        job: &Job,
        jobs: &[&Job],
        skipped: u64,
        report: &Report,
    ) {
        let needs = &mut self.line.needs;
        needs.reported.clone_from(&job.record.needs.reported);
        for other in jobs {
            needs
                .reported
                .extend(other.record.needs.reported.iter().cloned());
        }
        if self.name.is_some() || skipped == 0 {
            return;
        }

        let changed = needs.changed_since(&job.record.needs);
        if !changed.is_empty() {
            report.warn_always(&messages::other_values(job, &changed));
            needs.reported.extend(changed);
        }
    }

    /// Warns if a run without `--resume` seems to have started over with a few inputs, while this call has `skipped`
    /// further inputs because older jobs have done them. `jobs` has the jobs whose outcomes count, the latest first.
    /// `has_latest_repeated` says that the latest job has done an input again.
    pub(super) fn warn_about_older_jobs(
        &mut self,
        jobs: &[&Job],
        has_latest_repeated: bool,
        skipped: u64,
        report: &Report,
    ) {
        self.line.has_reported_older_jobs =
            jobs.iter().any(|job| job.record.has_reported_older_jobs);
        let [latest, older @ ..] = jobs else {
            return;
        };
        if self.line.has_reported_older_jobs || latest.record.keeps_ledger || !has_latest_repeated {
            return;
        }

        // Redoing a changed file without `--resume` is what we advise, and is not meant to start over.
        let has_redone_changes =
            || Fingerprints::load(&[latest]).has_changes_since(&Fingerprints::load(older));
        let uses_older_jobs = latest.record.sent.is_some_and(|inputs| skipped > inputs);
        if uses_older_jobs && !has_redone_changes() {
            report.warn_always(&messages::older_jobs(latest));
            self.line.has_reported_older_jobs = true;
        }
    }
}
