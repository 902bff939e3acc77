//! The streams to which the output of commands goes.

use crate::output::Report;
use std::fs::File;
use std::io::{self, IsTerminal as _, Seek as _, Write};

/// One of the worker's own output streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutputStream {
    Stdout,
    Stderr,
}

impl OutputStream {
    /// The destination of commands' stdout. JSON events have the worker's stdout to themselves.
    pub fn of(report: &Report) -> Self {
        if report.is_json() {
            Self::Stderr
        } else {
            Self::Stdout
        }
    }

    /// Whether the stream is a terminal. One that has been closed no longer is.
    pub fn is_terminal(self) -> bool {
        match self {
            Self::Stdout => io::stdout().is_terminal(),
            Self::Stderr => io::stderr().is_terminal(),
        }
    }

    /// Writes the content of `file`, followed by `bytes`.
    pub fn write(self, file: Option<File>, bytes: &[u8]) -> io::Result<()> {
        let copy = |to: &mut dyn Write| {
            if let Some(mut file) = file {
                file.rewind()?;
                io::copy(&mut file, to)?;
            }
            to.write_all(bytes)?;
            to.flush()
        };
        match self {
            Self::Stdout => copy(&mut io::stdout().lock()),
            // A failure of stderr cannot be reported anywhere.
            Self::Stderr => copy(&mut io::stderr().lock()).or(Ok(())),
        }
    }
}
