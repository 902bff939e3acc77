//! A helper process that terminates the commands of a worker that has died.
//!
//! The watchdog is this executable under another name. Its stdin is a pipe that nobody writes to, so it
//! sleeps until the worker is gone. Its stdout is an unnamed file with one [`Entry`] per slot, which it
//! reads only then. A task therefore costs three small writes and no wake-up. Its stderr is a pipe on which it
//! reports a stop signal to the [`Witness`].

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

/// The watchdog's process name. It lacks the word "worker" so that killing workers by name spares it.
const NAME: &CStr = c"wq-watchdog";

/// The time from the worker's death to KILL. It lets a wrapper such as `docker run` forward TERM.
const GRACE: Duration = Duration::from_millis(300);

/// The size of an entry in bytes: a tag in the upper half, and a value in the lower half.
const ENTRY_SIZE: u64 = 16;

/// What the watchdog knows about a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Entry {
    Empty,
    /// A command runs before the worker learns its process ID. Until then its stderr pipe identifies it.
    Starting {
        stderr_inode: u64,
    },
    Running(Pid),
    /// A persistent command without a task. It gets no TERM, so it can save its state at the end of stdin.
    Idle(Pid),
}

impl Entry {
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

/// A slot's place in the watchdog's table.
pub struct Registration {
    table: Arc<File>,
    offset: u64,
}

impl Registration {
    pub fn set(&self, entry: Entry) {
        // The task matters more than the watchdog's protection, so a failed write does not stop the task.
        let _ = self
            .table
            .write_all_at(&entry.encode().to_ne_bytes(), self.offset);
    }
}

/// The worker's handle to its watchdog. Dropping it triggers the watchdog and reaps it.
pub struct Watchdog {
    pid: Pid,
    table: Arc<File>,
    /// The write end of the watchdog's stdin.
    trigger: Option<OwnedFd>,
    witness: Arc<Witness>,
}

impl Watchdog {
    /// Starts the watchdog, without the worker's arguments, standard streams or secrets.
    pub fn start() -> io::Result<Self> {
        let path = CString::new(env::current_exe()?.into_os_string().into_vec())?;
        // The executable may need this variable to load at all.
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

    pub fn witness(&self) -> Arc<Witness> {
        Arc::clone(&self.witness)
    }

    /// Reserves a slot's entry, unless it lies beyond `ulimit -f`, where a write would kill the worker.
    pub fn register(&self, slot: usize) -> Option<Registration> {
        let offset = slot as u64 * ENTRY_SIZE;
        let size_limit = getrlimit(Resource::Fsize).current.unwrap_or(u64::MAX);
        let table = Arc::clone(&self.table);
        (offset + ENTRY_SIZE <= size_limit).then_some(Registration { table, offset })
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        self.trigger = None;
        let _ = wait_for(self.pid);
    }
}

fn create_table() -> io::Result<File> {
    // A file in memory also works on a read-only file system.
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
    is_watchdog.then(|| watch().map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS))
}

fn watch() -> io::Result<()> {
    // A service manager may send TERM to all processes, and the worker drains long after that.
    SigSet::all().thread_block()?;
    #[cfg(target_os = "linux")]
    let _ = nix::sys::prctl::set_name(NAME);
    let table = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    // Without the thread, a signal to all processes counts as a signal to the worker alone.
    let _ = thread::Builder::new().spawn(report_stop_signal);
    io::copy(&mut io::stdin(), &mut io::sink())?;

    let entries = read_table(&table);
    let busy = entries
        .iter()
        .filter(|entry| !matches!(entry, Entry::Idle(_)));
    let busy: HashSet<Pid> = busy.filter_map(|entry| entry.leader()).collect();
    let all: HashSet<Pid> = entries.into_iter().filter_map(Entry::leader).collect();
    if !all.is_empty() {
        session::signal(&busy, Signal::TERM);
        thread::sleep(GRACE);
        session::signal(&all, Signal::KILL);
    }
    Ok(())
}

fn report_stop_signal() {
    if (SIGHUP | SIGINT | SIGTERM).wait().is_ok() {
        let _ = io::stderr().write_all(b"\n");
    }
}

fn read_table(table: &File) -> Vec<Entry> {
    let encoded = (0..=u64::from(u16::MAX)).map_while(|slot| {
        let mut bytes = [0; size_of::<u128>()];
        table.read_exact_at(&mut bytes, slot * ENTRY_SIZE).ok()?;
        Some(u128::from_ne_bytes(bytes))
    });
    encoded.filter_map(Entry::decode).collect()
}
