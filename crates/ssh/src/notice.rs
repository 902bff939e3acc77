//! What the threads of an ssh session report to the main loop of `worker -S`.

use crate::protocol::Frame;
use crate::supervisor::Failure;
use std::time::Duration;

/// What the threads of an ssh session report to the main loop of `worker -S`.
pub(super) enum Notice {
    /// The ssh session is uploading or waiting for its turn to log in or upload, so the host must not be considered
    /// silent.
    Waiting,
    /// An ssh login or an upload is starting, so the host may be silent for this much longer than the usual timeout.
    Connecting(Duration),
    /// This executable is being copied to the host. The value is the size of the upload in bytes.
    Copying(usize),
    Frame(Frame),
    /// The ssh session has ended without a message that says how the worker exited.
    Failed(Failure),
}

pub(super) type Listener = Box<dyn Fn(Notice) + Send>;
