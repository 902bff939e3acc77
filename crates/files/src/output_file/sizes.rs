//! The usual size of a job's outputs.

use std::sync::Mutex;
use wq_base::lock;

/// If this many outputs in a row are too large, their size counts as usual.
const MAX_MISFITS: u32 = 10;

/// The sizes of the outputs that this process has stored, or has found up to date.
#[derive(Debug, Default)]
pub(super) struct Sizes(Mutex<Counts>);

#[derive(Debug, Default)]
struct Counts {
    outputs: u64,
    bytes: u64,
    /// How many outputs have been too large since the last one that was stored, and the size of the latest.
    misfits: u32,
    misfit_size: u64,
}

impl Sizes {
    pub(super) fn on_output(&self, size: u64) {
        let counts = &mut *lock(&self.0);
        counts.outputs += 1;
        counts.bytes = counts.bytes.saturating_add(size);
        counts.misfits = 0;
    }

    pub(super) fn on_misfit(&self, size: u64) {
        let counts = &mut *lock(&self.0);
        counts.misfits += 1;
        counts.misfit_size = size;
    }

    pub(super) fn usual(&self) -> u64 {
        let counts = lock(&self.0);
        if counts.misfits >= MAX_MISFITS {
            counts.misfit_size
        } else {
            counts.bytes / counts.outputs.max(1)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_size_is_the_mean_until_many_outputs_in_a_row_are_too_large() {
        let sizes = Sizes::default();
        assert_eq!(sizes.usual(), 0);
        sizes.on_output(10);
        sizes.on_output(30);

        for _ in 0..MAX_MISFITS {
            assert_eq!(sizes.usual(), 20);
            sizes.on_misfit(500);
        }
        assert_eq!(sizes.usual(), 500);
        sizes.on_output(20);
        assert_eq!(sizes.usual(), 20);
    }
}
