//! The end of `--transfer` on the user's machine. It trusts no host: a host names an input, and every path follows
//! from that input and the command line.
//!
//! Each request has a thread, so that no disk holds up the launcher. An `exchange` answers one `request`, once
//! `placement` has asked the `dispatch` whether the input belongs on that host. `advice` tells the user what has stayed
//! behind. `claims` keeps an input from running twice at once.

mod advice;
mod claims;
mod dispatch;
mod exchange;
mod placement;
mod request;

pub use dispatch::OtherHosts;

use super::link::{Channel, FilePacket, Stream};
use super::settings::TransferSettings;
use super::traffic::Traffic;
use super::tree::size_of_tree;
use crate::transfer::job::{ByteCounts, InputCheck};
use advice::Advice;
use claims::{Claims, HasLease, Progress};
use crossbeam_channel::Receiver;
use dispatch::{Dispatch, SessionId};
use exchange::Exchange;
use request::Budget;
use rustix::fs::Access;
use rustix::process::{Resource, getrlimit, setrlimit};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread::{self, JoinHandle};
use std::time::Instant;
use std::{io, mem};
use wq_base::disk::NoRoom;
use wq_base::output::Report;
use wq_base::{Fault, Kind, lock};

/// The limit on open files that is asked for. Each running input needs two, and the usual 1,024 are too few for a
/// large fleet.
const OPEN_FILES: u64 = 10_240;

/// Serves the files of one job to all of its hosts.
pub struct Server {
    settings: TransferSettings,
    /// The directory at which relative names start. It is empty for the working directory.
    directory: PathBuf,
    list: InputCheck,
    requests: Budget,
    dispatch: Mutex<Dispatch>,
    /// Signals that an input has left its host, and has made room there.
    on_departure: Condvar,
    claims: Claims,
    has_ended_commits: AtomicBool,
    traffic: Arc<Traffic>,
    advice: Mutex<Advice>,
    threads: Mutex<Vec<JoinHandle<()>>>,
    /// The error of a disk that has stayed full, until the launcher takes it.
    full_disk: Mutex<Option<Fault>>,
}

/// The files of one ssh session.
#[derive(Clone)]
pub struct HostFiles {
    server: Arc<Server>,
    /// The host's name for messages.
    host: Arc<str>,
    session: SessionId,
    base_sent: Arc<AtomicU64>,
    channel: Arc<Channel>,
    has_lease: HasLease,
}

impl Server {
    /// Creates the server of a job's files, and raises this process's limit on open files. Fails if the program cannot
    /// be executed or a base file cannot be read.
    pub fn new(
        settings: TransferSettings,
        directory: PathBuf,
        list: InputCheck,
        other_hosts: OtherHosts,
        report: Report,
    ) -> Result<Arc<Self>, Fault> {
        let programs = settings.program.iter().map(|path| (path, Access::EXEC_OK));
        let files = settings.base().map(|path| (path, Access::READ_OK));
        for (path, access) in programs.chain(files) {
            rustix::fs::access(directory.join(path), access).map_err(|error| {
                let error = io::Error::from(error);
                let name = settings.describe_base(path);
                let text = format!("cannot send {name} to the hosts: {error}");
                Fault::new(Kind::Config, text)
            })?;
        }

        let base = super::names::outermost(settings.base());
        let base_size = base
            .iter()
            .map(|name| size_of_tree(&directory.join(name)))
            .sum();

        raise_open_file_limit();
        Ok(Arc::new(Self {
            settings,
            directory,
            list,
            requests: Budget::default(),
            dispatch: Mutex::new(Dispatch::new(other_hosts, base_size, Instant::now())),
            on_departure: Condvar::new(),
            claims: Claims::default(),
            has_ended_commits: AtomicBool::new(false),
            traffic: Arc::default(),
            advice: Mutex::new(Advice::new(report)),
            threads: Mutex::default(),
            full_disk: Mutex::default(),
        }))
    }

    /// Starts serving an ssh session with `host`, and returns the packets for it. An output is committed only while
    /// `has_lease` holds.
    pub fn connect(
        self: &Arc<Self>,
        host: &str,
        has_lease: impl Fn() -> bool + Send + Sync + 'static,
    ) -> (HostFiles, Receiver<FilePacket>) {
        let (channel, packets) = Channel::new(Arc::clone(&self.traffic));
        let (session, base_sent) = lock(&self.dispatch).connect();

        let files = HostFiles {
            server: Arc::clone(self),
            host: host.into(),
            session,
            base_sent,
            channel,
            has_lease: Arc::new(has_lease),
        };
        self.claims.connect(session, Arc::clone(&files.has_lease));
        (files, packets)
    }

    /// Notes that no worker could be started on `host`, so that no input waits for its room.
    pub fn on_refusal(&self, host: &str) {
        lock(&self.dispatch).on_answer(host);
    }

    /// Commits no further output, because the hosts are about to terminate their commands. An input's stdout may not
    /// arrive any more, and no later call would print it once the output is up to date.
    pub fn end_commits(&self) {
        self.has_ended_commits.store(true, Ordering::Relaxed);
    }

    fn may_commit(&self) -> bool {
        !self.has_ended_commits.load(Ordering::Relaxed)
    }

    pub fn counts(&self) -> ByteCounts {
        self.traffic.counts()
    }

    /// Waits until all attempts have committed or removed what they received. Close all sessions first.
    pub fn wait(&self) {
        let threads = mem::take(&mut *lock(&self.threads));
        for thread in threads {
            let _ = thread.join();
        }

        self.advice().warn_of_unmatched();
    }

    /// Returns an error if the disk of the outputs has stayed full, so that the job must halt.
    pub fn take_full_disk(&self) -> Option<Fault> {
        lock(&self.full_disk).take()
    }

    fn on_no_room(&self, end: NoRoom) {
        if let NoRoom::TimedOut(fault) = end {
            *lock(&self.full_disk) = Some(fault);
        }
    }

    fn advice(&self) -> MutexGuard<'_, Advice> {
        lock(&self.advice)
    }
}

impl HostFiles {
    /// Handles a `packet` from the host. Never blocks.
    pub fn receive(&self, packet: FilePacket) {
        let Some(port) = self.channel.receive(packet) else {
            return;
        };

        let files = self.clone();
        let serve = move || {
            let exchange = Exchange {
                server: &files.server,
                stream: Stream::new(port, Arc::new(|| false)),
                files: &files,
                ticket: None,
                progress: Progress::Open,
            };
            exchange.serve();
        };

        let mut threads = lock(&self.server.threads);
        threads.retain(|thread| !thread.is_finished());
        match thread::Builder::new().name("files".into()).spawn(serve) {
            Ok(thread) => threads.push(thread),
            // The stream has been closed with the closure, so the host asks again.
            Err(error) => self.server.advice().on_lack_of_threads(&error),
        }
    }

    /// Whether the host was running any command when it was last heard of.
    pub fn has_commands(&self) -> bool {
        lock(&self.server.dispatch).has_commands(self.session)
    }

    /// Ends the session's transfers. No further output is committed.
    pub fn close(&self) {
        self.channel.close();
        self.server.claims.disconnect(self.session);
        lock(&self.server.dispatch).disconnect(self.session, Instant::now());
    }
}

fn raise_open_file_limit() {
    let mut limit = getrlimit(Resource::Nofile);
    let wanted = limit.maximum.unwrap_or(u64::MAX).min(OPEN_FILES);

    if limit.current.is_some_and(|current| current < wanted) {
        limit.current = Some(wanted);
        let _ = setrlimit(Resource::Nofile, limit);
    }
}
