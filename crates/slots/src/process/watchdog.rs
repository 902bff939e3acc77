//! A helper process that terminates the commands of a worker that has died.
//!
//! The watchdog is this executable under another name. Its stdin is a pipe that nobody writes to, so it sleeps until
//! the worker is gone. Its stdout is an unnamed file with one [`WatchdogEntry`] per slot, which it reads only then.
//! A task therefore costs the worker three small writes, and never wakes the watchdog. If the watchdog receives a stop
//! signal, it reports that on its stderr, a pipe that the worker's [`Witness`] reads.

use super::session;
use super::spawn::{pipe, spawn, wait_for};
use super::witness::Witness;
use nix::sys::signal::{SIGHUP, SIGINT, SIGTERM, SigSet};
use rustix::process::{Pid, Resource, Signal, getrlimit};
use std::collections::HashSet;
use std::ffi::{CStr, CString};
use std::fs::File;
use std::io::Write as _;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::fs::FileExt as _;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use std::{env, io, thread};
use wq_base::helper::own_executable;

/// The process name of the watchdog, which kills the commands if the worker dies. The name lacks the word "worker", so
/// that killing workers by name spares the watchdog.
const NAME: &CStr = c"wq-watchdog";

/// The time between the TERM and the KILL that commands get when their worker has died. It lets a wrapper such as
/// `docker run` forward TERM.
const GRACE: Duration = Duration::from_millis(300);

/// The size in bytes of an encoded `WatchdogEntry`, which has a tag in its upper half and a value in its lower half.
const ENTRY_SIZE: u64 = 16;

/// The state of a slot's command, as recorded for the watchdog process, which kills the commands if the worker dies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WatchdogEntry {
    Empty,
    /// The command is being spawned, and may already run although the worker does not know its process ID yet. Until
    /// the ID is known, the process can be found by the inode of its stderr pipe.
    Starting {
        stderr_inode: u64,
    },
    Running(Pid),
    /// A persistent command without a task. If the worker dies, it gets no TERM, so that it can save its state when its
    /// stdin closes.
    Idle(Pid),
}

impl WatchdogEntry {
    fn encode(self) -> u128 {
        let number = |pid: Pid| u128::from(pid.as_raw_nonzero().get().unsigned_abs());
        match self {
            Self::Empty => 0,
            Self::Starting { stderr_inode } => (1 << 64) | u128::from(stderr_inode),
            Self::Running(pid) => (2 << 64) | number(pid),
            Self::Idle(pid) => (3 << 64) | number(pid),
        }
    }

    fn decode(encoded: u128) -> Option<Self> {
        let value = u64::try_from(encoded & u128::from(u64::MAX)).ok()?;
        let pid = || Pid::from_raw(value.try_into().ok()?);
        match encoded >> 64 {
            1 => Some(Self::Starting {
                stderr_inode: value,
            }),
            2 => pid().map(Self::Running),
            3 => pid().map(Self::Idle),
            _ => None,
        }
    }

    fn leader(self) -> Option<Pid> {
        match self {
            Self::Empty => None,
            Self::Starting { stderr_inode } => session::find_by_stderr(stderr_inode),
            Self::Running(pid) | Self::Idle(pid) => Some(pid),
        }
    }
}

/// A slot's position in the file that tells the watchdog process which commands to kill if the worker dies.
pub(crate) struct Registration {
    table: Arc<File>,
    offset: u64,
}

impl Registration {
    pub(crate) fn set(&self, entry: WatchdogEntry) {
        // Ignore a failed write. It only means that the command would survive the worker's death, which is no reason to
        // fail the task.
        let _ = self
            .table
            .write_all_at(&entry.encode().to_ne_bytes(), self.offset);
    }
}

/// The worker's handle to the watchdog, a helper process that kills the commands if the worker dies. Dropping the
/// handle makes the watchdog kill any remaining commands and exit.
pub(crate) struct Watchdog {
    pid: Pid,
    table: Arc<File>,
    /// The write end of the watchdog's stdin. When it is closed, the watchdog terminates the commands.
    trigger: Option<OwnedFd>,
    witness: Arc<Witness>,
}

