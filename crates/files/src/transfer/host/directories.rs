//! The worker's directories within the scratch directory: one for each attempt, and some for the base files.

use crate::output_file::{remove_tree, shown};
use crate::transfer::error::TransferError;
use std::collections::HashMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use wq_base::{disk, lock};

/// The scratch directory, as the worker uses it.
pub(super) struct Area {
    path: PathBuf,
    last_number: AtomicU64,
    /// For the directory of each input, how many bytes have arrived in it.
    arrived: Mutex<HashMap<PathBuf, Arc<AtomicU64>>>,
    /// How many bytes of inputs the disk has taken before it refused more despite its free space, as under a quota.
    ceiling: AtomicU64,
    /// How many bytes were free when the disk last had no input's files.
    idle_room: AtomicU64,
    has_leftovers: AtomicBool,
    /// The warning about the first directory that has stayed, until it is taken.
    warning: Mutex<Option<String>>,
}

/// A directory in the scratch directory. Dropping it removes it.
pub(super) struct Subdirectory {
    area: Arc<Area>,
    path: PathBuf,
}

impl Area {
    pub(super) fn new(path: PathBuf) -> Arc<Self> {
        Arc::new(Self {
            path,
            last_number: AtomicU64::new(0),
            arrived: Mutex::default(),
            ceiling: AtomicU64::new(u64::MAX),
            idle_room: AtomicU64::new(u64::MAX),
            has_leftovers: AtomicBool::new(false),
            warning: Mutex::default(),
        })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn create(self: &Arc<Self>) -> Result<Subdirectory, TransferError> {
        let number = self.last_number.fetch_add(1, Ordering::Relaxed) + 1;
        let directory = Subdirectory {
            area: Arc::clone(self),
            path: self.path.join(number.to_string()),
        };

        // The scratch directory is not created again if the agent has removed it.
        let created =
            fs::create_dir(&directory.path).and_then(|()| fs::create_dir(directory.work()));
        created.map_err(
            |error| match TransferError::cannot_write(&self.path, &error) {
                TransferError::Failed(reason) => TransferError::Disk(reason),
                other => other,
            },
        )?;
        Ok(directory)
    }

    /// Creates the directory of an input, whose bytes are counted in `arrived`.
    pub(super) fn create_for_input(
        self: &Arc<Self>,
        arrived: Arc<AtomicU64>,
    ) -> Result<Subdirectory, TransferError> {
        let directory = self.create()?;
        lock(&self.arrived).insert(directory.path.clone(), arrived);
        Ok(directory)
    }

    pub(super) fn has_inputs(&self) -> bool {
        !lock(&self.arrived).is_empty()
    }

    /// Returns how many bytes would be free without the files that have arrived for inputs.
    pub(super) fn room(&self) -> u64 {
        let had_inputs = self.has_inputs();
        let free = disk::free_bytes(&self.path).unwrap_or(u64::MAX);
        if !had_inputs && !self.has_inputs() {
            self.idle_room.store(free, Ordering::Relaxed);
            return free;
        }

        // The sum is too high if files that have arrived are gone, as after `gzip` or during the cleanup.
        free.saturating_add(self.arrived_bytes())
            .min(self.idle_room.load(Ordering::Relaxed))
            .min(self.ceiling.load(Ordering::Relaxed))
    }

    /// Notes that a write has found the disk full. If its figures do not show that, no more inputs may arrive together.
    pub(super) fn on_full_disk(&self, missing: u64) {
        if disk::free_bytes(&self.path).is_none_or(|free| free >= missing) {
            self.ceiling.store(self.arrived_bytes(), Ordering::Relaxed);
        }
    }

    /// Whether the disk takes no file, although it has none of any input.
    pub(super) fn is_full_without_inputs(&self) -> bool {
        // An input may arrive during the check.
        let before = self.last_number.load(Ordering::Relaxed);
        !self.has_inputs()
            && !disk::has_room(&self.path, 0)
            && before == self.last_number.load(Ordering::Relaxed)
    }

    fn arrived_bytes(&self) -> u64 {
        lock(&self.arrived)
            .values()
            .map(|bytes| bytes.load(Ordering::Relaxed))
            .sum()
    }

    pub(super) fn take_warning(&self) -> Option<String> {
        lock(&self.warning).take()
    }
}

impl Subdirectory {
    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the directory that stands for the user's working directory.
    pub(super) fn work(&self) -> PathBuf {
        self.path.join("work")
    }

    /// Returns the directory of `{out}`.
    pub(super) fn out(&self) -> PathBuf {
        self.path.join("out")
    }
}

impl Drop for Subdirectory {
    fn drop(&mut self) {
        remove_tree(&self.path);
        lock(&self.area.arrived).remove(&self.path);

        // A directory that a background process is still writing to goes with the whole scratch directory.
        let is_denied =
            |error: std::io::Error| error.kind() == std::io::ErrorKind::PermissionDenied;
        if !fs::remove_dir_all(&self.path).is_err_and(is_denied) {
            return;
        }

        if !self.area.has_leftovers.swap(true, Ordering::Relaxed) {
            *lock(&self.area.warning) = Some(format!(
                "cannot remove `{}`, whose files may belong to another user, such as a container's root; remove it \
                 yourself after the job",
                shown(&self.area.path)
            ));
        }
    }
}
