//! Where a command's output goes.

use crate::output::Report;
use crate::queues::ReplyPolicy;
use crate::worker::core::{ExitStatus, Job, Outcome};
use std::fs::File;
use std::io::{self, Seek as _, Write};

/// Output beyond this waits in a temporary file until its task has ended, in bytes.
const IN_MEMORY: usize = 1024 * 1024;

/// How much is kept in memory where there is no temporary file, or no room in it, in bytes. The command
/// waits before it writes more.
const WITHOUT_FILE: usize = 16 * 1024 * 1024;

/// How much of the end of stderr is kept for a dead letter, in bytes.
const TAIL: usize = 2 * 1024;

/// How much of stdout a result may hold, in bytes: RabbitMQ 4 takes messages of up to 16 MiB.
const RESULT_MAX: usize = 15 * 1024 * 1024;

/// One of the worker's own streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum To {
    Stdout,
    Stderr,
}

impl To {
    /// Where the stdout of commands goes: events as JSON have the worker's own for themselves.
    pub fn of(report: &Report) -> Self {
        if report.is_json() {
            Self::Stderr
        } else {
            Self::Stdout
        }
    }

    /// Writes what is in `file`, and then `bytes`.
    fn write(self, file: Option<File>, bytes: &[u8]) -> io::Result<()> {
        let copy = |to: &mut dyn Write| {
            if let Some(mut file) = file {
                file.rewind()?;
                io::copy(&mut file, to)?;
            }
            to.write_all(bytes)?;
            to.flush()
        };
        match self {
            Self::Stdout => copy(&mut io::stdout().lock()),
            // Nobody is left to tell if stderr is gone.
            Self::Stderr => copy(&mut io::stderr().lock()).or(Ok(())),
        }
    }
}

/// What a run came to.
#[derive(Debug)]
pub struct RunOutput {
    pub outcome: Outcome,
    /// What was kept until the end, to be passed on.
    pub output: CommandOutput,
    /// It succeeded without having looked at the task.
    pub has_ignored_task: bool,
}

impl From<ExitStatus> for RunOutput {
    fn from(status: ExitStatus) -> Self {
        Self {
            outcome: Outcome::from(status),
            output: CommandOutput::default(),
            has_ignored_task: false,
        }
    }
}

/// What becomes of the output of commands.
#[derive(Clone, Debug)]
pub struct OutputPlan {
    /// Where their stdout goes.
    stdout: To,
    /// They write there themselves, unless a result is wanted.
    pub(super) inherits: bool,
    /// What comes is kept until the end: of stdout, and of stderr. Several slots must not mix.
    is_kept: [bool; 2],
    /// Which tasks' results are sent.
    replies: ReplyPolicy,
    /// They write where lines of ours stand, and not through us.
    pub(super) is_shared: bool,
}

impl OutputPlan {
    /// With `slots` slots. A single command has a terminal for itself, unless it `answers` with lines. Elsewhere its
    /// last line must be known to have an end, if lines of ours follow.
    pub fn new(slots: usize, answers: bool, replies: ReplyPolicy, report: &Report) -> Self {
        let tells_lines = !report.is_quiet() && !report.is_json();
        let is_terminal = report.is_terminal();
        let is_alone = slots == 1 && !answers;
        Self {
            stdout: To::of(report),
            inherits: is_alone && (is_terminal || !tells_lines),
            is_kept: [!is_alone, slots > 1],
            replies,
            is_shared: is_alone && is_terminal && tells_lines,
        }
    }

    /// Whether output is passed on as it comes, so that the line that its task begins must have been told.
    pub(super) fn streams(&self) -> bool {
        !self.inherits && !self.is_kept[0]
    }
}

/// What a command wrote, where it was kept until its end.
#[derive(Debug, Default)]
pub struct CommandOutput {
    stdout: Kept,
    stderr: Kept,
    /// How many bytes there were, kept or not.
    pub(super) size: usize,
    /// The last line of stdout has no end.
    pub is_line_open: bool,
    /// Why some of stdout could not be passed on.
    failure: Option<io::Error>,
}

impl CommandOutput {
    /// Whether anything is still to be passed on.
    pub fn is_empty(&self) -> bool {
        self.stdout.is_empty() && self.stderr.is_empty() && self.failure.is_none()
    }

    /// Whether it takes an open file.
    pub(super) fn is_in_file(&self) -> bool {
        self.stdout.file.is_some() || self.stderr.file.is_some()
    }

    /// Passes on what was kept.
    ///
    /// # Errors
    /// Why stdout, or what was to be passed on before, could not be written.
    pub fn write(self, to: To) -> io::Result<()> {
        self.failure.map_or(Ok(()), Err)?;
        to.write(self.stdout.file, &self.stdout.memory)?;
        To::Stderr.write(self.stderr.file, &self.stderr.memory)
    }
}

/// What is kept until the command's end: in a file if it is much, and behind that in memory.
#[derive(Debug, Default)]
struct Kept {
    file: Option<File>,
    memory: Vec<u8>,
}

