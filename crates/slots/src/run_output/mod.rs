//! What a slot hands to the event loop when a task has run.

mod stream;

use crate::process::stopped::StoppedProcesses;
use crate::sink::Output;
use crate::{DeliveredTask, ExitStatus, Outcome};
use crossbeam_channel::Sender;
use std::io;
pub use stream::OutputStream;
use wq_base::output::SpillBuffer;
use wq_files::transfer::Complaints;

/// Everything that one run of a task produced.
#[derive(Debug)]
pub struct RunOutput {
    pub outcome: Outcome,
    /// The output that the worker has yet to print.
    pub output: CommandOutput,
    /// Whether the command succeeded without reading its task from stdin.
    pub has_ignored_task: bool,
    /// The error with which the run must halt, because the user has not said what happens to extra files.
    pub extra_files_error: Option<String>,
    /// What stderr has said about missing files, if the command has run among copies of the user's files.
    pub(super) complaints: Option<Complaints>,
    /// Whether the process group of such a command has outlived it.
    pub(super) has_left_processes: bool,
    /// The processes that were still writing the file of `--output`.
    pub(super) stopped: Option<StoppedProcesses>,
}

impl From<ExitStatus> for RunOutput {
    fn from(status: ExitStatus) -> Self {
        Self {
            outcome: Outcome::from(status),
            output: CommandOutput::default(),
            has_ignored_task: false,
            extra_files_error: None,
            complaints: None,
            has_left_processes: false,
            stopped: None,
        }
    }
}

/// Complete output lines of a task that is still running.
pub struct Lines {
    pub job: DeliveredTask,
    /// The lines, which are either all from stdout or all from stderr.
    pub text: Output,
    /// Dropping this sender tells the slot that sent these lines that they have been handled. The slot blocks until
    /// then.
    pub(super) _pending: Sender<()>,
}

/// Output that was buffered until the end of its task.
#[derive(Debug, Default)]
pub struct CommandOutput {
    pub(super) stdout: SpillBuffer,
    pub(super) stderr: SpillBuffer,
    pub(super) size: usize,
    /// Whether the last line of the command's stdout lacks a newline.
    pub is_line_open: bool,
    /// Whether the command has written to stdout, or could do so without the worker seeing it.
    pub may_have_stdout: bool,
    /// The first error that occurred while the command's stdout was being passed on to the worker's output.
    pub(super) failure: Option<io::Error>,
}

impl CommandOutput {
    /// Whether [`Self::write`] has nothing to print or report.
    pub fn is_empty(&self) -> bool {
        self.stdout.is_empty() && self.stderr.is_empty() && self.failure.is_none()
    }

    /// Returns how many bytes the command wrote, including those that were not buffered.
    pub fn size(&self) -> usize {
        self.size
    }

    /// Whether the output occupies a temporary file.
    pub(crate) fn holds_file(&self) -> bool {
        self.stdout.holds_file() || self.stderr.holds_file()
    }

    /// Drops the stderr that has not been printed yet.
    pub(crate) fn discard_stderr(&mut self) {
        self.stderr = SpillBuffer::default();
    }

    /// Removes and returns the buffered stdout and stderr, so that they can be printed later.
    pub fn take(&mut self) -> Output {
        Output {
            stdout: std::mem::take(&mut self.stdout),
            stderr: std::mem::take(&mut self.stderr),
        }
    }

    /// Prints the buffered stdout to `to`, and the buffered stderr to stderr. Fails without printing if passing on
    /// earlier output of the command has failed.
    pub fn write(self, to: OutputStream) -> io::Result<()> {
        if let Some(error) = self.failure {
            return Err(error);
        }

        to.write_buffer(&self.stdout)?;
        OutputStream::Stderr.write_buffer(&self.stderr)
    }
}
