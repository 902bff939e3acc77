//! The stdout of a run, to which each output is written whole or not at all, as far as that is possible.

use std::fs::File;
use std::io::{self, Seek as _, SeekFrom, Write};
use work_queue::output::{Report, stdout_file};

/// Writes without a buffer, so that nothing of a failed output appears later.
pub struct Stdout {
    /// The bytes of the current output that are written.
    written: u64,
}

impl Write for Stdout {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = rustix::io::write(io::stdout(), bytes)?;
        self.written += count as u64;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Prints what `write` writes, above the progress display.
pub fn print(report: &Report, write: impl FnOnce(&mut Stdout) -> io::Result<()>) -> io::Result<()> {
    let mut stdout = Stdout { written: 0 };
    let result = report.on_stdout(|_| write(&mut stdout));
    if result.is_err() {
        let _ = stdout_file().map(|file| take_back(file, stdout.written));
    }
    result
}

/// Removes the start of an output from the end of a full file, so that `--resume >> FILE` completes the file.
fn take_back(mut file: File, written: u64) -> io::Result<()> {
    let end = file.stream_position()?;
    if let Some(start) = end.checked_sub(written).filter(|_| written > 0) {
        // Otherwise another process has appended since.
        if file.metadata()?.len() == end {
            file.set_len(start)?;
            file.seek(SeekFrom::Start(start))?;
        }
    }
    Ok(())
}