impl Kept {
    fn is_empty(&self) -> bool {
        self.file.is_none() && self.memory.is_empty()
    }

    fn push(&mut self, bytes: &[u8]) {
        self.memory.extend_from_slice(bytes);
        if self.memory.len() > IN_MEMORY {
            // What cannot be written stays where it is.
            let _ = self.spill();
        }
    }

    /// Moves to the file what is in memory.
    fn spill(&mut self) -> io::Result<()> {
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(tempfile::tempfile()?),
        };
        while !self.memory.is_empty() {
            match file.write(&self.memory)? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                count => drop(self.memory.drain(..count)),
            }
        }
        Ok(())
    }
}

/// Takes in the output of a running command.
pub(super) struct Streams<'a> {
    plan: &'a OutputPlan,
    wants_result: bool,
    pub is_kept: [bool; 2],
    ran: RunOutput,
    /// The beginning of stderr is missing.
    is_cut: bool,
}

impl<'a> Streams<'a> {
    pub(super) fn new(plan: &'a OutputPlan, job: &Job) -> Self {
        let reply_to = job.task.properties.reply_to();
        let reply = reply_to.and_then(|to| plan.replies.destination(to));
        Self {
            plan,
            wants_result: reply.is_some(),
            is_kept: plan.is_kept,
            ran: ExitStatus::Exit(0).into(),
            is_cut: false,
        }
    }

    /// Which of the worker's own streams the command has as its stdout, if it does.
    pub(super) fn own(&self) -> Option<To> {
        (self.plan.inherits && !self.wants_result).then_some(self.plan.stdout)
    }

    pub(super) fn stdout(&mut self, bytes: &[u8]) {
        let (outcome, output) = (&mut self.ran.outcome, &mut self.ran.output);
        output.size = output.size.saturating_add(bytes.len());
        output.is_line_open = bytes.last().is_some_and(|byte| *byte != b'\n');
        if self.wants_result {
            let room = RESULT_MAX - outcome.result.len();
            let kept = &bytes[..bytes.len().min(room)];
            outcome.result.extend_from_slice(kept);
            outcome.is_truncated |= kept.len() < bytes.len();
        }
        if self.is_kept[0] {
            output.stdout.push(bytes);
        } else if let Err(error) = self.plan.stdout.write(None, bytes) {
            output.failure.get_or_insert(error);
        }
    }

    pub(super) fn stderr(&mut self, bytes: &[u8]) {
        self.ran.output.size = self.ran.output.size.saturating_add(bytes.len());
        self.is_cut |= push_to_tail(&mut self.ran.outcome.stderr, bytes);
        if self.is_kept[1] {
            self.ran.output.stderr.push(bytes);
        } else {
            let _ = To::Stderr.write(None, bytes);
        }
    }

    /// Why no more can be kept for now, if so.
    pub(super) fn lacks_room(&mut self) -> Option<String> {
        let CommandOutput { stdout, stderr, .. } = &mut self.ran.output;
        let full = [stdout, stderr].into_iter();
        let mut full = full.filter(|kept| kept.memory.len() >= WITHOUT_FILE);
        let error = full.find_map(|kept| kept.spill().err())?;
        let folder = std::env::temp_dir().display().to_string();
        let text = format!("the output of a command cannot be kept in {folder}: {error}");
        Some(text + "; the command waits until it can")
    }

    /// Whether nobody reads stdout any more. The command is to notice as if it had written there itself.
    pub(super) fn has_lost_reader(&self) -> bool {
        let failure = self.ran.output.failure.as_ref();
        failure.is_some_and(|error| error.kind() == io::ErrorKind::BrokenPipe)
    }

    /// The command has ended like this.
    pub(super) fn end(mut self, status: ExitStatus) -> RunOutput {
        let outcome = &mut self.ran.outcome;
        outcome.status = status;
        if self.is_cut {
            outcome.stderr.splice(..0, *b"[beginning cut] ");
        }
        self.ran
    }
}

/// Keeps the last bytes of all that comes. Whether others are left out.
fn push_to_tail(tail: &mut Vec<u8>, bytes: &[u8]) -> bool {
    let excess = (tail.len() + bytes.len()).saturating_sub(TAIL);
    tail.drain(..excess.min(tail.len()));
    tail.extend_from_slice(&bytes[bytes.len().saturating_sub(TAIL)..]);
    excess > 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tail_keeps_the_last_bytes() {
        let mut tail = b"begin".to_vec();
        assert!(push_to_tail(&mut tail, &[b'x'; TAIL - 1]));
        assert_eq!(tail, format!("n{}", "x".repeat(TAIL - 1)).as_bytes());
        assert!(push_to_tail(&mut tail, &[b'y'; 3 * TAIL]));
        assert_eq!(tail, "y".repeat(TAIL).as_bytes());
        assert!(!push_to_tail(&mut Vec::new(), &tail));
    }
}
