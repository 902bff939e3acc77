//! Takes the fingerprint of a file, and compares a file with an earlier fingerprint.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use wq_files::content::content_digest;
use wq_ledger::matching::digest_of;

/// The bit of a version with which release 1.2.0 and earlier marked a change that they had reported.
const REPORTED: u64 = 1;

/// The bits of a version that depend on the fraction of a second.
const FRACTION: u64 = 0xf_fffe;

/// What a job remembers of a file. A field that is not known is 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fingerprint {
    /// A digest of the file's size and modification time, which survive `chmod` and `cp -a`. The upper 44 bits come from
    /// the SHA-256 of the size and the seconds. The next 19 bits are 0 for a whole second, and otherwise depend on the
    /// nanoseconds. Release 0.8.0 took all upper 63 bits from the SHA-256 of all three numbers.
    pub version: u64,
    /// A digest of the size, the inode's number and its times. While that is the same, the file is not read again.
    pub inode: u64,
    /// The XXH3 of a small file's content.
    pub content: u64,
}

impl Fingerprint {
    /// The command has consumed the file.
    pub const ABSENT: Self = Self::of_no_file(0);

    /// Anything but a regular file. The time of a directory changes with each file that is written into it.
    const NO_REGULAR_FILE: Self = Self::of_no_file(2);

    /// An input that names the file has been sent, and this process has not seen it succeed. Another process may run
    /// it, so no earlier fingerprint counts.
    pub const UNKNOWN: Self = Self::of_no_file(4);

    /// Several inputs name the file. A change of such a file, which may be a database, says nothing about any of them.
    pub const SHARED: Self = Self::of_no_file(6);

    const fn of_no_file(version: u64) -> Self {
        Self {
            version,
            inode: 0,
            content: 0,
        }
    }
}

/// An existing file as it is now.
pub struct FileState {
    pub path: PathBuf,
    pub metadata: Metadata,
}

impl FileState {
    /// Returns the file's fingerprint, for which a small file is read.
    pub fn fingerprint(&self) -> Fingerprint {
        let mut fingerprint = self.fingerprint_without_content();
        if self.metadata.is_file() {
            fingerprint.content = content_digest(&self.path, self.metadata.len()).unwrap_or(0);
        }
        fingerprint
    }

    pub fn fingerprint_without_content(&self) -> Fingerprint {
        if !self.metadata.is_file() {
            return Fingerprint::NO_REGULAR_FILE;
        }

        Fingerprint {
            version: self.version(),
            inode: self.inode(),
            content: 0,
        }
    }

    /// Returns the file's fingerprint, unless the file is new or has changed since it had the `earlier` one.
    pub fn fingerprint_if_same(&self, earlier: Fingerprint) -> Option<Fingerprint> {
        if self.inode() == earlier.inode {
            return Some(earlier);
        }

        let now = self.fingerprint();
        let is_same = if now.content != 0 && earlier.content != 0 {
            now.content == earlier.content
        } else {
            is_same_version(now.version, earlier.version)
                || self.exact_version() == earlier.version & !REPORTED
        };
        is_same.then_some(now)
    }

    fn inode(&self) -> u64 {
        let file = &self.metadata;
        let times = [
            file.mtime(),
            file.mtime_nsec(),
            file.ctime(),
            file.ctime_nsec(),
        ];
        let fields = [file.len(), file.ino()]
            .into_iter()
            .chain(times.map(i64::cast_unsigned));
        short_hash(&fields.flat_map(u64::to_le_bytes).collect::<Vec<_>>())
    }

    fn version(&self) -> u64 {
        let whole_second = short_hash(self.size_and_time()[..2].as_flattened());
        let fraction = match self.metadata.mtime_nsec() {
            0 => 0,
            _ => (self.exact_version() & FRACTION).max(2),
        };
        whole_second & !(FRACTION | REPORTED) | fraction
    }

    fn exact_version(&self) -> u64 {
        short_hash(self.size_and_time().as_flattened()) & !REPORTED
    }

    fn size_and_time(&self) -> [[u8; 8]; 3] {
        let file = &self.metadata;
        [
            file.len().to_le_bytes(),
            file.mtime().to_le_bytes(),
            file.mtime_nsec().to_le_bytes(),
        ]
    }
}

/// Whether both describe one version of a file, even if a copy has cut one time to whole seconds.
fn is_same_version(one: u64, other: u64) -> bool {
    let are_files = one > FRACTION && other > FRACTION;
    let has_whole_second = one & FRACTION == 0 || other & FRACTION == 0;

    let ignored = if are_files && has_whole_second {
        FRACTION | REPORTED
    } else {
        REPORTED
    };
    one | ignored == other | ignored
}

pub fn short_hash(bytes: &[u8]) -> u64 {
    u64::from_le_bytes(digest_of(bytes).first_chunk().copied().unwrap_or_default())
}