impl Watchdog {
    /// Starts the watchdog, without the worker's arguments, standard streams or secrets.
    pub(crate) fn start() -> io::Result<Self> {
        let path = CString::new(own_executable()?.into_os_string().into_vec())?;
        // `LD_LIBRARY_PATH` is the only variable that is passed on, because the executable may need it to load at all.
        let libraries = env::var("LD_LIBRARY_PATH").ok();
        let libraries =
            libraries.and_then(|path| CString::new(format!("LD_LIBRARY_PATH={path}")).ok());

        let table = create_table()?;
        let (stdin, trigger) = pipe()?;
        let (reports, stderr) = pipe()?;
        let streams = [stdin.as_fd(), table.as_fd(), stderr.as_fd()].map(Some);

        Ok(Self {
            pid: spawn(&path, &[NAME], libraries.as_deref().as_slice(), streams)?,
            table: Arc::new(table),
            trigger: Some(trigger),
            witness: Arc::new(Witness::new(reports)),
        })
    }

    pub(crate) fn witness(&self) -> Arc<Witness> {
        Arc::clone(&self.witness)
    }

    /// Returns the handle with which `slot` records its command in the file that the watchdog process reads if the
    /// worker dies. Returns `None` if the slot's entry would lie beyond the file size limit (`ulimit -f`), because
    /// writing the entry would then kill the worker.
    pub(crate) fn register(&self, slot: usize) -> Option<Registration> {
        let offset = slot as u64 * ENTRY_SIZE;
        let size_limit = getrlimit(Resource::Fsize).current.unwrap_or(u64::MAX);
        if offset + ENTRY_SIZE > size_limit {
            return None;
        }

        let table = Arc::clone(&self.table);
        Some(Registration { table, offset })
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        self.trigger = None;
        let _ = wait_for(self.pid);
    }
}

fn create_table() -> io::Result<File> {
    // Prefer a file in memory, which also works if the file system is read-only.
    #[cfg(target_os = "linux")]
    if let Ok(table) = rustix::fs::memfd_create(NAME, rustix::fs::MemfdFlags::CLOEXEC) {
        return Ok(table.into());
    }
    tempfile::tempfile()
}

/// Acts as the watchdog and returns its exit code, if this process was started as the watchdog. Otherwise returns
/// `None`.
pub fn run_if_watchdog() -> Option<ExitCode> {
    let is_watchdog = env::args_os().next()?.as_encoded_bytes() == NAME.to_bytes();
    if !is_watchdog {
        return None;
    }

    Some(watch().map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS))
}

fn watch() -> io::Result<()> {
    // Block all signals. A service manager may send TERM to all processes, and the watchdog must stay while the worker
    // finishes its running tasks.
    SigSet::all().thread_block()?;
    #[cfg(target_os = "linux")]
    let _ = nix::sys::prctl::set_name(NAME);
    let table = File::from(io::stdout().as_fd().try_clone_to_owned()?);

    // A failure to start this thread is tolerated. The only effect is that the worker cannot tell a stop signal that
    // was sent to all processes from a signal that was sent to the worker alone.
    let _ = thread::Builder::new().spawn(report_stop_signal);
    io::copy(&mut io::stdin(), &mut io::sink())?;

    terminate_commands(read_table(&table));
    Ok(())
}

fn terminate_commands(entries: Vec<WatchdogEntry>) {
    let busy: HashSet<Pid> = entries
        .iter()
        .filter(|entry| !matches!(entry, WatchdogEntry::Idle(_)))
        .filter_map(|entry| entry.leader())
        .collect();
    let all: HashSet<Pid> = entries
        .into_iter()
        .filter_map(WatchdogEntry::leader)
        .collect();
    if all.is_empty() {
        return;
    }

    session::signal(&busy, Signal::TERM);
    thread::sleep(GRACE);
    session::signal(&all, Signal::KILL);
}

fn report_stop_signal() {
    if (SIGHUP | SIGINT | SIGTERM).wait().is_ok() {
        let _ = io::stderr().write_all(b"\n");
    }
}

fn read_table(table: &File) -> Vec<WatchdogEntry> {
    let encoded = (0..=u64::from(u16::MAX)).map_while(|slot| {
        let mut bytes = [0; size_of::<u128>()];
        table.read_exact_at(&mut bytes, slot * ENTRY_SIZE).ok()?;
        Some(u128::from_ne_bytes(bytes))
    });
    encoded.filter_map(WatchdogEntry::decode).collect()
}
