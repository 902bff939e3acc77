//! The files through which a job's run and its added workers (`worker --job`) inform each other. They are in a
//! subdirectory of the job's state directory, because only the run may write the ledger and the record. The subdirectory
//! is named `added-BATCH`, after the job's batch ID, and each file is created when it is needed.

use crate::store::Job;
use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File};
use std::io::{self, BufRead as _, BufReader, ErrorKind, Read as _, Write as _};
use std::num::NonZeroU16;
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _, OpenOptionsExt as _};
use std::path::PathBuf;
use std::sync::Arc;
use uuid::Uuid;
use wq_base::try_lock;
use wq_ledger::{Checkpoint, HEADER_SIZE, ResultFiles, Syncer};
use wq_slots::sink::StoredFile;

/// The file on which each added worker holds a shared lock.
const LOCK_FILE: &str = "lock";

/// The extension of the files with a [`Checkpoint`], and then a [`Success`] per line. Each added worker has its own,
/// because NFS cannot append atomically.
const SUCCESSES: &str = "done";

/// The file that gets a new random content whenever an added worker finds the job finished.
const VERDICT_FILE: &str = "verdict";

/// The file with the number of slots that `worker concurrency` has given all workers of the job's current run.
const SLOTS_FILE: &str = "slots";

/// The file that lists the remote hosts whose output files have been seen on the run's machine.
const SHARING_HOSTS_FILE: &str = "sharing-hosts";

/// The file with a [`MissingLine`] per line. Only the job's run writes it.
const MISSING_FILE: &str = "missing";

#[derive(Clone)]
pub struct AddedWorkers {
    directory: PathBuf,
}

/// An input that has succeeded on an added worker. Later releases must still read this.
#[derive(Deserialize, Serialize)]
pub struct Success {
    pub position: u64,
    /// Whether the added worker has printed stdout when the input ended.
    pub has_stdout: bool,
    /// The input's `--output` file, unless it has been seen on the machine of the job's run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<Box<StoredFile>>,
}

/// Says whether the output file of an input is missing. The last line for a position counts.
#[derive(Deserialize, Serialize)]
struct MissingLine {
    position: u64,
    /// `None` once the file has been seen, or the input no longer counts as done.
    file: Option<StoredFile>,
}

/// Shows that this process is an added worker, until it is dropped.
pub struct Membership {
    _lock: File,
    successes: Arc<File>,
    /// The offset at which the last success ends.
    end: u64,
    syncer: Syncer,
    /// Whether the job's run is on another machine, and so outlives a crash of this machine.
    is_remote: bool,
}

impl AddedWorkers {
    pub fn of(job: &Job) -> Self {
        // The batch ID distinguishes jobs that have the same name.
        let directory = job.file(&format!("added-{}", job.record.batch));
        Self { directory }
    }

    /// Makes this process an added worker, whose checkpoints sync the `results`.
    pub fn enroll(&self, is_remote: bool, results: ResultFiles) -> io::Result<Membership> {
        let lock = self.open(LOCK_FILE)?;
        flock(&lock, FlockOperation::LockShared)?;

        let path = self
            .directory
            .join(format!("{}.{SUCCESSES}", Uuid::now_v7()));
        let mut options = File::options();
        options.write(true).create_new(true).mode(0o600);
        let successes = Arc::new(options.open(path)?);
        Checkpoint::now(HEADER_SIZE).write(&successes)?;

        let ends = (HEADER_SIZE, HEADER_SIZE);
        Ok(Membership {
            _lock: lock,
            syncer: Syncer::start(Arc::clone(&successes), &self.directory, ends, results)?,
            successes,
            end: HEADER_SIZE,
            is_remote,
        })
    }

    /// Whether the job has an added worker.
    pub fn are_working(&self) -> bool {
        let is_free = self.existing_lock().and_then(|lock| try_lock(&lock));
        matches!(is_free, Ok(false))
    }

    /// Tells the job's other calls that this worker has found the job finished. An error is ignored, because it matters
    /// only to a call that has lost its own workers.
    pub fn announce_verdict(&self) {
        let path = self.directory.join(VERDICT_FILE);
        let _ = fs::write(path, Uuid::now_v7().to_string());
    }

    /// Returns a value that changes whenever an added worker finds the job finished.
    pub fn verdict(&self) -> Option<String> {
        fs::read_to_string(self.directory.join(VERDICT_FILE)).ok()
    }

    /// Whether an added worker has found the job finished since [`Self::verdict`] returned `seen`, which is updated.
    pub fn has_new_verdict(&self, seen: &mut Option<String>) -> bool {
        let Some(latest) = self.verdict() else {
            return false;
        };
        seen.replace(latest) != *seen
    }

    /// Returns the number of slots for a worker that is added now, if that differs from the job's record.
    pub fn slots(&self) -> Option<NonZeroU16> {
        self.lines(SLOTS_FILE).last()?.parse().ok()
    }

