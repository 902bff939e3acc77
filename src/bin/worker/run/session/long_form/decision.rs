//! Decides which job a line means, and what it refuses. No I/O.

use crate::run::session::feed::Content;

/// What is known before a call acts. An index refers to `jobs`.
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
}

#[derive(Clone, Copy, Debug, Default)]
pub struct JobFacts {
    /// The line names this job, or it names none and the job has the same line.
    pub is_of_line: bool,
    /// A command in this directory may mean the job.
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
    /// The line may be meant to correct the `unfinished` job, which has another line.
    Start {
        unfinished: Option<usize>,
    },
    Continue(usize),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    Running(usize),
    /// No list can be matched against the job.
    NoDigests(usize),
    /// The job has another `-n`.
    OtherGroups(usize),
    /// The list is probably meant for this job, and is no list of commands.
    MissingCommand(usize),
    /// The job log is from this other job, or from no job.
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

pub fn decide(facts: &Facts) -> Action {
    // Such a job has nothing left, and cannot tell what it has done.
    let is_obsolete = |job: &JobFacts| job.memory == Memory::EarlierRelease && job.has_ended;
    let latest = facts.find(|job| job.is_of_line);
    let latest = latest.filter(|index| facts.line.is_named || !is_obsolete(&facts.jobs[*index]));
    let action = match latest {
        Some(index) => continue_job(facts, index),
        None => start(facts),
    };
    action.unwrap_or_else(Action::Refuse)
}

fn start(facts: &Facts) -> Result<Action, Refusal> {
    check_joblog(facts, None)?;
    if facts.line.is_named {
        return Ok(Action::Start { unfinished: None });
    }
    let latest = facts.find(|job| job.is_here);
    let other = latest.filter(|index| !facts.jobs[*index].has_same_command);
    if let Some(index) = other.filter(|_| facts.line.lacks_command) {
        return Err(Refusal::MissingCommand(index));
    }
    let is_open = |job: &JobFacts| !job.has_ended && !job.is_running;
    let unfinished = facts.find(|job| job.is_here && is_open(job) && job.memory == Memory::Digests);
    Ok(Action::Start { unfinished })
}

fn continue_job(facts: &Facts, index: usize) -> Result<Action, Refusal> {
    let job = &facts.jobs[index];
    if job.is_running {
        return Err(Refusal::Running(index));
    }
    if job.memory != Memory::Digests {
        return Err(Refusal::NoDigests(index));
    }
    if job.group != facts.line.group {
        return Err(Refusal::OtherGroups(index));
    }
    check_joblog(facts, Some(job))?;
    Ok(Action::Continue(index))
}

fn check_joblog(facts: &Facts, job: Option<&JobFacts>) -> Result<(), Refusal> {
    if !facts.line.has_used_joblog || job.is_some_and(|job| job.owns_joblog) {
        return Ok(());
    }
    let owner = facts.find(|job| job.is_here && job.owns_joblog);
    Err(Refusal::ForeignJoblog(owner))
}

/// In a job that `is_shared`, others have added tasks, which are in no list.
pub fn next_step(content: Content, has_ended: bool, is_shared: bool) -> Step {
    match content {
        Content::Empty => Step::Nothing,
        Content::Done if has_ended || !is_shared => Step::Conclude,
        Content::Done | Content::Work => Step::Send,
    }
}

impl Facts {
    /// The index of the latest job that meets the `condition`.
    fn find(&self, condition: impl Fn(&JobFacts) -> bool) -> Option<usize> {
        self.jobs.iter().position(condition)
    }
}

#[cfg(test)]
mod tests;
