//! Prints events to stdout as text or JSON, and diagnostics to stderr.

use super::color::{Color, style_of};
use super::marked::{MARK_VARIABLE, Tag};
use super::progress::{JobBar, fresh_line};
use super::{is_stdout_piped, stdout_fault, to_line, wrap};
use crate::stdio;
use crate::{Fault, Kind, escape, redact};
use anstyle::{AnsiColor, Style};
use console::Term;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde_json::{Value, json};
use std::io::{self, IsTerminal as _, Write as _};
use std::time::SystemTime;

/// The output format of events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// Human-readable lines
    Text,
    /// One JSON object per line, on stdout
    Json,
}

/// The fields of a JSON event, as a JSON object that keeps their order.
pub type Fields = Value;

/// How much is printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verbosity {
    /// Errors and important warnings.
    Quiet,
    /// Results, notes and warnings.
    Normal,
    /// Progress details as well.
    Verbose,
}

/// Prints events and diagnostics. Events are buffered until [`Report::flush`], so a batch of short
/// tasks costs one write.
pub struct Report {
    format: LogFormat,
    verbosity: Verbosity,
    color: Color,
    /// Whether another process may have left an unterminated line on stdout.
    is_line_open: bool,
    /// Whether stdout is a terminal. The answer is cached because it is needed for every task.
    is_terminal: bool,
    is_piped: bool,
    host: String,
    worker_id: String,
    /// The `(secret, replacement)` pairs to redact in diagnostics.
    secrets: Vec<(String, String)>,
    /// The random string that precedes each message, so that `worker -S` can tell this worker's messages from its
    /// commands' output. It is set only if `worker -S` has started this worker.
    mark: Option<String>,
    pending: Vec<u8>,
    failure: Option<Fault>,
    bar: JobBar,
}

impl Report {
    /// Creates a report with the given output options.
    pub fn new(
        format: LogFormat,
        verbosity: Verbosity,
        color: Color,
        secrets: Vec<(String, String)>,
    ) -> Self {
        let host = escape(rustix::system::uname().nodename().to_bytes());
        Self {
            format,
            verbosity,
            color,
            is_line_open: false,
            is_terminal: io::stdout().is_terminal(),
            is_piped: is_stdout_piped(),
            worker_id: format!("{host}:{}", std::process::id()),
            host,
            secrets,
            mark: std::env::var(MARK_VARIABLE).ok(),
            pending: Vec::new(),
            failure: None,
            bar: JobBar::default(),
        }
    }

    /// Creates a `Report` for use on another thread. The new report always prints text rather than JSON, and its
    /// verbosity is the lower of `verbosity` and this report's.
    pub fn for_thread(&self, verbosity: Verbosity) -> Self {
        let verbosity = self.verbosity.min(verbosity);
        Self {
            bar: self.bar.clone(),
            ..Self::new(LogFormat::Text, verbosity, self.color, self.secrets.clone())
        }
    }

    /// Returns the progress display of the whole job. This report prints all of its output above that display.
    pub fn bar(&self) -> &JobBar {
        &self.bar
    }

    /// Calls `write` with the locked stdout, and hides the progress display if it could garble that output.
    pub fn on_stdout<T>(&self, write: impl FnOnce(&mut stdio::Stdout) -> T) -> T {
        let write = || write(&mut stdio::stdout());
        if self.is_piped {
            self.bar.rule_out();
        }
        if self.is_terminal {
            self.bar.suspend(write)
        } else {
            write()
        }
    }

    /// Returns the name of this machine.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// Returns `host:pid` of this process, as it appears in JSON events.
    pub fn worker_id(&self) -> &str {
        &self.worker_id
    }

    /// Buffers an event, using `line` for the text format or `fields` for JSON.
    pub fn event(
        &mut self,
        name: &str,
        line: impl FnOnce() -> Option<String>,
        fields: impl FnOnce() -> Fields,
    ) {
        if self.is_json() {
            let time = humantime::format_rfc3339_millis(SystemTime::now()).to_string();
            let mut event = json!({ "time": time, "event": name, "worker": self.worker_id });
            if let (Value::Object(event), Value::Object(fields)) = (&mut event, fields()) {
                event.extend(fields);
            }
            let line = to_line(&event);
            self.pending.extend_from_slice(line.as_bytes());
        } else if !self.is_quiet()
            && let Some(line) = line()
        {
            self.pending.extend_from_slice(line.as_bytes());
            self.pending.push(b'\n');
        }
    }

