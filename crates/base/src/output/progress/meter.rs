//! Writes the output that follows a command's progress meter. A meter's line ends with a carriage return, so the cursor
//! stays on that line.

use super::erase_line;
use std::io::{self, Write};

/// A writer that erases a command's progress meter (a line that ends with a carriage return) before new text overwrites
/// it. If the new text starts with a line feed, the meter's line is kept.
pub struct AfterMeter<W> {
    pub(super) to: W,
    pub(super) has_meter: bool,
}

impl<W: Write> Write for AfterMeter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.has_meter
            && let Some(first) = bytes.iter().find(|byte| **byte != b'\r')
        {
            self.has_meter = false;
            if *first != b'\n' {
                erase_line();
            }
        }
        self.to.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}
