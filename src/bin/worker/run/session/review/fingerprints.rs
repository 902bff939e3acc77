//! The fingerprints that a job keeps of the files that its successful inputs name. Only warnings depend on their
//! file, so errors are ignored and the file is never synced.
//!
//! Each entry of the file is two little-endian 64-bit numbers, and the last entry for a name counts:
//!
//! 1. The start of the SHA-256 of a file's name, as an input or one of its first eight columns spells it.
//! 2. 0 if there was no such file, 2 if it was not a regular file, and 4 if the input was sent and its success has not
//!    been seen. Otherwise the upper 44 bits come from the SHA-256 of the file's size and the seconds of its
//!    modification time, as little-endian 64-bit numbers. The next 19 bits are 0 if that time is a whole second, and
//!    otherwise depend on its nanoseconds. The lowest bit is 1 if a warning has reported the file since its last
//!    success. Release 0.8.0 took all upper 63 bits from the SHA-256 of the size, the seconds and the nanoseconds.
//!
//! A fingerprint belongs to a file name, not to an input. If the commands of several inputs write to one file that they
//! all name, the last success therefore renews the fingerprint for all of them.

use std::collections::{HashMap, HashSet};
use std::fs::{self, File, Metadata};
use std::io::{self, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;
use wq_job::store::Job;
use wq_ledger::matching::digest_of;

const FILE: &str = "fingerprints";

/// The size in bytes of an entry in the file: a [`NameHash`] and a [`Fingerprint`].
const ENTRY_SIZE: usize = 16;

/// The hash of a file's name, as an input spells it.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct NameHash(u64);

/// A digest of a file's size and modification time. Unlike the inode and its times, these survive `chmod`, `cp -a` and
/// the first write in a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fingerprint(u64);

/// A file as it is now.
#[derive(Clone, Copy)]
pub struct FileState {
    pub fingerprint: Fingerprint,
    in_older_format: Fingerprint,
}

#[derive(Default)]
pub struct Fingerprints {
    known: HashMap<NameHash, Fingerprint>,
    /// The names that belong in the job's file. The others are only known from other jobs.
    own: HashSet<NameHash>,
    /// Whether the job's file has the fingerprints of all of `own`, and nothing else.
    is_saved: bool,
    /// The job's file, once `save` has opened it.
    file: Option<File>,
}

impl NameHash {
    pub fn of(name: &Path) -> Self {
        Self(short_hash(name.as_os_str().as_bytes()))
    }
}

impl Fingerprint {
    const ABSENT: Self = Self(0);

    /// Anything but a regular file. The time of a directory changes with each file that is written into it.
    const NO_REGULAR_FILE: Self = Self(2);

    /// An input that names the file has been sent, and this process has not seen it succeed. Another process may run
    /// it, so no earlier fingerprint counts.
    pub const UNKNOWN: Self = Self(4);

    /// The bit that marks a fingerprint which was taken for a warning, and not after a success.
    const REPORTED: u64 = 1;

    /// The bits that depend on the fraction of a second.
    const FRACTION: u64 = 0xf_fffe;

    pub fn exists(self) -> bool {
        self != Self::ABSENT
    }

    pub fn reported(self) -> Self {
        Self(self.0 | Self::REPORTED)
    }

    /// Whether both belong to one version of a file, even if a copy has cut one time to whole seconds.
    fn matches(self, other: Self) -> bool {
        let is_whole_second = |fingerprint: Self| fingerprint.0 & Self::FRACTION == 0;
        let ignored = if is_whole_second(self) || is_whole_second(other) {
            Self::FRACTION | Self::REPORTED
        } else {
            Self::REPORTED
        };

        let are_files = self.0 > Self::FRACTION && other.0 > Self::FRACTION;
        self.reported() == other.reported() || (are_files && self.0 | ignored == other.0 | ignored)
    }
}

impl FileState {
    pub fn of(metadata: io::Result<Metadata>) -> Self {
        let without_version = |fingerprint| Self {
            fingerprint,
            in_older_format: fingerprint,
        };
        let Ok(metadata) = metadata else {
            return without_version(Fingerprint::ABSENT);
        };
        if !metadata.is_file() {
            return without_version(Fingerprint::NO_REGULAR_FILE);
        }

        let fields = [
            metadata.len().to_le_bytes(),
            metadata.mtime().to_le_bytes(),
            metadata.mtime_nsec().to_le_bytes(),
        ];
        let exact = short_hash(fields.as_flattened()) & !Fingerprint::REPORTED;
        let whole_second = short_hash(fields[..2].as_flattened());

        let fraction = match metadata.mtime_nsec() {
            0 => 0,
            _ => (exact & Fingerprint::FRACTION).max(2),
        };
        Self {
            fingerprint: Fingerprint(
                whole_second & !(Fingerprint::FRACTION | Fingerprint::REPORTED) | fraction,
            ),
            in_older_format: Fingerprint(exact),
        }
    }

    /// Whether the file is new or has changed since it had the `earlier` fingerprint. A file that is gone has not.
    pub fn differs_from(self, earlier: Fingerprint) -> bool {
        self.fingerprint.exists()
            && !self.fingerprint.matches(earlier)
            && self.in_older_format.reported() != earlier.reported()
    }

    /// Returns the fingerprint that replaces `earlier`, if that is the same state in the format of release 0.8.0.
    pub fn upgrade_of(self, earlier: Fingerprint) -> Option<Fingerprint> {
        let is_older_format = self.in_older_format.reported() == earlier.reported();
        let upgraded = Fingerprint(self.fingerprint.0 | earlier.0 & Fingerprint::REPORTED);
        Some(upgraded).filter(|upgraded| is_older_format && *upgraded != earlier)
    }
}

impl Fingerprints {
    /// Reads the fingerprints of `jobs`, which must be sorted latest first. The latest job that knows a file decides.
    pub fn load(jobs: &[&Job]) -> Self {
        let mut fingerprints = Self::default();
        for job in jobs.iter().rev() {
            let bytes = fs::read(job.file(FILE)).unwrap_or_default();
            fingerprints.known.extend(decode(&bytes));
        }
        fingerprints
    }

    /// Like `load`, for a call that continues `job`, which is one of the `jobs`.
    pub fn load_for(job: &Job, jobs: &[&Job]) -> Self {
        let bytes = fs::read(job.file(FILE)).unwrap_or_default();
        Self {
            own: decode(&bytes).map(|(name, _)| name).collect(),
            is_saved: jobs.len() == 1,
            ..Self::load(jobs)
        }
    }

    pub fn get(&self, name: NameHash) -> Option<Fingerprint> {
        let fingerprint = self.known.get(&name).copied();
        fingerprint.filter(|fingerprint| *fingerprint != Fingerprint::UNKNOWN)
    }

    pub fn has_entry(&self, name: NameHash) -> bool {
        self.known.contains_key(&name)
    }

    /// Makes the next `save` store the entry for `name`, even if it comes from another job.
    pub fn adopt(&mut self, name: NameHash) {
        if self.own.insert(name) {
            self.is_saved = false;
        }
    }

    /// Sets the fingerprint of a file. The next `save` stores it.
    pub fn set(&mut self, name: NameHash, fingerprint: Fingerprint) {
        self.known.insert(name, fingerprint);
        self.own.insert(name);
        self.is_saved = false;
    }

    /// Sets the fingerprints of some files, and stores them at once.
    pub fn append(&mut self, entries: impl Iterator<Item = (NameHash, Fingerprint)>) {
        let mut bytes = Vec::new();
        for (name, fingerprint) in entries {
            let is_new = self.own.insert(name);
            let earlier = self.known.insert(name, fingerprint);
            if is_new || earlier != Some(fingerprint) {
                bytes.extend(encode(name, fingerprint));
            }
        }

        // After a partial write, further entries would be out of step.
        if let Some(mut file) = self.file.take() {
            self.file = file.write_all(&bytes).ok().map(|()| file);
        }
    }

    /// Brings the file of `job` up to date, and keeps it open for `append`. The caller must hold the job's lock.
    pub fn save(&mut self, job: &Job) {
        self.file = self.write(&job.file(FILE)).ok();
        self.is_saved = self.file.is_some();
    }

    fn write(&self, path: &Path) -> io::Result<File> {
        let mut options = File::options();
        let mut file = options.append(true).create(true).mode(0o600).open(path)?;
        if self.is_saved && file.metadata()?.len() % ENTRY_SIZE as u64 == 0 {
            return Ok(file);
        }

        let entries = self.known.iter();
        let bytes: Vec<u8> = entries
            .filter(|(name, _)| self.own.contains(*name))
            .flat_map(|(name, fingerprint)| encode(*name, *fingerprint))
            .collect();
        file.set_len(0)?;
        file.write_all(&bytes)?;
        Ok(file)
    }
}

fn encode(name: NameHash, fingerprint: Fingerprint) -> impl Iterator<Item = u8> {
    [name.0, fingerprint.0]
        .into_iter()
        .flat_map(u64::to_le_bytes)
}

fn decode(bytes: &[u8]) -> impl Iterator<Item = (NameHash, Fingerprint)> {
    bytes.as_chunks::<ENTRY_SIZE>().0.iter().map(|entry| {
        let (name, fingerprint) = entry.split_at(ENTRY_SIZE / 2);
        (
            NameHash(first_number(name)),
            Fingerprint(first_number(fingerprint)),
        )
    })
}

fn short_hash(bytes: &[u8]) -> u64 {
    first_number(&digest_of(bytes))
}

fn first_number(bytes: &[u8]) -> u64 {
    u64::from_le_bytes(bytes.first_chunk().copied().unwrap_or_default())
}
