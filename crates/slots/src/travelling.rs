//! The attempts of `--transfer` whose files are on their way or on this host.

use crate::FilesId;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;
use wq_base::{lock, spawn};
use wq_files::transfer::{Fetched, MustStop, TransferError};

/// How often a fetch that waits for its turn checks whether it must stop.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Default)]
pub(super) struct Transfers {
    pub entries: Mutex<BTreeMap<FilesId, Entry>>,
    /// Signals that an attempt has got its answer, or has ended.
    on_progress: Condvar,
}

pub(super) struct Entry {
    pub position: u64,
    /// The name of the input's output on the user's machine.
    pub output: Option<PathBuf>,
    /// Whether the user's machine has answered the request.
    pub is_answered: bool,
    pub is_aborted: Arc<AtomicBool>,
    /// What the fetch has brought, until a slot takes it.
    pub fetched: Option<Result<Fetched, TransferError>>,
}

impl Transfers {
    /// Ends all transfers, because the worker is terminating its commands.
    pub(crate) fn abort_all(&self) {
        for entry in lock(&self.entries).values() {
            entry.is_aborted.store(true, Ordering::Relaxed);
        }
    }

    /// Ends any transfer of these `files`, and removes them from this host.
    pub(crate) fn discard(&self, files: FilesId) {
        let Some(entry) = lock(&self.entries).remove(&files) else {
            return;
        };
        entry.is_aborted.store(true, Ordering::Relaxed);
        self.on_progress.notify_all();

        // Removing large files must not hold up the event loop.
        if entry.fetched.is_some() {
            let _ = spawn("discard", move || drop(entry));
        }
    }

    /// Waits while any attempt before the one with these `files` `is_in_the_way`.
    pub(crate) fn await_turn(
        &self,
        files: FilesId,
        is_in_the_way: impl Fn(&Entry) -> bool,
        must_stop: &MustStop,
    ) {
        let mut entries = lock(&self.entries);
        while entries
            .range(..files)
            .any(|(_, entry)| is_in_the_way(entry))
            && !must_stop()
        {
            let woken = self.on_progress.wait_timeout(entries, POLL_INTERVAL);
            entries = woken.unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    pub(crate) fn on_answer(&self, files: FilesId) {
        if let Some(entry) = lock(&self.entries).get_mut(&files) {
            entry.is_answered = true;
        }
        self.on_progress.notify_all();
    }

    /// Returns the positions of the inputs with these `files`.
    pub(crate) fn positions(&self, files: &[FilesId]) -> Vec<u64> {
        let entries = lock(&self.entries);
        files
            .iter()
            .filter_map(|id| Some(entries.get(id)?.position))
            .collect()
    }

    /// Takes what the fetch of these `files` has brought, with the condition under which their transfers end.
    pub(crate) fn take(
        &self,
        files: FilesId,
    ) -> Option<(Result<Fetched, TransferError>, MustStop)> {
        let mut entries = lock(&self.entries);
        let entry = entries.get_mut(&files)?;
        Some((entry.fetched.take()?, must_stop(&entry.is_aborted)))
    }
}

pub(super) fn must_stop(is_aborted: &Arc<AtomicBool>) -> MustStop {
    let is_aborted = Arc::clone(is_aborted);
    Arc::new(move || is_aborted.load(Ordering::Relaxed))
}
