//! Reserves disk space that a file can still use when the disk is full. This is implemented only on Linux.

#[cfg(target_os = "linux")]
use rustix::fs::{FallocateFlags, IFlags, fallocate, ioctl_getflags, ioctl_setflags};
use rustix::io::Errno;
use std::fs::File;

/// Turns off copy-on-write for an empty `file` on btrfs. A block that was synced would otherwise need new space for its
/// next entry. Other file systems refuse the flag, and the error is ignored.
#[cfg(target_os = "linux")]
pub(super) fn write_in_place(file: &File) {
    let _ = ioctl_getflags(file).and_then(|flags| ioctl_setflags(file, flags | IFlags::NOCOW));
}

/// Allocates disk space. The file keeps its size, except on btrfs, which writes in place only within the size.
#[cfg(target_os = "linux")]
pub(super) fn allocate(file: &File, offset: u64, size: u64) -> Result<(), Errno> {
    let flags = match ioctl_getflags(file) {
        Ok(flags) if flags.contains(IFlags::NOCOW) => FallocateFlags::empty(),
        _ => FallocateFlags::KEEP_SIZE,
    };
    fallocate(file, flags, offset, size)
}

#[cfg(not(target_os = "linux"))]
pub(super) fn write_in_place(_file: &File) {}

#[cfg(not(target_os = "linux"))]
pub(super) fn allocate(_file: &File, _offset: u64, _size: u64) -> Result<(), Errno> {
    Err(Errno::NOTSUP)
}
