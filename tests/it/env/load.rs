//! Keeps a busy machine from failing tests, and says when it has nearly done so.

use super::version::{require_program, tell};
use std::process::Command;
use std::sync::{Condvar, Mutex, PoisonError};
use std::thread::{self, ThreadId};

/// How often a set-up may be missed.
const MAX_REPEATS: u32 = 20;

/// The thread of each [`HeavyTest`].
static RUNNING: Mutex<Vec<ThreadId>> = Mutex::new(Vec::new());
static HAS_ROOM: Condvar = Condvar::new();

/// The permission to run a cluster, or to start RabbitMQ several times. Two tests per core have it at a time,
/// because such tests also spend much of their time waiting, and a test that lacks it blocks one of the test threads.
pub struct HeavyTest(ThreadId);

impl HeavyTest {
    /// Waits for a turn, unless this thread has one.
    pub fn begin() -> Self {
        let own = thread::current().id();
        let limit = 2 * thread::available_parallelism().map_or(1, usize::from);

        let must_wait =
            |running: &mut Vec<ThreadId>| running.len() >= limit && !running.contains(&own);
        let running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
        HAS_ROOM.wait_while(running, must_wait).unwrap().push(own);
        Self(own)
    }
}

impl Drop for HeavyTest {
    fn drop(&mut self) {
        let mut running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
        let position = running.iter().position(|it| *it == self.0).unwrap();
        running.swap_remove(position);
        HAS_ROOM.notify_all();
    }
}

/// Repeats `scenario` until it has achieved `set_up`, such as a signal that must arrive in time. It must return
/// `None` only on evidence that the set-up was missed, never for a wrong result. The summary names each repeat.
pub fn with_set_up<T>(set_up: &str, mut scenario: impl FnMut() -> Option<T>) -> T {
    for _ in 0..=MAX_REPEATS {
        if let Some(result) = scenario() {
            return result;
        }
        tell(&format!("repeated, for lack of {set_up}"));
    }
    panic!("no try has had {set_up}");
}

/// Returns `command` without stdin, to be run in a session of its own. Linux divides the CPU time between sessions
/// first (`sched_autogroup_enabled`), so the command's threads no longer wait behind those of all other tests.
pub fn with_own_cpu_share(command: &Command) -> Command {
    require_program("setsid");
    // Ctrl+C does not reach another session, so the command must end with the test's thread.
    super::wrapped(&["setsid", "setpriv", "--pdeathsig", "KILL"], command)
}
