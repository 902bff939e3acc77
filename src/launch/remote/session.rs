//! One attempt to run a worker on one host: an `ssh` process, and the threads that talk to it.

use super::host::Host;
use super::job::Job;
use super::protocol::{Frame, MAX_PAYLOAD, PING_INTERVAL, READY, Request, write_json};
use super::supervisor::Failure;
use crate::base::spawn;
use crate::launch::helper::Role;
use anyhow::{Context as _, Result};
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, unbounded};
use rustix::process::{Pid, Signal, kill_process_group};
use std::collections::HashMap;
use std::io::{self, BufRead, BufReader, Read as _, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The lines of `bootstrap.sh` that request the executable, and that say why it cannot run.
const SEND: &str = "work-queue: send";
const UNUSABLE: &str = "work-queue: unusable ";

/// How long ssh may take to explain a closed connection. A `ProxyCommand` may keep stderr open.
const STDERR_TIMEOUT: Duration = Duration::from_secs(1);

/// Receives each frame, and finally a failure unless the last frame ended the session.
pub(super) type Listener = Box<dyn Fn(Result<Frame, Failure>) + Send>;

/// Dropping a session kills its process. That closes the tunnels, and makes the agent stop the worker.
pub(super) struct Session {
    process: Child,
    requests: Sender<Request>,
}

impl Session {
    pub fn start(job: &Arc<Job>, host: &Host, listener: Listener) -> Result<Self> {
        let mut command = if host.is_local() {
            Role::Agent.command()?
        } else {
            ssh(job, host)
        };
        // In the terminal's process group, Ctrl+C would close the connection.
        command.process_group(0).env_remove("AMQP_URL");
        command.env_remove(crate::cli::CONCEALED);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let program = command.get_program().to_string_lossy().into_owned();
        let process = command
            .spawn()
            .with_context(|| format!("cannot run `{program}`"))?;
        let (requests, outgoing) = unbounded();
        let mut session = Self { process, requests };

        let Child {
            stdin,
            stdout,
            stderr,
            ..
        } = &mut session.process;
        let pipes = stdin.take().zip(stdout.take()).zip(stderr.take());
        let ((stdin, stdout), stderr) = pipes.context("a pipe is missing")?;
        let (messages, incoming) = unbounded();
        spawn("ssh stderr", move || {
            let mut stderr = BufReader::new(stderr);
            while let Ok(line) = read_line(&mut stderr) {
                let _ = messages.send(line);
            }
        })?;
        let mut link = Link {
            job: Arc::clone(job),
            host: host.clone(),
            stdout: BufReader::new(stdout),
            messages: incoming,
            listener,
        };
        spawn("ssh stdout", move || {
            if let Err(error) = link.run(stdin, outgoing) {
                (link.listener)(Err(link.explain(error)));
            }
        })?;
        Ok(session)
    }

    pub fn send(&self, request: Request) {
        let _ = self.requests.send(request);
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        // The group includes a `ProxyCommand`, or the local agent's worker.
        let _ = kill_process_group(Pid::from_child(&self.process), Signal::KILL);
        let _ = self.process.wait();
    }
}

fn ssh(job: &Job, host: &Host) -> Command {
    let seconds = |duration: Duration| duration.as_secs().max(1);
    let mut options = vec![
        "BatchMode=yes".to_owned(),
        format!("ConnectTimeout={}", seconds(job.connect_timeout)),
        // This ends an ssh whose launcher was killed while the network was down.
        format!("ServerAliveInterval={}", seconds(job.heartbeat)),
    ];
    // These override settings for interactive logins. At INFO, ssh names the ports of the tunnels.
    let overrides = "ControlMaster=no RemoteCommand=none ExitOnForwardFailure=no LogLevel=INFO";
    options.extend(overrides.split(' ').map(str::to_owned));
    let mut command = Command::new("ssh");
    for target in job.tunnel_targets(host) {
        command.arg("-R").arg(format!("127.0.0.1:0:{target}"));
        // A tunnel of a shared connection would outlive the session.
        options.extend(["ControlPath=none", "ClearAllForwardings=no"].map(str::to_owned));
    }
    for option in options {
        command.arg("-o").arg(option);
    }
    // `BatchMode` does not reach the ssh for a jump host. This makes its prompts fail too.
    command
        .env("SSH_ASKPASS_REQUIRE", "force")
        .env("SSH_ASKPASS", "false");
    // Every login shell understands this command.
    command.args(["-T", "--", &host.name, "exec /bin/sh"]);
    command
}

/// The thread that reads a session's stdout.
struct Link {
    job: Arc<Job>,
    host: Host,
    stdout: BufReader<ChildStdout>,
    /// The lines on stderr, which come from ssh and from login scripts.
    messages: Receiver<String>,
    listener: Listener,
}

impl Link {
    /// Returns after the last frame. An error is a [`Failure`], or one for [`Self::explain`].
    fn run(&mut self, mut stdin: ChildStdin, requests: Receiver<Request>) -> Result<()> {
        self.start_agent(&mut stdin)?;
        let tunnels = self.wait_for_tunnels()?;
        self.messages.try_iter().for_each(drop);
        write_json(&mut stdin, &self.job.assignment(&self.host, &tunnels))?;
        // Pings need their own thread: the others block while stdout is full.
        spawn("ssh stdin", move || {
            let next = || match requests.recv_timeout(PING_INTERVAL) {
                Err(RecvTimeoutError::Timeout) => Some(Request::Ping),
                other => other.ok(),
            };
            let _ =
                std::iter::from_fn(next).try_for_each(|request| write_json(&mut stdin, &request));
        })?;
        loop {
            let frame = Frame::read(&mut self.stdout)?;
            let is_last = matches!(
                frame,
                Frame::Refused(_) | Frame::Exited(_) | Frame::Killed(_) | Frame::Abandoned
            );
            if frame == Frame::Ping {
                // The session has outlived these messages, so they do not explain its end.
                self.messages.try_iter().for_each(drop);
            }
            (self.listener)(Ok(frame));
            if is_last {
                return Ok(());
            }
        }
    }

    /// Runs `bootstrap.sh`, and skips what login scripts print. Their last line may lack a newline.
    fn start_agent(&mut self, stdin: &mut ChildStdin) -> Result<()> {
        if !self.host.is_local() {
            stdin.write_all(self.job.bootstrap.as_bytes())?;
        }
        loop {
            let line = read_line(&mut self.stdout)?;
            if line.ends_with(READY) {
                return Ok(());
            } else if line.ends_with(SEND) {
                for chunk in self.job.executable.chunks(MAX_PAYLOAD) {
                    stdin.write_all(chunk)?;
                    // A slow copy is no sign of a hang.
                    (self.listener)(Ok(Frame::Ping));
                }
            } else if let Some((_, cause)) = line.split_once(UNUSABLE) {
                let version = env!("CARGO_PKG_VERSION");
                return Err(Failure::permanent(format!(
                    "cannot run a copy of this worker ({cause}); install worker {version} there, \
                     such as the static build of `scripts/archive ARCH-unknown-linux-musl`"
                ))
                .into());
            }
        }
    }

    /// Returns the port that sshd has chosen for each tunnel.
    fn wait_for_tunnels(&self) -> Result<HashMap<String, u16>> {
        let targets = self.job.tunnel_targets(&self.host);
        let mut ports = HashMap::new();
        while ports.len() < targets.len() {
            let line = self.messages.recv()?;
            if line.contains("remote port forwarding failed for listen port 0") {
                let text = "its sshd forbids the tunnel to the broker (AllowTcpForwarding); use a \
                            broker that it can reach, as from `worker broker --listen ADDRESS`";
                return Err(Failure::permanent(text.to_owned()).into());
            }
            let allocated = line.split_once("Allocated port ").map(|(_, rest)| rest);
            let allocated = allocated.and_then(|rest| rest.split_once(" for remote forward to "));
            if let Some((port, named)) = allocated {
                let target = targets
                    .iter()
                    .find(|target| target.replace(['[', ']'], "") == named);
                ports.extend(target.cloned().zip(port.parse::<u16>().ok()));
            }
        }
        Ok(ports)
    }

    /// Explains a closed connection with the last line on stderr.
    fn explain(&self, error: anyhow::Error) -> Failure {
        let error = match error.downcast() {
            Ok(failure) => return failure,
            Err(error) => error,
        };
        let deadline = Instant::now() + STDERR_TIMEOUT;
        let lines = std::iter::from_fn(|| self.messages.recv_deadline(deadline).ok());
        let lines: Vec<String> = lines.filter(|line| !line.is_empty()).collect();
        // Repeated logins would not help, and might get this machine banned.
        let is_refusal = |line: &&String| {
            let signs = [
                "Permission denied (",
                "Host key verification failed",
                "Too many auth",
            ];
            signs.iter().any(|sign| line.contains(sign))
        };
        if let Some(line) = lines.iter().find(is_refusal) {
            let (line, name) = (line.trim_end_matches('.'), &self.host.name);
            return Failure::permanent(format!("{line}; `ssh {name}` must work without a prompt"));
        }
        let is_closed = error.downcast_ref::<io::Error>().is_none_or(|error| {
            matches!(
                error.kind(),
                io::ErrorKind::UnexpectedEof | io::ErrorKind::BrokenPipe
            )
        });
        Failure::transient(match lines.last() {
            _ if !is_closed => error.to_string(),
            Some(line) => line.trim_end_matches('.').to_owned(),
            None => "the connection was closed".to_owned(),
        })
    }
}

/// Reads a line of bounded length, and fails at the end of the input.
fn read_line(from: &mut impl BufRead) -> io::Result<String> {
    let mut line = Vec::new();
    match from.take(MAX_PAYLOAD as u64).read_until(b'\n', &mut line)? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(String::from_utf8_lossy(&line).trim_end().to_owned()),
    }
}
