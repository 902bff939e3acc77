//! Combines the recorded outcomes of all jobs that were started with the same command line.

use crate::lookup::all_jobs;
use crate::store::Job;
use wq_base::output::Report;
use wq_base::{Fault, counted};
use wq_ledger::groups::{EarlierGroups, EarlierGroupsBuilder, StoredGroups};
use wq_ledger::members::{Memberships, MembershipsBuilder};
use wq_ledger::merging::{Merger, Verdicts};
use wq_ledger::{Entry, Ledger};
use wq_options::name::Name;

/// Works out which inputs count as done for `jobs[continued]`, given the outcomes of the other `jobs` with the same
/// command line. `ledger` has the outcomes of `jobs[continued]`. `jobs` must be sorted latest first.
pub fn merge(jobs: &[&Job], continued: usize, ledger: &Ledger) -> Result<Verdicts, Fault> {
    if jobs.len() <= 1 {
        return Ok(Verdicts::default());
    }

    let mut merger = Merger::default();
    for (index, job) in jobs.iter().enumerate() {
        let ledger = if index == continued {
            ledger
        } else {
            &job.read_ledger()?
        };
        job.read_digests(|digests| merger.add(digests, ledger, index == continued))?;
    }
    Ok(merger.finish())
}

/// Works out which inputs count as done for `continued`, a job with groups of arguments whose outcomes `ledger` has. It is one
/// of the `jobs` with the same command line, which must be sorted latest first.
pub fn memberships(jobs: &[&Job], continued: &Job, ledger: &Ledger) -> Result<Memberships, Fault> {
    let mut builder = MembershipsBuilder::default();
    for job in jobs {
        if job.path() == continued.path() {
            builder.add_own(&job.read_members()?, ledger);
        } else {
            builder.add_other(&job.read_members()?, &job.read_ledger()?);
        }
    }
    Ok(builder.finish())
}

/// Like [`memberships`], for groups that must stay whole.
pub fn earlier_groups(
    jobs: &[&Job],
    continued: &Job,
    ledger: &Ledger,
) -> Result<EarlierGroups, Fault> {
    let mut builder = EarlierGroupsBuilder::default();
    for job in jobs {
        let is_own = job.path() == continued.path();
        let ledger = if is_own { ledger } else { &job.read_ledger()? };

        builder.add(StoredGroups {
            members: &job.read_members()?,
            digests: &job.read_digests(|digests| digests.collect::<Vec<_>>())?,
            ledger,
            is_own,
            may_be_torn: job.record.may_have_torn_groups(ledger),
            lacks_cuts: !job.record.keeps_groups_whole,
        });
    }
    Ok(builder.finish())
}

/// Warns if resuming `job` would run inputs that a newer job with the same command line has already done.
pub fn warn_if_superseded(job: &Job, report: &Report) {
    // Such an input finds its output up to date.
    if job.record.output().is_some() && !job.record.work().has(Name::Force) {
        return;
    }

    let is_newer = |other: &Job| {
        other.record.started_ms > job.record.started_ms && other.record.has_line_of(&job.record)
    };
    let (stored_jobs, _damaged) = all_jobs();
    let newer: Vec<Job> = stored_jobs.into_iter().filter(is_newer).collect();
    let Some(latest) = newer.first() else {
        return;
    };

    let count = count_done_only_by_newer(job, &newer).unwrap_or(0);
    if count > 0 {
        report.warn_always(&format!(
            "job {} may repeat {} that newer jobs such as {} have finished; to skip those inputs, interrupt this run \
             and type the whole command line with --resume",
            job.name,
            counted(count as u64, "input"),
            latest.name
        ));
    }
}

/// Counts the inputs of `job` that it has not done, but that one of the `newer` jobs has done.
fn count_done_only_by_newer(job: &Job, newer: &[Job]) -> Result<usize, Fault> {
    let jobs: Vec<&Job> = newer.iter().chain([job]).collect();
    let own_index = newer.len();
    let corrections = merge(&jobs, own_index, &job.read_ledger()?)?.entries;

    let is_done = |entry: &&Entry| matches!(entry, Entry::Settled(..));
    Ok(corrections.iter().filter(is_done).count())
}
