//! Polls the record of a job that this worker has joined with `--job`, because the job's `worker run` may stop or be
//! resumed meanwhile.

use crate::consume::JobEnd;
use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};
use wq_base::output::{Report, Verbosity};
use wq_base::{Fault, WhenInterrupted, sleep_until, spawn};
use wq_job::progress::added_workers::AddedWorkers;
use wq_job::record::Record;
use wq_job::store::Job;
use wq_ledger::DigestFile;
use wq_slots::sink::{HaltAction, Notice};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// How long a worker that has joined with `--job` may still start tasks after the job has got another command or list.
pub const DEPARTURE_TIME: Duration = Duration::from_secs(1);

/// How long a worker that has joined with `--job` waits for the job's `worker run` to exit once the queue is empty.
/// After this time the worker checks the queue again, because `worker run` may have sent further tasks.
const CONCLUSION_TIMEOUT: Duration = Duration::from_secs(10);

const OTHER_COMMAND: &str = "it was resumed with another command or directory";

/// What a worker that has joined a job with `--job` does next when the queue has no task left.
pub enum Sequel {
    MoreWork(Box<Job>),
    End(JobEnd),
}

/// Starts a thread that watches the record of `job`, and calls `notify` with the changes that concern this worker. The
/// thread ends when `until` is interrupted.
pub fn start(
    job: &Job,
    may_halt: bool,
    resume_advice: String,
    until: WhenInterrupted,
    report: &Report,
    notify: impl Fn(Notice) + Send + 'static,
) -> Result<(), Fault> {
    let job = job.clone();
    let report = report.for_thread(Verbosity::Normal);

    spawn("record", move || {
        let mut has_warned = false;
        let mut lists = ListComparer::default();
        let mut batches = job.record.batches();
        let mut seen_verdict = AddedWorkers::of(&job).verdict();

        while sleep_until(Instant::now() + POLL_INTERVAL, &until).is_ok() {
            let current = match job.reload() {
                Ok(Some(current)) => current,
                // The job has been deleted.
                Ok(None) => {
                    notify(Notice::FinishedElsewhere);
                    continue;
                }
                Err(_) => continue,
            };

            if let Some((halt, reason)) = reason_to_leave(&job, &current, may_halt, &mut lists) {
                announce_departure(&job, &reason, &report);
                notify(Notice::Halt(halt));
                return;
            }
            if current.record.batches() != batches {
                batches = current.record.batches();
                notify(Notice::NewList(batches.clone()));
            }
            if is_finished(&current, &mut seen_verdict) {
                notify(Notice::FinishedElsewhere);
            }

            if !has_warned && is_cut_short(&current) {
                has_warned = true;
                report.warn_always(&format!(
                    "the run of job {} has stopped before its whole list was sent, so this worker cannot \
                     finish the job; {resume_advice}",
                    job.name
                ));
            }
        }
    })
}

/// Whether the run of `job` has reached the end of the job. If the run has stopped early, the verdict of an added worker
/// counts, unless it is the one `seen` before.
fn is_finished(job: &Job, seen: &mut Option<String>) -> bool {
    let has_verdict = AddedWorkers::of(job).has_new_verdict(seen);
    let has_concluded = job.record.sent.is_some() && job.record.stop_reason.is_none();
    (has_concluded || has_verdict) && !job.is_running()
}

/// Whether the `worker run` of `job` has stopped before it had sent its whole input list.
fn is_cut_short(job: &Job) -> bool {
    let is_open = |job: &Job| job.record.sent.is_none() && job.record.end.is_none();
    // Read the record again, because `worker run` may have sent the rest of the list and exited since the last read.
    is_open(job)
        && !job.is_running()
        && job
            .reload()
            .is_ok_and(|current| current.as_ref().is_some_and(is_open))
}

/// Returns how and why this worker must leave the job, if it must. `joined` is the job as it was when the worker
/// joined, and `current` is the job as it is now.
fn reason_to_leave(
    joined: &Job,
    current: &Job,
    may_halt: bool,
    lists: &mut ListComparer,
) -> Option<(HaltAction, String)> {
    let record = &current.record;
    if !is_same_work(record, &joined.record) {
        return Some((HaltAction::Terminate, OTHER_COMMAND.to_owned()));
    }

    // A worker may go on after `worker run` has stopped early, unless the job has `--halt` or `--output`.
    let depends_on_run = may_halt || record.output().is_some();
    if !depends_on_run {
        return None;
    }
    let has_run_stopped_early = record.end.is_none() && !current.is_running();
    if !has_run_stopped_early {
        return None;
    }

    // Only `worker run` counts the outcomes for `--halt`. It has stopped, so this worker must stop too.
    if may_halt {
        return Some((
            HaltAction::Drain,
            "it has --halt, and its run has stopped, so nothing checks the --halt condition"
                .to_owned(),
        ));
    }

    // The job has `--output`.
    reason_to_yield(current, lists)
}

