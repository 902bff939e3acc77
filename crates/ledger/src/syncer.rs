//! Takes the checkpoints of a file of outcomes on a background thread, so that no input waits for the disk.
//!
//! A checkpoint syncs what the inputs have written, then the outcomes, and only then moves the header's mark.

use crate::checkpoint::Checkpoint;
use crossbeam_channel::{Receiver, Sender, bounded};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{io, thread};
use wq_base::disk::{await_long_enough_pause, is_busy};
use wq_base::output::stdout_file;
use wq_base::{lock, spawn};

/// The shortest pause before a checkpoint. A shorter job needs only its last checkpoint.
const MIN_PAUSE: Duration = Duration::from_secs(2);

/// The pause after a checkpoint is this many times as long as that checkpoint, so that a busy disk is synced rarely.
const PAUSE_FACTOR: u32 = 10;

/// What must be on the disk, besides stdout, before a success can be trusted after a power cut.
#[derive(Default)]
pub struct ResultFiles {
    /// A directory on the file system to which the commands write. `None` if their files are synced one by one.
    pub file_system: Option<PathBuf>,
    pub files: Vec<PathBuf>,
}

/// The state of the file of outcomes.
struct Log {
    file: Arc<File>,
    /// The offset at which the last complete entry ends.
    end: u64,
    safe_end: u64,
    /// The size of stdout at the last entry, when no output was being written.
    stdout_size: u64,
}

struct Shared {
    results: ResultFiles,
    log: Mutex<Log>,
    /// Is locked while a checkpoint is being taken.
    syncing: Mutex<()>,
}

pub struct Syncer {
    shared: Arc<Shared>,
    requests: Sender<()>,
    errors: Receiver<io::Error>,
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
        });
        let shared = Arc::new(Shared {
            results,
            log,
            syncing: Mutex::default(),
        });
        let (requests, pending) = bounded(1);
        let (report, errors) = bounded(1);

        let directory = File::open(directory).ok();
        let of_thread = Arc::clone(&shared);
        let serve = move || of_thread.serve(directory, &pending, &report);
        spawn("checkpoints", serve).map_err(io::Error::other)?;

        Ok(Self {
            shared,
            requests,
            errors,
        })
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
    }

    pub fn safe_end(&self) -> u64 {
        lock(&self.shared.log).safe_end
    }

    pub(crate) fn is_syncing(&self) -> bool {
        self.shared.syncing.try_lock().is_err()
    }

    pub(crate) fn take_error(&self) -> Option<io::Error> {
        self.errors.try_recv().ok()
    }

    /// Takes the last checkpoint, after any that is under way. A busy machine's kernel is left to sync the file system. The
    /// checkpoint covers every entry even so, because an input of a call that has ended must not run again after an
    /// ordinary reboot.
    pub fn finish(&self) -> io::Result<()> {
        let _syncing = lock(&self.shared.syncing);
        let Some((file, checkpoint)) = self.shared.due() else {
            return Ok(());
        };

        let results = &self.shared.results;
        if !is_busy() {
            let _ = results.sync_file_system();
        }
        results.sync_files();

        self.shared.commit(&file, checkpoint)
    }
}

impl Shared {
    /// The thread's loop. Ends when the sender of `requests` is dropped.
    fn serve(
        &self,
        mut directory: Option<File>,
        requests: &Receiver<()>,
        errors: &Sender<io::Error>,
    ) {
        let mut paused_at = Instant::now();
        let mut pause = MIN_PAUSE;
        while requests.recv().is_ok() {
            // The header, and the file's name, show a later call that a power cut has interrupted this call.
            if let Some(directory) = directory.take() {
                let file = Arc::clone(&lock(&self.log).file);
                let _ = file.sync_data().and_then(|()| directory.sync_all());
            }

            thread::sleep(pause.saturating_sub(paused_at.elapsed()));
            if self.results.file_system.is_some() {
                await_long_enough_pause(paused_at);
            }

            let started = Instant::now();
            if let Err(error) = self.take_checkpoint() {
                let _ = errors.try_send(error);
            }

            paused_at = Instant::now();
            pause = MIN_PAUSE.max(PAUSE_FACTOR * started.elapsed());
        }
    }

    fn take_checkpoint(&self) -> io::Result<()> {
        let _syncing = lock(&self.syncing);
        let Some((file, mut checkpoint)) = self.due() else {
            return Ok(());
        };

        // Another program's file can make this sync fail, so a failure only puts the checkpoint off.
        if self.results.sync_file_system().is_err() {
            return Ok(());
        }

        checkpoint.stdout_size = lock(&self.log).stdout_size;
        self.results.sync_files();
        self.commit(&file, checkpoint)
    }

    /// Returns the file of outcomes, and the checkpoint that covers it, unless its header covers it already.
    fn due(&self) -> Option<(Arc<File>, Checkpoint)> {
        let log = lock(&self.log);
        if log.safe_end >= log.end {
            return None;
        }
        Some((Arc::clone(&log.file), Checkpoint::now(log.end)))
    }

    /// Stores `checkpoint` in the header of `file`, after the entries that it covers.
    fn commit(&self, file: &Arc<File>, checkpoint: Checkpoint) -> io::Result<()> {
        file.sync_data()?;

        // The file may have been replaced meanwhile, or have got its last checkpoint.
        let mut log = lock(&self.log);
        if Arc::ptr_eq(file, &log.file) && log.safe_end < checkpoint.safe_end {
            checkpoint.write(file)?;
            log.safe_end = checkpoint.safe_end;
        }
        drop(log);

        file.sync_data()
    }
}

impl ResultFiles {
    /// Does nothing if only the remote hosts have the directory, or on a system without `syncfs`.
    fn sync_file_system(&self) -> io::Result<()> {
        match &self.file_system {
            #[cfg(target_os = "linux")]
            Some(directory) if directory.is_dir() => {
                Ok(rustix::fs::syncfs(File::open(directory)?)?)
            }
            _ => Ok(()),
        }
    }

    /// Errors are ignored, because the next write to such a file reports them.
    fn sync_files(&self) {
        // Opening a named pipe would block.
        let paths = self.files.iter().filter(|path| path.is_file());
        let files = paths.filter_map(|path| File::open(path).ok());

        for file in files.chain(stdout_file()) {
            let _ = file.sync_data();
        }
    }
}

fn stdout_size() -> u64 {
    rustix::fs::fstat(io::stdout()).map_or(0, |file| file.st_size.unsigned_abs())
}
