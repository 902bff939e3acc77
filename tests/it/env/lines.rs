//! The lines of a stream, read as they come.

use super::DEADLINE;
use crossbeam_channel::{Receiver, RecvTimeoutError, unbounded};
use std::io::{BufRead, BufReader, Read};
use std::thread;
use std::time::{Duration, Instant};

/// The lines of a stream, read on a thread as they come.
pub(super) struct Lines {
    receiver: Receiver<Vec<u8>>,
    seen: String,
}

impl Lines {
    /// Calls `on_line` for each line as it arrives.
    pub(super) fn read(
        stream: impl Read + Send + 'static,
        mut on_line: impl FnMut(&[u8]) + Send + 'static,
    ) -> Self {
        let (sender, receiver) = unbounded();
        thread::spawn(move || {
            let mut stream = BufReader::new(stream);
            let mut line = Vec::new();
            while matches!(stream.read_until(b'\n', &mut line), Ok(count) if count > 0) {
                on_line(&line);

                // The line is passed on as it is, because converting a huge line could outlast the wait in `rest`.
                if sender.send(std::mem::take(&mut line)).is_err() {
                    return;
                }
            }

            // Whoever has seen the end of the lines can rely on all that `on_line` does, also when it is dropped.
            drop(on_line);
        });
        let seen = String::new();
        Self { receiver, seen }
    }

    pub(super) fn next(&mut self) -> Result<String, RecvTimeoutError> {
        self.next_by(Instant::now() + DEADLINE)
    }

    /// Waits for the next line until `deadline`.
    pub(super) fn next_by(&mut self, deadline: Instant) -> Result<String, RecvTimeoutError> {
        let line = self.receiver.recv_deadline(deadline)?;
        Ok(self.record(&line))
    }

    /// Adds `line` to the lines that were seen, and returns its text.
    fn record(&mut self, line: &[u8]) -> String {
        let text = String::from_utf8_lossy(line.strip_suffix(b"\n").unwrap_or(line));
        self.seen.push_str(&text);
        self.seen.push('\n');
        text.into_owned()
    }

    /// All lines, those already seen included, until the stream ends.
    pub(super) fn rest(&mut self) -> String {
        // A background child of the command may keep the stream open.
        while let Ok(line) = self.receiver.recv_timeout(Duration::from_secs(1)) {
            self.record(&line);
        }
        std::mem::take(&mut self.seen)
    }
}