/// Looks for a newer job with the same `--output` and some of the same inputs, as when the user has started the command
/// line again, perhaps with a corrected command. This worker must then leave, or both jobs would make those files.
fn reason_to_yield(current: &Job, lists: &mut ListComparer) -> Option<(HaltAction, String)> {
    let record = &current.record;
    let is_successor = |other: &Job| {
        other.record.started_ms > record.started_ms
            && other.record.output() == record.output()
            && other.record.commands_place().latest() == record.commands_place().latest()
            && (other.is_running() || !is_same_work(&other.record, record))
            && lists.may_overlap(current, other)
    };
    let successor = current.store().jobs().into_iter().find(is_successor)?;

    let reason = format!(
        "a newer job makes the same files; to join that job, use {}",
        successor.name.as_option("--job")
    );
    // If the newer job has a different command, terminate the running commands at once. That job would otherwise
    // consider the files from the old command up to date.
    if is_same_work(&successor.record, record) {
        Some((HaltAction::Drain, reason))
    } else {
        Some((HaltAction::Terminate, reason))
    }
}

/// Finds out whether another job shares an input with the joined job, without reading long lists at every poll.
#[derive(Default)]
struct ListComparer {
    /// The jobs that shared no input, by batch ID, with the lengths that the two lists had then.
    disjoint: HashMap<String, [u64; 2]>,
}

impl ListComparer {
    /// Returns `false` only if the jobs are known to have no common input so far.
    fn may_overlap(&mut self, own: &Job, other: &Job) -> bool {
        if !own.has_digests() || !other.has_digests() {
            return true;
        }

        let lengths = [own, other].map(|job| DigestFile::count(job.path()).unwrap_or(0));
        if self.disjoint.get(&other.record.batch) == Some(&lengths) {
            return false;
        }

        let may_overlap = share_an_input(own, other).unwrap_or(true);
        if !may_overlap {
            self.disjoint.insert(other.record.batch.clone(), lengths);
        }
        may_overlap
    }
}

fn share_an_input(one: &Job, other: &Job) -> Result<bool, Fault> {
    let inputs: HashSet<_> = one.read_input_digests(|digests| digests.collect())?;
    other.read_input_digests(|mut digests| {
        Iterator::any(&mut digests, |digest| inputs.contains(&digest))
    })
}

/// Waits until the `worker run` of `job` exits or may have sent more tasks. An empty queue does not prove that the job
/// is over, because resuming a job first cancels the tasks of its old input list, and then sends the new list.
pub fn await_run(job: &Job, interrupt: &WhenInterrupted, report: &Report) -> Sequel {
    let deadline = Instant::now() + CONCLUSION_TIMEOUT;
    loop {
        let Ok(Some(current)) = job.reload() else {
            return Sequel::End(JobEnd::Finished);
        };
        if current.record.end.is_some() || !current.is_running() {
            return Sequel::End(JobEnd::Finished);
        }
        if !is_same_work(&current.record, &job.record) {
            announce_departure(job, OTHER_COMMAND, report);
            return Sequel::End(JobEnd::Stopped);
        }

        let has_list = current.record.batches() != job.record.batches();
        if has_list || Instant::now() >= deadline {
            return Sequel::MoreWork(current.into());
        }
        if sleep_until(Instant::now() + POLL_INTERVAL, interrupt).is_err() {
            return Sequel::End(JobEnd::Stopped);
        }
    }
}

/// Whether two records process an input in the same way: with the same command, input format and working directory.
pub fn is_same_work(one: &Record, other: &Record) -> bool {
    let directory = |record: &Record| record.list_directory().canonicalize().ok();
    one.command == other.command
        && one.format() == other.format()
        && directory(one) == directory(other)
}

fn announce_departure(job: &Job, reason: &str, report: &Report) {
    report.warn_always(&format!("leaving job {}, because {reason}", job.name));
}
