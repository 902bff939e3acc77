//! Decides which job a command line continues, and whether the line is refused. No I/O.

use crate::run::session::feed::Content;
use std::cmp::Reverse;
use wq_ledger::matching::Grouping;

/// The facts that decide whether `--resume COMMAND` starts a job, continues a job, or is refused. Every job index in
/// this module refers to `jobs`.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    pub line: LineFacts,
    /// The stored jobs that may be related to this command line, the latest first.
    pub jobs: Vec<JobFacts>,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct LineFacts {
    pub is_named: bool,
    /// Whether no command was given, so that each input would itself be run as a command.
    pub lacks_command: bool,
    pub grouping: Grouping,
    /// Whether `--joblog` names a file that is not empty.
    pub has_used_joblog: bool,
    /// Whether the input list has more inputs than the sample that was compared with the stored jobs.
    pub has_unseen_inputs: bool,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct JobFacts {
    /// Whether the job has this invocation's command line. If the invocation names a job, only that job counts as such.
    pub is_of_line: bool,
    /// When the job started or was last resumed with an input list, in milliseconds since 1970.
    pub started_ms: u64,
    /// A time in milliseconds since 1970 at which this job started over. The successes of jobs with the same command
    /// line that started before that time are ignored.
    pub hides_before_ms: Option<u64>,
    /// How many inputs this job shares with a sample from the start of the new input list. It is used to choose among
    /// several jobs with the same command line, and is 0 if there is only one.
    pub listed: usize,
    pub holds_output: bool,
    /// Whether the job belongs to the current working directory.
    pub is_here: bool,
    pub has_same_command: bool,
    pub memory: Memory,
    pub has_ended: bool,
    pub is_running: bool,
    pub grouping: Grouping,
    /// Whether the job has written the file that this invocation's `--joblog` names.
    pub owns_joblog: bool,
}

/// Whether a job has stored the hashes of its inputs and, if not, why.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Memory {
    #[default]
    Digests,
    /// The job has too many inputs to store all their hashes.
    TooLong,
    /// The job is from release 0.5.0 or earlier, which stored no hashes of inputs.
    EarlierRelease,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    Refuse(Refusal),
    Start {
        /// A finished job of this command line that cannot be continued, because an earlier release has left it.
        obsolete: Option<usize>,
    },
    Continue {
        job: usize,
        /// The indexes of the jobs whose outcomes decide which inputs are done, the latest first. They include `job`.
        consulted: Vec<usize>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    Running(usize),
    /// The job at this index lacks the hashes of its inputs, so a new input list cannot be matched against it.
    NoDigests(usize),
    /// The job at this index has a different `-n`, so its inputs are different groups of lines.
    OtherGroups(usize),
    /// No command was given, and the input list is probably meant for the job at this index, not a list of commands.
    MissingCommand(usize),
    /// The file of `--joblog` belongs to the unrelated job at this index or, with `None`, to no job.
    ForeignJoblog(Option<usize>),
}

/// What `--resume COMMAND` does with the job that it continues, once it has read the start of the input list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Nothing,
    /// Every input is already done, so the new input list is only recorded, without contacting a broker.
    Conclude,
    Send,
}

/// What is known when the start of the list has been matched against the job.
#[derive(Clone, Copy, Debug)]
pub struct ListFacts {
    pub content: Content,
    pub has_ended: bool,
    /// Whether tasks were or may be added to the job's queue from outside its input list.
    pub is_shared: bool,
    /// Whether the broker is running, and has tasks or dead letters of the job that workers on this machine can remove.
    pub has_leftovers: bool,
}

pub fn decide(facts: &Facts) -> Action {
    // A finished job from an earlier release cannot be continued: it has no work left, and did not store which inputs
    // it has done.
    let is_obsolete = |job: &JobFacts| job.memory == Memory::EarlierRelease && job.has_ended;
    let action = match facts.latest_index(|job| job.is_of_line) {
        Some(latest) if facts.line.is_named || !is_obsolete(&facts.jobs[latest]) => {
            continue_line(facts, latest)
        }
        obsolete => start(facts, obsolete),
    };
    action.unwrap_or_else(Action::Refuse)
}

