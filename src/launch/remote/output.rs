//! Merges the output of several workers, so that it looks like one worker's.
//!
//! Only whole lines are printed. Workers run with `--color always`, which marks their own messages:
//! those get the host's name, and the output of commands passes unchanged.

use super::protocol::MAX_PAYLOAD;
use super::totals::Totals;
use crate::base::Fault;
use crate::output::Report;
use anstyle::{AnsiColor, Style};
use memchr::{memmem, memrchr};
use std::fs::File;
use std::io::{self, Seek as _, Write};

const WAITING_LINE: &[u8] = b" [*] Waiting for messages. To exit press CTRL+C\n";

/// How many bytes of one stream wait in memory. The start of a longer line moves to a temporary file.
const MEMORY_LIMIT: usize = 4 * 1024 * 1024;

/// A stream of one worker, up to the bytes that cannot be printed yet.
#[derive(Default)]
struct Pending {
    spilled: Option<File>,
    bytes: Vec<u8>,
}

impl Pending {
    /// Appends `chunk`, and takes the whole lines.
    fn push(&mut self, chunk: &[u8]) -> Self {
        self.bytes.extend_from_slice(chunk);
        // A full pipe means that the worker is still printing, probably the output of the same task.
        let is_large = self.bytes.len() >= MEMORY_LIMIT;
        if chunk.len() >= MAX_PAYLOAD / 2 && !is_large {
            return Self::default();
        }
        let end = match memrchr(b'\n', &self.bytes) {
            Some(newline) => newline + 1,
            // Without a temporary file, a torn line is better than a lost one.
            None if is_large && self.spill().is_err() => self.bytes.len(),
            None => return Self::default(),
        };
        let bytes = self.bytes.split_off(end);
        std::mem::replace(
            self,
            Self {
                spilled: None,
                bytes,
            },
        )
    }

    fn spill(&mut self) -> io::Result<()> {
        let file = match &mut self.spilled {
            Some(file) => file,
            none => none.insert(tempfile::tempfile()?),
        };
        while !self.bytes.is_empty() {
            let count = file.write(&self.bytes)?;
            self.bytes.drain(..count);
        }
        Ok(())
    }
}

/// What one worker has sent.
#[derive(Default)]
pub(super) struct Transcript {
    stdout: Pending,
    stderr: Pending,
    /// The worker has printed that it waits for tasks.
    pub has_waited: bool,
    summary: Option<String>,
    error: Option<String>,
}

/// The launcher's stdout or stderr.
#[derive(Default)]
struct Sink {
    /// A worker has exited after a line without a newline.
    is_line_open: bool,
}

impl Sink {
    fn write(&mut self, mut to: impl Write, spilled: Option<File>, bytes: &[u8]) -> io::Result<()> {
        if spilled.is_none() && bytes.is_empty() {
            return Ok(());
        }
        self.close_line(&mut to)?;
        if let Some(mut file) = spilled {
            file.rewind()?;
            io::copy(&mut file, &mut to)?;
        }
        self.is_line_open = !bytes.ends_with(b"\n");
        to.write_all(bytes)?;
        to.flush()
    }

    fn close_line(&mut self, mut to: impl Write) -> io::Result<()> {
        if std::mem::take(&mut self.is_line_open) {
            to.write_all(b"\n")?;
        }
        Ok(())
    }
}

pub(super) struct Output<'a> {
    report: &'a mut Report,
    stdout: Sink,
    stderr: Sink,
    has_waited: bool,
    totals: Totals,
}

impl<'a> Output<'a> {
    pub fn new(report: &'a mut Report) -> Self {
        Self {
            report,
            stdout: Sink::default(),
            stderr: Sink::default(),
            has_waited: false,
            totals: Totals::default(),
        }
    }

    /// The report, for a message of the launcher.
    pub fn report(&mut self) -> &Report {
        let _ = self.stderr.close_line(io::stderr());
        self.report
    }

    /// Why stdout cannot be written. As in a worker, a closed terminal does not count.
    pub fn failure(&self) -> Option<&Fault> {
        self.report.failure().filter(|_| !self.report.is_terminal())
    }

    pub fn stdout(&mut self, from: &mut Transcript, chunk: &[u8]) {
        let lines = from.stdout.push(chunk);
        self.print_stdout(from, lines);
    }

