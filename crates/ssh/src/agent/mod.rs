//! The agent: the process that the launcher (the user's `worker -S` process) starts on each host. It runs the worker,
//! relays its output and its connections, and forwards signals. It suspends the commands while the launcher is silent,
//! and stops them when the launcher is gone.

mod admission;
mod files;
mod lease;
mod notices;
mod predecessor;
mod socket_table;
mod start;
mod upstream;

use crate::clock::SessionClock;
use crate::protocol::{AgentRequest, Assignment, Frame, PING_INTERVAL, Packet, READY};
use crate::tunnel::Tunnel;
use anyhow::{Context as _, Result};
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, unbounded};
use lease::{Decision, Lease};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use std::fs::File;
use std::io::{self, Write as _};
use std::net::{TcpListener, TcpStream};
use std::ops::ControlFlow;
use std::os::fd::AsFd as _;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Child, ExitStatus};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{process, thread};
use upstream::Upstream;
use wq_base::{disable_process_inspection, lock, spawn};
use wq_files::transfer::{FilePacket, Scratch};
use wq_slots::sink::Notice;

/// How long to wait after sending a signal to the worker. Without a wait, signals could be lost, because the worker
/// treats signals less than 100 ms apart as a single signal.
const SIGNAL_GAP: Duration = Duration::from_millis(250);

/// How long a worker has to terminate its commands after the ssh session is lost: the default `--kill-after` plus a
/// second.
const KILL_TIMEOUT: Duration = Duration::from_secs(6);

/// How long to wait for a message from `worker -S` before sending SIGURG to the worker on this host. That signal
/// restarts the worker's `--idle-timeout`, so that a stalled ssh connection does not count as idle time.
const STALL_TIME: Duration = PING_INTERVAL.saturating_mul(3);

/// The state shared by the threads of the agent, the process that runs and supervises the worker on a host of `-S`.
struct Agent {
    worker: Pid,
    clock: Mutex<SessionClock>,
    lease: Mutex<Lease>,
    tunnel: Mutex<Tunnel>,
    upstream: Arc<Upstream>,
    scratch: Option<Scratch>,
    /// Whether the tunnel admits only this process's user and root.
    checks_users: bool,
    has_reported_refusal: AtomicBool,
    last_connection: AtomicU32,
    is_abandoned: AtomicBool,
}

/// The channels that lead to the worker's pipes.
struct WorkerInputs {
    /// Set under `worker run`.
    notices: Option<Sender<Notice>>,
    /// Set under `--transfer`.
    file_packets: Option<Sender<FilePacket>>,
}

/// Runs this process as the helper that `worker -S` starts on each host: reads from stdin how to start the worker,
/// starts the worker, and relays its output and broker connections until it exits.
pub fn serve_launcher() -> Result<()> {
    disable_process_inspection();

    // The launcher is the `worker -S` process, at the other end of stdin and stdout.
    let mut launcher = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    writeln!(launcher, "{READY}")?;
    let assignment = read_assignment()?;

    // An earlier ssh session of the same job may have left a worker on this machine, which must be gone first.
    predecessor::end(&assignment, &mut launcher);

    let start::Started {
        mut worker,
        listeners,
        notices,
        files,
    } = match start::start(&assignment) {
        Ok(started) => started,
        Err(error) => {
            // The launcher reports the error to the user.
            let frame = match error.downcast::<files::FullDisk>() {
                Ok(full) => Frame::NoRoom(full.to_string()),
                Err(error) => Frame::Refused(format!("{error:#}")),
            };
            frame.write(&mut launcher)?;
            return Ok(());
        }
    };

    let clock = announce_start(&worker, &mut launcher)?;

    let upstream = Arc::new(Upstream::new(launcher, &mut worker)?);
    let (scratch, file_packets) = match files {
        Some(files) => {
            let (scratch, file_packets) = files.relay(&upstream)?;
            (Some(scratch), Some(file_packets))
        }
        None => (None, None),
    };

    let agent = Arc::new(Agent {
        worker: Pid::from_child(&worker),
        clock: Mutex::new(clock),
        lease: Mutex::new(Lease::new(assignment.lease)),
        tunnel: Mutex::new(tunnel_over(Arc::clone(&upstream))),
        upstream,
        scratch,
        checks_users: assignment.is_remote,
        has_reported_refusal: AtomicBool::new(false),
        last_connection: AtomicU32::new(0),
        is_abandoned: AtomicBool::new(false),
    });

    agent.accept_in_background(listeners)?;
    let requests = agent.read_requests(WorkerInputs {
        notices,
        file_packets,
    })?;
    agent.serve_in_background(requests)?;

    let status = agent.relay_output(&mut worker)?;

    // Clean up before reporting the exit, because the launcher ends the session as soon as it has that report.
    agent.remove_scratch();
    agent.upstream.send(Some(&agent.last_frame(status)))?;
    Ok(())
}

