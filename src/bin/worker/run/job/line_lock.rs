//! Keeps two calls of one line from each starting a job, before either has a job to lock.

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
    /// Locks the `name`, or else the line of `record`.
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
        let text = "another call is just starting this job";
        let lock = LockFile(path.clone())
            .lock_line()
            .map_err(|error| cannot_use(&path, &error))?;
        let lock = lock.ok_or_else(|| Fault::new(Kind::NotAccepted, text))?;
        Ok(Self { path, lock })
    }

    /// Call this only when the job exists. Two later calls may then lock different files, but both find the job.
    pub fn release(self) {
        drop(self.lock);
        let _ = fs::remove_file(&self.path);
    }
}
