//! Merges the output of several workers, so that it looks like one worker's.
//!
//! Only whole lines are printed. The workers mark their own messages, which are printed with the host's name. The
//! output of commands passes unchanged.

use crate::supervisor::{Change, Reason};
use crate::uplink::Message;
use memchr::memrchr;
use serde_json::json;
use std::io::{self, Write};
use std::mem;
use wq_base::job_control::waiting_line;
use wq_base::output::marked::{Piece, Splitter, Tag};
use wq_base::output::{Report, SpillBuffer, Totals};
use wq_base::terms::{TASK, TERMINATES};
use wq_base::{Fault, stdio};
use wq_slots::sink;

/// The maximum number of bytes of a worker's stdout or stderr that are buffered in memory while waiting for the end of
/// a line. If a line is longer, its start is moved to a temporary file.
const MEMORY_LIMIT: usize = 4 * 1024 * 1024;

/// The bytes of one worker's stream that cannot be printed yet.
#[derive(Default)]
struct Pending {
    /// The start of a line that is too long to keep in memory. `bytes` continues it.
    start: SpillBuffer,
    bytes: Vec<u8>,
    /// Whether the worker is in the middle of sending one task's output. If so, even complete lines are not printed
    /// yet, so that the task's output is printed in one piece.
    is_held: bool,
}

impl Pending {
    /// Appends `chunk`, and removes and returns the complete lines that may be printed now.
    fn push(&mut self, chunk: &[u8]) -> Self {
        self.bytes.extend_from_slice(chunk);

        // The output of one task is held back to be printed in one piece, as long as it fits into memory.
        let is_large = self.bytes.len() >= MEMORY_LIMIT;
        if self.is_held && !is_large {
            return Self::default();
        }

        match memrchr(b'\n', &self.bytes) {
            Some(last_newline) => self.take_front(last_newline + 1),
            None if is_large => self.spill(),
            None => Self::default(),
        }
    }

    /// Moves the incomplete line from memory to the temporary file, and returns nothing to print. If the file cannot be
    /// written, returns the incomplete line for printing: splitting it is better than losing it.
    fn spill(&mut self) -> Self {
        self.start.push(&mem::take(&mut self.bytes));
        match self.start.make_room() {
            Ok(()) => Self::default(),
            Err(_) => self.take_front(0),
        }
    }

    /// Removes and returns all of `start`, and the first `length` of the `bytes` that follow it.
    fn take_front(&mut self, length: usize) -> Self {
        let rest = self.bytes.split_off(length);
        Self {
            start: mem::take(&mut self.start),
            bytes: mem::replace(&mut self.bytes, rest),
            is_held: false,
        }
    }

    /// Removes and returns the complete lines that were held back until the end of a task's output.
    fn release(&mut self) -> Self {
        self.is_held = false;
        self.push(&[])
    }
}

#[derive(Clone, Copy)]
pub(super) enum Stream {
    Stdout,
    Stderr,
}

const STREAMS: [Stream; 2] = [Stream::Stdout, Stream::Stderr];

/// The output of a task that is currently arriving on a worker's stdout.
struct ArrivingTask {
    /// The outcome or progress report that the output belongs to.
    message: Message,
    output: sink::Output,
    /// Whether the next bytes belong to the task's stdout or stderr.
    stream: Stream,
}

/// The state of parsing one remote worker's output, and what its status messages have said so far. Each array has one
/// element for stdout and one for stderr.
pub(super) struct Transcript {
    splitters: [Splitter; 2],
    pending: [Pending; 2],
    task: Option<ArrivingTask>,
    /// The task outcomes and progress reports that have arrived completely, each with its output, until they are passed
    /// to `worker run`.
    pub messages: Vec<(Message, sink::Output)>,
    /// Whether the worker has printed that it waits for tasks.
    has_waited: bool,
    /// Whether the worker has started to consume.
    pub is_ready: bool,
    /// Whether a task has failed permanently on this worker.
    pub has_given_up: bool,
    pub has_dead_letter: bool,
    /// The number of failed attempts that the worker has reported since the main loop last read this field.
    pub failures: u32,
    /// The worker's warnings that some consumer of the queue does not reply to status requests. They are kept here
    /// until the main loop takes them.
    pub silent_consumers: Vec<String>,
    /// Why the worker has stopped. `None` while it runs, and if it has failed to start.
    pub reason: Option<Reason>,
    pub error: Option<String>,
    pub lacks_program: bool,
    pub lacks_room: bool,
    /// The worker's new number of slots, if it has reported a change.
    pub slots: Option<u16>,
}

impl Transcript {
    pub(crate) fn new(mark: &str) -> Self {
        Self {
            splitters: STREAMS.map(|_| Splitter::new(mark)),
            pending: Default::default(),
            task: None,
            messages: Vec::new(),
            has_waited: false,
            is_ready: false,
            has_given_up: false,
            has_dead_letter: false,
            failures: 0,
            silent_consumers: Vec::new(),
            reason: None,
            error: None,
            lacks_program: false,
            lacks_room: false,
            slots: None,
        }
    }
}

