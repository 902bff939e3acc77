//! Tells whether a sync of a whole file system may have much to write.
//!
//! Such a sync also writes the data of all other programs, and every small sync on that disk waits behind it.

use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};
use work_queue::base::system::unsynced_bytes;

/// A machine with this many unsynced bytes counts as busy. A disk needs about half a second to write them.
const BUSY_BYTES: u64 = 100_000_000;

/// How long a sync is put off on a busy machine. By default, Linux itself writes all data of this age.
pub const BUSY_PAUSE: Duration = Duration::from_secs(30);

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Linux gives no figure for a single file system, so this describes all of them together.
pub fn is_busy() -> bool {
    unsynced_bytes(Path::new("/")) >= BUSY_BYTES
}

/// Waits while the machine is busy, up to [`BUSY_PAUSE`] after `since`.
pub fn await_quiet(since: Instant) {
    while since.elapsed() < BUSY_PAUSE && is_busy() {
        thread::sleep(POLL_INTERVAL);
    }
}
