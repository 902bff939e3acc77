//! Input files, where `-` means stdin.

use super::record::too_large;
use crate::bounded_line::MAX_LINE;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;
use wq_base::stdio::Blocking;
use wq_base::{Fault, Kind};

pub(super) fn is_stdin(path: &Path) -> bool {
    path == Path::new("-")
}

/// Whether stdin is a pipe that has no writer left.
pub(super) fn has_stdin_hung_up() -> bool {
    let stdin = io::stdin();
    let mut polled = [PollFd::new(&stdin, PollFlags::IN)];
    poll(&mut polled, Some(&Timespec::default())).is_ok()
        && polled[0].revents().contains(PollFlags::HUP)
}

/// Opens a file, or stdin for `-`. For a named pipe, the call blocks until the pipe has a writer.
pub(super) fn open(path: &Path) -> io::Result<File> {
    if is_stdin(path) {
        return Ok(File::from(rustix::io::dup(io::stdin())?));
    }
    File::open(path)
}

/// Opens a file that must not be a directory.
pub(super) fn open_list_file(path: &Path) -> io::Result<File> {
    let file = open(path)?;
    if file.metadata()?.is_dir() {
        return Err(io::ErrorKind::IsADirectory.into());
    }
    Ok(file)
}

/// Reads a whole file as the body of one task. Fails with [`Kind::NotAccepted`] if the file is too large.
pub(crate) fn read_body(path: &Path) -> Result<Vec<u8>, Fault> {
    let mut body = Vec::new();
    let size = open(path)
        .and_then(|file| {
            Blocking(file)
                .take(MAX_LINE as u64 + 1)
                .read_to_end(&mut body)
        })
        .map_err(|error| read_error(path, error))?;

    if size > MAX_LINE {
        return Err(too_large(&format!("the body in {}", display_name(path))));
    }
    Ok(body)
}

/// Converts the `error` of a failed read to a fault. A [`Fault`] wrapped in `error` is returned unchanged.
pub(super) fn read_error(path: &Path, error: io::Error) -> Fault {
    error.downcast().unwrap_or_else(|error| {
        let text = format!("cannot read {}: {error}", display_name(path));
        Fault::new(Kind::InputOutput, text)
    })
}

fn display_name(path: &Path) -> String {
    if is_stdin(path) {
        "stdin".to_owned()
    } else {
        path.display().to_string()
    }
}
