//! Decides which job a command line continues, whether the line is refused, and which other jobs' work it may repeat.
//! No I/O.

use crate::run::job::record::Kinship;
use crate::run::session::feed::Content;
use std::cmp::Reverse;

/// The maximum number of hidden jobs, and of jobs with a different command line, that are compared with a list.
const MAX_SIMILAR: usize = 8;

/// The facts from which a call's action is decided. Every job index in this module refers to `jobs`.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    pub line: LineFacts,
    /// The stored jobs that may concern the line, the latest first.
    pub jobs: Vec<JobFacts>,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct LineFacts {
    pub is_named: bool,
    /// Each input would be run as a command.
    pub lacks_command: bool,
    /// The value of `-n`.
    pub group: Option<u32>,
    /// `--joblog` names a file that is not empty.
    pub has_used_joblog: bool,
    /// The list goes on after the inputs that were compared with the jobs.
    pub has_unseen_inputs: bool,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct JobFacts {
    /// How the job relates to the command line. If the line names a job, only that job counts as having the same line.
    pub kinship: Option<Kinship>,
    /// When the job got its latest list.
    pub started_ms: u64,
    /// This job hides the jobs of the same command line that started before this time, so their results no longer
    /// count.
    pub hides_before_ms: Option<u64>,
    /// How many of the list's first inputs the job has. This is known only if the line has several jobs.
    pub listed: usize,
    pub holds_output: bool,
    /// The job belongs to the call's working directory.
    pub is_here: bool,
    pub has_same_command: bool,
    pub memory: Memory,
    pub has_ended: bool,
    pub is_running: bool,
    pub group: Option<u32>,
    /// The job has written the file of `--joblog`.
    pub owns_joblog: bool,
}

/// What a job remembers of its inputs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Memory {
    #[default]
    Digests,
    /// The job has too many inputs.
    TooLong,
    /// The job is from release 0.5.0 or earlier.
    EarlierRelease,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    Refuse(Refusal),
    Start {
        /// An unfinished job with a different command line, which the user may have meant to correct.
        unfinished: Option<usize>,
        similar: Vec<(usize, Similarity)>,
    },
    Continue {
        job: usize,
        /// The jobs that decide which inputs are done, the latest first. They include `job`.
        consulted: Vec<usize>,
        similar: Vec<(usize, Similarity)>,
    },
}

/// Why an input that a job has done may run again. The first such input gets a warning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Similarity {
    /// The job's results count, but the job may have the input under another spelling.
    Spelling,
    /// A newer job of the line has started over.
    StartedOver,
    /// The job has not printed the output, and another job is continued.
    HeldOutput,
    /// The job does not remember its inputs.
    EarlierRelease,
    OtherReading,
    SameDirectory,
    Moved,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    Running(usize),
    /// No list can be matched against the job.
    NoDigests(usize),
    /// The job has another `-n`.
    OtherGroups(usize),
    /// The line has no command, and its list is probably meant for this job instead of being a list of commands.
    MissingCommand(usize),
    /// The file of `--joblog` belongs to this other job or, with `None`, to no job.
    ForeignJoblog(Option<usize>),
}

/// What a call does with the job that it continues, once it has read the start of its list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Nothing,
    /// Records the list, without a broker.
    Conclude,
    Send,
}

/// What is known when the start of the list has been matched against the job.
#[derive(Clone, Copy, Debug)]
pub struct ListFacts {
    pub content: Content,
    pub has_ended: bool,
    /// Others have added tasks, which are in no list.
    pub is_shared: bool,
    /// The broker is running, and has tasks or dead letters that workers on this machine can remove.
    pub has_leftovers: bool,
}

pub fn decide(facts: &Facts) -> Action {
    // A job of an earlier release that has ended has no work left, and does not record which inputs it has done.
    let is_obsolete = |job: &JobFacts| job.memory == Memory::EarlierRelease && job.has_ended;
    let action = match facts.find(JobFacts::is_of_line) {
        Some(latest) if facts.line.is_named || !is_obsolete(&facts.jobs[latest]) => {
            continue_line(facts, latest)
        }
        obsolete => start(facts, obsolete),
    };
    action.unwrap_or_else(Action::Refuse)
}

fn start(facts: &Facts, obsolete: Option<usize>) -> Result<Action, Refusal> {
    check_joblog(facts, &[])?;
    if facts.line.is_named {
        return Ok(Action::Start {
            unfinished: None,
            similar: Vec::new(),
        });
    }
    let latest = facts.find(|job| job.is_here);
    let other = latest.filter(|index| !facts.jobs[*index].has_same_command);
    if let Some(index) = other.filter(|_| facts.line.lacks_command) {
        return Err(Refusal::MissingCommand(index));
    }
    let is_open = |job: &JobFacts| !job.has_ended && !job.is_running;
    let obsolete = obsolete.map(|index| (index, Similarity::EarlierRelease));
    Ok(Action::Start {
        unfinished: facts.find(|job| job.is_here && is_open(job) && job.memory == Memory::Digests),
        similar: obsolete.into_iter().chain(of_other_lines(facts)).collect(),
    })
}

