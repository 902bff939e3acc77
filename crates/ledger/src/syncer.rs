//! Takes the checkpoints of a file of outcomes on a background thread, so that no input waits for the disk.
//!
//! A checkpoint syncs what the inputs have written, then the outcomes, and only then moves the header's mark.
//!
//! No checkpoint follows a failed sync. The kernel reports such a failure only once, and does not write the data again,
//! so a second sync would succeed without storing anything.

use crate::checkpoint::Checkpoint;
use crate::results::{OpenResults, ResultFiles, SyncFailure};
use crossbeam_channel::{Receiver, Sender, bounded};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{io, mem, thread};
use wq_base::disk::{self, await_long_enough_pause};
use wq_base::{lock, spawn};

/// The shortest pause before a checkpoint. A shorter job needs only its last checkpoint.
const MIN_PAUSE: Duration = Duration::from_secs(2);

/// The pause after a checkpoint is this many times as long as that checkpoint, so that a busy disk is synced rarely.
const PAUSE_FACTOR: u32 = 10;

/// The state of the file of outcomes.
struct Log {
    file: Arc<File>,
    /// The offset at which the last complete entry ends.
    end: u64,
    safe_end: u64,
    /// The size of stdout at the last entry, when no output was being written.
    stdout_size: u64,
    /// The size of stdout at the last entry before `safe_end`, or at the start if that is later.
    safe_stdout_size: u64,
    failure: Option<SyncFailure>,
}

struct Shared {
    /// The directory of the file of outcomes.
    directory: PathBuf,
    results: OpenResults,
    log: Mutex<Log>,
    /// Is locked during every sync, so that the last checkpoint learns of a failure that another sync has seen.
    syncing: Mutex<()>,
    is_taking_checkpoint: AtomicBool,
}

pub struct Syncer {
    shared: Arc<Shared>,
    requests: Sender<()>,
}

impl Syncer {
    /// Starts the thread for `file`, which is in `directory`. The file's entries end at `end`, and those
    /// before `safe_end` are known to have their results on the disk.
    pub fn start(
        file: Arc<File>,
        directory: &Path,
        (safe_end, end): (u64, u64),
        results: ResultFiles,
    ) -> io::Result<Self> {
        let log = Mutex::new(Log {
            file,
            end,
            safe_end,
            stdout_size: stdout_size(),
            safe_stdout_size: stdout_size(),
            failure: None,
        });
        let shared = Arc::new(Shared {
            directory: directory.to_owned(),
            results: OpenResults::open(results),
            log,
            syncing: Mutex::default(),
            is_taking_checkpoint: AtomicBool::new(false),
        });
        let (requests, pending) = bounded(1);

        let of_thread = Arc::clone(&shared);
        let serve = move || of_thread.serve(&pending);
        spawn("checkpoints", serve).map_err(io::Error::other)?;

        Ok(Self { shared, requests })
    }

    /// Asks for a checkpoint that covers the entries before `end`, without waiting for it.
    pub fn on_append(&self, end: u64) {
        let log = &mut *lock(&self.shared.log);
        log.end = end;
        log.stdout_size = stdout_size();

        let _ = self.requests.try_send(());
    }

    /// Continues with `file`, which has replaced the file of outcomes.
    pub(crate) fn on_rewrite(&self, file: Arc<File>, (safe_end, end): (u64, u64)) {
        let log = &mut *lock(&self.shared.log);
        log.file = file;
        log.safe_end = safe_end;
        log.end = end;
        log.disown_unsynced();
    }

    pub fn safe_end(&self) -> u64 {
        lock(&self.shared.log).safe_end
    }

    pub(crate) fn is_taking_checkpoint(&self) -> bool {
        self.shared.is_taking_checkpoint.load(Ordering::Relaxed)
    }

    /// Returns the size that stdout had before the output of the successes that no checkpoint covers.
    pub(crate) fn safe_stdout_size(&self) -> u64 {
        lock(&self.shared.log).safe_stdout_size
    }

    /// Fails with a [`SyncFailure`] if any sync has failed. The successes since the last checkpoint then no longer count.
    pub fn check(&self) -> io::Result<()> {
        let failure = lock(&self.shared.log).failure.clone();
        failure.map_or(Ok(()), |failure| Err(io::Error::other(failure)))
    }

