//! The worker's directories within the scratch directory: one for each attempt, and some for the base files.

use crate::output_file::{remove_tree, shown};
use crate::transfer::error::TransferError;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use work_queue::base::lock;

/// The scratch directory, as the worker uses it.
pub(super) struct Area {
    path: PathBuf,
    last_number: AtomicU64,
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
    pub fn new(path: PathBuf) -> Arc<Self> {
        Arc::new(Self {
            path,
            last_number: AtomicU64::new(0),
            has_leftovers: AtomicBool::new(false),
            warning: Mutex::default(),
        })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn create(self: &Arc<Self>) -> Result<Subdirectory, TransferError> {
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

    pub fn take_warning(&self) -> Option<String> {
        lock(&self.warning).take()
    }
}

impl Subdirectory {
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the directory that stands for the user's working directory.
    pub fn work(&self) -> PathBuf {
        self.path.join("work")
    }

    /// Returns the directory of `{out}`.
    pub fn out(&self) -> PathBuf {
        self.path.join("out")
    }
}

impl Drop for Subdirectory {
    fn drop(&mut self) {
        remove_tree(&self.path);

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
