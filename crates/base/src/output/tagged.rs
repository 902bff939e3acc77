//! Starts each line of a task's output with a tag and a tab.

use std::io::{self, Write};

/// Prefixes each line of one output stream with a tag and a tab. The stream may arrive in pieces that end in mid-line.
#[derive(Clone, Debug)]
pub struct Tagger {
    prefix: String,
    /// Whether a carriage return also ends a line, as it does in progress meters.
    has_meters: bool,
    /// The last byte that was written, which shows whether the next byte starts a new line.
    last: u8,
}

impl Tagger {
    /// Creates a tagger that prefixes each line with `tag` and a tab. The caller must have escaped any control
    /// characters in `tag`.
    pub fn new(tag: &str) -> Self {
        Self {
            prefix: format!("{tag}\t"),
            has_meters: false,
            last: b'\n',
        }
    }

    pub fn with_meters(self, has_meters: bool) -> Self {
        Self { has_meters, ..self }
    }

    pub fn write(&mut self, text: &[u8], to: &mut impl Write) -> io::Result<()> {
        let has_meters = self.has_meters;
        for line in text.split_inclusive(|byte| *byte == b'\n' || (has_meters && *byte == b'\r')) {
            let before = std::mem::replace(&mut self.last, line[line.len() - 1]);
            if before == b'\n' || (has_meters && before == b'\r' && line != b"\n") {
                to.write_all(self.prefix.as_bytes())?;
            }
            to.write_all(line)?;
        }
        Ok(())
    }

    /// Ends the last line with a newline if it has none, so that the next tag starts on a new line.
    pub fn finish(self, to: &mut impl Write) -> io::Result<()> {
        to.write_all(if self.last == b'\n' { b"" } else { b"\n" })
    }
}
