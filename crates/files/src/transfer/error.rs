//! Why an attempt's files have not arrived.

use crate::output_file::shown;
use rustix::io::Errno;
use std::io;
use std::path::Path;

#[derive(Debug, PartialEq, Eq)]
pub enum TransferError {
    /// The worker is stopping, or the task was cancelled.
    Interrupted,
    /// The other end has left the exchange, or the ssh session has ended.
    Closed,
    /// The input cannot run until the user has acted, for this reason.
    Impossible(String),
    /// The user has not said what happens to the extra files of a successful command. The text is the error.
    HasExtraFiles(String),
    /// This attempt has failed, for this reason.
    Failed(String),
    /// The receiving disk is full or broken.
    Disk(String),
    /// The receiving machine is out of descriptors or memory for now.
    Shortage(String),
    /// The disk of the user's machine was full. That machine halts the job if the disk stays full.
    NoRoomForOutput,
    /// The input needs more room than it has got, and is requeued at no cost in attempts.
    Elsewhere,
    /// The host's disk is full without any file of this job's inputs.
    HostFull(String),
    /// The base files cannot be fetched, so no input can run on this host.
    NoBase(String),
}

impl TransferError {
    pub(super) fn cannot_read(path: &Path, error: &io::Error) -> Self {
        Self::Failed(format!("cannot read `{}`: {error}", shown(path)))
    }

    pub(super) fn cannot_write(path: &Path, error: &io::Error) -> Self {
        let text = format!("cannot write `{}`: {error}", shown(path));
        match Errno::from_io_error(error) {
            Some(Errno::NOSPC | Errno::DQUOT | Errno::ROFS | Errno::IO) => Self::Disk(text),
            Some(Errno::MFILE | Errno::NFILE | Errno::NOMEM) => Self::Shortage(text),
            _ => Self::Failed(text),
        }
    }

    pub(super) fn invalid() -> Self {
        Self::Failed("the other machine has sent an invalid message".to_owned())
    }
}
