//! Syncs the file of a job's outcomes to disk on a background thread, many entries at a time, so that no task waits for
//! the disk.

use super::digests;
use crossbeam_channel::{Receiver, Sender, bounded};
use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;
use work_queue::base::{lock, spawn};
use work_queue::output::stdout_file;

/// The pause between two syncs of a job's file of outcomes. An outcome should reach the disk within a second, and this
/// short pause leaves most of that second for the sync itself, in case the disk is slow.
const INTERVAL: Duration = Duration::from_millis(250);

struct Files {
    journal: Mutex<Arc<File>>,
    digests: Option<File>,
}

pub(super) struct Syncer {
    files: Arc<Files>,
    requests: Sender<()>,
    errors: Receiver<io::Error>,
}

impl Syncer {
    /// Starts the thread that syncs `file`. The thread also syncs `directory` once, so that the file's name reaches the
    /// disk.
    pub fn start(file: Arc<File>, directory: &Path) -> io::Result<Self> {
        let files = Arc::new(Files {
            journal: Mutex::new(file),
            digests: File::open(directory.join(digests::FILE)).ok(),
        });
        let (requests, pending) = bounded(1);
        let (report, errors) = bounded(1);

        let shared = Arc::clone(&files);
        let mut directory = File::open(directory).ok();
        let started = spawn("ledger", move || {
            while pending.recv().is_ok() {
                // Sync before the pause rather than after it, so that a single outcome reaches the disk at once. That
                // matters because the broker is about to delete the finished task.
                if let Err(error) = sync(&shared) {
                    let _ = report.try_send(error);
                }
                if let Some(directory) = directory.take() {
                    // The error is ignored, because some file systems cannot sync a directory.
                    let _ = directory.sync_all();
                }
                thread::sleep(INTERVAL);
            }
        });
        started.map_err(io::Error::other)?;

        Ok(Self {
            files,
            requests,
            errors,
        })
    }

    pub fn set_file(&self, file: Arc<File>) {
        *lock(&self.files.journal) = file;
    }

    /// Asks the background thread to sync the file soon, without waiting for it.
    pub fn request(&self) {
        let _ = self.requests.try_send(());
    }

    pub fn sync(&self) -> io::Result<()> {
        sync(&self.files)
    }

    pub fn take_error(&self) -> Option<io::Error> {
        self.errors.try_recv().ok()
    }
}

/// Syncs a redirected stdout, the input hashes and the file of outcomes, in that order. The order ensures that after a
/// power cut, no input is recorded as printed whose output is missing from the output file.
fn sync(files: &Files) -> io::Result<()> {
    if let Some(stdout) = stdout_file() {
        // The error is ignored, because the next write to stdout reports it.
        let _ = stdout.sync_data();
    }

    files.digests.iter().try_for_each(File::sync_data)?;
    let file = Arc::clone(&lock(&files.journal));
    file.sync_data()
}
