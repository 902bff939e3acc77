//! The end of `--transfer` on the user's machine. It trusts no host: a host names an input, and every path follows
//! from that input and the command line.
//!
//! Each request has a thread, so that no disk holds up the launcher. An `exchange` answers one `request`. `advice` tells
//! the user what has stayed behind, such as an input's `companions`.

mod advice;
mod companions;
mod exchange;
mod request;

use super::link::{Channel, FilePacket, Stream};
use super::settings::TransferSettings;
use super::traffic::Traffic;
use crate::disk::NoRoom;
use crate::output_file::{OutputSettings, shown};
use crate::sink::{ByteCounts, InputCheck};
use advice::Advice;
use crossbeam_channel::Receiver;
use exchange::Exchange;
use request::Budget;
use rustix::fs::Access;
use rustix::process::{Resource, getrlimit, setrlimit};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::{self, JoinHandle};
use std::{io, mem};
use work_queue::base::{Fault, Kind, lock};
use work_queue::output::Report;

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
    channel: Arc<Channel>,
    has_lease: Arc<dyn Fn() -> bool + Send + Sync>,
}

impl Server {
    /// Creates the server of a job's files, and raises this process's limit on open files. Fails if the program cannot
    /// be executed or a base file cannot be read.
    pub fn new(
        settings: TransferSettings,
        directory: PathBuf,
        list: InputCheck,
        report: Report,
    ) -> Result<Arc<Self>, Fault> {
        let programs = settings.program.iter().map(|path| (path, Access::EXEC_OK));
        let files = settings.base().map(|path| (path, Access::READ_OK));
        for (path, access) in programs.chain(files) {
            rustix::fs::access(directory.join(path), access).map_err(|error| {
                let error = io::Error::from(error);
                let text = format!("cannot send `{}` to the hosts: {error}", shown(path));
                Fault::new(Kind::Config, text)
            })?;
        }

        raise_open_file_limit();
        Ok(Arc::new(Self {
            settings,
            directory,
            list,
            requests: Budget::default(),
            traffic: Arc::default(),
            advice: Mutex::new(Advice::new(report)),
            threads: Mutex::default(),
            full_disk: Mutex::default(),
        }))
    }

    /// Starts serving an ssh session, and returns the packets for its host. An output is committed only while
    /// `has_lease` holds.
    pub fn connect(
        self: &Arc<Self>,
        has_lease: impl Fn() -> bool + Send + Sync + 'static,
    ) -> (HostFiles, Receiver<FilePacket>) {
        let (channel, packets) = Channel::new(Arc::clone(&self.traffic));
        let files = HostFiles {
            server: Arc::clone(self),
            channel,
            has_lease: Arc::new(has_lease),
        };
        (files, packets)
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

        for warning in self
            .settings
            .output
            .iter()
            .flat_map(OutputSettings::last_warnings)
        {
            self.advice().warn(&warning);
        }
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
                has_lease: &*files.has_lease,
            };
            exchange.serve();
        };

        // If the thread cannot start, its stream is closed, and the host's attempt fails.
        let mut threads = lock(&self.server.threads);
        threads.retain(|thread| !thread.is_finished());
        threads.extend(thread::Builder::new().name("files".into()).spawn(serve));
    }

    /// Ends the session's transfers. No further output is committed.
    pub fn close(&self) {
        self.channel.close();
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
