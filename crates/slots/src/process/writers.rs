//! Finds the processes that still write to the files or the stdout of a command that has exited. This needs Linux's `/proc`.

use super::session::all_processes;
use procfs_core::{FromRead as _, Uptime};
use rustix::param::clock_ticks_per_second;
use rustix::process::Pid;
use std::collections::BTreeMap;
use std::fs::{self, DirEntry};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use wq_base::system::process_stat;

/// Allows for the coarse clocks of `/proc`.
const CLOCK_TOLERANCE: Duration = Duration::from_millis(100);

/// Returns the processes that write in `directory`, among those that have begun after the time `since`.
pub(crate) fn of_directory(directory: &Path, since: Instant) -> Vec<Pid> {
    let later = begun_after(since).into_iter();
    later.filter(|pid| writes_in(*pid, directory)).collect()
}

/// Whether `process` has a file in `directory` open for writing. That path must be canonical.
pub(crate) fn writes_in(process: Pid, directory: &Path) -> bool {
    written_files(process)
        .values()
        .any(|file| file.starts_with(directory))
}

/// Whether each process that holds the pipe with this `inode` has another pipe as its stdout. In
/// `{ head <(slow); } > file`, the guard of `slow` inherits a saved copy of the line's stdout, and never uses it.
pub(crate) fn all_write_elsewhere(inode: u64, since: Instant) -> bool {
    let pipe = PathBuf::from(format!("pipe:[{inode}]"));
    let processes = begun_after(since).into_iter().map(written_files);
    let holders: Vec<_> = processes
        .filter(|files| files.values().any(|file| *file == pipe))
        .collect();

    // A process that exits during the search may show no stdout.
    let is_other_pipe =
        |file: &PathBuf| *file != pipe && file.to_string_lossy().starts_with("pipe:");
    !holders.is_empty()
        && holders
            .iter()
            .all(|files| files.get(&1).is_none_or(is_other_pipe))
}

fn begun_after(since: Instant) -> Vec<Pid> {
    let Ok(uptime) = Uptime::from_file("/proc/uptime") else {
        return Vec::new();
    };
    let start = uptime
        .uptime_duration()
        .saturating_sub(since.elapsed() + CLOCK_TOLERANCE);
    let first_tick = start.as_millis() * u128::from(clock_ticks_per_second()) / 1000;

    let is_later =
        |pid: &Pid| process_stat(*pid).is_some_and(|stat| u128::from(stat.starttime) >= first_tick);
    all_processes().filter(is_later).collect()
}

/// Returns the files that `process` has open for writing, by their descriptors.
fn written_files(process: Pid) -> BTreeMap<u32, PathBuf> {
    let links = fs::read_dir(format!("/proc/{process}/fd"))
        .into_iter()
        .flatten()
        .flatten();

    // The permissions of a link show how its file was opened.
    let is_writable = |link: &DirEntry| {
        link.metadata()
            .is_ok_and(|link| link.permissions().mode() & 0o200 != 0)
    };
    let entry = |link: DirEntry| {
        let descriptor = link.file_name().to_str()?.parse().ok()?;
        Some((descriptor, fs::read_link(link.path()).ok()?))
    };
    links.filter(is_writable).filter_map(entry).collect()
}
