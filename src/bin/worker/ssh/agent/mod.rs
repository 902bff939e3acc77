//! The launcher's counterpart on a host. It runs the worker, relays its output and its connections, and
//! forwards signals. It suspends the commands while the launcher is silent, and stops them when it is gone.

mod lease;
mod notices;
mod predecessor;
mod start;
mod upstream;

use super::clock::SessionClock;
use super::protocol::{Assignment, Frame, PING_INTERVAL, Packet, READY, Request};
use super::tunnel::Tunnel;
use crate::sink::Notice;
use anyhow::{Context as _, Result};
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, unbounded};
use lease::{Decision, Lease};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use std::fs::File;
use std::io::{self, Write as _};
use std::net::TcpListener;
use std::os::fd::AsFd as _;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Child, ExitStatus};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{process, thread};
use upstream::Upstream;
use work_queue::base::spawn;
use work_queue::cli::disable_process_inspection;

/// The pause after each signal to the worker, which treats signals less than 100 ms apart as a single signal.
const SIGNAL_GAP: Duration = Duration::from_millis(250);

/// How long an abandoned worker has to terminate its commands: the default `--kill-after`, and a second.
const KILL_TIMEOUT: Duration = Duration::from_secs(6);

/// While the launcher is silent or stalled, the worker gets URG at least this often, which restarts its
/// `--idle-timeout`.
const STALL_TIME: Duration = PING_INTERVAL.saturating_mul(3);

/// What the agent's threads share.
struct Agent {
    worker: Pid,
    clock: Mutex<SessionClock>,
    lease: Mutex<Lease>,
    tunnel: Mutex<Tunnel>,
    upstream: Arc<Upstream>,
    last_connection: AtomicU32,
    is_abandoned: AtomicBool,
}

/// Runs the worker that the launcher on stdin asks for.
pub fn serve_launcher() -> Result<()> {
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
    predecessor::end(&assignment, &mut launcher);
    let start::Started {
        mut worker,
        listeners,
        notices,
    } = match start::start(&assignment) {
        Ok(started) => started,
        Err(error) => return Ok(Frame::Refused(format!("{error:#}")).write(&mut launcher)?),
    };
    // The launcher's clock starts with this frame, and must not be ahead.
    let (machine, clock) = (predecessor::machine(), SessionClock::start());
    Frame::Started {
        pid: worker.id(),
        machine,
    }
    .write(&mut launcher)?;
    let upstream = Arc::new(Upstream::new(launcher, &mut worker)?);
    let sender = Arc::clone(&upstream);
    let emit = move |packet| sender.send(Some(&Frame::Tunnel(packet)));
    let agent = Arc::new(Agent {
        worker: Pid::from_child(&worker),
        clock: Mutex::new(clock),
        lease: Mutex::new(Lease::new(assignment.lease)),
        tunnel: Mutex::new(Tunnel::new(Arc::new(emit))),
        upstream,
        last_connection: AtomicU32::new(0),
        is_abandoned: AtomicBool::new(false),
    });
    for (node, listener) in listeners {
        let agent = Arc::clone(&agent);
        spawn("listener", move || agent.accept(node, &listener))?;
    }
    let (requests, shared) = (agent.read_requests(notices)?, Arc::clone(&agent));
    spawn("requests", move || shared.serve_requests(&requests))?;

    let status = agent.relay_output(&mut worker)?;
    let byte = |number: Option<i32>| number.and_then(|number| u8::try_from(number).ok());
    let last = match byte(status.code()) {
        // The worker's exit code would say that it was asked to stop.
        _ if agent.is_abandoned.load(Ordering::SeqCst) => Frame::Abandoned,
        Some(code) => Frame::Exited(code),
        None => Frame::Killed(byte(status.signal()).unwrap_or_default()),
    };
    Ok(agent.upstream.send(Some(&last))?)
}

impl Agent {
    fn accept(&self, node: usize, listener: &TcpListener) {
        for socket in listener.incoming() {
            let Ok(socket) = socket else {
                // No descriptor is free.
                thread::sleep(PING_INTERVAL);
                continue;
            };
            let id = self.last_connection.fetch_add(1, Ordering::Relaxed);
            let upstream = Arc::clone(&self.upstream);
            let announce = move || upstream.send(Some(&Frame::Tunnel(Packet::Open(id, node))));
            lock(&self.tunnel).open(id, move || announce().map(|()| socket));
        }
    }