/// Tells the `launcher` that `worker` has started, and returns this host's clock for the session.
fn announce_start(worker: &Child, launcher: &mut File) -> Result<SessionClock> {
    let started = Frame::Started {
        pid: worker.id(),
        machine: predecessor::machine(),
    };

    // The launcher starts its own clock when it receives the frame. Start this clock first, so that the launcher's
    // clock is never ahead.
    let clock = SessionClock::start();
    started.write(launcher)?;
    Ok(clock)
}

/// Creates this host's end of the tunnel to the broker, which sends its packets to the launcher through `upstream`.
fn tunnel_over(upstream: Arc<Upstream>) -> Tunnel {
    let emit = move |packet| upstream.send(Some(&Frame::Tunnel(packet)));
    Tunnel::new(Arc::new(emit))
}

fn read_assignment() -> Result<Assignment> {
    let line = io::stdin()
        .lines()
        .next()
        .context("the connection to the `worker -S` that started this worker was closed")??;

    // Discard the JSON error, because its message might quote the broker's password.
    let assignment = serde_json::from_str(&line).ok();
    assignment.context("the `worker -S` that started this worker has another version")
}

impl Agent {
    /// Returns the message that tells `worker -S` how the worker has ended.
    fn last_frame(&self, status: ExitStatus) -> Frame {
        // If this process has stopped the worker after losing contact with `worker -S`, report `Abandoned` instead of
        // the exit code, which would look as if the user had requested the stop.
        if self.is_abandoned.load(Ordering::SeqCst) {
            return Frame::Abandoned;
        }

        let byte = |number: Option<i32>| number.and_then(|number| u8::try_from(number).ok());
        match byte(status.code()) {
            Some(code) => Frame::Exited(code),
            None => Frame::Killed(byte(status.signal()).unwrap_or_default()),
        }
    }

    fn accept(&self, node: usize, listener: &TcpListener) {
        for socket in listener.incoming() {
            let Ok(socket) = socket else {
                // `accept` fails when no file descriptor is free, so wait before trying again.
                thread::sleep(PING_INTERVAL);
                continue;
            };

            if self.checks_users && !self.admits(&socket) {
                continue;
            }

            let id = self.last_connection.fetch_add(1, Ordering::Relaxed);
            let upstream = Arc::clone(&self.upstream);
            let announce = move || upstream.send(Some(&Frame::Tunnel(Packet::Open(id, node))));
            lock(&self.tunnel).open(id, move || announce().map(|()| socket));
        }
    }

    /// Whether the client of `socket` may use the tunnel. Reports the first refusal to `worker -S`.
    fn admits(&self, socket: &TcpStream) -> bool {
        match admission::decide(socket) {
            admission::Decision::Admit => true,
            admission::Decision::Closed => false,
            admission::Decision::Refuse(refusal) => {
                if !self.has_reported_refusal.swap(true, Ordering::Relaxed) {
                    let _ = self.upstream.send(Some(&Frame::TunnelRefused(refusal)));
                }
                false
            }
        }
    }

