//! Keeps two processes with the same command line from both starting a job, while there is no job to lock yet.

use super::lock::{Lock, LockFile};
use super::record::Record;
use super::source::Source;
use super::store::{cannot_use, create_directory, file_name};
use std::fs;
use std::path::PathBuf;
use work_queue::base::{Fault, Kind, state_home};
use work_queue::queues::QueueName;

pub struct LineLock {
    path: PathBuf,
    lock: Lock,
}

impl LineLock {
    /// Takes the lock that keeps two processes from starting the same job. The lock is keyed by the job's `name` or,
    /// without a name, by the command line in `record`. Fails if another process holds the lock.
    pub fn take(name: Option<&QueueName>, record: &Record) -> Result<Self, Fault> {
        let line = (
            record.directory().canonicalize().ok(),
            record.workdir_place().map(|place| place.latest()),
            &record.command,
            record.format(),
            record.source.as_ref().map(Source::reading),
        );
        let key = name.map_or_else(|| format!("{line:?}"), ToString::to_string);
        let directory = state_home()?.join("starting");
        create_directory(&directory)?;
        let path = directory.join(file_name(&key));
        let text = "another `worker run` is just starting this job";
        let lock = LockFile(path.clone())
            .lock_line()
            .map_err(|error| cannot_use(&path, &error))?;
        let lock = lock.ok_or_else(|| Fault::new(Kind::NotAccepted, text))?;
        Ok(Self { path, lock })
    }

    /// Releases the lock and removes its file. Call this only after the job has been created. Removing the file lets
    /// two other processes hold the lock at once, on different files of the same name, which is harmless only if both
    /// then find the job instead of creating it.
    pub fn release(self) {
        drop(self.lock);
        let _ = fs::remove_file(&self.path);
    }
}
