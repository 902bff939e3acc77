//! Refuses a command that can have no inputs, because `:::` was forgotten under cron, systemd or `nohup`.

use crate::run::line::request::RunRequest;
use rustix::fs::{FileType, Stat, fstat, stat};
use std::io;
use wq_base::Fault;

const NO_LIST: &str = "the command has no list, and stdin is /dev/null; for an empty list, add `--file /dev/null`; \
    otherwise put `:::` before the inputs";

/// Fails if `request` has typed a command without a list, and stdin is `/dev/null`. An empty pipe or file is a list.
pub fn check(request: &RunRequest) -> Result<(), Fault> {
    let line = request.typed_line();
    if line.command().is_empty() || !has_no_list(request) {
        return Ok(());
    }
    Err(line.with_unknown_inputs().refusal(NO_LIST))
}

pub fn has_no_list(request: &RunRequest) -> bool {
    !request.list.is_named && is_stdin_null()
}

fn is_stdin_null() -> bool {
    let device = |file: Stat| {
        let is_device = FileType::from_raw_mode(file.st_mode).is_char_device();
        is_device.then_some(file.st_rdev)
    };

    let stdin = fstat(io::stdin()).ok().and_then(device);
    stdin.is_some() && stdin == stat("/dev/null").ok().and_then(device)
}