    /// Starts a thread that reads stdin, and returns a receiver for the launcher's requests. The thread forwards
    /// tunnel packets and notices itself, and sends a ping to the receiver in place of each.
    fn read_requests(
        self: &Arc<Self>,
        notices: Option<Sender<Notice>>,
    ) -> Result<Receiver<Request>> {
        let (agent, (sender, requests)) = (Arc::clone(self), unbounded());
        spawn("stdin", move || {
            let mut stdin = io::stdin().lock();
            while let Ok(request) = Request::read(&mut stdin) {
                let _ = sender.send(match request {
                    Request::Tunnel(packet) => {
                        lock(&agent.tunnel).receive(packet);
                        Request::Ping
                    }
                    Request::Notice(notice) => {
                        let _ = notices.as_ref().map(|worker| worker.send(notice));
                        Request::Ping
                    }
                    other => other,
                });
            }
        })?;
        Ok(requests)
    }

    /// Signals the worker on request, or as the lease says. Stops it when the requests end.
    fn serve_requests(&self, requests: &Receiver<Request>) {
        let mut stops = 0;
        loop {
            let remaining = lock(&self.lease).remaining(self.now());
            let request = match requests.recv_timeout(remaining.min(STALL_TIME)) {
                Err(RecvTimeoutError::Disconnected) => break,
                request => request.ok(),
            };
            if matches!(request, None | Some(Request::Stalled)) {
                let _ = kill_process(self.worker, Signal::URG);
            }
            match request {
                Some(Request::Renew(time)) => {
                    lock(&self.clock).observe(time);
                    lock(&self.lease).renew(time);
                }
                Some(Request::Revoke) => lock(&self.lease).revoke(),
                _ => {}
            }
            let decision = lock(&self.lease).decide(self.now());
            match decision {
                Some(Decision::Suspend) => self.signal(Signal::TSTP),
                Some(Decision::Continue) => {
                    // The worker first learns whether the broker has closed its connection meanwhile.
                    thread::sleep(SIGNAL_GAP);
                    self.signal(Signal::CONT);
                }
                Some(Decision::Abandon) => break,
                None => {}
            }
            match request {
                Some(Request::AddSlot) => self.signal(Signal::USR1),
                Some(Request::RemoveSlot) => self.signal(Signal::USR2),
                Some(Request::Stop) => {
                    stops += 1;
                    self.signal(Signal::TERM);
                }
                _ => {}
            }
        }
        self.abandon(stops);
    }

    /// Terminates the worker, and then exits this process. `stops` is how many TERM signals the worker has already
    /// received.
    fn abandon(&self, stops: u32) {
        self.is_abandoned.store(true, Ordering::SeqCst);
        // Suspended commands may be running elsewhere by now, so they get no time to write anything.
        if lock(&self.lease).outage(self.now()).is_some() || self.is_worker_frozen() {
            self.signal(Signal::KILL);
        } else {
            lock(&self.tunnel).close_all();
            // The second signal terminates the commands, and requeues their tasks.
            (stops..2).for_each(|_| self.signal(Signal::TERM));
        }
        thread::sleep(KILL_TIMEOUT);
        // The worker's watchdog kills the commands. Exit here, since the main thread may be blocked on a dead
        // connection.
        let _ = kill_process(self.worker, Signal::KILL);
        process::exit(1);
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

    /// Relays output and pings until the worker exits. Write errors are left to [`Self::serve_requests`].
    fn relay_output(&self, worker: &mut Child) -> Result<ExitStatus> {
        let mut next_ping = Instant::now() + PING_INTERVAL;
        while self
            .upstream
            .wait(next_ping.saturating_duration_since(Instant::now()))?
        {
            let mut ping = None;
            if Instant::now() >= next_ping {
                // A command's background process may keep a pipe open after the worker has exited.
                if let Some(status) = worker.try_wait()? {
                    return Ok(status);
                }
                next_ping = Instant::now() + PING_INTERVAL;
                let now = self.now();
                let outage = lock(&self.lease).outage(now);
                ping = Some(Frame::Heartbeat { now, outage });
                // Omit the heartbeat if the worker is frozen, since a tunnelled connection has no AMQP heartbeat to
                // reveal that.
                ping.take_if(|_| self.is_worker_frozen());
            }
            let _ = self.upstream.send(ping.as_ref());
        }
        Ok(worker.wait()?)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
