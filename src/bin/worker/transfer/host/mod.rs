//! The end of `--transfer` on a host.
//!
//! The agent owns the `scratch` directory, and relays the packets. In the worker, each attempt fetches its files into one
//! of the `directories` there, and its `workspace` adds the `base` files. Comparing its `contents` shows the command's
//! `results`, which return as a `parcel`.

mod base;
mod contents;
mod directories;
mod parcel;
mod results;
mod scratch;
mod workspace;

pub use parcel::Returned;
pub use scratch::Scratch;
pub use workspace::{Arrival, Workspace};

use super::error::TransferError;
use super::link::{Channel, FilePacket, MAX_BLOCK, MustStop, Stream};
use super::messages::{Reply, Request};
use super::settings::TransferSettings;
use super::tree::{Source, receive_files};
use crate::disk;
use crate::output_file::Skip;
use crate::sink::ListedInput;
use base::Base;
use crossbeam_channel::Receiver;
use directories::Area;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, BufReader, Write as _};
use std::os::fd::RawFd;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, TryLockError};
use std::time::Duration;
use std::{env, thread};
use work_queue::base::{Fault, Kind, spawn};

/// The environment variable in which the agent gives its worker two descriptors and the scratch directory, separated
/// by commas. The worker reads packets from the first descriptor, and writes packets to the second.
pub const FILES_VARIABLE: &str = "WORK_QUEUE_FILES";

/// How often a slot checks whether the base files have arrived, while another slot fetches them.
const BASE_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Fetches the files of a worker's inputs.
pub struct Client {
    settings: TransferSettings,
    channel: Arc<Channel>,
    area: Arc<Area>,
    slots: AtomicUsize,
    /// The base files, once an attempt has needed them.
    base: Mutex<Option<Arc<Base>>>,
}

pub enum Fetched {
    Skip(Skip),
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
            slots: AtomicUsize::new(1),
            base: Mutex::default(),
        })
    }

    /// Returns the command's program, if that travels.
    pub fn program(&self) -> Option<&Path> {
        self.settings.program.as_deref()
    }

    /// Tells the client how many commands run at once, each of which needs a copy of the base files.
    pub fn set_slots(&self, count: usize) {
        self.slots.store(count, Ordering::Relaxed);
    }

    /// Whether the scratch directory still takes a small file.
    pub fn has_room(&self) -> bool {
        disk::has_room(self.area.path(), 0)
    }

    /// Returns the warning about a directory that cannot be removed, if it is due.
    pub fn take_warning(&self) -> Option<String> {
        self.area.take_warning()
    }

    /// Asks whether the command would run for `input`, which it does not if the output is up to date.
    pub fn must_run(&self, input: ListedInput<'_>, must_stop: &MustStop) -> bool {
        let stream = self.send_request(&Request::Check(input.position), input.body, must_stop);
        let answer = stream.and_then(|mut stream| stream.receive());
        answer.unwrap_or(true)
    }

    /// Fetches all that the command needs for `input`, whose output has the name `output` on the user's machine.
    pub fn fetch(
        &self,
        input: ListedInput<'_>,
        output: Option<&Path>,
        must_stop: &MustStop,
    ) -> Result<Fetched, TransferError> {
        let mut stream = self.send_request(&Request::Run(input.position), input.body, must_stop)?;
        match stream.receive()? {
            Reply::Run => {}
            Reply::Skip(skip) => return Ok(Fetched::Skip(skip)),
            Reply::Impossible(reason) => return Err(TransferError::Impossible(reason)),
            Reply::Failed(reason) => return Err(TransferError::Failed(reason)),
            Reply::NoRoom => return Err(TransferError::NoRoomForOutput),
        }

        let directory = self.area.create()?;
        let names = receive_files(&mut stream, &directory.work(), Source::User)?;
        self.base(must_stop)?;

        let output = output.map(Path::to_owned);
        Ok(Fetched::Run(Box::new(Arrival {
            stream,
            directory,
            names,
            output,
        })))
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
            let slots = self.slots.load(Ordering::Relaxed);
            let base =
                Base::receive(&mut stream, &self.area, slots).map_err(|error| match error {
                    TransferError::Failed(reason) | TransferError::Disk(reason) => {
                        TransferError::NoBase(reason)
                    }
                    other => other,
                })?;
            *cached = Some(Arc::new(base));
        }
        Ok(cached.clone())
    }

    /// Locks the cached base files. Another slot may hold the lock for its whole fetch, so this polls for the lock in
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
        .try_for_each(|packet| pipe.write_all(&packet.to_bytes()))
}
