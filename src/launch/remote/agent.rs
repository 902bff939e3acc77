//! The launcher's counterpart on a host. It runs the worker, relays its output, forwards signals, and
//! stops it when the launcher is gone.

use super::protocol::{Assignment, Frame, MAX_PAYLOAD, PING_INTERVAL, READY, Request};
use crate::base::spawn;
use crate::cli::disable_process_inspection;
use crate::launch::helper::Role;
use anyhow::{Context as _, Result, bail};
use crossbeam_channel::unbounded;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, Signal, kill_process};
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read as _, Seek as _, Write as _};
use std::net::TcpListener;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Child, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{env, process, thread};

/// A worker counts signals as one unless they are 100 ms apart.
const SIGNAL_GAP: Duration = Duration::from_millis(250);

/// How long an abandoned worker has to terminate its commands: the default `--kill-after`, and a second.
const KILL_TIMEOUT: Duration = Duration::from_secs(6);

/// One of the worker's output pipes, and the frame that carries its bytes.
type Pipe = (File, fn(Vec<u8>) -> Frame);

/// Runs the worker that the launcher on stdin asks for.
pub(in crate::launch) fn serve_launcher() -> Result<()> {
    disable_process_inspection();
    let mut launcher = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    writeln!(launcher, "{READY}")?;
    let line = io::stdin()
        .lines()
        .next()
        .context("the launcher is gone")??;
    // The parser's message might quote the password.
    let assignment = serde_json::from_str::<Assignment>(&line).ok();
    let assignment = assignment.context("the launcher has another version")?;
    let mut worker = match start(&assignment) {
        Ok(worker) => worker,
        Err(error) => return Ok(Frame::Refused(format!("{error:#}")).write(&mut launcher)?),
    };
    Frame::Started.write(&mut launcher)?;
    let pid = Pid::from_child(&worker);
    let is_abandoned = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&is_abandoned);
    spawn("requests", move || {
        forward_requests(pid, assignment.timeout, &flag);
    })?;
    let status = relay_output(&mut worker, &mut launcher)?;
    // The worker's exit code would say that it was asked to stop.
    if is_abandoned.load(Ordering::SeqCst) {
        return Ok(Frame::Abandoned.write(&mut launcher)?);
    }
    let byte = |number: Option<i32>| number.and_then(|number| u8::try_from(number).ok());
    let killed = || Frame::Killed(byte(status.signal()).unwrap_or_default());
    let last = byte(status.code()).map_or_else(killed, Frame::Exited);
    Ok(last.write(&mut launcher)?)
}

fn start(assignment: &Assignment) -> Result<Child> {
    if assignment.tunnels.iter().copied().any(is_exposed) {
        bail!("its sshd would open the broker to the network (GatewayPorts yes)");
    }
    let mut command = Role::Dependent.command()?;
    command.arg(env::current_exe()?).args(&assignment.arguments);
    for (name, _) in env::vars_os().filter(|(name, _)| is_setting(name)) {
        command.env_remove(name);
    }
    command.envs(assignment.environment.iter().cloned());
    command.env("PWD", enter(&assignment.directories)?);
    command.stdin(Stdio::null());
    if let Some(content) = &assignment.stdin {
        let mut file = tempfile::tempfile().context("cannot create a temporary file")?;
        file.write_all(content)?;
        file.rewind()?;
        command.stdin(file);
    }
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    command.spawn().context("cannot start the worker")
}

/// Whether a variable belongs to the job, and so has the launcher's value on all hosts.
pub(super) fn is_setting(name: &OsString) -> bool {
    name.as_encoded_bytes().starts_with(b"TASK_")
}

/// Whether sshd listens on all addresses, although it was asked for 127.0.0.1.
fn is_exposed(port: u16) -> bool {
    let bound = TcpListener::bind(("127.0.0.2", port));
    bound.is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse)
}

