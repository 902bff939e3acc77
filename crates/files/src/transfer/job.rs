//! What a run and the server of its files tell each other under `--transfer`.

use indicatif::DecimalBytes;
use serde::{Deserialize, Serialize};
use std::{fmt, io};

/// An input as a host names it. The user's machine checks both fields against the job's list.
#[derive(Clone, Copy)]
pub struct ListedInput<'a> {
    pub position: u64,
    pub body: &'a [u8],
}

/// What the job's records say about an input that a host names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Listing {
    Unknown,
    /// The input is in the list, and may make its output, if it has one.
    Listed,
    /// The input is in the list, but its output belongs to another input.
    WithoutClaim,
}

/// What a job has recorded of its list.
pub trait JobList: Send + Sync {
    fn look_up(&self, input: ListedInput<'_>) -> io::Result<Listing>;
}

pub type InputCheck = Box<dyn JobList>;

/// How many bytes of files the user's machine has sent and received.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, Serialize)]
pub struct ByteCounts {
    pub sent: u64,
    pub received: u64,
}

impl ByteCounts {
    pub fn add(&mut self, more: Self) {
        self.sent = self.sent.saturating_add(more.sent);
        self.received = self.received.saturating_add(more.received);
    }

    pub fn total(self) -> u64 {
        self.sent.saturating_add(self.received)
    }
}

impl fmt::Display for ByteCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sent = DecimalBytes(self.sent);
        let received = DecimalBytes(self.received);
        write!(f, "{sent} sent, {received} received")
    }
}
