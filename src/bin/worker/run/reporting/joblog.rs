//! `--joblog`: a line for each outcome, in GNU parallel's format.

use crate::consume::CommandArgs;
use std::fs::OpenOptions;
use std::io;
use std::path::{self, Path, PathBuf};
use wq_base::output::Report;
use wq_base::{Fault, Kind, escape, without_password};
use wq_job::record::Record;
use wq_job::record::word::Word;
use wq_queue::task::TaskBody;
use wq_sender::joblog;
use wq_sender::joblog::{LogMode, Row};
use wq_slots::sink::Attempt;
use wq_template::{CommandDisplay, Input};

pub struct JobLog {
    file: joblog::JobLog,
    command: CommandDisplay,
}

/// Returns the absolute form of `path` for the job's record. Fails if the log cannot be written, and never changes its
/// content.
pub fn checked(path: &Path) -> Result<Word, Fault> {
    let check = || -> io::Result<PathBuf> {
        // A named pipe is not opened here, because its reader would take the close as the end of the file.
        if !path.exists() || path.is_file() || path.is_dir() {
            OpenOptions::new().append(true).create(true).open(path)?;
        }
        path::absolute(path)
    };

    let absolute = check().map_err(|error| {
        let text = format!("cannot write the log {}: {error}", path.display());
        Fault::new(Kind::InputOutput, text)
    })?;
    Ok(absolute.into_os_string().into())
}

/// Returns the `--joblog` path for this run: the `given` path, or else the path in the job's `record`. If the recorded
/// path cannot be written, this only warns, because the user did not ask for that log this time.
pub fn for_session(
    given: Option<&Path>,
    record: &Record,
    report: &Report,
) -> Result<Option<Word>, Fault> {
    if let Some(path) = given {
        return checked(path).map(Some);
    }

    let own = record.joblog().map(|path| checked(&path)).transpose();
    Ok(own.unwrap_or_else(|fault| {
        report.warn(&format!(
            "{fault}; continuing without the --joblog that the job had before"
        ));
        None
    }))
}

impl JobLog {
    /// Opens the log of the job, if it has one.
    pub fn open(
        record: &Record,
        command: &CommandArgs,
        mode: LogMode,
        report: &Report,
    ) -> Result<Option<Self>, Fault> {
        let Some(path) = record.joblog() else {
            return Ok(None);
        };
        Ok(Some(Self {
            file: joblog::JobLog::open(&path, mode, report)?,
            command: command.display()?,
        }))
    }

    pub fn file(&self) -> &joblog::JobLog {
        &self.file
    }

    /// Returns the line of the task at `position`, which has printed `received` bytes.
    pub fn line(&self, position: u64, attempt: &Attempt, received: u64) -> String {
        let body = TaskBody {
            bytes: attempt.body.clone(),
            size: attempt.body_size,
        };
        let command = self.command_line(position, attempt, &body);

        joblog::format_row(&Row {
            number: position,
            host: Some(&attempt.host),
            started: attempt.started,
            elapsed: attempt.elapsed,
            sent: body.size,
            received,
            exit_status: (attempt.exit_code, attempt.signal),
            command: &command.unwrap_or_else(|| joblog::command(&body)),
        })
    }

    /// Returns the task's command line for the `--joblog` file, or `None` if the line would not show the whole input.
    /// The text follows GNU parallel's format, because `parallel --retry-failed` executes it: backslashes and tabs are
    /// not escaped, and each newline becomes a NUL.
    fn command_line(&self, position: u64, attempt: &Attempt, body: &TaskBody) -> Option<String> {
        if !body.is_whole() || !self.command.contains_body() {
            return None;
        }

        let line = self.command.line(Input {
            body: &body.bytes,
            number: Some(position),
            slot: attempt.slot,
        });
        // Hide passwords. That is possible only if the line is valid UTF-8.
        let line = match String::from_utf8(line.ok()?) {
            Ok(text) => {
                let words: Vec<_> = text.split(' ').map(without_password).collect();
                words.join(" ").into_bytes()
            }
            Err(error) => error.into_bytes(),
        };

        // Escape the text between the tabs and newlines.
        let pieces = line.split_inclusive(|byte| b"\t\n".contains(byte));
        let pieces = pieces.map(|piece| match piece {
            [text @ .., b'\t'] => escape(text) + "\t",
            [text @ .., b'\n'] => escape(text) + "\0",
            text => escape(text),
        });
        Some(pieces.collect())
    }
}