/// This process's stdout or stderr, to which the lines of all workers are written.
#[derive(Default)]
struct Sink {
    /// Whether the last line written lacks its newline, as happens when a worker exits in the middle of a line.
    is_line_open: bool,
}

impl Sink {
    fn write(&mut self, mut to: impl Write, start: &SpillBuffer, bytes: &[u8]) -> io::Result<()> {
        self.close_line(&mut to)?;

        if !start.is_empty() {
            start.copy_to(&mut to)?;
        }
        self.is_line_open = !bytes.ends_with(b"\n");
        to.write_all(bytes)?;
        to.flush()
    }

    fn close_line(&mut self, mut to: impl Write) -> io::Result<()> {
        if mem::take(&mut self.is_line_open) {
            to.write_all(b"\n")?;
        }
        Ok(())
    }
}

pub(super) struct Output<'a> {
    report: &'a mut Report,
    stdout: Sink,
    stderr: Sink,
    has_printed_waiting: bool,
    has_copied: bool,
    /// The number of stop signals that this process has received. Once it is above 0, the remote workers' notes are not
    /// printed, because this process prints its own note for each signal.
    stops: u32,
    /// The sum of the totals of the workers that have exited.
    totals: Option<Totals>,
    has_lost_worker: bool,
}

impl<'a> Output<'a> {
    pub(crate) fn new(report: &'a mut Report) -> Self {
        Self {
            report,
            stdout: Sink::default(),
            stderr: Sink::default(),
            has_printed_waiting: false,
            has_copied: false,
            stops: 0,
            totals: None,
            has_lost_worker: false,
        }
    }

    /// Returns the `Report` for printing a message of this process, after completing any unterminated line on stderr.
    pub(crate) fn report(&mut self) -> &Report {
        self.close_line();
        self.report
    }

    /// Shows `line` below the progress display.
    pub(crate) fn set_footer(&self, line: String) {
        self.report.bar().set_footer(line);
    }

    /// Completes an unterminated line on stderr.
    pub(crate) fn close_line(&mut self) {
        let _ = self.stderr.close_line(stdio::stderr());
    }

    /// Prints `text` and a JSON event to say that `host` has not started, has gone silent, is lost or has returned.
    pub(crate) fn announce(&mut self, host: &str, change: Change, text: &str) {
        let line = format!("{host}: {text}");
        match change {
            Change::Returned => self.report().note(&line),
            _ => self.report().warn_always(&line),
        }

        self.report
            .json_event(change.into(), || json!({ "host": host, "reason": text }));
        self.report.flush();
    }

    /// Prints `text` after the name of `host`, but only under `--verbose`.
    pub(crate) fn detail(&mut self, host: &str, text: &str) {
        if self.report.is_verbose() {
            self.report().detail(&format!("{host}: {text}"));
        }
    }

    pub(crate) fn on_copy(&mut self, host: &str, bytes: usize) {
        if !mem::replace(&mut self.has_copied, true) {
            let size = bytes.div_ceil(1_000_000);
            self.report().note(&format!(
                "copying the worker ({size} MB) to {host}, and to any other host that lacks it"
            ));
        }
    }

    pub(crate) fn on_stop(&mut self) {
        self.stops += 1;
        let signal = wq_base::stop_signal_name();
        let text = match self.stops {
            1 => &format!("stopping after the running {TASK}s; {signal} again {TERMINATES} them"),
            2 => &format!("terminating the running commands; {signal} again kills them"),
            _ => "killing the running commands",
        };
        self.report().note(text);
    }

    /// Returns the error if output to stdout was lost. See [`Report::output_loss`].
    pub(crate) fn failure(&self) -> Option<&Fault> {
        self.report.output_loss()
    }

    /// Processes a `chunk` of a worker's `stream`, and prints the lines and messages that the chunk completes.
    pub(crate) fn receive(
        &mut self,
        host: &str,
        transcript: &mut Transcript,
        stream: Stream,
        chunk: &[u8],
    ) {
        for piece in transcript.splitters[stream as usize].push(chunk) {
            match piece {
                Piece::Output(bytes) => match (stream, &mut transcript.task) {
                    (Stream::Stdout, Some(task)) => match task.stream {
                        Stream::Stdout => task.output.stdout.push(&bytes),
                        Stream::Stderr => task.output.stderr.push(&bytes),
                    },
                    _ => self.print(stream, transcript.pending[stream as usize].push(&bytes)),
                },
                Piece::Message(tag, text) => self.on_message(host, transcript, stream, tag, text),
            }
        }
    }

