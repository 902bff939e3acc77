//! Describes the disk on which a directory lies.

use std::fs;
use std::path::Path;

/// Returns the bytes that are available to this user on the disk of `directory`. The directory need not exist yet.
pub fn free_bytes(directory: &Path) -> Option<u64> {
    let mut disks = directory.ancestors().map(rustix::fs::statvfs);
    // Some FUSE file systems report no blocks at all.
    let disk = disks
        .find_map(Result::ok)
        .filter(|disk| disk.f_blocks > 0)?;
    Some(disk.f_bavail.saturating_mul(disk.f_frsize))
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
