//! Runs this executable as a helper process.
//!
//! Some child processes need a setup step such as `setsid`, but safe Rust cannot run code between `fork` and `exec`.
//! This executable is therefore started as the child, performs the step on itself, and then executes the real program.

use anyhow::{Context as _, Result};
use std::ffi::OsString;
use std::os::fd::RawFd;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::Command;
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
    /// Ends a shell line in which a command has failed before a pipe. The line's own shell code starts this helper.
    #[strum(serialize = "--internal-end-script")]
    EndScript,
    /// Keeps the remote workers' broker connections open if `worker -S` is killed, so that the broker does not requeue
    /// tasks that are still running.
    #[strum(serialize = "--internal-keeper")]
    Keeper,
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
        let mut command = Command::new(own_executable()?);
        command.arg(self.as_ref());
        Ok(command)
    }
}

/// Returns a path under which this process can read and start its executable, even after an upgrade has replaced it.
pub fn own_executable() -> io::Result<PathBuf> {
    // The real path is preferred, because it gives a new process its name. Linux appends " (deleted)" to that path.
    let path = env::current_exe()?;
    if cfg!(target_os = "linux") && !path.exists() {
        return Ok("/proc/self/exe".into());
    }
    Ok(path)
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
