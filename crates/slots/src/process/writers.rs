//! Finds the processes that still write to the files of a command that has exited. This needs Linux's `/proc`.

use super::session::all_processes;
use procfs_core::{FromRead as _, Uptime};
use rustix::param::clock_ticks_per_second;
use rustix::process::Pid;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::{Duration, Instant};
use wq_base::system::process_stat;

/// Allows for the coarse clocks of `/proc`.
const CLOCK_TOLERANCE: Duration = Duration::from_millis(100);

/// Returns the processes that have a file in `directory` open for writing, and have begun since the command `started`.
pub(crate) fn find(directory: &Path, started: Instant) -> Vec<Pid> {
    let (Ok(directory), Ok(uptime)) = (directory.canonicalize(), Uptime::from_file("/proc/uptime"))
    else {
        return Vec::new();
    };
    let start = uptime
        .uptime_duration()
        .saturating_sub(started.elapsed() + CLOCK_TOLERANCE);
    let first_tick = start.as_millis() * u128::from(clock_ticks_per_second()) / 1000;

    let is_later =
        |pid: &Pid| process_stat(*pid).is_some_and(|stat| u128::from(stat.starttime) >= first_tick);
    all_processes()
        .filter(is_later)
        .filter(|pid| writes_in(*pid, &directory))
        .collect()
}

fn writes_in(process: Pid, directory: &Path) -> bool {
    let descriptors = fs::read_dir(format!("/proc/{process}/fd"));
    descriptors
        .into_iter()
        .flatten()
        .flatten()
        .any(|descriptor| {
            // The permissions of the link show how its file was opened.
            let is_writable = descriptor
                .metadata()
                .is_ok_and(|link| link.permissions().mode() & 0o200 != 0);
            is_writable
                && fs::read_link(descriptor.path()).is_ok_and(|file| file.starts_with(directory))
        })
}
