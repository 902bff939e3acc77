//! Reads the size and time of a file, past the cache of a network file system.

use rustix::fs::FileType;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::UNIX_EPOCH;

const SECOND: i128 = 1_000_000_000;

/// Tells the versions of a file apart.
#[derive(Clone, Copy, Debug, serde::Deserialize, PartialEq, Eq, serde::Serialize)]
pub(super) struct Version {
    pub size: u64,
    /// The time of the last modification, in nanoseconds since 1970.
    pub modified: i128,
}

impl Version {
    /// Whether both describe one version of a file, even if a copy has cut one time to whole seconds or a finer unit.
    pub(super) fn matches(self, other: Self) -> bool {
        let is_cut_from = |cut, exact| cut == cut_like(exact, cut, SECOND);
        self.size == other.size
            && (is_cut_from(self.modified, other.modified)
                || is_cut_from(other.modified, self.modified))
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct FileInfo {
    pub kind: FileType,
    pub version: Version,
    /// The device and the inode number.
    pub identity: (u64, u64),
    /// When the file was created, if the disk records that. A new file often gets the inode number of a deleted file.
    pub created: Option<i128>,
    pub links: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Links {
    Follow,
    Keep,
}

impl FileInfo {
    /// Describes the file to which `path` leads.
    pub(super) fn of(path: &Path) -> Option<Self> {
        Self::read(path, Links::Follow)
    }

    /// Describes the directory entry `path`, even if it is a symbolic link.
    pub(super) fn of_entry(path: &Path) -> Option<Self> {
        Self::read(path, Links::Keep)
    }

    /// Describes the file to which `path` leads, or else the dangling link of that name.
    pub(super) fn of_file_or_link(path: &Path) -> Option<Self> {
        let entry = Self::of_entry(path)?;
        if entry.kind != FileType::Symlink {
            return Some(entry);
        }
        Self::of(path).or(Some(entry))
    }

    pub(super) fn is_file(&self) -> bool {
        self.kind == FileType::RegularFile
    }

    pub(super) fn is_directory(&self) -> bool {
        self.kind == FileType::Directory
    }

    /// Returns what identifies the file under any name, even after a reboot has changed the number of its device.
    pub(super) fn birth(&self) -> (u64, Option<i128>) {
        (self.identity.1, self.created)
    }

    /// Describes the file at `path`, past the cache of a network file system. Returns `None` if that fails.
    #[cfg(target_os = "linux")]
    fn read(path: &Path, links: Links) -> Option<Self> {
        use rustix::fs::{AtFlags, CWD, StatxFlags, makedev, statx};
        use rustix::io::Errno;

        let mut flags = AtFlags::STATX_FORCE_SYNC;
        flags.set(AtFlags::SYMLINK_NOFOLLOW, links == Links::Keep);

        let file = match statx(
            CWD,
            path,
            flags,
            StatxFlags::BASIC_STATS | StatxFlags::BTIME,
        ) {
            Ok(file) => file,
            // Old kernels and some containers have no `statx`.
            Err(Errno::NOSYS | Errno::PERM) => return Self::read_cached(path, links),
            Err(_) => return None,
        };

        let has_birth = StatxFlags::from_bits_retain(file.stx_mask).contains(StatxFlags::BTIME);
        Some(Self {
            kind: FileType::from_raw_mode(file.stx_mode.into()),
            version: Version {
                size: file.stx_size,
                modified: nanoseconds(file.stx_mtime.tv_sec, file.stx_mtime.tv_nsec.into()),
            },
            identity: (
                makedev(file.stx_dev_major, file.stx_dev_minor),
                file.stx_ino,
            ),
            created: has_birth
                .then(|| nanoseconds(file.stx_btime.tv_sec, file.stx_btime.tv_nsec.into())),
            links: file.stx_nlink.into(),
        })
    }

    #[cfg(not(target_os = "linux"))]
    fn read(path: &Path, links: Links) -> Option<Self> {
        Self::read_cached(path, links)
    }

    fn read_cached(path: &Path, links: Links) -> Option<Self> {
        let file = match links {
            Links::Follow => fs::metadata(path).ok()?,
            Links::Keep => fs::symlink_metadata(path).ok()?,
        };

        let kind = match file.file_type() {
            kind if kind.is_file() => FileType::RegularFile,
            kind if kind.is_dir() => FileType::Directory,
            kind if kind.is_symlink() => FileType::Symlink,
            _ => FileType::Unknown,
        };
        let created = file
            .created()
            .ok()
            .and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        Some(Self {
            kind,
            version: Version {
                size: file.size(),
                modified: nanoseconds(file.mtime(), file.mtime_nsec()),
            },
            identity: (file.dev(), file.ino()),
            created: created.and_then(|time| time.as_nanos().try_into().ok()),
            links: file.nlink(),
        })
    }
}

fn nanoseconds(seconds: i64, fraction: i64) -> i128 {
    i128::from(seconds) * SECOND + i128::from(fraction)
}

/// Whether the time `output` is before the time `input`. Both are compared at the precision of `output`, because a tool
/// may copy its input's time to a disk that keeps only 100 ns (NTFS), 10 ms (exFAT) or 2 s (FAT).
pub(super) fn is_older(output: i128, input: i128) -> bool {
    // If both times are whole seconds, they probably come from one disk, and an even second is a coincidence.
    let coarsest = if input % SECOND == 0 {
        SECOND
    } else {
        2 * SECOND
    };
    output < cut_like(input, output, coarsest)
}

/// Cuts `time` to the precision that `model` seems to have, which is at most `coarsest`.
fn cut_like(time: i128, model: i128, coarsest: i128) -> i128 {
    let units = [coarsest, SECOND, 10_000_000, 1_000_000, 1000, 100];
    let unit = units.into_iter().find(|unit| model % unit == 0);
    time - time.rem_euclid(unit.unwrap_or(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_that_a_copy_has_cut_is_the_same_time() {
        let version = |size, modified| Version { size, modified };
        let exact = version(1, 7_123_456_789);

        for (other, is_same) in [
            (exact, true),
            (version(1, 7 * SECOND), true),
            (version(1, 7_123_456_700), true),
            (version(2, 7 * SECOND), false),
            (version(1, 6 * SECOND), false),
            (version(1, 8 * SECOND), false),
            (version(1, 7_123_456_788), false),
        ] {
            assert_eq!(exact.matches(other), is_same, "{other:?}");
            assert_eq!(other.matches(exact), is_same, "{other:?}");
        }
    }

    #[test]
    fn a_time_that_a_tool_has_kept_is_not_older() {
        let input = 7_123_456_789;
        let kept = [
            input,
            7_123_456_700,
            7_123_456_000,
            7_120_000_000,
            7 * SECOND,
            6 * SECOND,
            8 * SECOND,
        ];
        for time in kept {
            assert!(!is_older(time, input), "{time}");
        }

        for time in [
            7_123_456_788,
            7_123_455_000,
            7_110_000_000,
            5 * SECOND,
            4 * SECOND,
        ] {
            assert!(is_older(time, input), "{time}");
        }
        assert!(is_older(6 * SECOND, 7 * SECOND));
    }
}
