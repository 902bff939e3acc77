//! Finds the jobs whose ledger `--resume` no longer needs, because newer jobs decide all their inputs.

use crate::record::Record;
use crate::record::word::Word;
use crate::store::Job;
use wq_base::Fault;
use wq_ledger::merging::Merger;
use wq_ledger::{Ledger, Order};
use wq_sender::joblog::has_content;

/// Returns those `jobs` of the command line `line` whose deletion changes no later `--resume`. `jobs` must be sorted
/// latest first.
pub(crate) fn of_line<'a>(line: &Record, jobs: &'a [Job]) -> Vec<&'a Job> {
    let is_of_line = |job: &&Job| job.record.has_line_of(line);
    let jobs_of_line: Vec<&Job> = jobs.iter().filter(is_of_line).collect();

    // Only a lasting job can supersede another job or be superseded, so this takes at least two.
    let lasting: Vec<&Job> = jobs_of_line
        .iter()
        .copied()
        .filter(|job| is_lasting(job))
        .collect();
    if lasting.len() < 2 {
        return Vec::new();
    }

    let mut inputs_of_newer = Merger::default();
    let mut superseded = Vec::new();
    for (index, &job) in lasting.iter().enumerate() {
        let Ok(has_own_inputs) = add_inputs(&mut inputs_of_newer, job) else {
            // The job's inputs cannot be read, so keep this job and all older jobs.
            break;
        };

        let newer = &lasting[..index];
        let is_latest = index == 0;
        let is_needed = is_latest
            || has_own_inputs
            || hides_jobs(job, &jobs_of_line)
            || has_own_joblog(job, newer);
        if !is_needed {
            superseded.push(job);
        }
    }
    superseded
}

/// Adds the inputs of `job` to `merger`, and returns whether `merger` lacked any of them.
fn add_inputs(merger: &mut Merger, job: &Job) -> Result<bool, Fault> {
    // The latest job that has an input decides that input, whether it has succeeded or not.
    let no_outcomes = Ledger::new(Order::AsFinished);
    let is_continued = false;

    let count_before = merger.inputs();
    job.read_input_digests(|digests| merger.add(digests, &no_outcomes, is_continued))?;
    Ok(merger.inputs() > count_before)
}

/// Whether `job` stays with its command line until newer jobs supersede it. A job that the user has named does not
/// qualify: `--resume -q NAME` consults no other job, and may give the job another command.
fn is_lasting(job: &Job) -> bool {
    let record = &job.record;
    record.is_anonymous && record.keeps_ledger && record.has_succeeded() && job.has_digests()
}

/// Whether `job` has started over, so that the successes of some of the `others` would count again without it.
fn hides_jobs(job: &Job, others: &[&Job]) -> bool {
    let Some(time) = job.record.hides_before() else {
        return false;
    };
    others.iter().any(|other| other.record.started_ms < time)
}

/// Whether `job` has written a `--joblog` file that none of the `newer` jobs has. Without `job`, `--resume` would
/// refuse to append to that file.
fn has_own_joblog(job: &Job, newer: &[&Job]) -> bool {
    let is_shared = |log: &Word| {
        newer
            .iter()
            .flat_map(|other| joblogs(other))
            .any(|other| other == log)
    };
    joblogs(job).any(|log| !is_shared(log) && has_content(&log.to_path()))
}

fn joblogs(job: &Job) -> impl Iterator<Item = &Word> {
    job.record.joblog.iter().chain(&job.record.earlier_joblogs)
}
