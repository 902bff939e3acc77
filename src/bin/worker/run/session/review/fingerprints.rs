//! The fingerprints that a job keeps of the files that its successful inputs name. Their file is not synced, and errors
//! are ignored: a lost entry can only hide a change, or report it again.
//!
//! Each entry of the file is four little-endian 64-bit numbers, and the last entry for a name counts: the [`NameHash`], and
//! the fields of the [`Fingerprint`]. Release 1.2.0 and earlier stored only the first two numbers, in another file.
//!
//! A fingerprint belongs to a file name, not to an input.

use super::file_state::{Fingerprint, short_hash};
use std::collections::{HashMap, HashSet};
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use wq_base::replace_file;
use wq_job::store::Job;

const FILE: &str = "files";
const ENTRY_SIZE: usize = 32;

const OLDER_FILE: &str = "fingerprints";
const OLDER_ENTRY_SIZE: usize = 16;

/// The start of the SHA-256 of a file's name, as an input spells it.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct NameHash(u64);

#[derive(Default)]
pub struct Fingerprints {
    known: HashMap<NameHash, Fingerprint>,
    /// The names that belong in the job's file. The others are only known from other jobs.
    own: HashSet<NameHash>,
    /// The entries that the job's file lacks.
    unsaved: Vec<u8>,
    /// The job's file, once `open` has opened it.
    file: Option<File>,
}

impl NameHash {
    pub fn of(name: &Path) -> Self {
        Self(short_hash(name.as_os_str().as_bytes()))
    }
}

impl Fingerprints {
    /// Reads the fingerprints for a call that continues `job`, which is one of the `jobs`. Those must be sorted latest first,
    /// and the latest job that knows a file decides.
    pub fn load(job: &Job, jobs: &[&Job]) -> Self {
        let mut fingerprints = Self::default();
        for source in jobs.iter().rev() {
            let is_own = source.path() == job.path();
            for (name, fingerprint) in read_entries(source) {
                fingerprints.known.insert(name, fingerprint);
                if is_own {
                    fingerprints.own.insert(name);
                } else {
                    fingerprints.own.remove(&name);
                }
            }
        }
        fingerprints
    }

    pub fn get(&self, name: NameHash) -> Option<Fingerprint> {
        self.known.get(&name).copied()
    }

    /// Sets the fingerprint of a file, for the job's own file too. The next `flush` stores it.
    pub fn set(&mut self, name: NameHash, fingerprint: Fingerprint) {
        let is_new = self.own.insert(name);
        let earlier = self.known.insert(name, fingerprint);
        if is_new || earlier != Some(fingerprint) {
            self.unsaved.extend(encode(name, fingerprint));
        }
    }

    /// Opens the file of `job` for `flush`. The caller must hold the job's lock.
    pub fn open(&mut self, job: &Job) {
        self.file = self.open_compacted(job).ok();
        self.flush();
    }

    pub fn flush(&mut self) {
        // After a partial write, further entries would be out of step.
        if let Some(mut file) = self.file.take() {
            self.file = file.write_all(&self.unsaved).ok().map(|()| file);
            self.unsaved.clear();
        }
    }

    fn open_compacted(&mut self, job: &Job) -> io::Result<File> {
        let path = job.file(FILE);
        let older = job.file(OLDER_FILE);

        // An input that has run leaves two entries.
        let entries = path.metadata().map_or(0, |file| file.len()) / ENTRY_SIZE as u64;
        if older.exists() || entries > 3 * self.own.len() as u64 {
            let own = self
                .known
                .iter()
                .filter(|(name, _)| self.own.contains(*name));
            let bytes: Vec<u8> = own
                .flat_map(|(name, fingerprint)| encode(*name, *fingerprint))
                .collect();
            replace_file(&path, &bytes)?;
            let _ = fs::remove_file(older);
            self.unsaved.clear();
        }

        // Cut off any incomplete entry at the end.
        let file = File::options()
            .append(true)
            .create(true)
            .mode(0o600)
            .open(path)?;
        let size = file.metadata()?.len();
        file.set_len(size - size % ENTRY_SIZE as u64)?;
        Ok(file)
    }
}

fn encode(name: NameHash, fingerprint: Fingerprint) -> impl Iterator<Item = u8> {
    let Fingerprint {
        version,
        inode,
        content,
    } = fingerprint;
    [name.0, version, inode, content]
        .into_iter()
        .flat_map(u64::to_le_bytes)
}

fn read_entries(job: &Job) -> Vec<(NameHash, Fingerprint)> {
    let mut entries = Vec::new();
    for (file, size) in [(OLDER_FILE, OLDER_ENTRY_SIZE), (FILE, ENTRY_SIZE)] {
        let bytes = fs::read(job.file(file)).unwrap_or_default();
        entries.extend(bytes.chunks_exact(size).map(decode));
    }
    entries
}

fn decode(entry: &[u8]) -> (NameHash, Fingerprint) {
    let number = |index: usize| {
        entry
            .as_chunks()
            .0
            .get(index)
            .copied()
            .map_or(0, u64::from_le_bytes)
    };
    let fingerprint = Fingerprint {
        version: number(1),
        inode: number(2),
        content: number(3),
    };
    (NameHash(number(0)), fingerprint)
}
