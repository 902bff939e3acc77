//! Starts and reaps processes.

use nix::spawn::{PosixSpawnAttr, PosixSpawnFileActions, PosixSpawnFlags, posix_spawn};
use nix::sys::signal::{SIGPIPE, SIGUSR1, SIGUSR2, SIGVTALRM, SigSet};
use rustix::io::Errno;
use rustix::process::{Pid, WaitOptions, WaitStatus, waitpid};
use std::ffi::CStr;
use std::os::fd::{AsRawFd as _, BorrowedFd, OwnedFd};
use std::path::Path;
use std::sync::Mutex;
use std::{env, io};
use wq_base::lock;

/// `POSIX_SPAWN_SETSID`, which `nix` does not name. Systems without that flag, such as FreeBSD, get a new
/// process group instead.
const DETACH: PosixSpawnFlags = if cfg!(target_os = "linux") {
    PosixSpawnFlags::from_bits_retain(0x80)
} else if cfg!(target_vendor = "apple") {
    PosixSpawnFlags::from_bits_retain(0x400)
} else {
    PosixSpawnFlags::POSIX_SPAWN_SETPGROUP
};

/// The stdin, stdout and stderr of a new process. `None` inherits the worker's.
pub(crate) type Stdio<'a> = [Option<BorrowedFd<'a>>; 3];

/// Starts the program at `path`. `arguments` begin with the program's name.
///
/// The process leads a new session (see `DETACH`): Ctrl+C in the terminal does not reach it, its children
/// can be found and signalled, and a prompt on the terminal fails instead of suspending it.
///
/// `std::process::Command` is not used because it builds a map of the whole environment for each process.
pub(crate) fn spawn(
    path: &CStr,
    arguments: &[&CStr],
    environment: &[&CStr],
    stdio: Stdio<'_>,
) -> io::Result<Pid> {
    let mut actions = PosixSpawnFileActions::init()?;
    for (stream, number) in stdio.into_iter().zip(0..) {
        if let Some(stream) = stream {
            actions.add_dup2(stream.as_raw_fd(), number)?;
        }
    }

    let mut attributes = PosixSpawnAttr::init()?;
    let signals = PosixSpawnFlags::POSIX_SPAWN_SETSIGDEF | PosixSpawnFlags::POSIX_SPAWN_SETSIGMASK;
    attributes.set_flags(DETACH | signals)?;
    // Unblock all signals in the new process. It would otherwise inherit those that the worker blocks, such as HUP
    // under `nohup`.
    attributes.set_sigmask(&SigSet::empty())?;
    // Restore the default action of these signals in the new process: Rust's runtime ignores PIPE, the worker uses
    // USR1 and USR2 for itself, and VTALRM must end a shell line.
    attributes.set_sigdefault(&(SIGPIPE | SIGUSR1 | SIGUSR2 | SIGVTALRM))?;

    let pid = posix_spawn(path, &actions, &attributes, arguments, environment)?;
    Pid::from_raw(pid.as_raw()).ok_or(Errno::SRCH.into())
}

/// Calls `start` in `directory`, which the new process inherits as its working directory.
///
/// Safe Rust cannot ask `posix_spawn` for another directory, so the whole worker changes its own, and stays there. A
/// worker that does this must use no relative path after its startup.
pub(crate) fn in_directory(
    directory: &Path,
    start: impl FnOnce() -> io::Result<Pid>,
) -> io::Result<Pid> {
    static WORKING_DIRECTORY: Mutex<()> = Mutex::new(());

    let _turn = lock(&WORKING_DIRECTORY);
    env::set_current_dir(directory)?;
    start()
}

/// Waits for a child to exit, and reaps it. Fails if it was already reaped.
pub(crate) fn wait_for(child: Pid) -> io::Result<WaitStatus> {
    loop {
        match waitpid(Some(child), WaitOptions::empty()) {
            Ok(Some((_, status))) => return Ok(status),
            Ok(None) | Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
}

/// Creates a close-on-exec pipe, and returns its read end and its write end.
#[cfg(not(target_vendor = "apple"))]
pub(crate) fn pipe() -> io::Result<(OwnedFd, OwnedFd)> {
    Ok(rustix::pipe::pipe_with(rustix::pipe::PipeFlags::CLOEXEC)?)
}

#[cfg(target_vendor = "apple")]
pub(crate) fn pipe() -> io::Result<(OwnedFd, OwnedFd)> {
    use rustix::io::{FdFlags, fcntl_setfd};
    let (reader, writer) = rustix::pipe::pipe()?;
    fcntl_setfd(&reader, FdFlags::CLOEXEC)?;
    fcntl_setfd(&writer, FdFlags::CLOEXEC)?;
    Ok((reader, writer))
}