    /// Takes the last checkpoint, after any that is under way. Fails like [`Self::check`].
    pub fn finish(&self) -> io::Result<()> {
        self.shared.take_checkpoint();
        self.check()
    }

    /// Syncs the file of outcomes without taking a checkpoint. Fails like [`Self::check`].
    pub fn sync_entries(&self) -> io::Result<()> {
        self.shared.sync_entries();
        self.check()
    }
}

impl Shared {
    /// The thread's loop. Ends when the sender of `requests` is dropped.
    fn serve(&self, requests: &Receiver<()>) {
        let mut paused_at = Instant::now();
        let mut pause = MIN_PAUSE;
        let mut is_first = true;

        while requests.recv().is_ok() {
            // The header, and the file's name, show a later call that a power cut has interrupted this call.
            if mem::take(&mut is_first) {
                self.sync_entries();
                let _ = File::open(&self.directory).and_then(|directory| directory.sync_all());
            }

            thread::sleep(pause.saturating_sub(paused_at.elapsed()));
            if self.results.has_file_system() {
                await_long_enough_pause(paused_at);
            }

            let started = Instant::now();
            self.take_checkpoint();

            paused_at = Instant::now();
            pause = MIN_PAUSE.max(PAUSE_FACTOR * started.elapsed());
        }
    }

    fn sync_entries(&self) {
        let _syncing = lock(&self.syncing);
        let file = Arc::clone(&lock(&self.log).file);
        if let Err(error) = disk::sync(&file) {
            self.fail(SyncFailure::of(&self.directory, &error));
        }
    }

    fn take_checkpoint(&self) {
        let _syncing = lock(&self.syncing);
        self.is_taking_checkpoint.store(true, Ordering::Relaxed);
        if let Err(failure) = self.try_checkpoint() {
            self.fail(failure);
        }
        self.is_taking_checkpoint.store(false, Ordering::Relaxed);
    }

    fn try_checkpoint(&self) -> Result<(), SyncFailure> {
        let Some((file, mut checkpoint)) = self.due() else {
            return Ok(());
        };
        let safe_stdout_size = checkpoint.stdout_size;

        // The error of a single file says more than that of its file system, so it takes precedence.
        let of_file_system = self.results.sync_file_system();
        checkpoint.stdout_size = lock(&self.log).stdout_size;
        self.results.sync_files().and(of_file_system)?;

        self.commit(&file, checkpoint, safe_stdout_size)
            .map_err(|error| SyncFailure::of(&self.directory, &error))
    }

    /// Returns the file of outcomes and the checkpoint that covers it, if a checkpoint is needed and possible.
    fn due(&self) -> Option<(Arc<File>, Checkpoint)> {
        let log = lock(&self.log);
        if log.safe_end >= log.end || log.failure.is_some() {
            return None;
        }

        let mut checkpoint = Checkpoint::now(log.end);
        checkpoint.stdout_size = log.stdout_size;
        Some((Arc::clone(&log.file), checkpoint))
    }

    /// Stores `checkpoint` in the header of `file`, after the entries that it covers.
    fn commit(
        &self,
        file: &Arc<File>,
        checkpoint: Checkpoint,
        safe_stdout_size: u64,
    ) -> io::Result<()> {
        disk::sync(file)?;

        // The file may have been replaced meanwhile.
        let mut log = lock(&self.log);
        if Arc::ptr_eq(file, &log.file) && log.safe_end < checkpoint.safe_end {
            checkpoint.write(file)?;
            log.safe_end = checkpoint.safe_end;
            log.safe_stdout_size = safe_stdout_size;
        }
        drop(log);

        disk::sync(file)
    }

    fn fail(&self, failure: SyncFailure) {
        let log = &mut *lock(&self.log);
        log.failure.get_or_insert(failure);
        log.disown_unsynced();
    }
}

impl Log {
    /// After a failed sync, marks the header so that no reader counts the successes after the last checkpoint. The mark
    /// needs no sync, because a restart has the same effect.
    fn disown_unsynced(&self) {
        if self.failure.is_some() {
            let _ = Checkpoint::after_failed_sync(self.safe_end).write(&self.file);
        }
    }
}

fn stdout_size() -> u64 {
    rustix::fs::fstat(io::stdout()).map_or(0, |file| file.st_size.unsigned_abs())
}
