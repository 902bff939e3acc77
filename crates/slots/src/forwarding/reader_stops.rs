//! Tells a reader that has stopped, such as a pager, from a reader that is only slow. The wait for a stopped reader does
//! not count towards `--timeout`. The wait for a slow reader does, or a command that prints for ever would never end.

use std::io;
use std::time::{Duration, Instant};

/// A reader has stopped if it does not take this many bytes in this time. A full pipe gains room a page at a time.
const PIECE_SIZE: usize = 4096;
const MIN_STOP: Duration = Duration::from_millis(500);

/// A reader that stops more often than this during one attempt is a slow reader after all, unless the stops are long.
const MAX_STOPS: u32 = 20;
const LONG_STOP: Duration = Duration::from_secs(10);

/// A write that takes less time than this has not waited for the reader.
const MIN_WAIT: Duration = Duration::from_millis(1);

#[derive(Default)]
pub(super) struct ReaderStops {
    count: u32,
    /// The waits that have counted towards `--timeout`.
    counted: Duration,
}

impl ReaderStops {
    /// Passes `bytes` to `write` in pieces that end with a line, and returns for how long the reader has stopped.
    pub(super) fn measure(
        &mut self,
        mut bytes: &[u8],
        write: impl Fn(&[u8]) -> io::Result<()>,
    ) -> io::Result<Duration> {
        let mut stopped = Duration::ZERO;
        while !bytes.is_empty() {
            let (piece, rest) = bytes.split_at(end_of_piece(bytes));
            bytes = rest;

            let started = Instant::now();
            write(piece)?;
            let wait = started.elapsed();

            let excused = self.excuse(wait);
            stopped += excused;
            if wait >= MIN_WAIT {
                self.counted += wait.saturating_sub(excused);
            }
        }
        Ok(stopped)
    }

    /// Explains the end of a command after `timeout`, if most of that time went to waiting for the reader.
    pub(super) fn explain(&self, timeout: Duration) -> Option<String> {
        if self.counted <= timeout / 2 {
            return None;
        }

        // The reader also takes time for the output that is left when the command has ended.
        let percent = 100.0 * self.counted.min(timeout).div_duration_f64(timeout);
        Some(format!(
            "{percent:.0}% of a command's --timeout went to waiting for the reader of this worker's output; if that has \
             held up the command, raise --timeout, or write the output to a file"
        ))
    }

    /// Returns how much of the `wait` for one piece does not count towards `--timeout`.
    pub(super) fn excuse(&mut self, wait: Duration) -> Duration {
        if wait >= LONG_STOP {
            return wait;
        }
        if wait < MIN_STOP || self.count == MAX_STOPS {
            return Duration::ZERO;
        }

        self.count += 1;
        wait
    }
}

/// Lines stay whole, because several workers may write to one pipe.
fn end_of_piece(bytes: &[u8]) -> usize {
    let beyond = bytes.get(PIECE_SIZE..).unwrap_or_default();
    memchr::memchr(b'\n', beyond).map_or(bytes.len(), |newline| PIECE_SIZE + newline + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn excused_seconds(waits_ms: &[u64]) -> u64 {
        let mut stops = ReaderStops::default();
        let waits = waits_ms.iter().copied().map(Duration::from_millis);
        waits.map(|wait| stops.excuse(wait).as_secs()).sum()
    }

    #[test]
    fn a_pager_is_excused_but_a_slow_reader_is_not() {
        assert_eq!(excused_seconds(&[3_600_000, 0, 60_000]), 3660);
        assert_eq!(excused_seconds(&[5000; 1000]), 100);

        let slow_then_paged = [&[400; 1000][..], &[1000; 30], &[60_000]].concat();
        assert_eq!(excused_seconds(&slow_then_paged), 80);
    }

    #[test]
    fn a_piece_ends_with_a_line() {
        assert_eq!(end_of_piece(b"a\nb"), 3);
        assert_eq!(end_of_piece(&b"123456789\n".repeat(1000)), 4100);
        assert_eq!(end_of_piece(&[b'x'; 9000]), 9000);
    }
}
