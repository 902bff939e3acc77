//! Tells a full disk from an output that is too large. A full disk makes the inputs wait, and a large output fails only
//! its own input.
//!
//! A disk counts as full if it has no room for an output of the usual size, which is the mean of the job's outputs.

use super::target::Target;
use indicatif::DecimalBytes;
use wq_base::disk;
use wq_base::disk::{NoRoom, RoomWait};
use wq_base::lock;

/// Whether a disk has room for an output of a known size.
pub(crate) enum Fit {
    Fits,
    /// The disk is not full, but this output is too large for it. The text has both figures.
    TooLarge(String),
}

impl Target<'_> {
    pub fn is_disk_full(&self) -> bool {
        !disk::has_room(&self.path, self.settings.sizes.usual())
    }

    /// Returns whether a failure on a full disk may go uncounted, which it may once for each output. The output itself
    /// may be what fills the disk.
    pub fn take_excuse(&self) -> bool {
        lock(&self.settings.excused).insert(self.path.clone())
    }

    /// Waits while the output's disk is full.
    pub fn await_room(&self, wait: RoomWait<'_>) -> Result<(), NoRoom> {
        wait.until(&self.path, || !self.is_disk_full())
    }

    /// Waits until the disk has room for an output of this `size`, or is no longer full.
    pub(crate) fn await_room_for(&self, size: u64, wait: RoomWait<'_>) -> Result<Fit, NoRoom> {
        let too_little = || disk::free_bytes(&self.path).filter(|free| *free < size);
        wait.until(&self.path, || {
            too_little().is_none() || !self.is_disk_full()
        })?;

        let Some(free) = too_little() else {
            return Ok(Fit::Fits);
        };
        self.on_misfit(size);
        Ok(Fit::TooLarge(format!(
            "it has {}, and its disk has only {} free",
            DecimalBytes(size),
            DecimalBytes(free)
        )))
    }

    /// Records that a command has filled the disk, so that its output is larger than the room that it has left again.
    pub fn on_overflow(&self) {
        let free = disk::free_bytes(&self.path).unwrap_or(0);
        self.on_misfit(free.saturating_add(free / 4 + 1));
    }

    /// Records that an output of this `size` has not fitted on a disk that is not full.
    pub(crate) fn on_misfit(&self, size: u64) {
        self.settings.sizes.on_misfit(size);
    }
}
