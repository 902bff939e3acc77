//! Finds the pipes that this process keeps open. On a system without `/proc`, nothing is found.

use rustix::process::{Pid, getpid, getppid};
use std::collections::BTreeSet;
use std::fs::{self, Metadata};
use std::iter;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use wq_base::system::process_stat;

/// The identity of a pipe on this machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Pipe {
    pub(super) device: u64,
    pub(super) inode: u64,
}

impl Pipe {
    /// Returns `None` if `file` is not a pipe.
    pub fn of(file: &Metadata) -> Option<Self> {
        file.file_type().is_fifo().then(|| Self {
            device: file.dev(),
            inode: file.ino(),
        })
    }
}

/// Returns the pipes that this process or its ancestors write to, and the pipes further down the same pipelines: if
/// another process reads one of the pipes as its stdin, the pipes that this other process writes to are included too.
pub(super) fn fed_pipes() -> BTreeSet<Pipe> {
    let ancestors = iter::successors(getppid(), |process| parent(*process)).map(directory);

    let mut pipes: BTreeSet<Pipe> = outputs(&directory(getpid())).collect();
    let mut visited_ancestors = BTreeSet::new();
    for ancestor in ancestors {
        // Process IDs can be reused during the walk, so guard against a cycle.
        let is_new = visited_ancestors.insert(ancestor.clone());
        if !is_new {
            break;
        }

        // An ancestor process that is waiting for its child keeps all its pipes open until then, so include them all.
        // Any other ancestor may close its pipes at any time, so include only its stdout.
        if awaits_child(&ancestor) {
            pipes.extend(outputs(&ancestor));
        } else {
            pipes.extend(pipe_at(&ancestor.join("fd/1")));
        }
    }

    add_downstream_pipes(&mut pipes, pipe_readers(&visited_ancestors));
    pipes
}

/// Follows the pipelines downstream: each of the `readers` whose stdin is one of the `pipes` passes the data on, so its
/// outputs are added to `pipes`.
fn add_downstream_pipes(pipes: &mut BTreeSet<Pipe>, mut readers: Vec<(Pipe, PathBuf)>) {
    while let Some(index) = readers.iter().position(|(stdin, _)| pipes.contains(stdin)) {
        let (_stdin, process) = readers.swap_remove(index);
        pipes.extend(outputs(&process));
    }
}

/// Returns the stdin and the `/proc` directory of each process whose stdin is a pipe, except the `excluded` processes.
fn pipe_readers(excluded: &BTreeSet<PathBuf>) -> Vec<(Pipe, PathBuf)> {
    let readable_entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    readable_entries
        .map(|entry| entry.path())
        .filter(|process| !excluded.contains(process))
        .filter_map(|process| Some((pipe_at(&process.join("fd/0"))?, process)))
        .collect()
}

fn parent(process: Pid) -> Option<Pid> {
    Pid::from_raw(process_stat(process)?.ppid)
}

fn directory(process: Pid) -> PathBuf {
    Path::new("/proc").join(process.to_string())
}

/// Whether `process` will keep all its pipes open until its child exits. This holds for a single-threaded process that
/// is blocked in a wait for a child. It is also assumed of every shell, because a shell that redirects its stdout keeps
/// the original open under another descriptor.
fn awaits_child(process: &Path) -> bool {
    let program = fs::read_link(process.join("exe")).unwrap_or_default();
    let has_one_thread = fs::read_dir(process.join("task")).is_ok_and(|all| all.count() == 1);
    let is_blocked = fs::read(process.join("wchan")).is_ok_and(|call| call == b"do_wait");
    program.to_string_lossy().ends_with("sh") || (has_one_thread && is_blocked)
}

fn pipe_at(descriptor: &Path) -> Option<Pipe> {
    #[cfg(target_os = "linux")]
    if is_other_file(descriptor) {
        return None;
    }

    Pipe::of(&fs::metadata(descriptor).ok()?)
}

/// Whether the kernel's cache shows that `descriptor` is no pipe. Asking its file server would hang if that is down.
#[cfg(target_os = "linux")]
fn is_other_file(descriptor: &Path) -> bool {
    use rustix::fs::{AtFlags, CWD, FileType, StatxFlags, statx};

    let cached = statx(CWD, descriptor, AtFlags::STATX_DONT_SYNC, StatxFlags::TYPE);
    cached.is_ok_and(|file| FileType::from_raw_mode(file.stx_mode.into()) != FileType::Fifo)
}

/// Returns the pipes that `process` has open for writing, as shown by the mode of each descriptor's link.
fn outputs(process: &Path) -> impl Iterator<Item = Pipe> + use<> {
    let links = fs::read_dir(process.join("fd"))
        .into_iter()
        .flatten()
        .flatten();
    links
        .filter(|link| link.metadata().is_ok_and(|link| link.mode() & 0o200 != 0))
        .filter_map(|link| pipe_at(&link.path()))
}
