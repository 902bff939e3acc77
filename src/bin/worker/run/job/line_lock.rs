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
    /// Locks the job name `name` or, without a name, the command line of `record`. Fails if another call holds the
    /// lock.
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

    /// Releases the lock and removes its file. After the removal, two other processes may lock different files of this
    /// name, so call this only once the job exists: both will then find the job instead of creating it.
    pub fn release(self) {
        drop(self.lock);
        let _ = fs::remove_file(&self.path);
    }
}
