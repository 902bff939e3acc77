//! What a barrier waits for.

use super::locks::{announce_barrier, feeds_starting_sender};
use super::pipes::fed_pipe;
use crate::history::Batch;
use std::collections::BTreeMap;
use std::fs::File;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use wq_base::output::Report;
use wq_base::{Fault, lock, now_ms};

/// How often a barrier checks whether its sender is still starting.
const START_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How long a barrier waits for its sender's start before it says so.
const QUIET_START_TIME: Duration = Duration::from_secs(1);

/// The pipes of senders in whose input this call is a barrier, by their names.
static FED_PIPES: Mutex<BTreeMap<String, FedPipe>> = Mutex::new(BTreeMap::new());

struct FedPipe {
    /// `None` if this user may not open the pipe.
    _announcement: Option<File>,
    /// When the barrier was announced, in milliseconds since 1970.
    announced_ms: u64,
}

/// Whether the sender of `batch` reads a pipe that this process keeps open, and has sent all that was written to the pipe
/// before this call. Such a sender cannot reach the end of its input first.
pub fn awaits_us(batch: &Batch) -> bool {
    let Some(name) = &batch.pipe else {
        return false;
    };
    let Some(path) = fed_pipe(name) else {
        return false;
    };

    let mut pipes = lock(&FED_PIPES);
    let pipe = pipes.entry(name.clone()).or_insert_with(|| FedPipe {
        _announcement: announce_barrier(&path).ok(),
        announced_ms: now_ms(),
    });
    batch
        .drained_ms
        .is_none_or(|drained_ms| drained_ms > pipe.announced_ms)
}

/// Whether [`awaits_us`] has found that this call is a barrier.
pub fn is_announced() -> bool {
    !lock(&FED_PIPES).is_empty()
}

/// Waits while a sender that this call feeds is not yet in the history, because the queue would seem idle.
pub fn await_starting_sender(
    deadline: Instant,
    report: &Report,
    sleep_until: impl Fn(Instant) -> Result<(), Fault>,
) -> Result<(), Fault> {
    if Instant::now() >= deadline {
        return Ok(());
    }

    let mut note_at = Some(Instant::now() + QUIET_START_TIME);
    while feeds_starting_sender() {
        if Instant::now() >= deadline {
            report.warn_always(
                "the sender of this pipeline has not started, so the earlier lines may be unsent",
            );
            break;
        }

        if note_at.take_if(|at| *at <= Instant::now()).is_some() {
            report.note("waiting for the sender of this pipeline, which is still starting");
        }
        sleep_until(Instant::now() + START_POLL_INTERVAL)?;
    }
    Ok(())
}
