//! The end of `--transfer` on the user's machine. It trusts no host: a host names an input, and every path follows
//! from that input and the command line.
//!
//! Each request has a thread, so that no disk holds up the launcher. `exchange` answers one request, and `hint` finds
//! the files that a failed command has missed.

mod exchange;
mod hint;

use super::link::{Channel, FilePacket, Stream};
use super::settings::TransferSettings;
use super::traffic::Traffic;
use crate::disk::NoRoom;
use crate::output_file::{OutputSettings, Warning, shown};
use crate::sink::{ByteCounts, InputCheck};
use crossbeam_channel::Receiver;
use exchange::Exchange;
use rustix::fs::Access;
use rustix::process::{Resource, getrlimit, setrlimit};
use std::collections::{BTreeSet, HashMap};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::{io, mem};
use work_queue::base::{Fault, Kind, lock, quoted};
use work_queue::output::Report;

/// The limit on open files that is asked for. Each running input needs two, and the usual 1,024 are too few for a
/// large fleet.
const OPEN_FILES: u64 = 10_240;

/// How many missing files are pointed out.
const MAX_HINTS: usize = 3;

/// Serves the files of one job to all of its hosts.
pub struct Server {
    settings: TransferSettings,
    /// The directory at which relative names start. It is empty for the working directory.
    directory: PathBuf,
    look_up_input: InputCheck,
    traffic: Arc<Traffic>,
    printer: Mutex<Printer>,
    threads: Mutex<Vec<JoinHandle<()>>>,
    /// The error of a disk that has stayed full, until the launcher takes it.
    full_disk: Mutex<Option<Fault>>,
}

/// Prints warnings, and remembers which were printed.
struct Printer {
    report: Report,
    counts: HashMap<&'static str, u64>,
    suggested: BTreeSet<PathBuf>,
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
        look_up_input: InputCheck,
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
            look_up_input,
            traffic: Arc::default(),
            printer: Mutex::new(Printer {
                report,
                counts: HashMap::new(),
                suggested: BTreeSet::new(),
            }),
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
            self.warn(&warning);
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

    fn warn(&self, warning: &Warning) {
        let printer = &mut *lock(&self.printer);
        let count = printer.counts.entry(warning.into()).or_default();
        *count += 1;

        match warning.text_for(*count) {
            Some(text) if warning.is_note() => printer.report.note(&text),
            Some(text) => printer.report.warn_always(&text),
            None => {}
        }
    }

    fn warn_always(&self, text: &str) {
        lock(&self.printer).report.warn_always(text);
    }

    fn suggest_base_file(&self, name: PathBuf) {
        let printer = &mut *lock(&self.printer);
        let text = format!(
            "a command seems to miss `{}`, which is only on this machine; to send it, add --basefile {}",
            shown(&name),
            quoted(name.as_os_str().as_encoded_bytes())
        );

        if printer.suggested.len() < MAX_HINTS && printer.suggested.insert(name) {
            printer.report.warn_always(&text);
        }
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
                stream: Stream::new(port, &|| false),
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
