//! Thread helpers: they lock a mutex, give blocking calls a timeout and make them cancellable.

use crate::fault::{Fault, Kind};
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, TryRecvError, bounded, select};
use rustix::process::{Resource, getrlimit};
use std::fmt::Display;
use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

/// A handle that, when dropped, cancels all blocking calls that watch the matching `WhenInterrupted` receiver.
///
/// The signal handler owns such a handle, and drops it when the user requests an immediate stop.
pub type InterruptHandle = Sender<()>;

/// A receiver that signals an interrupt by disconnecting, which happens when its [`InterruptHandle`] is dropped. It
/// never receives a message.
pub type WhenInterrupted = Receiver<()>;

/// Creates a connected [`InterruptHandle`] and [`WhenInterrupted`].
pub fn interrupt_handle() -> (InterruptHandle, WhenInterrupted) {
    bounded(0)
}

/// Whether an interrupt was signalled, by dropping the [`InterruptHandle`] that belongs to `when_interrupted`.
pub fn is_interrupted(when_interrupted: &WhenInterrupted) -> bool {
    when_interrupted.try_recv() == Err(TryRecvError::Disconnected)
}

/// Spawns a named, detached thread.
pub fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> Result<(), Fault> {
    let spawned = thread::Builder::new().name(name.to_owned()).spawn(work);
    spawned.map(drop).map_err(|error| no_thread(&error))
}

/// Builds the fault for a thread that the system has refused. The shortage may pass, as when a command ends.
pub fn no_thread(cause: &dyn Display) -> Fault {
    let mut text = format!(
        "cannot start a thread: {cause}; run fewer commands at once (--concurrency), or raise the limit (`ulimit -u`, \
         or TasksMax= of a systemd unit)"
    );
    if is_address_space_limited() {
        text.push_str("; or raise `ulimit -v`, or set MALLOC_ARENA_MAX=2");
    }
    Fault::new(Kind::Unreachable, text)
}

fn is_address_space_limited() -> bool {
    getrlimit(Resource::As).current.is_some()
}

/// Fails unless `count` more threads or processes can exist at once. Only an attempt can tell, because the limits also
/// count other programs.
pub fn check_room_for_threads(count: usize) -> Result<(), Fault> {
    const STACK_BYTES: usize = 64 * 1024;

    // glibc keeps 64 MB of address space for each thread, so the attempt itself could use up `ulimit -v`.
    if is_address_space_limited() {
        return Ok(());
    }

    // Each thread lasts until the handle is dropped.
    let (handle, release) = interrupt_handle();
    let start = |_| {
        let release = release.clone();
        thread::Builder::new()
            .stack_size(STACK_BYTES)
            .spawn(move || release.recv())
    };
    let mut threads = Vec::new();
    let result: io::Result<()> = (0..count).map(start).try_for_each(|started| {
        threads.push(started?);
        Ok(())
    });

    // The caller may go on after a failure too, and then needs the room.
    drop(handle);
    for thread in threads {
        let _ = thread.join();
    }
    result.map_err(|error| Fault::new(Kind::Config, no_thread(&error).to_string()))
}

/// Runs `work`, which may block indefinitely, on a new thread. Returns `None` on timeout. The
/// thread is abandoned on timeout or cancellation.
pub fn run_with_timeout<T: Send + 'static>(
    timeout: Duration,
    when_interrupted: &WhenInterrupted,
    work: impl FnOnce() -> Result<T, Fault> + Send + 'static,
) -> Option<Result<T, Fault>> {
    let (sender, result) = bounded(1);
    let spawned = spawn("work", move || {
        let _ = sender.send(work());
    });
    if let Err(fault) = spawned {
        return Some(Err(fault));
    }

    select! {
        recv(result) -> result => Some(result.unwrap_or_else(|_| {
            Err(Fault::new(Kind::Unreachable, "a thread ended unexpectedly"))
        })),
        recv(when_interrupted) -> _ => Some(Err(Fault::interrupted())),
        default(timeout) => None,
    }
}

/// Runs `work` on a new thread and waits for its result. If the user interrupts the wait, abandons the thread and
/// fails.
pub fn interruptible<T: Send + 'static>(
    when_interrupted: &WhenInterrupted,
    work: impl FnOnce() -> Result<T, Fault> + Send + 'static,
) -> Result<T, Fault> {
    let done = run_with_timeout(Duration::MAX, when_interrupted, work);
    done.unwrap_or_else(|| Err(Fault::interrupted()))
}

/// Sleeps until `deadline`, or fails with [`Kind::Interrupted`] when `interrupt` disconnects.
pub fn sleep_until(deadline: Instant, interrupt: &WhenInterrupted) -> Result<(), Fault> {
    match interrupt.recv_deadline(deadline) {
        Err(RecvTimeoutError::Timeout) => Ok(()),
        _ => Err(Fault::interrupted()),
    }
}

/// Runs `first` on a new thread and `second` on the calling thread, and returns both results. If no
/// thread can be started, `first` runs after `second`.
pub fn concurrently<A: Send, B>(
    first: impl FnOnce() -> A + Send,
    second: impl FnOnce() -> B,
) -> (A, B) {
    let mut job = Some(first);
    let mut result = None;

    let other = thread::scope(|scope| {
        let run = || result = job.take().map(|job| job());
        let _ = thread::Builder::new().spawn_scoped(scope, run);
        second()
    });

    match (result, job) {
        (Some(result), _) => (result, other),
        (None, Some(job)) => (job(), other),
        (None, None) => unreachable!("the scope passes on a panic of its thread"),
    }
}

/// Locks `mutex` even if it is poisoned, so that one thread's panic does not spread to the others.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
