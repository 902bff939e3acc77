//! Looks after the private broker during `worker run`: restarts the broker if it dies, and explains its disk and memory
//! alarms to the user.

use crate::damage;
use crate::directory::Directory;
use crate::flags::Flag;
use crate::{Lifetime, failure, resources};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use wq_base::disk::{NoRoom, RoomWait, has_room};
use wq_base::output::{Report, Verbosity};
use wq_base::private_broker::is_running;
use wq_base::{
    Fault, InterruptHandle, Kind, WhenInterrupted, interrupt_handle, is_interrupted, sleep_until,
    spawn,
};

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The maximum number of consecutive failed attempts to restart the broker.
const MAX_RESTARTS: u32 = 3;

/// The base delay between attempts to restart the broker, which gives memory or a port time to become free. After the
/// nth failed attempt, the wait is n times this long.
const RESTART_DELAY: Duration = Duration::from_secs(2);

/// How long a restarted broker must keep running for the restart to count as successful.
const RECOVERY_TIME: Duration = Duration::from_secs(30);

const ALARMS: [Flag; 3] = [Flag::DiskAlarm, Flag::MemoryAlarm, Flag::SyncFailed];

/// Why the broker will not be started again during this `worker run`.
#[derive(Debug)]
enum Loss {
    Stopped,
    Failed(Fault),
}

/// A handle to the thread that watches the broker. The thread ends when all clones of the handle are dropped.
#[derive(Clone)]
pub struct Watch {
    directory: PathBuf,
    loss: Arc<OnceLock<Loss>>,
    _handle: InterruptHandle,
}

impl Watch {
    /// Starts the watching thread, which calls `on_loss` if the broker is stopped on purpose or cannot be started
    /// again.
    pub fn start(report: &Report, on_loss: impl FnOnce() + Send + 'static) -> Result<Self, Fault> {
        let (handle, interrupt) = interrupt_handle();
        let watch = Self {
            directory: crate::directory(report)?,
            loss: Arc::default(),
            _handle: handle,
        };

        let directory = watch.directory.clone();
        let loss = Arc::clone(&watch.loss);
        let report = report.for_thread(Verbosity::Normal);
        spawn("broker watch", move || {
            if let Some(cause) = watch_until_lost(&directory, &interrupt, &report) {
                if matches!(cause, Loss::Stopped) {
                    report.warn_always("`worker broker stop` was called, so this run ends");
                }
                let _ = loss.set(cause);
                on_loss();
            }
        })?;
        Ok(watch)
    }

    /// Whether no task can be sent until the user acts, because the broker has been stopped, cannot be restarted, or
    /// has a full disk.
    pub fn needs_user(&self) -> bool {
        self.loss.get().is_some() || Flag::DiskAlarm.is_set(&self.directory)
    }

    /// Whether a memory alarm blocks the sending of tasks. Most memory alarms end without the user's help.
    pub fn lacks_memory(&self) -> bool {
        Flag::MemoryAlarm.is_set(&self.directory)
    }

    /// Replaces the symptoms in `errors` with their cause, if the broker has been stopped or cannot be restarted.
    /// Transient errors, such as a lost connection, are removed. If the restarts have failed, their error is added.
    pub fn explain(&self, errors: &mut Vec<anyhow::Error>) {
        let Some(loss) = self.loss.get() else {
            return;
        };

        errors.retain(|error| !error.downcast_ref().is_some_and(Fault::is_transient));
        if let Loss::Failed(fault) = loss {
            errors.push(fault.clone().into());
        }
    }
}

/// What the user has been told about the broker's alarms.
struct Alarms {
    explained: Option<Flag>,
    /// When an alarm was last in effect.
    seen_at: Instant,
}

impl Alarms {
    /// Warns if the broker in `directory` has an alarm that the user does not know of yet.
    fn explain_new(&mut self, directory: &Path, report: &Report) {
        let Some(alarm) = ALARMS.into_iter().find(|alarm| alarm.is_set(directory)) else {
            if self.seen_at.elapsed() >= RECOVERY_TIME {
                self.explained = None;
            }
            return;
        };

        if self.explained != Some(alarm) {
            report.warn_always(&match alarm {
                Flag::DiskAlarm => resources::describe_disk_alarm(directory),
                Flag::SyncFailed => damage::describe_failed_sync(directory),
                _ => resources::describe_memory_alarm(),
            });
        }
        self.explained = Some(alarm);
        self.seen_at = Instant::now();
    }
}

/// The latest series of restarts in quick succession.
struct Restarts {
    count: u32,
    last_at: Instant,
    /// Why the last restart has failed, if the broker has been down since then.
    last_error: Option<anyhow::Error>,
    /// The lifetime of the broker that last ran. A failed start removes the flags that record it.
    lifetime: Lifetime,
}

