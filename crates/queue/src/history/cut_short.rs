//! The notice that a sender (a process that sends tasks) stopped before the end of its input, for example after a
//! signal.
//!
//! The sender stores the notice as an entry in `QUEUE.index.delays`, a queue that normally lists the delay queues,
//! because `worker wait` always reads that list. The sender's last history record has the same information, but
//! `worker wait` reads only the last seconds of the history. Earlier releases ignore the entry, because it is not a
//! number.

use humantime::format_rfc3339_seconds;
use std::fmt;
use std::time::{Duration, UNIX_EPOCH};
use wq_base::counted;

const ENTRY_PREFIX: &str = "cut-short ";

/// A notice that a process stopped sending tasks before it reached the end of its input. Notices are ordered by time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CutShort {
    /// When the sender stopped, in seconds since 1970.
    time: u32,
    confirmed: u64,
    /// The `HOST:PID` of the process that was sending tasks. Escape it before printing.
    sender: String,
}

impl CutShort {
    pub fn new(time_ms: u64, confirmed: u64, sender: String) -> Self {
        let time = u32::try_from(time_ms / 1000).unwrap_or(u32::MAX);
        Self {
            time,
            confirmed,
            sender,
        }
    }

    /// Formats the notice as an entry for `QUEUE.index.delays`. That queue normally lists the delay queues, and also
    /// holds this notice because `worker wait` always reads it.
    pub fn entry(&self) -> String {
        format!(
            "{ENTRY_PREFIX}{} {} {}",
            self.time, self.confirmed, self.sender
        )
    }

    pub fn from_entry(entry: &str) -> Option<Self> {
        let mut words = entry.strip_prefix(ENTRY_PREFIX)?.splitn(3, ' ');
        Some(Self {
            time: words.next()?.parse().ok()?,
            confirmed: words.next()?.parse().ok()?,
            sender: words.next()?.chars().take(255).collect(),
        })
    }
}

impl fmt::Display for CutShort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = format_rfc3339_seconds(UNIX_EPOCH + Duration::from_secs(self.time.into()));
        let sender = &self.sender;
        let tasks = counted(self.confirmed, "task");
        write!(
            f,
            "the list of sender {sender} was cut short after {tasks}, at {time}"
        )
    }
}
