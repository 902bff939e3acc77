//! Runs this executable as a helper process.
//!
//! Some child processes need a setup step such as `setsid`, but safe Rust cannot run code between `fork` and `exec`.
//! This executable is therefore started as the child, performs the step on itself, and then executes the real program.

use crate::disk::await_quiet;
use crate::{interrupt_handle, run_with_timeout};
use anyhow::{Context as _, Result};
use rustix::fs::{FlockOperation, flock};
use std::ffi::OsString;
use std::fs::File;
use std::os::fd::RawFd;
use std::os::unix::process::CommandExt as _;
use std::path::{self, Path};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use std::{env, fs, io};
use strum::{AsRefStr, EnumString};

/// The purpose of a helper process. The first command-line argument selects the role.
#[derive(AsRefStr, Clone, Copy, EnumString)]
pub enum Role {
    /// Runs a worker on a remote host, on behalf of `worker -S`.
    #[strum(serialize = "--internal-agent")]
    Agent,
    /// Runs a program detached from the terminal, so that it keeps running when the terminal is closed.
    #[strum(serialize = "--internal-daemon")]
    Daemon,
    /// Runs a program that is killed when its parent process dies.
    #[strum(serialize = "--internal-dependent")]
    Dependent,
    /// Keeps the remote workers' broker connections open if `worker -S` is killed, so that the broker does not requeue
    /// tasks that are still running.
    #[strum(serialize = "--internal-keeper")]
    Keeper,
    /// Syncs the file system of a directory.
    #[strum(serialize = "--internal-sync")]
    Sync,
    /// Like `Sync`, once the machine is no longer busy.
    #[strum(serialize = "--internal-sync-when-quiet")]
    SyncWhenQuiet,
}

impl Role {
    /// Returns the role of this process and its remaining arguments, or `None` if the process is not a helper.
    pub fn of_this_process() -> Option<(Self, Vec<OsString>)> {
        let mut arguments = env::args_os().skip(1);
        let role = arguments.next()?.to_str()?.parse().ok()?;
        Some((role, arguments.collect()))
    }

    /// Builds the command that starts a helper with this role.
    pub fn command(self) -> io::Result<Command> {
        let mut command = Command::new(env::current_exe()?);
        command.arg(self.as_ref());
        Ok(command)
    }
}

/// A process that syncs a whole file system. A thread would not do, because a process cannot exit, or be killed, while
/// one of its threads is in such a sync.
pub struct FileSystemSync(Child);

impl FileSystemSync {
    pub fn start(directory: &Path) -> io::Result<Self> {
        Self::spawn(Role::Sync, directory, Stdio::null())
    }

    /// The process holds the lock on the file `locked` for as long as it waits.
    pub fn start_when_quiet(directory: &Path, locked: File) -> io::Result<Self> {
        Self::spawn(Role::SyncWhenQuiet, directory, locked.into())
    }

    fn spawn(role: Role, directory: &Path, stdin: Stdio) -> io::Result<Self> {
        // The path under `/proc` still works after an upgrade has replaced this executable.
        let own = Path::new("/proc/self/exe");
        let mut command = Command::new(if own.exists() {
            own.into()
        } else {
            env::current_exe()?
        });
        command.arg(role.as_ref()).arg(path::absolute(directory)?);

        // The process may outlive this one, so it must keep no pipe or directory open. Ctrl+C must not end it.
        command.current_dir("/").stdin(stdin);
        command.stdout(Stdio::null()).stderr(Stdio::null());
        command.process_group(0).spawn().map(Self)
    }

    /// Returns whether the sync has succeeded.
    pub fn wait(mut self) -> bool {
        self.0.wait().is_ok_and(|status| status.success())
    }

    /// Returns whether the sync ends within `timeout`. If not, it goes on in the background.
    pub fn ends_within(self, timeout: Duration) -> bool {
        let (_handle, never) = interrupt_handle();
        let ended = run_with_timeout(timeout, &never, move || Ok(self.wait()));
        matches!(ended, Some(Ok(_)))
    }
}

/// The work of a [`FileSystemSync`].
pub fn sync_file_system(arguments: &[OsString]) -> Result<()> {
    close_inherited_descriptors();
    let directory = arguments.first().context("no directory is given")?;

    #[cfg(target_os = "linux")]
    rustix::fs::syncfs(File::open(directory)?)?;
    #[cfg(not(target_os = "linux"))]
    let _ = directory;
    Ok(())
}

/// Gives up if the machine stays busy, because Linux then writes the data by itself.
pub fn sync_file_system_when_quiet(arguments: &[OsString]) -> Result<()> {
    close_inherited_descriptors();

    let is_quiet = await_quiet();

    // This sync may miss what is written from now on, so a call that ends later must start another helper.
    let _ = flock(io::stdin(), FlockOperation::Unlock);

    // A call may have left its sync to this helper only a moment ago, and gets a whole wait too.
    if !is_quiet && !await_quiet() {
        return Ok(());
    }

    // The later calls need this sync even if the first call's directory has been removed.
    let directory = Path::new(arguments.first().context("no directory is given")?);
    let remaining = directory.ancestors().find(|path| path.exists());
    sync_file_system(&[remaining.unwrap_or(directory).into()])
}

pub fn exec_as_daemon(command: &[OsString]) -> Result<()> {
    rustix::process::setsid().context("cannot start a session")?;
    close_inherited_descriptors();
    exec(command)
}

/// Closes all descriptors above stderr, which would keep the caller's pipes open and its locks held.
fn close_inherited_descriptors() {
    let entries = fs::read_dir("/dev/fd").into_iter().flatten().flatten();
    let open: Vec<RawFd> = entries
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .collect();
    for descriptor in open.into_iter().filter(|descriptor| *descriptor > 2) {
        let _ = nix::unistd::close(descriptor);
    }
}

pub fn exec_as_dependent(command: &[OsString]) -> Result<()> {
    #[cfg(target_os = "linux")]
    rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
    exec(command)
}

/// Replaces this process with `command`. Returns only on failure.
fn exec(command: &[OsString]) -> Result<()> {
    let (program, arguments) = command.split_first().context("no program is given")?;
    let error = Command::new(program).args(arguments).exec();
    Err(error).with_context(|| format!("cannot run {}", program.to_string_lossy()))
}
