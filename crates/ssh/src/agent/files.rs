//! Gives the worker its scratch directory under `--transfer`, and relays its packets through two pipes that the worker
//! inherits.

use super::predecessor;
use super::upstream::Upstream;
use crate::protocol::{Assignment, Frame};
use anyhow::{Context as _, Result};
use crossbeam_channel::{Sender, unbounded};
use rustix::io::{FdFlags, fcntl_setfd};
use std::ffi::OsString;
use std::fs::File;
use std::io::BufReader;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::{env, fmt};
use wq_base::{disk, spawn};
use wq_files::transfer::{FILES_VARIABLE, FilePacket, Scratch, describe_full_disk};

/// The agent's side of the worker's transfers.
pub(super) struct Files {
    scratch: Scratch,
    to_worker: Sender<FilePacket>,
    from_worker: File,
}

/// The error of a host whose disk, with this directory, is full.
#[derive(Debug)]
pub(super) struct FullDisk(PathBuf);

impl fmt::Display for FullDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&describe_full_disk(&self.0))
    }
}

impl std::error::Error for FullDisk {}

/// Under `--transfer`, creates the scratch directory and the pipes, and names them in the environment of `command`, which
/// starts the worker. Also returns the worker's ends of the pipes, which must stay open until `command` has started.
pub(super) fn attach(
    assignment: &Assignment,
    command: &mut Command,
) -> Result<Option<(Files, [OwnedFd; 2])>> {
    if !assignment.transfers {
        return Ok(None);
    }

    let parent = scratch_parent(assignment);
    let created = Scratch::create(&parent, &predecessor::machine());

    // The check follows the removal of what earlier sessions have left.
    if !disk::has_room(&parent, 0) {
        return Err(FullDisk(std::path::absolute(parent)?).into());
    }
    let scratch = created.with_context(|| {
        let parent = parent.display();
        format!("cannot create a scratch directory in {parent} (--workdir names another place)")
    })?;

    // Create a pipe for each direction. The worker inherits only its own ends, because the others close on `exec`.
    let (worker_reader, agent_writer) = rustix::pipe::pipe()?;
    let (agent_reader, worker_writer) = rustix::pipe::pipe()?;
    fcntl_setfd(&agent_writer, FdFlags::CLOEXEC)?;
    fcntl_setfd(&agent_reader, FdFlags::CLOEXEC)?;

    // A whole packet should fit. The system may refuse, which only costs time.
    #[cfg(target_os = "linux")]
    for pipe in [&agent_writer, &agent_reader] {
        let _ = rustix::pipe::fcntl_setpipe_size(pipe, 512 * 1024);
    }

    let [read_fd, write_fd] = [&worker_reader, &worker_writer].map(OwnedFd::as_raw_fd);
    let mut descriptors_and_path = OsString::from(format!("{read_fd},{write_fd},"));
    descriptors_and_path.push(scratch.path());
    command.env(FILES_VARIABLE, descriptors_and_path);

    let files = Files {
        scratch,
        to_worker: write_in_background(agent_writer.into())?,
        from_worker: agent_reader.into(),
    };
    Ok(Some((files, [worker_reader, worker_writer])))
}

impl Files {
    /// Starts sending the worker's packets to the launcher. Returns the scratch directory, and the sender of packets to
    /// the worker. Dropping that sender ends the worker's transfers.
    pub(super) fn relay(self, upstream: &Arc<Upstream>) -> Result<(Scratch, Sender<FilePacket>)> {
        let upstream = Arc::clone(upstream);
        let mut pipe = BufReader::new(self.from_worker);
        spawn("files out", move || {
            while let Ok(packet) = FilePacket::read(&mut pipe) {
                let _ = upstream.send(Some(&Frame::Files(packet)));
            }
        })?;

        Ok((self.scratch, self.to_worker))
    }
}

/// Returns the directory of `--workdir`, which this process has entered, or else the host's cache directory.
fn scratch_parent(assignment: &Assignment) -> PathBuf {
    if assignment.creates_directory {
        return PathBuf::from(".");
    }

    let variable = |name: &str| {
        let passed = assignment.environment.iter().find(|(key, _)| key == name);
        let value = passed.map(|(_, value)| value.clone());
        value
            .or_else(|| env::var_os(name))
            .filter(|value| !value.is_empty())
    };
    let cache = match variable("XDG_CACHE_HOME") {
        Some(cache) => PathBuf::from(cache),
        None => Path::new(&env::var_os("HOME").unwrap_or_default()).join(".cache"),
    };
    cache.join("work-queue")
}

/// Writes to `pipe` on a thread of its own, so that a frozen worker cannot block this process.
fn write_in_background(mut pipe: File) -> Result<Sender<FilePacket>> {
    let (sender, packets) = unbounded::<FilePacket>();
    spawn("files in", move || {
        let _ = packets
            .iter()
            .try_for_each(|packet| packet.write(&[], &mut pipe));
    })?;
    Ok(sender)
}
