//! Collects the facts that decide which job `--resume COMMAND` continues, from the stored jobs, their locks and the
//! start of the input list.

use super::Call;
use super::decision::{Facts, JobFacts, LineFacts, Memory};
use crate::run::session::feed::OpenList;
use std::collections::{HashSet, VecDeque};
use std::path::{Path, PathBuf};
use wq_base::Fault;
use wq_base::output::Report;
use wq_job::lookup;
use wq_job::record::Record;
use wq_job::record::word::Word;
use wq_job::store::{Job, Lock};
use wq_ledger::matching::{Digest, Grouping, Match, Success, digest_of};
use wq_ledger::{DigestFile, Ledger, Order};
use wq_sender::ListRecord;
use wq_sender::joblog::has_content;

#[derive(Default)]
pub struct Gathered {
    pub facts: Facts,
    /// The stored jobs, in the same order as their descriptions in `facts.jobs`.
    pub jobs: Vec<Job>,
    /// The state directories of the jobs that have had inputs, and whose record cannot be read.
    pub damaged: Vec<PathBuf>,
    /// The index and the lock of the latest job with the same command line. `None` if there is no such job, if it is
    /// running, or in a dry run.
    lock: Option<(usize, Lock)>,
    /// The input list, if it has already been opened to choose among several jobs with the same command line.
    list: Option<OpenList>,
}

impl Gathered {
    /// Collects the facts about the command line of `call` and about the stored jobs that may be related to it. Unless
    /// this is a dry run, also locks the latest job with the same command line, or notes that this job is running.
    pub fn new(call: &Call, report: &Report) -> Result<Self, Fault> {
        let joblog = call.request.output.joblog.as_deref();
        let used_joblog = joblog.filter(|path| has_content(path));

        let mut gathered = Self::default();
        gathered.facts.line = LineFacts {
            is_named: call.name.is_some(),
            lacks_command: !call.request.has_command(),
            grouping: call.line.grouping(),
            has_used_joblog: used_joblog.is_some(),
            has_unseen_inputs: false,
        };
        gathered.find_jobs(call, used_joblog)?;

        let same_line_indexes = gathered.same_line_indexes();
        let Some(&latest_index) = same_line_indexes.first() else {
            return Ok(gathered);
        };

        if !call.request.is_dry_run {
            let has_lock = gathered.try_keep_locked(latest_index, call, used_joblog, report)?;
            if !has_lock {
                return Ok(gathered);
            }
        }

        // With several jobs of this command line, the input list decides which job is continued.
        if same_line_indexes.len() > 1 {
            gathered.compare_with_list(&same_line_indexes, call, report)?;
        }
        Ok(gathered)
    }

    /// Takes and keeps the lock of the job at `index`, which has the command line of `call`, and updates the facts
    /// about that job. Returns whether the lock was taken. If it was not, the job is noted as running.
    fn try_keep_locked(
        &mut self,
        index: usize,
        call: &Call,
        joblog: Option<&Path>,
        report: &Report,
    ) -> Result<bool, Fault> {
        let Some(lock) = self.lock_and_reload(index, report)? else {
            self.facts.jobs[index].is_running = true;
            return Ok(false);
        };
        self.lock = Some((index, lock));

        // The job's record may have changed before the job was locked.
        let reloaded = &self.jobs[index];
        self.facts.jobs[index] = JobFacts {
            is_of_line: true,
            ..describe(reloaded, call, joblog)
        };
        Ok(true)
    }

    /// Returns the indexes of the jobs with the same command line, the latest first.
    fn same_line_indexes(&self) -> Vec<usize> {
        let jobs = &self.facts.jobs;
        (0..jobs.len())
            .filter(|index| jobs[*index].is_of_line)
            .collect()
    }

    /// Locks a job and reads its record again. Returns `None` if the job is running, or has been deleted.
    pub fn lock_and_reload(
        &mut self,
        index: usize,
        report: &Report,
    ) -> Result<Option<Lock>, Fault> {
        if let Some((_, lock)) = self.lock.take().filter(|(locked, _)| *locked == index) {
            return Ok(Some(lock));
        }

        let job = &mut self.jobs[index];
        let (Some(lock), Some(now)) = (job.lock_with_note(report)?, job.reload()?) else {
            return Ok(None);
        };
        *job = now;
        Ok(Some(lock))
    }

    pub fn take_or_open_list(&mut self, call: &Call, report: &Report) -> Result<OpenList, Fault> {
        let open = || OpenList::open(call.list.clone(), call.request, &call.plan, report);
        self.list.take().map_or_else(open, Ok)
    }

    /// Releases the lock on the existing job, for when a new job is started instead.
    pub fn unlock(&mut self) {
        self.lock = None;
    }