    /// Buffers an event that appears only in the JSON format.
    pub fn json_event(&mut self, name: &str, fields: impl FnOnce() -> Fields) {
        self.event(name, || None, fields);
    }

    /// Records that another process, such as a task's command, has written to stdout. `is_line_open` says that its
    /// output lacked a final newline, so the next event must first start a new line. On a terminal, that is always
    /// assumed.
    pub fn record_foreign_output(&mut self, is_line_open: bool) {
        self.is_line_open = is_line_open || self.is_terminal;
    }

    /// Whether stdout is a terminal.
    pub fn is_terminal(&self) -> bool {
        self.is_terminal
    }

    /// Returns the highlight style for stdout, which is plain if colours are off.
    pub fn highlight_style(&self) -> Style {
        style_of(self.color, AnsiColor::Red, self.is_terminal)
    }

    /// Writes the buffered events. An error is stored for [`Report::failure`].
    pub fn flush(&mut self) {
        if self.pending.is_empty() {
            return;
        }

        if std::mem::take(&mut self.is_line_open) {
            let line_end = if self.is_terminal {
                fresh_line(&Term::stdout())
            } else {
                vec![b'\n']
            };
            self.pending.splice(..0, line_end);
        }

        let written = self.on_stdout(|stdout| {
            stdout.write_all(&self.pending)?;
            stdout.flush()
        });
        self.pending.clear();

        if let Err(error) = written {
            self.output_failed(&error);
        }
    }

    /// Whether the format is JSON, in which case nothing else may be written to stdout.
    pub fn is_json(&self) -> bool {
        self.format == LogFormat::Json
    }

    /// Prints an unlabelled line to stderr, unless quiet.
    pub fn line_on_stderr(&self, line: &str) {
        if self.verbosity > Verbosity::Quiet {
            self.write_to_stderr(escape(line.as_bytes()));
        }
    }

    /// Prints the `lines` of a summary like [`Self::line_on_stderr`], and breaks them between words on a terminal. An
    /// indent of exactly two spaces marks a command line, which stays whole so that it can be copied.
    pub fn summary(&self, lines: &[String]) {
        if self.is_quiet() {
            return;
        }

        for line in lines {
            let line = escape(line.as_bytes());
            let is_command = line.starts_with("  ") && !line.starts_with("   ");
            self.write_to_stderr(if is_command {
                line
            } else {
                fit_to_terminal(line)
            });
        }
    }

    /// Returns `line` unchanged, unless `worker -S` has started this worker. In that case, prefixes the line with `tag`
    /// and the random string by which `worker -S` recognizes this worker's messages.
    pub fn tagged(&self, tag: Tag, line: &str) -> String {
        match &self.mark {
            Some(mark) => format!("{mark}{} {line}", tag.as_ref()),
            None => line.to_owned(),
        }
    }

    /// Sends a message that users do not see to the `worker -S` process that started this worker. Does nothing if the
    /// worker was not started that way.
    pub fn tell_launcher(&self, tag: Tag, text: &str) {
        if self.mark.is_some() {
            self.write_to_stderr(self.tagged(tag, text));
        }
    }

    /// Calls `write`, and prevents `worker -S` from printing lines of other hosts in the middle of that output.
    pub fn keep_together<T>(&self, write: impl FnOnce() -> T) -> T {
        if self.mark.is_none() {
            return self.bar.suspend(write);
        }

        let announce = |tag| {
            // An error is ignored here, because `write` reports a failure of stdout itself.
            let _ = writeln!(stdio::stdout(), "{}", self.tagged(tag, ""));
            self.tell_launcher(tag, "");
        };

        announce(Tag::Begin);
        let result = write();
        announce(Tag::End);
        result
    }

    /// Whether `--quiet` hides status lines, progress, notes and minor warnings.
    pub fn is_quiet(&self) -> bool {
        self.verbosity == Verbosity::Quiet
    }

    pub fn is_verbose(&self) -> bool {
        self.verbosity == Verbosity::Verbose
    }

