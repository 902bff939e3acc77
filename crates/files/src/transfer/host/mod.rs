//! The end of `--transfer` on a host.
//!
//! The agent owns the `scratch` directory, and relays the packets. In the worker, each attempt fetches its files into one
//! of the `directories` there, and its `workspace` adds the `base` files. Comparing its `contents` shows the command's
//! `results`, which return as a `parcel`. `control` tells the user's machine of the host's load.

mod arrival;
mod base;
mod contents;
mod control;
mod directories;
mod parcel;
mod results;
mod scratch;
mod workspace;

pub(super) use arrival::Arrival;
pub use control::Load;
pub use parcel::Parcel;
pub use scratch::{Scratch, describe_full_disk};
pub(super) use workspace::Workspace;

use super::error::TransferError;
use super::link::{Channel, FilePacket, MAX_BLOCK, MustStop, Stream};
use super::messages::{Reply, Request};
use super::settings::TransferSettings;
use super::tree::{Source, receive_files};
use crate::output_file::Skip;
use crate::transfer::job::ListedInput;
use base::Base;
use crossbeam_channel::Receiver;
use directories::{Area, Subdirectory};
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, BufReader};
use std::os::fd::RawFd;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, TryLockError};
use std::time::Duration;
use std::{env, thread};
use wq_base::{Fault, Kind, lock, spawn};

/// The environment variable in which the agent gives its worker two descriptors and the scratch directory, separated
/// by commas. The worker reads packets from the first descriptor, and writes packets to the second.
pub const FILES_VARIABLE: &str = "WORK_QUEUE_FILES";

/// How often an input checks whether the base files have arrived, while another input fetches them.
const BASE_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Fetches the files of a worker's inputs.
pub struct Client {
    settings: TransferSettings,
    channel: Arc<Channel>,
    area: Arc<Area>,
    load: Mutex<Load>,
    /// The base files, once an attempt has needed them.
    base: Mutex<Option<Arc<Base>>>,
}

pub enum Fetched {
    Skip(Skip),
    /// This call has made the output already.
    Done,
    Run(Box<Arrival>),
}

impl Client {
    /// Connects to the agent that has started this worker.
    pub fn open(settings: TransferSettings) -> Result<Self, Fault> {
        let (reader, writer, scratch) = inherited().map_err(|error| {
            let text = format!("cannot exchange files with `worker run`: {error}");
            Fault::new(Kind::Lost, text)
        })?;

        let (channel, packets) = Channel::new(Arc::default());
        let receiving = Arc::clone(&channel);
        spawn("files in", move || read_packets(reader, &receiving))?;
        spawn("files out", move || drop(write_packets(writer, &packets)))?;

        Ok(Self {
            settings,
            channel,
            area: Area::new(scratch),
            load: Mutex::default(),
            base: Mutex::default(),
        })
    }

    /// Returns the command's program, if that travels.
    pub fn program(&self) -> Option<&Path> {
        self.settings.program.as_deref()
    }

    pub fn slots(&self) -> usize {
        lock(&self.load).slots
    }

    /// Fails if the disk is full without any file of an input.
    pub fn check_disk(&self) -> Result<(), TransferError> {
        if !self.area.is_full_without_inputs() {
            return Ok(());
        }

        let parent = self.area.path().parent().unwrap_or(Path::new("/"));
        Err(TransferError::HostFull(describe_full_disk(parent)))
    }

    /// Returns the warning about a directory that cannot be removed, if it is due.
    pub fn take_warning(&self) -> Option<String> {
        self.area.take_warning()
    }

    /// Fetches all that the command needs for `input`, whose output has the name `output` on the user's machine. Calls
    /// `on_room` when the input has got its room on this host.
    pub fn fetch(
        &self,
        input: ListedInput<'_>,
        output: Option<&Path>,
        on_room: impl FnOnce(),
        must_stop: &MustStop,
    ) -> Result<Fetched, TransferError> {
        let request = Request::Run {
            position: input.position,
            room: self.area.room(),
        };
        let mut stream = self.send_request(&request, input.body, must_stop)?;
        let size = match stream.receive()? {
            Reply::Run(size) => size,
            Reply::Skip(skip) => return Ok(Fetched::Skip(skip)),
            Reply::Done => return Ok(Fetched::Done),
            Reply::Elsewhere => return Err(TransferError::Elsewhere),
            Reply::Impossible(reason) => return Err(TransferError::Impossible(reason)),
            Reply::Failed(reason) => return Err(TransferError::Failed(reason)),
            Reply::NoBase(reason) => return Err(TransferError::NoBase(reason)),
            Reply::NoRoom => return Err(TransferError::NoRoomForOutput),
        };

        on_room();

        let (directory, names) = match self.receive_input(&mut stream, size) {
            Err(TransferError::Disk(reason)) => return Err(self.blame_full_disk(reason, size)),
            received => received?,
        };
        self.base(must_stop)?;

        let output = output.map(Path::to_owned);
        Ok(Fetched::Run(Box::new(Arrival {
            directory,
            stream,
            names,
            output,
        })))
    }

