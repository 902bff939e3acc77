//! Decides which earlier successes hold for a call that continues a job: those of the job itself and of the other jobs of its
//! line, unless they are outdated.

use super::Call;
use crate::run::session::feed::OpenList;
use crate::run::session::outdated_job::Finding;
use std::collections::HashSet;
use wq_base::outdated::{Cause, Resolution};
use wq_base::output::Report;
use wq_base::{Fault, Kind};
use wq_job::progress::other_jobs::{memberships, merge};
use wq_job::record::transition::Transition;
use wq_job::store::Job;
use wq_ledger::matching::{Digest, Grouping, digest_of};
use wq_ledger::merging::Verdicts;
use wq_ledger::{Entry, Ledger};
use wq_options::name::Name;

pub struct EarlierWork<'a> {
    /// The jobs whose successes count, the latest first.
    pub credited: Vec<&'a Job>,
    /// The corrections to the job's ledger, and the inputs that only other jobs have done.
    pub verdicts: Verdicts,
    pub has_lost_stdout: bool,
}

impl Call<'_> {
    /// Corrects `ledger`, which belongs to `job`, with the outcomes of the other `consulted` jobs and with the user's decision
    /// about outdated work. Fails if that decision is missing.
    pub(super) fn earlier_work<'a>(
        &self,
        job: &Job,
        consulted: &[&'a Job],
        ledger: &mut Ledger,
        list: &mut OpenList,
        report: &Report,
    ) -> Result<EarlierWork<'a>, Fault> {
        let of_job = Finding::of(job, &self.line, ledger.totals())?;
        let has_lost_stdout = of_job
            .as_ref()
            .is_some_and(|finding| finding.has_lost_stdout);

        let mut entries = Vec::new();
        if let Some(finding) = &of_job
            && self.must_run_again(finding, job)?
        {
            entries = ledger.revocation(&finding.unaffected);
            for entry in &entries {
                ledger.apply(entry);
            }
        }

        let credited = self.credited_jobs(job, consulted, ledger, list, report)?;
        let mut verdicts = merge_for(job, &credited, ledger)?;
        verdicts
            .entries
            .iter()
            .for_each(|entry| ledger.apply(entry));
        verdicts.entries.splice(..0, entries);
        Ok(EarlierWork {
            credited,
            verdicts,
            has_lost_stdout,
        })
    }

    /// Returns those of the `consulted` jobs whose successes count for `job`. What the other jobs have done with another value
    /// of a variable is outdated, if the start of the `list` has it.
    fn credited_jobs<'a>(
        &self,
        job: &Job,
        consulted: &[&'a Job],
        ledger: &Ledger,
        list: &mut OpenList,
        report: &Report,
    ) -> Result<Vec<&'a Job>, Fault> {
        let changed_variable = |other: &&Job| {
            let variable = self.line.needs.changed_since(&other.record.needs);
            variable.filter(|_| other.path() != job.path())
        };
        let Some(variable) = consulted.iter().find_map(changed_variable) else {
            return Ok(consulted.to_vec());
        };

        let mut with_same_values = consulted.to_vec();
        with_same_values.retain(|other| changed_variable(other).is_none());

        let (sample, _) = list.sample(report)?;
        let listed = sample
            .iter()
            .map(|record| digest_of(&record.body))
            .collect();
        let of_all = count_successes(job, consulted, ledger, &listed)?;
        let count =
            of_all.saturating_sub(count_successes(job, &with_same_values, ledger, &listed)?);

        let is_accepted = match count {
            0 => Cause::Variable.resolve(self.plan.args.worker.command.changed) != Resolution::Run,
            _ => !self.must_run_again(&Finding::new(Cause::Variable, variable, count), job)?,
        };
        Ok(if is_accepted {
            consulted.to_vec()
        } else {
            with_same_values
        })
    }

    /// Returns whether the inputs of `finding` run again or are accepted. Fails if the user has not decided.
    fn must_run_again(&self, finding: &Finding, job: &Job) -> Result<bool, Fault> {
        if !self.request.is_dry_run {
            finding.remember(job);
        }

        let work = &self.plan.work;
        let would_find_outputs =
            work.has(Name::Output) && !work.has(Name::Force) && finding.cause != Cause::JobCommand;
        let refusal = match finding.cause.resolve(self.plan.args.worker.command.changed) {
            Resolution::Undecided => finding.error(),
            Resolution::Accept => return Ok(false),
            Resolution::Run if would_find_outputs => Fault::new(
                Kind::Other,
                "the job's inputs are outdated, but their outputs count as up to date; to make them again, add --force",
            ),
            Resolution::Run => return Ok(true),
        };

        // Only `worker jobs` reads the mark, so a failure to save it must not hide the refusal.
        if !self.request.is_dry_run {
            let _ = job.clone().advance(Transition::CallRefused);
        }
        Err(refusal)
    }
}

fn merge_for(job: &Job, jobs: &[&Job], ledger: &Ledger) -> Result<Verdicts, Fault> {
    // Groups of arguments are compared by their members.
    if job.record.grouping() == Grouping::Arguments {
        return Ok(Verdicts::default());
    }

    let place = jobs.iter().position(|other| other.path() == job.path());
    merge(jobs, place.unwrap_or(0), ledger)
}

/// Counts the successes that `jobs` bring for the inputs of `job` and for the `listed` ones.
fn count_successes(
    job: &Job,
    jobs: &[&Job],
    ledger: &Ledger,
    listed: &HashSet<Digest>,
) -> Result<u64, Fault> {
    if job.record.grouping() == Grouping::Arguments {
        let mut memberships = memberships(jobs, job, ledger)?;
        let done = listed
            .iter()
            .filter(|digest| memberships.claim(digest).is_success());
        return Ok(done.count() as u64);
    }

    let verdicts = merge_for(job, jobs, ledger)?;
    let own = verdicts
        .entries
        .iter()
        .filter(|entry| matches!(entry, Entry::Settled(..)));
    let inherited = verdicts
        .inherited
        .iter()
        .filter(|digest| listed.contains(*digest));
    Ok((own.count() + inherited.count()) as u64)
}
