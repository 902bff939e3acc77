//! Forwards the messages of `worker run` (notices, such as a halt) to the worker on this host, through a pipe that the
//! worker inherits.

use anyhow::Result;
use crossbeam_channel::{Sender, unbounded};
use rustix::io::{FdFlags, fcntl_setfd};
use std::fs::File;
use std::io::Write as _;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::process::Command;
use wq_base::output::marked::NOTICES_VARIABLE;
use wq_base::spawn;
use wq_slots::sink::Notice;

/// Creates the pipe that carries the messages of `worker run` (notices) to the worker, and puts its descriptor number
/// in the environment of `command`, which starts the worker. A separate thread writes to the pipe, so that a frozen
/// worker cannot block this process.
///
/// Returns the pipe's reading end, which must stay open until `command` has started, and the sender of notices.
/// Dropping the sender closes the pipe.
pub(super) fn attach(command: &mut Command) -> Result<(OwnedFd, Sender<Notice>)> {
    let (reader, writer) = rustix::pipe::pipe()?;
    fcntl_setfd(&writer, FdFlags::CLOEXEC)?;
    command.env(NOTICES_VARIABLE, reader.as_raw_fd().to_string());

    let (sender, notices) = unbounded();
    let mut writer = File::from(writer);
    spawn("notices", move || {
        for notice in notices {
            let line = serde_json::to_string::<Notice>(&notice).unwrap_or_default() + "\n";
            if writer.write_all(line.as_bytes()).is_err() {
                return;
            }
        }
    })?;
    Ok((reader, sender))
}