    /// Receives an input's files, which have `size` bytes, into a new directory. Returns that with their names.
    fn receive_input(
        &self,
        stream: &mut Stream,
        size: u64,
    ) -> Result<(Subdirectory, Vec<PathBuf>), TransferError> {
        let directory = self.area.create_for_input(Arc::clone(&stream.carried))?;
        let received = receive_files(stream, &directory.work(), Source::User);

        if matches!(received, Err(TransferError::Disk(_))) {
            self.area
                .on_full_disk(size.saturating_sub(stream.carried.load(Ordering::Relaxed)));
        }
        Ok((directory, received?))
    }

    /// Decides who is to blame that files of `size` bytes could not be written, for this `reason`.
    fn blame_full_disk(&self, reason: String, size: u64) -> TransferError {
        match self.check_disk() {
            Err(full) => full,
            // The user's machine now knows better how much room there is.
            Ok(()) if self.area.has_inputs() || self.area.room() < size => TransferError::Elsewhere,
            Ok(()) => TransferError::Disk(reason),
        }
    }

    /// Prepares the directory of `arrival` for its command.
    pub fn enter(&self, arrival: Arrival) -> Result<Workspace<'_>, TransferError> {
        let base = self.base(&arrival.stream.must_stop)?;
        Workspace::new(&self.settings, arrival, base)
    }

    /// Returns what the user should know if the commands share base files.
    pub fn describe_sharing(&self) -> Option<String> {
        self.base.try_lock().ok()?.as_ref()?.describe_sharing()
    }

    fn send_request(
        &self,
        request: &Request,
        body: &[u8],
        must_stop: &MustStop,
    ) -> Result<Stream, TransferError> {
        let mut stream = Stream::new(self.channel.open()?, Arc::clone(must_stop));
        stream.send(request)?;

        for block in body.chunks(MAX_BLOCK) {
            stream.send_block(block)?;
        }
        stream.send_block(&[])?;

        stream.flush()?;
        Ok(stream)
    }

    /// Returns the base files, which all inputs share, or `None` if the job has none. Fetches them if no attempt has
    /// done so, or if a command has changed them.
    fn base(&self, must_stop: &MustStop) -> Result<Option<Arc<Base>>, TransferError> {
        if self.settings.base().next().is_none() {
            return Ok(None);
        }

        let mut cached = self.lock_base(must_stop)?;
        let is_changed = cached.as_deref().and_then(Base::changed_file).is_some();
        if is_changed {
            *cached = None;
        }

        if cached.is_none() {
            let mut stream = self.send_request(&Request::Base, &[], must_stop)?;
            let base =
                Base::receive(&mut stream, &self.area, self.slots()).map_err(
                    |error| match error {
                        TransferError::Failed(reason) | TransferError::Disk(reason) => {
                            TransferError::NoBase(reason)
                        }
                        other => other,
                    },
                )?;
            *cached = Some(Arc::new(base));
        }
        Ok(cached.clone())
    }

    /// Locks the cached base files. Another input may hold the lock for its whole fetch, so this polls for the lock in
    /// order to notice a stop meanwhile.
    fn lock_base(
        &self,
        must_stop: &MustStop,
    ) -> Result<MutexGuard<'_, Option<Arc<Base>>>, TransferError> {
        loop {
            match self.base.try_lock() {
                Ok(guard) => return Ok(guard),
                Err(TryLockError::Poisoned(error)) => return Ok(error.into_inner()),
                Err(TryLockError::WouldBlock) if must_stop() => {
                    return Err(TransferError::Interrupted);
                }
                Err(TryLockError::WouldBlock) => thread::sleep(BASE_POLL_INTERVAL),
            }
        }
    }
}

/// Opens what [`FILES_VARIABLE`] names.
fn inherited() -> io::Result<(File, File, PathBuf)> {
    let value = env::var_os(FILES_VARIABLE).unwrap_or_default();
    let mut parts = value.as_bytes().splitn(3, |byte| *byte == b',');

    let reader = reopen(parts.next(), File::options().read(true))?;
    let writer = reopen(parts.next(), File::options().write(true))?;
    let scratch = parts.next().ok_or(io::ErrorKind::InvalidInput)?;
    Ok((reader, writer, OsStr::from_bytes(scratch).into()))
}

/// Opens the inherited pipe with this descriptor `number` anew, and closes the descriptor, so that no command inherits
/// the pipe.
fn reopen(number: Option<&[u8]>, options: &std::fs::OpenOptions) -> io::Result<File> {
    let number = String::from_utf8_lossy(number.unwrap_or_default());
    let descriptor: RawFd = number.parse().map_err(io::Error::other)?;

    let pipe = options.open(format!("/dev/fd/{descriptor}"))?;
    nix::unistd::close(descriptor)?;
    Ok(pipe)
}

fn read_packets(pipe: File, channel: &Arc<Channel>) {
    let mut pipe = BufReader::new(pipe);
    while let Ok(packet) = FilePacket::read(&mut pipe) {
        channel.receive(packet);
    }
    channel.close();
}

fn write_packets(mut pipe: File, packets: &Receiver<FilePacket>) -> io::Result<()> {
    packets
        .iter()
        .try_for_each(|packet| packet.write(&[], &mut pipe))
}
