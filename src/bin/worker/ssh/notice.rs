//! What the threads of a session tell the launcher.

use super::protocol::Frame;
use super::supervisor::Failure;
use std::time::Duration;

/// What a session reports.
pub(super) enum Notice {
    /// The session is busy or waiting for its turn, so the host must not be considered silent.
    Waiting,
    /// The login may take this much longer than usual.
    Connecting(Duration),
    /// The host gets a copy of this many bytes.
    Copying(usize),
    Frame(Frame),
    /// The session has ended without a last frame.
    Failed(Failure),
}

pub(super) type Listener = Box<dyn Fn(Notice) + Send>;