    /// Handles one of the messages that the worker on `host` embeds in its `stream`. Most only update `transcript`.
    fn on_message(
        &mut self,
        host: &str,
        transcript: &mut Transcript,
        stream: Stream,
        tag: Tag,
        text: String,
    ) {
        match tag {
            // After a stop signal, this process prints its own note instead of one note per worker.
            Tag::Note if self.stops > 0 => {}
            Tag::Note => self.report().note(&format!("{host}: {text}")),
            Tag::Warning => self.report().warn_always(&format!("{host}: {text}")),
            Tag::Error => transcript.error = Some(text),
            Tag::Totals => {
                let totals = serde_json::from_str(&text).unwrap_or_default();
                self.totals.get_or_insert_default().add(totals);
            }
            Tag::Ready => transcript.is_ready = true,
            Tag::NoProgram => transcript.lacks_program = true,
            Tag::NoRoom => transcript.lacks_room = true,
            Tag::GaveUp => transcript.has_given_up = true,
            Tag::DeadLetter => transcript.has_dead_letter = true,
            Tag::Failed => transcript.failures += 1,
            Tag::SilentConsumer => transcript.silent_consumers.push(text),
            Tag::Slots => transcript.slots = text.parse().ok(),
            Tag::Stopped => transcript.reason = text.parse().ok(),
            Tag::Begin => transcript.pending[stream as usize].is_held = true,
            Tag::Task => {
                let message = serde_json::from_str(&text).ok();
                transcript.task = message.map(|message| ArrivingTask {
                    message,
                    output: sink::Output::default(),
                    stream: Stream::Stdout,
                });
            }
            Tag::Stderr => {
                if let Some(task) = &mut transcript.task {
                    task.stream = Stream::Stderr;
                }
            }
            Tag::End => self.end_block(transcript, stream),
            Tag::Waiting => {
                transcript.has_waited = true;
                self.print_waiting_once();
            }
        }
    }

    /// Ends the block that is open on `stream`: either a task's output (`Tag::Task`, only on stdout), which is kept for
    /// `worker run`, or a block of held lines (`Tag::Begin`), which is printed.
    fn end_block(&mut self, transcript: &mut Transcript, stream: Stream) {
        let task = match stream {
            Stream::Stdout => transcript.task.take(),
            Stream::Stderr => None,
        };

        match task {
            Some(task) => transcript.messages.push((task.message, task.output)),
            None => self.print(stream, transcript.pending[stream as usize].release()),
        }
    }

    /// Prints "waiting for tasks", but only for the first host that says so.
    fn print_waiting_once(&mut self) {
        if self.has_printed_waiting {
            return;
        }
        self.has_printed_waiting = true;

        // The host's text is not used, because only this process knows whether Ctrl+C reaches it.
        let line = format!("{}\n", waiting_line());
        self.print(Stream::Stdout, Pending::default().push(line.as_bytes()));
    }

    /// Prints the remaining output of a worker that has exited, and returns its error message.
    pub(crate) fn finish(&mut self, transcript: &mut Transcript) -> Option<String> {
        for stream in STREAMS {
            let mut rest = mem::take(&mut transcript.pending[stream as usize]);
            rest.bytes
                .extend(transcript.splitters[stream as usize].finish());
            self.print(stream, rest);
        }

        transcript.has_waited = false;
        transcript.error.take()
    }

    /// Prints the complete lines that are still buffered for a worker whose connection was lost, and records that the
    /// final task counts will lack that worker's tasks.
    pub(crate) fn abandon(&mut self, mut transcript: Transcript) {
        for stream in STREAMS {
            self.print(stream, transcript.pending[stream as usize].release());
        }
        self.has_lost_worker |= transcript.has_waited;
    }

    pub(crate) fn print_totals(&mut self) {
        if let Some(totals) = self.totals.take() {
            let caveat = if self.has_lost_worker {
                "; lost workers are not counted"
            } else {
                ""
            };
            let line = format!("{totals}{caveat}");
            self.report().line_on_stderr(&line);
        }
    }

    /// Prints which hosts were lost or never used. This repeats earlier warnings, which may be far up in a long log.
    pub(crate) fn print_fates(&mut self, fates: &sink::HostFates) {
        if !self.report.is_json() {
            for line in fates.remarks() {
                self.report().note(&line);
            }
        }
    }

    fn print(&mut self, stream: Stream, lines: Pending) {
        let Pending { start, bytes, .. } = lines;
        if start.is_empty() && bytes.is_empty() {
            return;
        }

        match stream {
            Stream::Stdout => {
                let write = |stdout: &mut _| self.stdout.write(stdout, &start, &bytes);
                if let Err(error) = self.report.on_stdout(write) {
                    self.report.output_failed(&error);
                }
            }
            // The error is ignored, because a failure to write to stderr cannot be reported anywhere.
            Stream::Stderr => {
                let write = || self.stderr.write(stdio::stderr(), &start, &bytes);
                let _ = self.report.bar().suspend(write);
            }
        }
    }
}
