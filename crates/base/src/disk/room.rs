//! Waits for room on a full disk, which is no input's fault and often passes within seconds.

use super::{free_bytes, mount_point, nearest_directory};
use crate::{Fault, Kind, escape, lock};
use memchr::memmem;
use rustix::process::{Resource, getrlimit};
use std::fs::File;
use std::io::{self, ErrorKind, Write as _};
use std::path::Path;
use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};

const MAX_WAIT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A shortage that no thread has seen for this long is over.
const SHORTAGE_GAP: Duration = Duration::from_secs(5);

/// How many bytes a disk must take, if it is not to count as full.
const SMALL_PROBE: u64 = 64 << 10;

/// The probe of a disk that reports less than [`NEARLY_FULL`]. Linux refuses a large write in units of up to 2 MiB, so
/// a command that has filled a disk can leave that much.
const LARGE_PROBE: u64 = (2 << 20) + SMALL_PROBE;
const NEARLY_FULL: u64 = 64 << 20;

/// Keeps large probes from taking each other's room.
static LARGE_PROBE_TURN: Mutex<()> = Mutex::new(());

/// How programs say that a disk is full. Many remove their partial output, so the disk itself no longer shows it.
const FULL_DISK_SIGNS: [&str; 2] = ["No space left on device", "Disk quota exceeded"];

/// The present lack of room. All threads share it, so that their waits neither add up nor repeat the warning.
static SHORTAGE: Mutex<Option<Shortage>> = Mutex::new(None);

#[derive(Clone, Copy)]
struct Shortage {
    since: Instant,
    seen_at: Instant,
}

/// Why a wait has ended without room.
#[derive(Debug)]
pub enum NoRoom {
    Stopped,
    TimedOut(Fault),
}

/// How a thread that waits for room learns that it must give up, and how it tells the user why it waits.
#[derive(Clone, Copy)]
pub struct RoomWait<'a> {
    pub must_stop: &'a dyn Fn() -> bool,
    pub warn: &'a dyn Fn(String),
}

impl RoomWait<'_> {
    /// Waits until `has_room` holds, but for at most a minute. `path` is what cannot be written meanwhile.
    pub fn until(&self, path: &Path, mut has_room: impl FnMut() -> bool) -> Result<(), NoRoom> {
        if has_room() {
            return Ok(());
        }

        let (since, is_new) = note_shortage();
        if is_new && !(self.must_stop)() {
            let disk = describe(path);
            (self.warn)(format!(
                "{disk}; starting nothing more, and waiting up to a minute for room"
            ));
        }

        while !(self.must_stop)() {
            if since.elapsed() >= MAX_WAIT {
                let text = format!("{}, and no room was made within a minute", describe(path));
                return Err(NoRoom::TimedOut(Fault::new(Kind::InputOutput, text)));
            }

            thread::sleep(POLL_INTERVAL);
            if has_room() {
                *lock(&SHORTAGE) = None;
                return Ok(());
            }
            note_shortage();
        }
        Err(NoRoom::Stopped)
    }

    /// Repeats `write` while it finds the disk of `path` full, and returns its last result.
    pub fn retry<T>(&self, path: &Path, mut write: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        let mut result = write();
        if result.as_ref().is_err_and(is_full) {
            let _ = self.until(path, || {
                result = write();
                !result.as_ref().is_err_and(is_full)
            });
        }
        result
    }
}

pub fn is_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded
    )
}

/// Whether a command's `stderr` says that a disk is full.
pub fn mentions_full_disk(stderr: &[u8]) -> bool {
    let has_sign = |sign: &&str| memmem::find(stderr, sign.as_bytes()).is_some();
    FULL_DISK_SIGNS.iter().any(has_sign)
}

/// Whether a command that has just ended may have failed to write to the disk of `path`. Some programs, such as ffmpeg and
/// sqlite3, exit with 0 all the same. `stderr` counts only in the first `attempt`, because it may concern another disk.
pub fn may_have_cut_output(path: &Path, stderr: &[u8], attempt: u64) -> bool {
    !has_room(path, 0) || (attempt == 1 && mentions_full_disk(stderr))
}

/// Whether some thread of this process is waiting for room.
pub fn is_room_awaited() -> bool {
    lock(&SHORTAGE).is_some_and(|shortage| shortage.seen_at.elapsed() < SHORTAGE_GAP)
}

/// Whether the disk of `path` would take a file of this many `bytes`, and not be full afterwards.
pub fn has_room(path: &Path, bytes: u64) -> bool {
    !probe(&nearest_directory(path), bytes).is_err_and(|error| is_full(&error))
}

/// Claims space in `directory` for a moment. The figures of a disk show no quota, no lack of inodes and no reserve, and
/// btrfs counts a deleted file until a write needs its room.
fn probe(directory: &Path, bytes: u64) -> io::Result<()> {
    // A write beyond `ulimit -f` would kill this process.
    let size = probe_size(directory).min(getrlimit(Resource::Fsize).current.unwrap_or(u64::MAX));
    let _turn = (size > SMALL_PROBE).then(|| lock(&LARGE_PROBE_TURN));

    let file = tempfile::tempfile_in(directory)?;
    let result = fill(&file, directory, size, bytes);

    // Closing the file may not free its room yet: a command that is just starting holds a copy of the descriptor.
    let _ = file.set_len(0);
    result
}

/// Writes `size` bytes to a `file` in `directory`, and reserves this many further `bytes` for it.
fn fill(mut file: &File, directory: &Path, size: u64, bytes: u64) -> io::Result<()> {
    file.write_all(&vec![1; usize::try_from(size).map_err(io::Error::other)?])?;
    if bytes == 0 {
        return Ok(());
    }

    // An allocation that must fail would first take all room from the running commands.
    if free_bytes(directory).is_some_and(|free| free < bytes) {
        return Err(ErrorKind::StorageFull.into());
    }
    #[cfg(target_os = "linux")]
    rustix::fs::fallocate(file, rustix::fs::FallocateFlags::empty(), size, bytes)?;
    Ok(())
}

/// A probe takes at most a sixteenth of a tiny disk, which would otherwise always be full.
fn probe_size(directory: &Path) -> u64 {
    match rustix::fs::statvfs(directory) {
        Ok(disk) if disk.f_bavail.saturating_mul(disk.f_frsize) < NEARLY_FULL => {
            (disk.f_blocks.saturating_mul(disk.f_frsize) / 16).clamp(SMALL_PROBE, LARGE_PROBE)
        }
        _ => SMALL_PROBE,
    }
}

/// Records that a disk is full now. Returns when the shortage began, and whether this call has begun it.
fn note_shortage() -> (Instant, bool) {
    let now = Instant::now();
    let mut shortage = lock(&SHORTAGE);

    let ongoing = shortage.filter(|shortage| now - shortage.seen_at < SHORTAGE_GAP);
    let since = ongoing.map_or(now, |shortage| shortage.since);
    *shortage = Some(Shortage {
        since,
        seen_at: now,
    });
    (since, ongoing.is_none())
}

fn describe(path: &Path) -> String {
    let shown = |path: &Path| escape(path.as_os_str().as_encoded_bytes());
    format!(
        "the disk at {} is full, so `{}` cannot be written",
        shown(&mount_point(path)),
        shown(path)
    )
}
