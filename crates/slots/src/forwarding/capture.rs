//! Collects the output of one task.

use super::live::LiveOutput;
use super::log::AttemptLog;
use super::plan::OutputPlan;
use super::reader_stops::ReaderStops;
use crate::outbox::Outbox;
use crate::process::control::Control;
use crate::run_output::{CommandOutput, OutputStream, RunOutput};
use crate::{DeliveredTask, ExitStatus};
use std::borrow::Cow;
use std::io;
use std::time::{Duration, Instant};
use wq_base::lock;
use wq_base::output::Tagger;
use wq_base::stderr::{last_bytes, shorten};
use wq_files::transfer::Complaints;

/// The maximum number of bytes from the end of a command's stderr that are stored in its result or dead letter.
const KEPT: usize = 2 * 1024;

/// How many bytes from the end of a command's stderr are searched for its error message. The number is large because
/// the message may be followed by a long Java stack trace, at about 100 bytes per line.
const TAIL: usize = 32 * 1024;

const CUT_MARK: &str = "[beginning cut] ";

/// The maximum number of bytes of a command's stdout that are sent as its result. RabbitMQ 4 accepts messages of up to
/// 16 MiB.
const RESULT_MAX: usize = 15 * 1024 * 1024;

/// The state of a task's stdout or stderr, which is either relayed as it arrives or buffered.
#[derive(Default)]
struct Relay {
    is_buffered: bool,
    is_mid_line: bool,
    tagger: Option<Tagger>,
}

impl Relay {
    fn tagged<'b>(&mut self, bytes: &'b [u8]) -> Cow<'b, [u8]> {
        let Some(tagger) = &mut self.tagger else {
            return bytes.into();
        };

        let mut text = Vec::new();
        // Writing to memory cannot fail.
        let _ = tagger.write(bytes, &mut text);
        text.into()
    }

    /// Splits a command's output `bytes` into a part to print now and a part to buffer. If `should_buffer` becomes true
    /// during a task, because the worker has gained a slot, the rest of the current line is still printed now.
    fn split<'b>(&mut self, bytes: &'b [u8], should_buffer: bool) -> (&'b [u8], &'b [u8]) {
        if self.is_buffered {
            return (&[], bytes);
        }
        if !should_buffer {
            self.is_mid_line = !bytes.ends_with(b"\n");
            return (bytes, &[]);
        }

        self.is_buffered = true;
        match memchr::memchr(b'\n', bytes) {
            Some(newline) if self.is_mid_line => bytes.split_at(newline + 1),
            _ => (&[], bytes),
        }
    }
}

/// Receives the output of a running task.
pub(crate) struct Capture<'a> {
    plan: &'a OutputPlan,
    control: &'a Control,
    outbox: &'a Outbox,
    /// `None` without `--timeout`.
    reader_stops: Option<ReaderStops>,
    wants_result: bool,
    inherits_stdout: bool,
    stdout: Relay,
    stderr: Relay,
    run: RunOutput,
    log: Option<AttemptLog<'a>>,
    live: Option<LiveOutput<'a>>,
}

impl<'a> Capture<'a> {
    /// Prepares to capture the output of the command that runs `job`, as `plan` prescribes. `tag` starts each line.
    pub(crate) fn new(
        plan: &'a OutputPlan,
        tag: Option<String>,
        job: &DeliveredTask,
        log: Option<AttemptLog<'a>>,
        outbox: &'a Outbox,
        control: &'a Control,
        timeout: Option<Duration>,
    ) -> Self {
        let tagger = tag.map(|tag| Tagger::new(&tag).with_meters(plan.is_live()));
        let relay = |tagger| Relay {
            tagger,
            ..Relay::default()
        };

        let live = if plan.is_live() {
            Some(LiveOutput {
                control,
                job: job.clone(),
                outbox: outbox.clone(),
            })
        } else {
            None
        };
        let wants_result = plan.wants_result(&job.task);

        Self {
            plan,
            control,
            outbox,
            reader_stops: timeout.map(|_| ReaderStops::default()),
            wants_result,
            inherits_stdout: plan.inherits_stdout() && !wants_result,
            stdout: relay(tagger.clone()),
            stderr: relay(tagger),
            run: ExitStatus::Exit(0).into(),
            log,
            live,
        }
    }