impl Restarts {
    fn new() -> Self {
        Self {
            count: 0,
            last_at: Instant::now(),
            last_error: None,
            lifetime: Lifetime::UntilStopped,
        }
    }

    /// Tries to restart the broker in `path`, which is down. Fails only if the series has reached [`MAX_RESTARTS`].
    fn attempt(&mut self, path: &Path, report: &Report) -> Result<(), Fault> {
        // A stop for lack of work begins a new series, as does a crash long after the last restart.
        let was_idle = Flag::Idle.is_set(path);
        if was_idle || self.last_at.elapsed() >= RECOVERY_TIME {
            self.count = 0;
        }

        let cause = match &self.last_error {
            Some(error) => format!("{error:#}"),
            None => failure::explain_exit(path, report.host()),
        };
        if self.count == MAX_RESTARTS {
            return Err(final_fault(&cause, self.last_error.as_ref()));
        }

        let is_new_crash = self.count == 0 && !was_idle;
        if is_new_crash {
            report.warn_always(&format!("{cause}; starting it again"));
        }

        if self.last_error.is_none() {
            self.lifetime = recorded_lifetime(path);
        }
        self.last_error = restart(self.lifetime, report).err();
        self.count += 1;
        self.last_at = Instant::now();
        Ok(())
    }

    /// Returns when the next attempt is due, if the last attempt has failed and another is allowed.
    fn retry_at(&self) -> Option<Instant> {
        if self.last_error.is_some() && self.count < MAX_RESTARTS {
            Some(self.last_at + RESTART_DELAY * self.count)
        } else {
            None
        }
    }
}

/// Restarts the broker whenever it dies, until the user stops it or too many restarts fail, and returns which of the
/// two happened. Returns `None` if `interrupt` fires first.
fn watch_until_lost(path: &Path, interrupt: &WhenInterrupted, report: &Report) -> Option<Loss> {
    let mut restarts = Restarts::new();
    let mut alarms = Alarms {
        explained: None,
        seen_at: Instant::now(),
    };

    loop {
        if is_interrupted_before(Instant::now() + POLL_INTERVAL, interrupt) {
            return None;
        }
        if Flag::Stopped.is_set(path) {
            return Some(Loss::Stopped);
        }

        // A broker whose state cannot be read counts as running, so that it is not restarted needlessly.
        if is_running(path).unwrap_or(true) {
            restarts.last_error = None;
            alarms.explain_new(path, report);
            continue;
        }

        // A full disk makes the broker crash, and is no reason to give the broker up.
        let wait = RoomWait {
            must_stop: &|| is_interrupted(interrupt) || Flag::Stopped.is_set(path),
            warn: &|text| report.warn_always(&text),
        };
        match wait.until(path, || has_room(path, resources::MIN_START_BYTES)) {
            Ok(()) => {}
            Err(NoRoom::Stopped) => continue,
            Err(NoRoom::TimedOut(fault)) => return Some(Loss::Failed(fault)),
        }

        if let Err(fault) = restarts.attempt(path, report) {
            return Some(Loss::Failed(fault));
        }
        if let Some(retry_at) = restarts.retry_at()
            && is_interrupted_before(retry_at, interrupt)
        {
            return None;
        }
    }
}

/// Sleeps until `deadline`, and returns whether `interrupt` has cut the sleep short.
fn is_interrupted_before(deadline: Instant, interrupt: &WhenInterrupted) -> bool {
    sleep_until(deadline, interrupt).is_err()
}

/// Builds the error with which the restarts are given up. It keeps any commands that `restart_error` suggests as a
/// remedy.
fn final_fault(cause: &str, restart_error: Option<&anyhow::Error>) -> Fault {
    let text = format!("the private broker failed after {MAX_RESTARTS} restarts: {cause}");
    let restart_fault = restart_error.and_then(anyhow::Error::downcast_ref::<Fault>);
    let remedy = restart_fault.map_or(&[][..], Fault::commands).to_vec();
    Fault::new(Kind::Unreachable, text).with_commands(remedy)
}

/// Returns whether the broker that last ran in `path` was to stop itself when idle.
fn recorded_lifetime(path: &Path) -> Lifetime {
    if Flag::MayStop.is_set(path) || Flag::Idle.is_set(path) {
        Lifetime::UntilIdle
    } else {
        Lifetime::UntilStopped
    }
}

/// Starts the broker again, unless another command has started it or `worker broker stop` was called meanwhile.
fn restart(lifetime: Lifetime, report: &Report) -> anyhow::Result<()> {
    let directory = Directory::lock(report)?;
    let path = directory.path();
    if Flag::Stopped.is_set(path) {
        return Ok(());
    }

    // Without the saved state, a start would create a new broker, with another URL and none of the tasks.
    anyhow::ensure!(
        directory.load()?.is_some(),
        "{} was removed",
        path.display()
    );

    crate::ensure_running(&directory, None, lifetime, report).map(drop)
}