    /// Records a failure if stdout is a pipe whose reader has gone.
    pub fn check_stdout(&mut self) {
        let stdout = io::stdout();
        // No events need to be requested, because `poll` always reports `POLLERR`, which means that the pipe's reader
        // has gone.
        let mut fds = [PollFd::new(&stdout, PollFlags::empty())];
        let no_wait = Timespec::default();
        if poll(&mut fds, Some(&no_wait)) == Ok(1) && fds[0].revents().contains(PollFlags::ERR) {
            self.output_failed(&io::ErrorKind::BrokenPipe.into());
        }
    }

    /// Records an error from writing to stdout.
    pub fn output_failed(&mut self, error: &io::Error) {
        self.failure.get_or_insert(stdout_fault(error));
    }

    /// Whether any events are buffered.
    pub fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Returns the first error from writing to stdout, if any.
    pub fn failure(&self) -> Option<&Fault> {
        self.failure.as_ref()
    }

    /// Returns the error from writing to stdout, which means that the output of tasks is being lost. Returns `None` if
    /// there was no error, or if stdout is a terminal: no program relies on a terminal's output, and a closed terminal
    /// is handled through SIGHUP instead.
    pub fn output_loss(&self) -> Option<&Fault> {
        self.failure().filter(|_| !self.is_terminal)
    }

    /// Fails with the first error from writing to stdout, if there was one.
    pub fn result(&self) -> Result<(), Fault> {
        self.failure.clone().map_or(Ok(()), Err)
    }

    /// Prints a note, unless quiet.
    pub fn note(&self, text: &str) {
        self.message(Verbosity::Normal, Tag::Note, AnsiColor::Cyan, text);
    }

    /// Prints a warning, unless quiet.
    pub fn warn(&self, text: &str) {
        self.message(Verbosity::Normal, Tag::Warning, AnsiColor::Yellow, text);
    }

    /// Prints a warning, even with `--quiet`.
    pub fn warn_always(&self, text: &str) {
        self.message(Verbosity::Quiet, Tag::Warning, AnsiColor::Yellow, text);
    }

    /// Prints a note, only with `--verbose`.
    pub fn detail(&self, text: &str) {
        self.message(Verbosity::Verbose, Tag::Note, AnsiColor::Cyan, text);
    }

    /// Prints the error that ends the command. Prints nothing if the error is only that the reader of stdout has closed
    /// it.
    pub fn error(&self, error: &anyhow::Error) {
        let fault = error.downcast_ref::<Fault>();
        if fault.is_some_and(|fault| fault.kind == Kind::StdoutClosed) {
            return;
        }

        let text = format!("{error:#}");
        self.message(Verbosity::Quiet, Tag::Error, AnsiColor::Red, &text);
        for command in fault.map_or(&[][..], Fault::commands) {
            self.write_to_stderr(format!("  {}", escape(command.as_bytes())));
        }
    }

    /// Prints a labelled diagnostic if the verbosity is at least `min_verbosity`.
    fn message(&self, min_verbosity: Verbosity, tag: Tag, color: AnsiColor, text: &str) {
        if self.verbosity < min_verbosity {
            return;
        }

        let style = style_of(self.color, color, io::stderr().is_terminal());
        // Redact passwords, and escape control characters in the whole text. Callers already escape the untrusted text
        // that they quote, but this also covers file names and anything that they missed. Escaping twice does no harm.
        let text = escape(redact(text.to_owned(), &self.secrets).as_bytes());

        let line = match self.mark {
            Some(_) => self.tagged(tag, &text),
            None => fit_to_terminal(format!("{style}{}:{style:#} {text}", tag.as_ref())),
        };
        self.write_to_stderr(line);
    }

    /// Writes `line` to stderr in a single call, so that no other process's output lands inside the line.
    fn write_to_stderr(&self, line: String) {
        // A failure to write to stderr cannot be reported.
        let _ = self.bar.write_to_stderr(&(line + "\n"));
    }
}

/// Breaks `line` between words if stderr is a terminal. In a file, each message stays one line.
pub fn fit_to_terminal(line: String) -> String {
    match Term::stderr().size_checked() {
        Some((_, columns)) => wrap::between_words(&line, columns.into(), 0),
        None => line,
    }
}