fn continue_line(facts: &Facts, latest: usize) -> Result<Action, Refusal> {
    check_job(facts, latest)?;
    let (consulted, hidden) = jobs_of_line(facts);
    // A running job that may share inputs with this list blocks the call, or those inputs could run twice at once.
    let is_in_the_way = |index: &&usize| {
        let job = &facts.jobs[**index];
        job.is_running && (job.listed > 0 || facts.line.has_unseen_inputs)
    };
    if let Some(running) = consulted.iter().find(is_in_the_way) {
        return Err(Refusal::Running(*running));
    }
    check_joblog(facts, &[&consulted[..], &hidden].concat())?;
    // Prefer a job with held output, because only the continued job can print that output. Next, prefer the job that
    // has most of the list, so that its name and the numbers of its inputs stay in use.
    let rank = |index: &usize| {
        let job = &facts.jobs[*index];
        (
            job.holds_output && job.listed > 0,
            job.listed,
            Reverse(*index),
        )
    };
    let job = consulted.iter().copied().max_by_key(rank).unwrap_or(latest);
    let similarity = |index: usize| match index {
        _ if index != job && facts.jobs[index].holds_output => Similarity::HeldOutput,
        _ if index != latest => Similarity::StartedOver,
        _ => Similarity::Spelling,
    };
    let own = consulted.iter().chain(hidden.iter().take(MAX_SIMILAR));
    let own = own.map(|index| (*index, similarity(*index)));
    let similar = own.chain(of_other_lines(facts)).collect();
    Ok(Action::Continue {
        job,
        consulted,
        similar,
    })
}

/// Fails if the list cannot be matched against the line's latest job.
fn check_job(facts: &Facts, index: usize) -> Result<(), Refusal> {
    let job = &facts.jobs[index];
    if job.is_running {
        Err(Refusal::Running(index))
    } else if job.memory != Memory::Digests {
        Err(Refusal::NoDigests(index))
    } else if job.group != facts.line.group {
        Err(Refusal::OtherGroups(index))
    } else {
        Ok(())
    }
}

/// Returns the indexes of the line's jobs whose results count, and of the jobs that a newer job hides.
fn jobs_of_line(facts: &Facts) -> (Vec<usize>, Vec<usize>) {
    let (mut consulted, mut hidden, mut since_ms) = (Vec::new(), Vec::new(), 0);
    for (index, job) in facts
        .jobs
        .iter()
        .enumerate()
        .filter(|(_, job)| job.is_of_line())
    {
        if job.memory != Memory::Digests {
            // This job's inputs are unknown, so it hides all older jobs.
            since_ms = u64::MAX;
        } else if job.started_ms >= since_ms {
            consulted.push(index);
            since_ms = since_ms.max(job.hides_before_ms.unwrap_or(0));
        } else {
            hidden.push(index);
        }
    }
    (consulted, hidden)
}

/// Returns the latest jobs that have the same command, but another directory, quoting or way of reading inputs.
fn of_other_lines(facts: &Facts) -> impl Iterator<Item = (usize, Similarity)> {
    let similar = facts.jobs.iter().enumerate().filter_map(|(index, job)| {
        let similarity = match job.kinship? {
            Kinship::SameLine => return None,
            Kinship::OtherReading => Similarity::OtherReading,
            Kinship::SameDirectory => Similarity::SameDirectory,
            Kinship::Moved => Similarity::Moved,
        };
        Some((index, similarity))
    });
    similar.take(MAX_SIMILAR)
}

/// Fails if `--joblog` names a non-empty file that none of the `own` jobs has written.
fn check_joblog(facts: &Facts, own: &[usize]) -> Result<(), Refusal> {
    if !facts.line.has_used_joblog || own.iter().any(|index| facts.jobs[*index].owns_joblog) {
        return Ok(());
    }
    let owner = facts.find(|job| (job.is_here || job.kinship.is_some()) && job.owns_joblog);
    Err(Refusal::ForeignJoblog(owner))
}

pub fn next_step(facts: ListFacts) -> Step {
    match facts.content {
        Content::Empty => Step::Nothing,
        Content::Work => Step::Send,
        Content::Done if !facts.has_ended && (facts.is_shared || facts.has_leftovers) => Step::Send,
        Content::Done => Step::Conclude,
    }
}

impl Facts {
    /// Returns the index of the latest job that meets the `condition`.
    fn find(&self, condition: impl Fn(&JobFacts) -> bool) -> Option<usize> {
        self.jobs.iter().position(condition)
    }
}

impl JobFacts {
    pub fn is_of_line(&self) -> bool {
        self.kinship == Some(Kinship::SameLine)
    }
}

#[cfg(test)]
mod tests;
