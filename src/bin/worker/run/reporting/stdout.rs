//! Writes the tasks' outputs to stdout. As far as possible, each output is written whole or not at all.

use rustix::event::PollFlags;
use std::fs::File;
use std::io::{self, Read, Seek as _, SeekFrom, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use wq_base::open_line;
use wq_base::output::{Report, SpillBuffer, stdout_file};
use wq_base::stdio::{self, Blocking};
use wq_ledger::format::Size;

/// The total size in bytes of the outputs that this process has printed.
static PRINTED: AtomicU64 = AtomicU64::new(0);

/// An unbuffered stdout. With a buffer, bytes of an output whose write has failed could still appear later.
struct Stdout {
    /// The number of bytes of the current output that have been written.
    written: u64,
}

impl Write for Stdout {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let write = |stdout: &mut io::Stdout| Ok(rustix::io::write(stdout, bytes)?);
        let count = Blocking(io::stdout()).when_ready(PollFlags::OUT, write)?;
        open_line::note_write(io::stdout(), &bytes[..count]);
        self.written += count as u64;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Calls `write` to print a task's output to stdout, above the progress display. `is_meter` says that the output is the
/// command's own progress line (it ends in a carriage return), which is then shown instead of that display.
pub fn print(
    report: &Report,
    is_meter: bool,
    write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> io::Result<()> {
    let mut stdout = Stdout { written: 0 };
    let result = if report.is_terminal() {
        report
            .bar()
            .print_output(&mut stdout, is_meter, |to| write(to))
    } else {
        report.on_stdout(|_| write(&mut stdout))
    };

    if result.is_ok() {
        PRINTED.fetch_add(stdout.written, Ordering::Relaxed);
    } else if let Some(file) = stdout_file() {
        let _ = take_back(file, stdout.written);
    }
    result
}

/// Returns the size of stdout if it is a regular file.
pub fn size() -> Option<u64> {
    Some(stdout_file()?.metadata().ok()?.len())
}

/// Copies the file of stdout to stderr, from the position `start` on.
pub fn copy_to_stderr(start: u64) -> io::Result<()> {
    // Stdout itself is open only for writing.
    let mut file = File::open("/dev/stdout")?;
    file.seek(SeekFrom::Start(start))?;
    io::copy(&mut file, &mut Blocking(io::stderr())).map(drop)
}

/// Cuts stdout back to `kept_size`, unless anything but outputs has been written to it since it had its `initial_size`.
pub fn take_back_since(initial_size: u64, kept_size: u64) {
    let expected_size = initial_size + PRINTED.load(Ordering::Relaxed);
    if let Some(file) = stdout_file()
        && size() == Some(expected_size)
    {
        let _ = take_back(file, expected_size.saturating_sub(kept_size));
    }
}

/// Prints a command's stderr. Write errors are ignored, because there is nowhere to report them.
pub fn print_stderr(report: &Report, text: &SpillBuffer) {
    if !text.is_empty() {
        let is_meter = text.ends_with_return();
        let _ = report
            .bar()
            .print_output(Blocking(io::stderr()), is_meter, |to| {
                // The lock keeps a progress line out of the text.
                let _lock = io::stderr().lock();
                text.copy_to(to)
            });
    }
}

/// Prints a task's stored output to stdout and stderr. `output` yields the stdout bytes first, and then the stderr
/// bytes.
pub fn print_held(report: &Report, output: &mut impl Read, size: Size) -> io::Result<()> {
    if let length @ 1.. = size.total - size.stderr {
        print(report, false, |to| {
            io::copy(&mut output.take(length), to).map(drop)
        })?;
    }

    if size.stderr > 0 {
        report
            .bar()
            .suspend(|| drop(io::copy(output, &mut stdio::stderr())));
    }
    Ok(())
}

/// Like [`print_held`], but prints only the stderr part.
pub fn print_held_stderr(report: &Report, output: &mut impl Read, size: Size) {
    let _ = io::copy(&mut output.take(size.total - size.stderr), &mut io::sink());

    let total = size.stderr;
    let _ = print_held(report, output, Size { total, ..size });
}

/// Removes the last `written` bytes from the end of `file`, so that `--resume >> FILE` can complete the file.
fn take_back(mut file: File, written: u64) -> io::Result<()> {
    let end = file.stream_position()?;
    let Some(start) = end.checked_sub(written) else {
        return Ok(());
    };

    // A different length means that another process has appended, and its data must stay.
    if written > 0 && file.metadata()?.len() == end {
        file.set_len(start)?;
        file.seek(SeekFrom::Start(start))?;
    }
    Ok(())
}
