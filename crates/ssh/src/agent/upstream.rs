//! Sends the worker's output and all other messages from a host to `worker -S`.

use crate::protocol::{Frame, MAX_CHUNK};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::fs::File;
use std::io::{self, Read as _};
use std::os::fd::OwnedFd;
use std::process::Child;
use std::sync::Mutex;
use std::time::Duration;
use wq_base::lock;

/// The maximum number of consecutive reads from the worker's stdout or stderr pipe. This many reads of 64 KiB are
/// enough to empty the largest pipe.
const MAX_READS: usize = 16;

/// One of the worker's output pipes, and the function that wraps its bytes in a message.
struct Pipe(File, fn(Vec<u8>) -> Frame);

pub(super) struct Upstream {
    pipes: Vec<Pipe>,
    /// The connection to `worker -S` (this process's stdout), and a buffer for reading the worker's pipes.
    writer: Mutex<(File, Vec<u8>)>,
}

impl Upstream {
    pub(super) fn new(launcher: File, worker: &mut Child) -> io::Result<Self> {
        let stdout = worker
            .stdout
            .take()
            .map(|pipe| Pipe(OwnedFd::from(pipe).into(), Frame::Stdout));
        let stderr = worker
            .stderr
            .take()
            .map(|pipe| Pipe(OwnedFd::from(pipe).into(), Frame::Stderr));
        let pipes: Vec<Pipe> = stdout.into_iter().chain(stderr).collect();

        for Pipe(pipe, _) in &pipes {
            rustix::io::ioctl_fionbio(pipe, true)?;
        }
        Ok(Self {
            pipes,
            writer: Mutex::new((launcher, vec![0; MAX_CHUNK])),
        })
    }

    /// Sends what the worker has printed so far to `worker -S`, and then the message `frame`. The output goes first
    /// because `frame` may carry a task's acknowledgement to the broker, which must not overtake the task's output.
    pub(super) fn send(&self, frame: Option<&Frame>) -> io::Result<()> {
        let mut writer = lock(&self.writer);
        let (launcher, buffer) = &mut *writer;

        let mut written = Ok(());
        for Pipe(pipe, carrier) in &self.pipes {
            for _ in 0..MAX_READS {
                let Ok(count @ 1..) = (&*pipe).read(buffer) else {
                    break;
                };
                // Keep reading the pipes after a write error, or the worker would block on a full pipe and never exit.
                written = written.and(carrier(buffer[..count].to_vec()).write(launcher));
                if count < buffer.len() {
                    break;
                }
            }
        }

        written.and_then(|()| frame.map_or(Ok(()), |frame| frame.write(launcher)))
    }

    /// Waits until the worker prints something or `timeout` expires. Returns `false` once the worker has closed both
    /// stdout and stderr.
    pub(super) fn wait(&self, timeout: Duration) -> io::Result<bool> {
        let polled = self
            .pipes
            .iter()
            .map(|Pipe(pipe, _)| PollFd::new(pipe, PollFlags::IN));
        let mut polled: Vec<_> = polled.collect();

        let timeout = Timespec::try_from(timeout).map_err(io::Error::other)?;
        rustix::io::retry_on_intr(|| poll(&mut polled, Some(&timeout)))?;
        Ok(!polled
            .iter()
            .all(|pipe| pipe.revents().contains(PollFlags::HUP)))
    }
}