/// Changes to the first of `directories` that exists, and returns it.
fn enter(directories: &[OsString]) -> Result<&OsString> {
    let (first, others) = directories.split_first().context("no directory is given")?;
    let entered = env::set_current_dir(first)
        .map(|()| first)
        .or_else(|error| {
            let other = others
                .iter()
                .find(|path| env::set_current_dir(path).is_ok());
            other.ok_or(error)
        });
    entered.with_context(|| format!("cannot enter {}", first.to_string_lossy()))
}

/// Signals the worker on request. Stops it when stdin ends, or is silent for `timeout`.
fn forward_requests(worker: Pid, timeout: Duration, is_abandoned: &AtomicBool) {
    let (sender, requests) = unbounded();
    let _ = spawn("stdin", move || {
        let lines = io::stdin().lines().map_while(Result::ok);
        for request in lines.filter_map(|line| serde_json::from_str(&line).ok()) {
            let _ = sender.send(request);
        }
    });
    let send = |signal| {
        let _ = kill_process(worker, signal);
        thread::sleep(SIGNAL_GAP);
    };
    let mut stops = 0;
    while let Ok(request) = requests.recv_timeout(timeout) {
        match request {
            Request::Ping => {}
            Request::AddSlot => send(Signal::USR1),
            Request::RemoveSlot => send(Signal::USR2),
            Request::Stop => {
                stops += 1;
                send(Signal::TERM);
            }
        }
    }
    is_abandoned.store(true, Ordering::SeqCst);
    // The second signal terminates the commands, and requeues their tasks.
    for _ in stops..2 {
        send(Signal::TERM);
    }
    thread::sleep(KILL_TIMEOUT);
    // The worker's watchdog does the rest. The main thread may be blocked on a dead connection.
    let _ = kill_process(worker, Signal::KILL);
    process::exit(1);
}

/// Relays output and pings until the worker exits. Write errors are left to [`forward_requests`].
fn relay_output(worker: &mut Child, launcher: &mut File) -> Result<ExitStatus> {
    let mut pipes: Vec<Pipe> = Vec::new();
    if let (Some(stdout), Some(stderr)) = (worker.stdout.take(), worker.stderr.take()) {
        pipes.push((OwnedFd::from(stdout).into(), Frame::Stdout));
        pipes.push((OwnedFd::from(stderr).into(), Frame::Stderr));
    }
    let mut buffer = vec![0; MAX_PAYLOAD];
    let mut last_frame = Instant::now();
    while !pipes.is_empty() {
        // A command's background process may keep a pipe open after the worker has exited.
        let status = worker.try_wait()?;
        let timeout = status.map_or(PING_INTERVAL, |_| Duration::ZERO);
        let mut readable = wait_for_output(&pipes, timeout)?.into_iter();
        pipes.retain_mut(|(pipe, frame)| {
            if readable.next() != Some(true) {
                return true;
            }
            let Ok(count @ 1..) = pipe.read(&mut buffer) else {
                return false;
            };
            let _ = frame(buffer[..count].to_vec()).write(launcher);
            last_frame = Instant::now();
            true
        });
        if let Some(status) = status {
            return Ok(status);
        }
        if last_frame.elapsed() >= PING_INTERVAL {
            let _ = Frame::Ping.write(launcher);
        }
    }
    Ok(worker.wait()?)
}

/// Returns for each pipe whether a read would not block.
fn wait_for_output(pipes: &[Pipe], timeout: Duration) -> Result<Vec<bool>> {
    let polled = pipes
        .iter()
        .map(|(pipe, _)| PollFd::new(pipe, PollFlags::IN));
    let mut polled: Vec<_> = polled.collect();
    let timeout = Timespec::try_from(timeout)?;
    rustix::io::retry_on_intr(|| poll(&mut polled, Some(&timeout)))?;
    Ok(polled
        .iter()
        .map(|pipe| !pipe.revents().is_empty())
        .collect())
}
