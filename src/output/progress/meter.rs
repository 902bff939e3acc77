//! Output that follows a command's meter, whose line ends with a carriage return and stays under the cursor.

use super::erase_line;
use std::io::{self, Write};

/// Erases the meter before any text is written over it. A line feed completes the meter's line instead.
pub struct AfterMeter<W> {
    pub(super) to: W,
    pub(super) has_meter: bool,
}

impl<W: Write> Write for AfterMeter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.has_meter {
            if let Some(first) = bytes.iter().find(|byte| **byte != b'\r') {
                self.has_meter = false;
                if *first != b'\n' {
                    erase_line();
                }
            }
        }
        self.to.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}
