//! Puts a sync of a whole file system off while it may have much to write.
//!
//! Such a sync also writes the data of all other programs, and every small write on that disk may wait behind it. Linux
//! gives no figure for a single file system, so the figures here are those of the whole machine.

use crate::system::unsynced_bytes;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

/// The longest pause between two syncs on a busy machine.
const MAX_BUSY_PAUSE: Duration = Duration::from_secs(300);

/// How many bytes a sync may write for each second of the pause before it. That takes a twentieth of a disk's time.
const BYTES_PER_SECOND: u64 = 10_000_000;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Waits until the pause that began at `paused_at` is long enough for what a sync would write.
pub fn await_long_enough_pause(paused_at: Instant) {
    while paused_at.elapsed() < pause_for(unsynced_bytes(Path::new("/"))) {
        thread::sleep(POLL_INTERVAL);
    }
}

fn pause_for(unsynced_bytes: u64) -> Duration {
    Duration::from_secs(unsynced_bytes / BYTES_PER_SECOND).min(MAX_BUSY_PAUSE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pause_grows_with_the_unsynced_data_up_to_five_minutes() {
        let seconds = [5_000_000, 2_000_000_000, u64::MAX].map(|bytes| pause_for(bytes).as_secs());
        assert_eq!(seconds, [0, 200, 300]);
    }
}