    /// Collects the stored jobs that may be related to the invocation `call`. If `call` names its job, other jobs are
    /// collected only if `joblog` (a non-empty `--joblog` file) is given, to find the job that has written that file.
    fn find_jobs(&mut self, call: &Call, joblog: Option<&Path>) -> Result<(), Fault> {
        // Pair each candidate with whether it has the command line.
        let mut found = Vec::new();
        if let Some(name) = call.name {
            let named = lookup::named_job(name, &call.line.directory(), &call.broker.store)?;
            found.extend(named.map(|job| (job, true)));
            if joblog.is_some() {
                let (others, _damaged) = lookup::all_jobs();
                found.extend(others.into_iter().map(|job| (job, false)));
            }
        } else {
            let (jobs, mut damaged) = lookup::all_jobs();
            damaged.retain(|path| DigestFile::count(path).is_ok_and(|inputs| inputs > 0));
            self.damaged = damaged;

            for job in jobs {
                let is_of_line = job.record.has_line_of(&call.line);
                found.push((job, is_of_line));
            }
        }

        // Keep the candidates that have the command line, or that run in its directory.
        for (job, is_of_line) in found {
            if is_of_line || job.record.runs_in(&call.line.directory()) {
                self.facts.jobs.push(JobFacts {
                    is_of_line,
                    ..describe(&job, call, joblog)
                });
                self.jobs.push(job);
            }
        }
        Ok(())
    }

    /// Compares the start of the input list with each job that has the same command line, and adds the results to
    /// `facts`. `same_line_indexes` selects those jobs.
    fn compare_with_list(
        &mut self,
        same_line_indexes: &[usize],
        call: &Call,
        report: &Report,
    ) -> Result<(), Fault> {
        let mut list = self.take_or_open_list(call, report)?;
        let (sample, is_whole) = list.sample(report)?;
        self.facts.line.has_unseen_inputs = !is_whole;
        let digests: HashSet<_> = sample
            .iter()
            .map(|record| digest_of(&record.body))
            .collect();

        for &index in same_line_indexes {
            let job = &self.jobs[index];
            let job_facts = &mut self.facts.jobs[index];
            if job_facts.memory != Memory::Digests {
                continue;
            }

            // Count the inputs that the job shares with the sample.
            job_facts.listed = if matches!(job_facts.grouping, Grouping::Stdin(_)) {
                count_groups(job, sample.clone())?
            } else {
                count_inputs(job, digests.clone())?
            };

            // Held output and a running job matter only if the job is unfinished and may share inputs with the list.
            let may_share_inputs = job_facts.listed > 0 || !is_whole;
            if job_facts.has_ended || !may_share_inputs {
                continue;
            }
            job_facts.holds_output = job.read_ledger()?.totals().held_successes > 0;

            // A job is running if its lock cannot be taken. Skip that test for the job that this process has locked,
            // and in a dry run, which takes no locks.
            let has_locked_other_job = matches!(self.lock, Some((locked, _)) if locked != index);
            if has_locked_other_job {
                job_facts.is_running = job.lock_with_note(report)?.is_none();
            }
        }

        self.list = Some(list);
        Ok(())
    }
}

/// Returns how many of the inputs with the digests in `sample` are inputs of `job`.
fn count_inputs(job: &Job, mut sample: HashSet<Digest>) -> Result<usize, Fault> {
    // Removing each match counts a repeated input only once.
    job.read_input_digests(|stored| stored.filter(|digest| sample.remove(digest)).count())
}

/// Returns how many of the inputs of `job`, which are groups of lines (`-n`), are repeated at the start of `sample`.
/// This matches line by line instead of comparing the hashes of whole groups, because a list that has grown may be
/// split into groups differently.
fn count_groups(job: &Job, mut sample: VecDeque<ListRecord>) -> Result<usize, Fault> {
    let mut matcher = job.matcher(&Ledger::new(Order::AsFinished))?;

    let mut count = 0;
    let assigned = matcher.assign(&mut sample, &mut |_, found| {
        count += usize::from(found != Match::New);
        Success::Stands
    });
    Ok(if assigned.is_ok() { count } else { 0 })
}

/// Collects the facts that the record of `job` shows.
fn describe(job: &Job, call: &Call, joblog: Option<&Path>) -> JobFacts {
    let record = &job.record;
    JobFacts {
        started_ms: record.started_ms,
        hides_before_ms: record.hides_before(),
        is_here: record.belongs_to(&call.line.directory()),
        has_same_command: record.command == call.line.command,
        memory: match record.source {
            None => Memory::EarlierRelease,
            Some(_) if job.has_digests() => Memory::Digests,
            Some(_) => Memory::TooLong,
        },
        has_ended: record.end.is_some(),
        grouping: record.grouping(),
        owns_joblog: joblog.is_some_and(|path| owns_joblog(record, path, &call.line)),
        ..JobFacts::default()
    }
}

/// Whether the job of `record` has written the `--joblog` file at `path`. `line` describes the current invocation. If
/// that runs in another real directory than the job did, as after a rename or a deployment, the log is assumed to have
/// moved too, and an equal file name is enough.
fn owns_joblog(record: &Record, path: &Path, line: &Record) -> bool {
    let has_moved = record.place().latest() != line.place().latest();
    let is_own = |log: PathBuf| {
        log.canonicalize().ok() == path.canonicalize().ok()
            || (has_moved && log.file_name() == path.file_name())
    };

    let logs = record.joblog.iter().chain(&record.earlier_joblogs);
    logs.map(Word::to_path).any(is_own)
}