    /// Starts a thread for each broker node, which accepts the worker's connections to that node.
    fn accept_in_background(self: &Arc<Self>, listeners: Vec<(usize, TcpListener)>) -> Result<()> {
        for (node, listener) in listeners {
            let agent = Arc::clone(self);
            spawn("listener", move || agent.accept(node, &listener))?;
        }
        Ok(())
    }

    /// Starts a thread that serves the `requests` of `worker -S`.
    fn serve_in_background(self: &Arc<Self>, requests: Receiver<AgentRequest>) -> Result<()> {
        let agent = Arc::clone(self);
        spawn("requests", move || agent.serve_requests(&requests))?;
        Ok(())
    }

    /// Starts a thread that reads the requests of `worker -S` from stdin, and forwards those that are meant for the
    /// `worker`. Returns a receiver for the other requests.
    fn read_requests(self: &Arc<Self>, worker: WorkerInputs) -> Result<Receiver<AgentRequest>> {
        let agent = Arc::clone(self);
        let (sender, requests) = unbounded();

        spawn("stdin", move || {
            let mut stdin = io::stdin().lock();
            while let Ok(request) = AgentRequest::read(&mut stdin) {
                let for_agent = agent.forward_to_worker(request, &worker);
                let _ = sender.send(for_agent);
            }
        })?;
        Ok(requests)
    }

    /// Forwards `request` if it is meant for the `worker`, and then returns a `Ping` in its place, which shows that
    /// `worker -S` is alive. Returns any other request unchanged.
    fn forward_to_worker(&self, request: AgentRequest, worker: &WorkerInputs) -> AgentRequest {
        match request {
            AgentRequest::Tunnel(packet) => {
                lock(&self.tunnel).receive(packet);
            }
            AgentRequest::Notice(notice) => {
                if let Some(notices) = &worker.notices {
                    let _ = notices.send(notice);
                }
            }
            AgentRequest::Files(packet) => {
                if let Some(file_packets) = &worker.file_packets {
                    let _ = file_packets.send(packet);
                }
            }
            other => return other,
        }
        AgentRequest::Ping
    }

    /// Sends the worker the signals that the `requests` of `worker -S` ask for. Suspends the worker while `worker -S`
    /// fails to renew this host's permission to run commands, and terminates it when `requests` is disconnected.
    fn serve_requests(&self, requests: &Receiver<AgentRequest>) {
        let mut terms_sent = 0;
        while let Some(request) = self.next_request(requests) {
            self.update_timers(&request);
            if self.enforce_lease().is_break() {
                break;
            }

            match request {
                AgentRequest::AddSlot => self.signal(Signal::USR1),
                AgentRequest::RemoveSlot => self.signal(Signal::USR2),
                AgentRequest::Stop => {
                    terms_sent += 1;
                    self.signal(Signal::TERM);
                }
                _ => {}
            }
        }

        // `worker -S` is gone, or the lease has been expired for too long. This terminates the worker and exits the
        // process.
        self.abandon(terms_sent);
    }

    /// Waits for the next of `requests`, and returns `None` once `worker -S` is gone. If no request arrives in time,
    /// the session counts as stalled, as if `worker -S` had reported that.
    fn next_request(&self, requests: &Receiver<AgentRequest>) -> Option<AgentRequest> {
        // Wake up in time to notice that the permission to run commands (the lease) has expired.
        let lease_left = lock(&self.lease).remaining(self.now());
        match requests.recv_timeout(lease_left.min(STALL_TIME)) {
            Ok(request) => Some(request),
            Err(RecvTimeoutError::Timeout) => Some(AgentRequest::Stalled),
            Err(RecvTimeoutError::Disconnected) => None,
        }
    }

    /// Applies `request` if it concerns the lease or the worker's `--idle-timeout`.
    fn update_timers(&self, request: &AgentRequest) {
        match *request {
            AgentRequest::Renew(time) => {
                lock(&self.clock).observe(time);
                lock(&self.lease).renew(time);
            }
            AgentRequest::Revoke => lock(&self.lease).revoke(),
            AgentRequest::Stalled => {
                // SIGURG restarts the `--idle-timeout`, so that a stalled session does not count as idle time.
                let _ = kill_process(self.worker, Signal::URG);
            }
            _ => {}
        }
    }