    pub fn stderr(&mut self, host: &str, from: &mut Transcript, chunk: &[u8]) {
        let lines = from.stderr.push(chunk);
        self.print_stderr(host, from, lines);
    }

    /// Prints the whole lines that were held back for the rest of their task's output.
    pub fn flush(&mut self, host: &str, from: &mut Transcript) {
        self.stdout(from, &[]);
        self.stderr(host, from, &[]);
    }

    /// Prints the rest of a worker that has exited, and returns its error message.
    pub fn finish(&mut self, host: &str, mut from: Transcript) -> Option<String> {
        let (stdout, stderr) = (
            std::mem::take(&mut from.stdout),
            std::mem::take(&mut from.stderr),
        );
        self.print_stdout(&mut from, stdout);
        self.print_stderr(host, &mut from, stderr);
        if let Some(summary) = &from.summary {
            self.totals.add(summary);
        }
        from.error
    }

    /// Prints the whole lines of a worker that is lost. Its totals are unknown.
    pub fn abandon(&mut self, host: &str, mut from: Transcript) {
        self.flush(host, &mut from);
        self.totals.is_partial |= from.has_waited;
    }

    pub fn print_totals(&mut self) {
        if let Some(line) = self.totals.line() {
            self.report().line_on_stderr(&line);
        }
    }

    fn print_stdout(&mut self, from: &mut Transcript, lines: Pending) {
        let (highlight, wanted) = (bold(AnsiColor::Red), self.report.highlight_style());
        let marker = format!("{highlight} [!] ");
        let mut text = Vec::with_capacity(lines.bytes.len());
        for line in lines.bytes.split_inclusive(|byte| *byte == b'\n') {
            if line == WAITING_LINE && !std::mem::replace(&mut from.has_waited, true) {
                if !std::mem::replace(&mut self.has_waited, true) {
                    text.extend_from_slice(line);
                }
            } else if line.starts_with(marker.as_bytes()) && wanted.is_plain() {
                text.extend(console::strip_ansi_codes(&String::from_utf8_lossy(line)).bytes());
            } else {
                text.extend_from_slice(line);
            }
        }
        if let Err(error) = self.stdout.write(io::stdout().lock(), lines.spilled, &text) {
            self.report.output_failed(&error);
        }
    }

    fn print_stderr(&mut self, host: &str, from: &mut Transcript, mut lines: Pending) {
        let labels = [
            ("note", AnsiColor::Cyan),
            ("warning", AnsiColor::Yellow),
            ("error", AnsiColor::Red),
        ];
        let markers =
            labels.map(|(label, color)| (label, format!("{0}{label}:{0:#} ", bold(color))));
        let mut text = Vec::new();
        for line in lines.bytes.split_inclusive(|byte| *byte == b'\n') {
            // A message may follow a command's line that has no newline.
            let message = markers.iter().find_map(|(label, marker)| {
                let (before, rest) = line.split_at(memmem::find(line, marker.as_bytes())?);
                Some((
                    before,
                    *label,
                    String::from_utf8_lossy(&rest[marker.len()..]),
                ))
            });
            if let Some((before, label, message)) = message {
                text.extend_from_slice(before);
                let _ = self.stderr.write(io::stderr(), lines.spilled.take(), &text);
                text.clear();
                match (label, message.trim_end()) {
                    ("note", message) => self.report().note(&format!("{host}: {message}")),
                    ("warning", message) => {
                        self.report().warn_always(&format!("{host}: {message}"));
                    }
                    (_, message) => from.error = Some(message.to_owned()),
                }
            } else if let Some(start) = Totals::find(line).filter(|_| self.prints_totals()) {
                // Only the last such line is the worker's own.
                let summary = String::from_utf8_lossy(&line[start..]).into_owned();
                text.extend(from.summary.replace(summary).unwrap_or_default().bytes());
                if start > 0 {
                    text.extend([&line[..start], b"\n"].concat());
                }
            } else {
                text.extend_from_slice(line);
            }
        }
        // A failure of stderr cannot be reported anywhere.
        let _ = self.stderr.write(io::stderr(), lines.spilled, &text);
    }

    fn prints_totals(&self) -> bool {
        !self.report.is_quiet() && !self.report.is_json()
    }
}

fn bold(color: AnsiColor) -> Style {
    Style::new().bold().fg_color(Some(color.into()))
}