fn start(facts: &Facts, obsolete: Option<usize>) -> Result<Action, Refusal> {
    check_joblog(facts, &[])?;
    if !facts.line.is_named {
        check_missing_command(facts)?;
    }
    Ok(Action::Start { obsolete })
}

/// Refuses a list without a command if the directory's latest job has a command, because the list is probably meant
/// for that job.
fn check_missing_command(facts: &Facts) -> Result<(), Refusal> {
    let Some(latest) = facts.latest_index(|job| job.is_here) else {
        return Ok(());
    };
    if facts.line.lacks_command && !facts.jobs[latest].has_same_command {
        return Err(Refusal::MissingCommand(latest));
    }
    Ok(())
}

/// Decides which job of this command line to continue. `latest_index` selects the line's latest job. Fails if the line
/// cannot be continued now.
fn continue_line(facts: &Facts, latest_index: usize) -> Result<Action, Refusal> {
    check_can_continue(facts, latest_index)?;
    let (consulted, hidden) = jobs_of_line(facts);
    check_running_jobs(facts, &consulted)?;
    check_joblog(facts, &[&consulted[..], &hidden].concat())?;

    let job = best_to_continue(facts, &consulted).unwrap_or(latest_index);
    Ok(Action::Continue { job, consulted })
}

/// Fails if a running job among `consulted` may share inputs with the new list. Those inputs could run twice at once.
fn check_running_jobs(facts: &Facts, consulted: &[usize]) -> Result<(), Refusal> {
    for &index in consulted {
        let job = &facts.jobs[index];
        let may_share_inputs = job.listed > 0 || facts.line.has_unseen_inputs;
        if job.is_running && may_share_inputs {
            return Err(Refusal::Running(index));
        }
    }
    Ok(())
}

/// Chooses which of the `consulted` jobs to continue.
fn best_to_continue(facts: &Facts, consulted: &[usize]) -> Option<usize> {
    consulted.iter().copied().max_by_key(|&index| {
        let job = &facts.jobs[index];
        // Stored output is printed only if its own job is resumed.
        let has_output_to_print = job.holds_output && job.listed > 0;
        // With the job that has most of the list, the user keeps seeing the same job name and input numbers.
        let shared_inputs = job.listed;
        let recency = Reverse(index);
        (has_output_to_print, shared_inputs, recency)
    })
}

/// Fails if the job at `index` is running, or if a new input list cannot be matched against it.
fn check_can_continue(facts: &Facts, index: usize) -> Result<(), Refusal> {
    let job = &facts.jobs[index];
    if job.is_running {
        Err(Refusal::Running(index))
    } else if job.memory != Memory::Digests {
        Err(Refusal::NoDigests(index))
    } else if job.grouping != facts.line.grouping {
        Err(Refusal::OtherGroups(index))
    } else {
        Ok(())
    }
}

/// Splits the jobs with the same command line into those whose results count, and those that a newer job has
/// superseded. Returns the indexes of both groups, in that order.
fn jobs_of_line(facts: &Facts) -> (Vec<usize>, Vec<usize>) {
    let mut consulted = Vec::new();
    let mut hidden = Vec::new();
    let mut since_ms = 0;

    let jobs = facts.jobs.iter().enumerate();
    for (index, job) in jobs.filter(|(_, job)| job.is_of_line) {
        if job.memory != Memory::Digests {
            // This job has not stored the hashes of its inputs, so it may have run any input again and failed. The
            // successes of all older jobs are therefore ignored.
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

/// Fails if `--joblog` names a non-empty file that none of the `own` jobs has written.
fn check_joblog(facts: &Facts, own: &[usize]) -> Result<(), Refusal> {
    if !facts.line.has_used_joblog || own.iter().any(|index| facts.jobs[*index].owns_joblog) {
        return Ok(());
    }

    let owner = facts.latest_index(|job| (job.is_here || job.is_of_line) && job.owns_joblog);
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
    fn latest_index(&self, condition: impl Fn(&JobFacts) -> bool) -> Option<usize> {
        self.jobs.iter().position(condition)
    }
}

#[cfg(test)]
mod tests;