    /// Suspends or continues the worker, as the lease demands. Returns `Break` if the worker must be abandoned.
    fn enforce_lease(&self) -> ControlFlow<()> {
        let decision = lock(&self.lease).decide(self.now());
        match decision {
            Some(Decision::Suspend) => self.signal(Signal::TSTP),
            Some(Decision::Continue) => {
                // Pause before continuing, so that the worker first learns whether the broker closed its connection
                // during the suspension.
                thread::sleep(SIGNAL_GAP);
                self.signal(Signal::CONT);
            }
            Some(Decision::Abandon) => return ControlFlow::Break(()),
            None => {}
        }
        ControlFlow::Continue(())
    }

    /// Terminates the worker, and then exits this process. `stops` is how many TERM signals the worker has already
    /// received.
    fn abandon(&self, stops: u32) {
        self.is_abandoned.store(true, Ordering::SeqCst);
        // If the worker is suspended, kill it at once: its tasks may be running elsewhere by now, so its commands must
        // not write anything more.
        if lock(&self.lease).outage(self.now()).is_some() || self.is_worker_frozen() {
            self.signal(Signal::KILL);
        } else {
            lock(&self.tunnel).close_all();
            // Bring the number of TERM signals to two. At the second, the worker terminates its commands and requeues
            // their tasks.
            for _ in stops..2 {
                self.signal(Signal::TERM);
            }
        }

        thread::sleep(KILL_TIMEOUT);
        // Kill the worker if it is still running; its watchdog process then kills the commands. This thread must also
        // end the process, because the main thread may be blocked writing to a dead ssh connection.
        let _ = kill_process(self.worker, Signal::KILL);
        self.remove_scratch();
        process::exit(1);
    }

    fn remove_scratch(&self) {
        if let Some(scratch) = &self.scratch {
            scratch.remove();
        }
    }

    fn now(&self) -> Duration {
        lock(&self.clock).now()
    }

    fn is_worker_frozen(&self) -> bool {
        let options = WaitIdOptions::STOPPED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        waitid(WaitId::Pid(self.worker), options).is_ok_and(|status| status.is_some())
    }

    fn signal(&self, signal: Signal) {
        let _ = kill_process(self.worker, signal);
        thread::sleep(SIGNAL_GAP);
    }

    /// Relays the worker's output and sends heartbeats until the worker exits.
    fn relay_output(&self, worker: &mut Child) -> Result<ExitStatus> {
        let mut next_ping = Instant::now() + PING_INTERVAL;
        loop {
            // Wait for new output, or until the next heartbeat is due.
            let timeout = next_ping.saturating_duration_since(Instant::now());
            let is_output_open = self.upstream.wait(timeout)?;
            if !is_output_open {
                return Ok(worker.wait()?);
            }

            if Instant::now() < next_ping {
                self.send_output(None);
                continue;
            }

            // Check for the worker's exit explicitly, because a command's background process may keep the output pipes
            // open.
            if let Some(status) = worker.try_wait()? {
                return Ok(status);
            }

            next_ping = Instant::now() + PING_INTERVAL;
            self.send_output(self.heartbeat().as_ref());
        }
    }

    /// Sends the worker's pending output, and the `heartbeat` if there is one. Write errors are ignored, because
    /// [`Self::serve_requests`] handles the loss of the connection.
    fn send_output(&self, heartbeat: Option<&Frame>) {
        let _ = self.upstream.send(heartbeat);
    }

    /// Returns a heartbeat, or `None` while the worker process is frozen (as by SIGSTOP), so that `worker -S` notices.
    /// The broker would not notice, because connections tunnelled through ssh have no AMQP heartbeat.
    fn heartbeat(&self) -> Option<Frame> {
        let now = self.now();
        let outage = lock(&self.lease).outage(now);
        if self.is_worker_frozen() {
            return None;
        }
        Some(Frame::Heartbeat { now, outage })
    }
}