    /// Returns the worker's stream that the command inherits as its stdout, or `None` if the command needs a pipe.
    pub(crate) fn inherited_stdout(&self) -> Option<OutputStream> {
        if self.inherits_stdout {
            Some(self.plan.destination())
        } else {
            None
        }
    }

    pub(crate) fn is_for_run(&self) -> bool {
        self.plan.is_for_run()
    }

    /// Stops printing the command's lines as they arrive. The task is about to end, and the remaining lines are printed
    /// with its outcome.
    pub(crate) fn end_live_output(&mut self) {
        self.live = None;
    }

    /// Buffers all further output until the task ends, even if it would normally be printed as it arrives.
    pub(crate) fn buffer_all(&mut self) {
        self.stdout.is_buffered = true;
        self.stderr.is_buffered = true;
    }

    /// Handles a piece of the command's stdout: logs it, adds it to the task's result, and passes it on.
    pub(crate) fn stdout(&mut self, bytes: &[u8]) {
        self.write_log(bytes);

        let output = &mut self.run.output;
        output.size = output.size.saturating_add(bytes.len());
        output.may_have_stdout |= !bytes.is_empty();
        output.is_line_open = bytes.last().is_some_and(|byte| *byte != b'\n');

        if self.wants_result {
            self.append_to_result(bytes);
        }
        self.pass_on_stdout(bytes);
    }

    /// Appends `bytes` to the task's result, which is truncated at [`RESULT_MAX`].
    fn append_to_result(&mut self, bytes: &[u8]) {
        let outcome = &mut self.run.outcome;
        let room = RESULT_MAX - outcome.result.len();
        let fitting = &bytes[..bytes.len().min(room)];
        outcome.result.extend_from_slice(fitting);
        outcome.is_truncated |= bytes.len() > room;
    }

    /// Tags a piece of the command's stdout, and prints or buffers it.
    fn pass_on_stdout(&mut self, bytes: &[u8]) {
        let output = &mut self.run.output;

        // Live output goes through the event loop.
        let bytes = self.stdout.tagged(bytes);
        if self.plan.has_live_stdout()
            && let Some(live) = &self.live
        {
            return live.push(OutputStream::Stdout, &mut output.stdout, &bytes);
        }

        // Any other output is split into a part to write at once, and a part to buffer.
        let (relayed, buffered) = self.stdout.split(&bytes, self.plan.buffers_stdout());
        output.stdout.push(buffered);
        if relayed.is_empty() {
            return;
        }
        if let Err(error) = self.write_now(self.plan.destination(), relayed) {
            self.run.output.failure.get_or_insert(error);
        }
    }

    /// Writes a running command's `bytes` to `stream`, and takes any stop of its reader off the command's time.
    fn write_now(&mut self, stream: OutputStream, bytes: &[u8]) -> io::Result<()> {
        let Some(stops) = &mut self.reader_stops else {
            return stream.write(bytes);
        };

        // Other workers could append their output to a file between two pieces.
        let stopped = if stream.is_regular_file() {
            let started = Instant::now();
            stream.write(bytes)?;
            stops.excuse(started.elapsed())
        } else {
            stops.measure(bytes, |piece| stream.write(piece))?
        };
        *lock(&self.control.blocked) += stopped;
        Ok(())
    }

    /// Makes the capture keep what stderr says about missing files.
    pub(crate) fn collect_complaints(&mut self) {
        self.run.complaints = Some(Complaints::default());
    }

    pub(crate) fn stderr(&mut self, bytes: &[u8]) {
        self.write_log(bytes);
        if let Some(complaints) = &mut self.run.complaints {
            complaints.push(bytes);
        }

        let RunOutput {
            outcome, output, ..
        } = &mut self.run;
        output.size = output.size.saturating_add(bytes.len());
        push_to_tail(&mut outcome.stderr, bytes);

        let bytes = self.stderr.tagged(bytes);
        if let Some(live) = &self.live {
            return live.push(OutputStream::Stderr, &mut output.stderr, &bytes);
        }

        let (relayed, buffered) = self.stderr.split(&bytes, self.plan.is_concurrent());
        output.stderr.push(buffered);
        if !relayed.is_empty() {
            let _ = self.write_now(OutputStream::Stderr, relayed);
        }
    }

