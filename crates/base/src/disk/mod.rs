//! Describes the disk on which a directory lies, spares it while it is `busy`, waits for `room` on a full disk, and
//! can `sync` a file.

mod busy;
mod room;
mod sync;

pub use busy::await_long_enough_pause;
pub use room::{
    NoRoom, RoomWait, has_room, is_full, is_room_awaited, may_have_cut_output, mentions_full_disk,
};
pub use sync::{note_if_slow, sync};

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{self, Path, PathBuf};
use walkdir::WalkDir;

/// Returns the bytes that are available to this user on the disk of `directory`. The directory need not exist yet.
pub fn free_bytes(directory: &Path) -> Option<u64> {
    // Some FUSE file systems report no blocks at all.
    let disk = rustix::fs::statvfs(nearest_directory(directory)).ok();
    let disk = disk.filter(|disk| disk.f_blocks > 0)?;

    // A file system may reserve some of its blocks for root.
    let blocks = if rustix::process::geteuid().is_root() {
        disk.f_bfree
    } else {
        disk.f_bavail
    };
    Some(blocks.saturating_mul(disk.f_frsize))
}

/// Returns `path` if it is a directory, and otherwise the nearest directory above it that exists.
fn nearest_directory(path: &Path) -> PathBuf {
    let path = path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let directory = path.ancestors().find(|ancestor| ancestor.is_dir());
    directory.unwrap_or(&path).to_owned()
}

/// Lists all that can be read below `root`. Links below it are not followed.
pub fn entries_below(root: &Path) -> impl Iterator<Item = walkdir::DirEntry> + use<> {
    // A worker reserves only a few file descriptors for each slot.
    let walk = WalkDir::new(root).min_depth(1).max_open(1);
    walk.into_iter().flatten()
}

/// Returns where the disk of `path` is mounted, which is how `df` names that disk.
fn mount_point(path: &Path) -> PathBuf {
    let directory = nearest_directory(path);
    let directory = directory.canonicalize().unwrap_or(directory);

    let device = |path: &Path| path.metadata().map(|file| file.dev()).ok();
    let ancestors = directory.ancestors();
    let on_disk = ancestors.take_while(|ancestor| device(ancestor) == device(&directory));
    on_disk.last().unwrap_or(&directory).to_owned()
}

/// Whether no other machine can use `directory`: its file system is local, and this machine exports nothing by NFS.
pub fn is_on_private_disk(directory: &Path) -> bool {
    const LOCAL: &str = "bcachefs btrfs ecryptfs ext2 ext3 ext4 f2fs overlay tmpfs xfs zfs";
    let read = |path| String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned();
    let directory = directory.canonicalize();

    let mounts = read("/proc/self/mounts");
    let mounts = mounts.lines().filter_map(|line| {
        let mut fields = line.split(' ').skip(1);
        let point = fields.next()?.replace("\\040", " ");
        if !directory.as_ref().ok()?.starts_with(&point) {
            return None;
        }
        Some((point.len(), fields.next()?))
    });

    let kind = mounts.max_by_key(|(length, _)| *length);
    kind.is_some_and(|(_, kind)| LOCAL.split(' ').any(|local| local == kind))
        && read("/var/lib/nfs/etab").is_empty()
}
