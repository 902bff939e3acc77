//! Starts each line of a task's output with a tag and a tab.

use std::io::{self, Write};

/// Tags one stream, which arrives in pieces.
#[derive(Clone, Debug)]
pub struct Tagger {
    prefix: String,
    is_line_open: bool,
}

impl Tagger {
    /// `tag` must be escaped already.
    pub fn new(tag: &str) -> Self {
        Self {
            prefix: format!("{tag}\t"),
            is_line_open: false,
        }
    }

    pub fn write(&mut self, text: &[u8], to: &mut impl Write) -> io::Result<()> {
        for line in text.split_inclusive(|byte| *byte == b'\n') {
            if !std::mem::replace(&mut self.is_line_open, !line.ends_with(b"\n")) {
                to.write_all(self.prefix.as_bytes())?;
            }
            to.write_all(line)?;
        }
        Ok(())
    }

    /// Completes the last line, because another tag follows.
    pub fn finish(self, to: &mut impl Write) -> io::Result<()> {
        to.write_all(if self.is_line_open { b"\n" } else { b"" })
    }
}
