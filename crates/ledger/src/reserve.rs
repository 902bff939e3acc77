//! Reserves disk space that a file can still use when the disk is full. This is implemented only on Linux.

#[cfg(target_os = "linux")]
use rustix::fs::{FallocateFlags, IFlags, fallocate, ioctl_getflags, ioctl_setflags};
use rustix::io::Errno;
use std::fs::File;

/// Turns off copy-on-write for an empty `file` on btrfs. Otherwise, writing again to a synced block would need new disk
/// space, despite preallocation. Other file systems refuse the flag, and the error is ignored.
#[cfg(target_os = "linux")]
pub(super) fn disable_copy_on_write(file: &File) {
    let _ = ioctl_getflags(file).and_then(|flags| ioctl_setflags(file, flags | IFlags::NOCOW));
}

/// Preallocates `size` bytes of disk space for `file` at `offset`. This normally keeps the file's length. On btrfs it
/// extends the file, because btrfs avoids copy-on-write only for writes within the file's length.
#[cfg(target_os = "linux")]
pub(super) fn allocate(file: &File, offset: u64, size: u64) -> Result<(), Errno> {
    let flags = match ioctl_getflags(file) {
        Ok(flags) if flags.contains(IFlags::NOCOW) => FallocateFlags::empty(),
        _ => FallocateFlags::KEEP_SIZE,
    };
    fallocate(file, flags, offset, size)
}

#[cfg(not(target_os = "linux"))]
pub(super) fn disable_copy_on_write(_file: &File) {}

#[cfg(not(target_os = "linux"))]
pub(super) fn allocate(_file: &File, _offset: u64, _size: u64) -> Result<(), Errno> {
    Err(Errno::NOTSUP)
}
