//! Reads whether the queue is paused.

use super::snapshot::PauseState;
use crate::requests::{WorkerState, WorkerStatus};
use std::time::{Duration, Instant};
use wq_amqp::Connection;
use wq_queue::control::stream;
use wq_queue::queues::{Auxiliary, QueueName, inspect_briefly};

/// How long to cache whether the queue is paused. Finding out is slow, because it means reading a stream that also
/// holds all cancellations.
const MAX_AGE: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct PauseReader(Option<CachedPause>);

struct CachedPause {
    state: PauseState,
    read_at: Instant,
    /// Whether any worker was paused when `state` was read. If that changes, `state` is read again.
    any_paused: bool,
}

impl PauseReader {
    pub(super) fn read(
        &mut self,
        connection: &mut Connection,
        work: &QueueName,
        workers: &[WorkerStatus],
    ) -> PauseState {
        let any_paused = workers
            .iter()
            .any(|worker| worker.state == WorkerState::Paused);
        let is_stale = |cached: &CachedPause| {
            cached.any_paused != any_paused || cached.read_at.elapsed() >= MAX_AGE
        };
        if self.0.as_ref().is_some_and(is_stale) {
            self.0 = None;
        }

        let cached = self.0.get_or_insert_with(|| CachedPause {
            state: read_pause(connection, work),
            read_at: Instant::now(),
            any_paused,
        });
        cached.state.clone()
    }
}

/// Reads from the stream of pauses and cancellations whether the queue is paused. A short timeout is applied only if a
/// cluster node is known not to respond, because reading the stream may take long even on a healthy broker.
fn read_pause(connection: &mut Connection, work: &QueueName) -> PauseState {
    let stream = Auxiliary::Stream.name(work);
    let work = work.clone();
    let read = move |connection: &mut Connection| stream::pause_state(connection, &work);

    let pause = match inspect_briefly(connection, &stream) {
        Ok(None) => Some(Ok(None)),
        Ok(Some(_)) if connection.has_stalls() => connection.request_briefly(&stream, read),
        Ok(Some(_)) => Some(read(connection)),
        Err(_) => None,
    };

    match pause {
        Some(Ok(Some(pause))) => PauseState::Paused(pause),
        Some(Ok(None)) => PauseState::NotPaused,
        Some(Err(_)) | None => PauseState::Unknown,
    }
}