    pub fn set_slots(&self, slots: NonZeroU16) -> io::Result<()> {
        self.add_line(SLOTS_FILE, &slots.to_string())
    }

    pub fn forget_slots(&self) {
        let _ = fs::remove_file(self.directory.join(SLOTS_FILE));
    }

    /// Returns the remote hosts, of any call, whose output files have been seen on the run's machine.
    pub(crate) fn sharing_hosts(&self) -> Vec<String> {
        self.lines(SHARING_HOSTS_FILE)
    }

    /// An error is ignored: the files of other hosts are then merely reported as missing.
    pub(crate) fn add_sharing_host(&self, host: &str) {
        if !self.sharing_hosts().iter().any(|known| known == host) {
            let _ = self.add_line(SHARING_HOSTS_FILE, host);
        }
    }

    /// Returns the output files that the job's runs have found missing, by the positions of their inputs.
    pub fn missing_files(&self) -> BTreeMap<u64, StoredFile> {
        let mut files = BTreeMap::new();
        for text in self.lines(MISSING_FILE) {
            let Ok(MissingLine { position, file }) = serde_json::from_str(&text) else {
                continue;
            };
            match file {
                Some(file) => files.insert(position, file),
                None => files.remove(&position),
            };
        }
        files
    }

    /// Records which file of the input at `position` is missing, if any. An error is ignored, because it matters only
    /// to later calls.
    pub(crate) fn set_missing_file(&self, position: u64, file: Option<StoredFile>) {
        if let Ok(line) = serde_json::to_string(&MissingLine { position, file }) {
            let _ = self.add_line(MISSING_FILE, &line);
        }
    }

    /// Returns what the added workers have recorded, without the lines that a crash has left incomplete, and without
    /// the successes whose results a power cut may have lost.
    pub fn successes(&self) -> impl Iterator<Item = Success> + use<> {
        let directory = self.directory.clone();
        let trusted_part = move |file: File| {
            let checkpoint = Checkpoint::read_after_restart(&file, &directory);
            file.take(checkpoint.map_or(u64::MAX, |checkpoint| checkpoint.safe_end))
        };

        let files = self.open_success_files().map(trusted_part);
        let lines = files.flat_map(|file| BufReader::new(file).lines().map_while(Result::ok));
        lines.filter_map(|line| serde_json::from_str(&line).ok())
    }

    /// Whether this machine has restarted since an added worker has run on it.
    pub(crate) fn precede_restart(&self) -> bool {
        self.open_success_files()
            .any(|file| Checkpoint::read_after_restart(&file, &self.directory).is_some())
    }

    /// Deletes the recorded successes, unless an added worker may still write to them. Call this once they are in the
    /// ledger.
    pub fn forget_successes(&self) {
        let Ok(lock) = self.existing_lock() else {
            return;
        };

        if try_lock(&lock).unwrap_or(false) {
            for path in self.success_files() {
                let _ = fs::remove_file(path);
            }
        }
    }

    fn open_success_files(&self) -> impl Iterator<Item = File> + use<> {
        self.success_files()
            .filter_map(|path| File::open(path).ok())
    }

    fn success_files(&self) -> impl Iterator<Item = PathBuf> + use<> {
        let entries = fs::read_dir(&self.directory).into_iter().flatten();
        let paths = entries.flatten().map(|entry| entry.path());
        paths.filter(|path| path.extension() == Some(SUCCESSES.as_ref()))
    }

    fn lines(&self, name: &str) -> Vec<String> {
        let text = fs::read_to_string(self.directory.join(name)).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    fn add_line(&self, name: &str, line: &str) -> io::Result<()> {
        self.open(name)?.write_all(format!("{line}\n").as_bytes())
    }

    fn existing_lock(&self) -> io::Result<File> {
        File::options()
            .append(true)
            .open(self.directory.join(LOCK_FILE))
    }

    /// Opens the file `name` for appending, and creates it if necessary. Fails if the job has been deleted.
    fn open(&self, name: &str) -> io::Result<File> {
        match DirBuilder::new().mode(0o700).create(&self.directory) {
            Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error),
            _ => {}
        }

        let mut options = File::options();
        options.read(true).append(true).create(true).mode(0o600);
        options.open(self.directory.join(name))
    }
}

impl Membership {
    pub fn is_remote(&self) -> bool {
        self.is_remote
    }

    /// Records `success`, so that its task may be acknowledged.
    pub fn record(&mut self, success: &Success) -> io::Result<()> {
        let line = serde_json::to_string(success)? + "\n";
        self.successes.write_all_at(line.as_bytes(), self.end)?;
        self.end += line.len() as u64;
        self.syncer.on_append(self.end);

        if self.is_remote {
            self.syncer.sync_entries()
        } else {
            self.syncer.check()
        }
    }

    /// Takes the last checkpoint.
    pub fn finish(&self) -> io::Result<()> {
        self.syncer.finish()
    }
}
