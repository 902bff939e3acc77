//! Hands the whole lines of a running task to the event loop, for `worker run --line-buffer`.

use crate::DeliveredTask;
use crate::outbox::{Outbox, SlotMessage};
use crate::process::control::Control;
use crate::run_output::{Lines, OutputStream};
use crate::sink::Output;
use crossbeam_channel::bounded;
use std::time::{Duration, Instant};
use wq_base::lock;
use wq_base::output::SpillBuffer;

/// A command is held up while the worker prints its lines. This is how much of each such wait counts toward the
/// command's `--timeout`; anything longer is blamed on a slow reader of the worker's output. If no waiting counted, a
/// command that prints forever might never time out.
const USUAL_WAIT: Duration = Duration::from_millis(20);

/// If one read of a command's output returns at least this many bytes, the output is not taken for a progress meter,
/// which writes fewer bytes at once.
const BULK_SIZE: usize = 512;

pub(super) struct LiveOutput<'a> {
    pub control: &'a Control,
    pub job: DeliveredTask,
    pub outbox: Outbox,
}

impl LiveOutput<'_> {
    /// Sends the lines that `bytes` complete to the event loop, and leaves the start of the next line in `buffer`. A
    /// carriage return also ends a line, because progress meters use it.
    ///
    /// The call blocks until the event loop has printed the lines. So a slow reader of the worker's output holds up the
    /// command instead of filling the memory, and no line arrives after the end of its task.
    pub(super) fn push(&self, stream: OutputStream, buffer: &mut SpillBuffer, bytes: &[u8]) {
        let (lines, rest) = bytes.split_at(end_of_lines(bytes));
        if !lines.is_empty() {
            buffer.push(lines);
            self.print(stream, std::mem::take(buffer));
        }
        buffer.push(rest);
    }

    /// Sends `lines` to the event loop, and waits until it has printed them.
    fn print(&self, stream: OutputStream, lines: SpillBuffer) {
        let mut text = Output::default();
        match stream {
            OutputStream::Stdout => text.stdout = lines,
            OutputStream::Stderr => text.stderr = lines,
        }

        let sent = Instant::now();
        let (pending, handled) = bounded(0);
        self.outbox.send(SlotMessage::Lines(Box::new(Lines {
            job: self.job.clone(),
            text,
            _pending: pending,
        })));
        let _ = handled.recv();

        *lock(&self.control.blocked) += sent.elapsed().saturating_sub(USUAL_WAIT);
    }
}

/// Returns how many of `bytes` belong to whole lines. A carriage return also ends a line, because progress meters use
/// it. But if `bytes` look like ordinary data and not like a meter, a carriage return at their very end does not count,
/// since it may be the first half of a CRLF.
fn end_of_lines(bytes: &[u8]) -> usize {
    let is_data = || bytes.len() >= BULK_SIZE || memchr::memmem::find(bytes, b"\r\n").is_some();
    let known = match bytes.strip_suffix(b"\r") {
        Some(stripped) if is_data() => stripped,
        _ => bytes,
    };

    memchr::memrchr2(b'\n', b'\r', known).map_or(0, |end| end + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_meter_ends_a_line_and_half_of_crlf_does_not() {
        assert_eq!(end_of_lines(b"start\n5%\r"), 9);
        assert_eq!(end_of_lines(b"a\r\nb\r"), 3);
        assert_eq!(end_of_lines(&[&[b'x'; BULK_SIZE][..], b"\r"].concat()), 0);
    }
}
