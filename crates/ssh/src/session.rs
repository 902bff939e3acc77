//! One attempt to run a worker on one host: an `ssh` process, and the threads that talk to it.

use crate::child::withhold_variables;
use crate::client;
use crate::client::SshConfig;
use crate::gate::Pass;
use crate::host::Host;
use crate::host_setup::HostSetup;
use crate::install::read_line;
use crate::notice::{Listener, Notice};
use crate::protocol::{AgentRequest, Frame, PING_INTERVAL, Packet, Predecessor, READY};
use crate::renewal::Renewals;
use crate::supervisor::{Failure, LOGIN_HINT};
use crate::tunnel::Emit;
use anyhow::{Context as _, Result, bail, ensure};
use crossbeam_channel::{Receiver, Sender, bounded, never, select, tick, unbounded};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};
use std::io::{self, BufReader, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, ChildStderr, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use wq_base::helper::Role;
use wq_base::{lock, spawn};
use wq_files::transfer::{FilePacket, HostFiles};

/// How long to wait for the error message of ssh on stderr after the connection has closed. Waiting for the end of
/// stderr could hang, because a `ProxyCommand` may keep it open.
const STDERR_TIMEOUT: Duration = Duration::from_secs(1);

const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The maximum number of packets from the broker that are queued for a slow ssh connection. Further data stays in the
/// sockets.
const PACKETS_IN_FLIGHT: usize = 16;

/// The exit code of ssh for its own errors.
const SSH_ERROR: i32 = 255;

/// The state of the `ssh` process for a host. Another thread starts the process, so it may not exist yet.
enum Process {
    NotStarted,
    Running(Child),
    Closed,
}

/// One `ssh` connection that runs a worker on a host. Dropping it kills `ssh`, which makes the host stop the worker.
pub(super) struct Session {
    process: Arc<Mutex<Process>>,
    requests: Sender<AgentRequest>,
    packets: Sender<Packet>,
    renewals: Arc<Mutex<Renewals>>,
    files: Option<HostFiles>,
}

/// The queues of what is to be written to the host.
struct Outgoing {
    requests: Receiver<AgentRequest>,
    packets: Receiver<Packet>,
    files: Receiver<FilePacket>,
}

impl Session {
    /// Starts a thread that runs a session with `host`, and passes everything that happens in it to `listener`.
    pub(crate) fn start(
        job: &Arc<HostSetup>,
        host: &Host,
        predecessor: Option<Predecessor>,
        listener: Listener,
    ) -> Result<Self> {
        let (requests, request_receiver) = unbounded();
        let (packets, packet_receiver) = bounded(PACKETS_IN_FLIGHT);
        let process = Arc::new(Mutex::new(Process::NotStarted));
        let renewals = Arc::new(Mutex::new(Renewals::new()));

        // Without `--transfer`, there are no files, and their queue never yields a packet.
        let (files, file_packets) = connect_files(job, host, &renewals).unzip();
        let outgoing = Outgoing {
            requests: request_receiver,
            packets: packet_receiver,
            files: file_packets.unwrap_or_else(never),
        };

        let mut link = Link {
            job: Arc::clone(job),
            host: host.clone(),
            predecessor,
            process: Arc::clone(&process),
            renewals: Arc::clone(&renewals),
            files: files.clone(),
            stderr_lines: never(),
            has_logged_in: host.is_local(),
            listener,
        };
        spawn("ssh stdout", move || {
            if let Err(error) = link.run(outgoing) {
                link.report_failure(error);
            }
        })?;

        Ok(Self {
            process,
            requests,
            packets,
            renewals,
            files,
        })
    }

    /// Whether the host is known to have been without a running command when it was last heard of.
    pub(crate) fn is_without_commands(&self) -> bool {
        self.files
            .as_ref()
            .is_some_and(|files| !files.has_commands())
    }

    /// Queues `request` for sending to the host, without blocking.
    pub(crate) fn send(&self, request: AgentRequest) {
        let _ = self.requests.send(request);
    }

    /// Returns the process ID of `ssh` or, for the local host `:`, of the helper process that runs in its place.
    pub(crate) fn pid(&self) -> Option<Pid> {
        match &*lock(&self.process) {
            Process::Running(child) => Some(Pid::from_child(child)),
            Process::NotStarted | Process::Closed => None,
        }
    }

    /// Stops renewing the host's lease (its permission to run commands), and returns the time of the last renewal.
    pub(crate) fn end_renewals(&self) -> Instant {
        lock(&self.renewals).close()
    }

    /// Ends the session by closing the stdin of `ssh` instead of killing it. Returns the process, which exits once the
    /// remote worker has exited.
    pub(crate) fn detach(self) -> Option<Child> {
        match std::mem::replace(&mut *lock(&self.process), Process::Closed) {
            Process::Running(child) => Some(child),
            Process::NotStarted | Process::Closed => None,
        }
    }

    /// Returns a function that sends packets of the tunnelled broker connections to the host.
    pub(crate) fn emitter(&self) -> Emit {
        let packets = self.packets.clone();
        Arc::new(move |packet| packets.send(packet).map_err(io::Error::other))
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        if let Some(files) = &self.files {
            files.close();
        }

        if let Process::Running(mut child) =
            std::mem::replace(&mut *lock(&self.process), Process::Closed)
        {
            // Kill the whole process group, which includes any `ProxyCommand` or, for the local host `:`, the worker.
            let _ = kill_process_group(Pid::from_child(&child), Signal::KILL);
            let _ = child.wait();
        }
    }
}

/// Starts serving the session's files, if the job has `--transfer`.
fn connect_files(
    job: &HostSetup,
    host: &Host,
    renewals: &Arc<Mutex<Renewals>>,
) -> Option<(HostFiles, Receiver<FilePacket>)> {
    let server = job.files.as_ref()?;
    let renewals = Arc::clone(renewals);
    let lease = job.lease();
    Some(server.connect(host.label(), move || lock(&renewals).has_lease(lease)))
}

/// Writes all that is `outgoing`, and periodic `renewals`, to the `stdin` of `ssh`, until the session ends.
fn write_requests(
    stdin: &mut ChildStdin,
    outgoing: &Outgoing,
    renewals: &Mutex<Renewals>,
) -> Result<()> {
    let ticks = tick(PING_INTERVAL);
    let mut was_message_waiting = false;

    loop {
        select! {
            recv(outgoing.requests) -> request => request?.write(stdin)?,
            recv(outgoing.packets) -> packet => AgentRequest::Tunnel(packet?).write(stdin)?,
            recv(outgoing.files) -> packet => AgentRequest::Files(packet?).write(stdin)?,
            recv(ticks) -> _ => {
                write_renewal(stdin, renewals)?;

                // A message from the host always waits a moment for the main loop. The main loop counts as stalled
                // only if a message is waiting at two ticks in a row.
                let is_message_waiting = lock(renewals).is_delivering();
                if was_message_waiting && is_message_waiting {
                    AgentRequest::Stalled.write(stdin)?;
                }
                was_message_waiting = is_message_waiting;
            }
        }
    }
}

/// Renews or revokes the host's lease through `stdin`, or writes a `Ping` if there is no lease.
fn write_renewal(stdin: &mut ChildStdin, renewals: &Mutex<Renewals>) -> Result<()> {
    let renewal = lock(renewals).renew();
    renewal.unwrap_or(AgentRequest::Ping).write(stdin)?;
    Ok(())
}

/// Starts a thread that reads `stderr`, and returns a receiver for its lines.
fn read_lines_in_background(stderr: ChildStderr) -> Result<Receiver<String>> {
    let (sender, lines) = unbounded();
    spawn("ssh stderr", move || {
        let mut stderr = BufReader::new(stderr);
        while let Ok(line) = read_line(&mut stderr) {
            let _ = sender.send(line);
        }
    })?;
    Ok(lines)
}

/// The state of the thread that starts the `ssh` process for a host, and reads its stdout.
struct Link {
    job: Arc<HostSetup>,
    host: Host,
    predecessor: Option<Predecessor>,
    process: Arc<Mutex<Process>>,
    renewals: Arc<Mutex<Renewals>>,
    files: Option<HostFiles>,
    /// The lines on stderr, which come from ssh and from login scripts.
    stderr_lines: Receiver<String>,
    /// Whether the login has succeeded, so that `bootstrap.sh` has started on the host.
    has_logged_in: bool,
    listener: Listener,
}

impl Link {
    /// Starts this program on the host, and passes each message from the host to `listener` until the worker has ended.
    /// Errors are returned raw; the caller turns them into a [`Failure`] for the user with [`Self::explain`].
    fn run(&mut self, outgoing: Outgoing) -> Result<()> {
        let (mut stdin, mut stdout) = self.start_agent()?;

        let stderr_lines: Vec<_> = self.stderr_lines.try_iter().collect();
        // If the host key has changed, ssh may still log in, but it disables port forwarding for safety. This program's
        // tunnel to the broker is a kind of port forwarding, so refuse it too.
        if let Some(failure) = client::changed_key(&stderr_lines)
            && self.job.has_tunnel()
        {
            return Err(failure.into());
        }

        // Tell the host which worker to start, in one line of JSON.
        let assignment = self.job.assignment(&self.host, self.predecessor.take());
        let mut line = serde_json::to_vec(&assignment)?;
        line.push(b'\n');
        stdin.write_all(&line)?;

        // Write to the host on a separate thread. This thread blocks while our own stdout is full, and the host would
        // suspend its commands if its permission to run them were not renewed meanwhile.
        let renewals = Arc::clone(&self.renewals);
        spawn("ssh stdin", move || {
            let _ = write_requests(&mut stdin, &outgoing, &renewals);
        })?;

        self.relay_frames(&mut stdout)
    }

    /// Passes on each message (frame) that the host writes to `stdout`, until the message that the worker has ended.
    fn relay_frames(&self, stdout: &mut BufReader<ChildStdout>) -> Result<()> {
        loop {
            let frame = Frame::read(stdout)?;
            let is_last = frame.is_last();
            if matches!(frame, Frame::Ping | Frame::Heartbeat { .. }) {
                // The host is still alive, so discard the stderr lines so far: they cannot explain a later end of the
                // session.
                self.stderr_lines.try_iter().for_each(drop);
            }

            // The delivery may block. Tell `renewals` when it starts and ends, so that the host does not seem silent.
            lock(&self.renewals).on_frame(&frame);
            match (frame, &self.files) {
                // Files bypass the main loop, which has no use for them.
                (Frame::Files(packet), Some(files)) => files.receive(packet),
                (frame, _) => (self.listener)(Notice::Frame(frame)),
            }
            lock(&self.renewals).on_delivered();

            if is_last {
                return Ok(());
            }
        }
    }

    fn start_agent(&mut self) -> Result<(ChildStdin, BufReader<ChildStdout>)> {
        let job = Arc::clone(&self.job);
        let Some(installer) = job.installer.as_ref().filter(|_| !self.host.is_local()) else {
            let (stdin, mut stdout) = self.spawn(Role::Agent.command()?)?;
            while read_line(&mut stdout)? != READY {}
            return Ok((stdin, stdout));
        };

        let config = SshConfig::of(&self.host.name);
        let mut pass: Option<Pass> = None;
        if config.has_proxy {
            pass = Some(job.proxy_logins.enter(|| (self.listener)(Notice::Waiting)));
        }

        let timeout = job.connect_timeout(config.connect_timeout);
        (self.listener)(Notice::Connecting(
            config.connect_timeout.unwrap_or_default(),
        ));
        let (mut stdin, mut stdout) = self.spawn(client::command(&self.host.name, timeout))?;
        installer.start_agent(&mut stdin, &mut stdout, &self.listener, || {
            self.has_logged_in = true;
            pass = None;
        })?;
        Ok((stdin, stdout))
    }

    /// Starts `command` as the session's process, and returns its stdin and stdout. Its stderr is collected in
    /// `stderr_lines`. Fails if the session has been closed meanwhile.
    fn spawn(&mut self, mut command: Command) -> Result<(ChildStdin, BufReader<ChildStdout>)> {
        // Give the process its own group. In the terminal's process group, Ctrl+C would terminate it and close the
        // connection.
        command.process_group(0);
        withhold_variables(&mut command);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let program = command.get_program().to_string_lossy().into_owned();

        // Hold the lock while starting the process, so that closing the session cannot miss it.
        let mut process = lock(&self.process);
        ensure!(
            matches!(*process, Process::NotStarted),
            "the session is closed"
        );
        let mut child = command
            .spawn()
            .with_context(|| format!("cannot run `{program}`"))?;
        let pipes = (child.stdin.take(), child.stdout.take(), child.stderr.take());
        *process = Process::Running(child);

        let (Some(stdin), Some(stdout), Some(stderr)) = pipes else {
            bail!("a pipe is missing");
        };
        self.stderr_lines = read_lines_in_background(stderr)?;
        Ok((stdin, BufReader::new(stdout)))
    }

    /// Tells the listener that `error` has ended the session.
    fn report_failure(&self, error: anyhow::Error) {
        // The advice is about a mistyped host name, which a successful login rules out.
        let advice = if self.has_logged_in {
            None
        } else {
            self.host.advice()
        };

        let failure = self.explain(error).with_advice(advice);
        (self.listener)(Notice::Failed(failure));
    }

    /// Converts an `error` of the ssh session into a `Failure` for the user. If the error only says that the connection
    /// was closed, the reason is taken from what ssh has printed on stderr, normally its last line.
    fn explain(&self, error: anyhow::Error) -> Failure {
        let error = match error.downcast::<Failure>() {
            Ok(failure) => return failure,
            Err(error) => error,
        };

        let kind = error.downcast_ref().map(io::Error::kind);
        let is_connection_closed = matches!(
            kind,
            Some(io::ErrorKind::UnexpectedEof | io::ErrorKind::BrokenPipe)
        );
        if !is_connection_closed {
            return Failure::transient(format!("{error:#}"));
        }

        let deadline = Instant::now() + STDERR_TIMEOUT;
        let lines = std::iter::from_fn(|| self.stderr_lines.recv_deadline(deadline).ok());
        let lines: Vec<String> = lines.filter(|line| !line.is_empty()).collect();

        // ssh exits with `SSH_ERROR` for its own errors. Any other code comes from the shell on the host, and the last
        // line may then be the server's banner.
        if !self.has_logged_in
            && let Some(code) = self
                .await_exit_code(deadline)
                .filter(|code| *code != SSH_ERROR)
        {
            let quote = lines
                .last()
                .map_or_default(|line| format!(", after the line `{line}`"));
            return Failure::transient(format!(
                "the login has ended with exit code {code}{quote}; {LOGIN_HINT}"
            ));
        }

        if let Some(failure) = client::refusal(&lines, &self.host.name) {
            return failure;
        }
        let text = lines.last().map_or("the connection was closed", |line| {
            line.trim_end_matches('.')
        });
        Failure::transient(text.to_owned())
    }

    /// Waits until `deadline` for the exit code of the session's process, which closes its streams before it exits.
    fn await_exit_code(&self, deadline: Instant) -> Option<i32> {
        loop {
            let code = self.exit_code();
            if code.is_some() || Instant::now() >= deadline {
                return code;
            }
            std::thread::sleep(EXIT_POLL_INTERVAL);
        }
    }

    /// Returns the exit code of the session's process, if it has exited. The process is not reaped, so that its
    /// group can still be killed.
    fn exit_code(&self) -> Option<i32> {
        let Process::Running(child) = &*lock(&self.process) else {
            return None;
        };
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        waitid(WaitId::Pid(Pid::from_child(child)), options)
            .ok()??
            .exit_status()
    }
}