    /// Prints the stderr that is buffered so far, without waiting for the task to end.
    pub(crate) fn flush_stderr(&mut self) {
        let _ = OutputStream::Stderr.write_buffer(&std::mem::take(&mut self.run.output.stderr));
    }

    fn write_log(&mut self, bytes: &[u8]) {
        if let Some(log) = &mut self.log {
            log.write(bytes);
        }
    }

    /// Makes room in the buffers for more output. Fails, with the reason, while no more output can be buffered.
    pub(crate) fn make_room(&mut self) -> Result<(), String> {
        let CommandOutput { stdout, stderr, .. } = &mut self.run.output;
        stdout
            .make_room()
            .and_then(|()| stderr.make_room())
            .map_err(|error| {
                let directory = std::env::temp_dir().display().to_string();
                format!("cannot buffer a command's output in {directory} (TMPDIR): {error}")
            })
    }

    /// Whether the reader of the worker's stdout has closed it.
    pub(crate) fn has_lost_reader(&self) -> bool {
        let failure = self.run.output.failure.as_ref();
        failure.is_some_and(|error| error.kind() == io::ErrorKind::BrokenPipe)
    }

    /// Records that the persistent command exited without reading the task. See
    /// [`crate::exit_status::Outcome::is_unread`].
    pub(crate) fn mark_unread(&mut self) {
        self.run.outcome.is_unread = true;
    }

    pub(crate) fn finish(mut self, status: ExitStatus) -> RunOutput {
        if let (ExitStatus::TimedOut(timeout), Some(stops)) = (&status, &self.reader_stops)
            && let Some(text) = stops.explain(*timeout)
        {
            self.outbox.warn(text);
        }

        let RunOutput {
            outcome, output, ..
        } = &mut self.run;
        if let Some((stdout, stderr)) = self.stdout.tagger.zip(self.stderr.tagger) {
            let _ = stdout.finish(&mut output.stdout);
            let _ = stderr.finish(&mut output.stderr);
            output.is_line_open = false;
        }

        output.may_have_stdout |= self.inherits_stdout;
        outcome.has_lost_terminal = self.inherits_stdout && self.plan.has_lost_terminal();
        outcome.status = status;
        outcome.log = self.log.and_then(AttemptLog::finish);
        outcome.stderr = match outcome.status {
            ExitStatus::Exit(0) => last_bytes(&outcome.stderr, KEPT, CUT_MARK),
            _ => shorten(&outcome.stderr, KEPT, CUT_MARK),
        };
        self.run
    }
}

/// Appends `bytes` to `tail`, and keeps only its last [`TAIL`] bytes.
fn push_to_tail(tail: &mut Vec<u8>, bytes: &[u8]) {
    let excess = (tail.len() + bytes.len()).saturating_sub(TAIL);
    tail.drain(..excess.min(tail.len()));
    tail.extend_from_slice(&bytes[bytes.len().saturating_sub(TAIL)..]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tail_keeps_the_last_bytes() {
        let mut tail = b"begin".to_vec();
        push_to_tail(&mut tail, &vec![b'x'; TAIL - 1]);
        assert_eq!(tail, format!("n{}", "x".repeat(TAIL - 1)).as_bytes());
        push_to_tail(&mut tail, &vec![b'y'; 3 * TAIL]);
        assert_eq!(tail, "y".repeat(TAIL).as_bytes());
    }

    #[test]
    fn buffering_starts_at_a_line_boundary() {
        let mut relay = Relay::default();
        assert_eq!(relay.split(b"a\nb", false).0, b"a\nb");
        assert_eq!(relay.split(b"c\nd", true), (&b"c\n"[..], &b"d"[..]));
        assert_eq!(relay.split(b"e\n", true).1, b"e\n");
        assert_eq!(Relay::default().split(b"a\nb", true).1, b"a\nb");
    }
}
