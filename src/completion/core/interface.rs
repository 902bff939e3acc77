//! The core's interface: [`Step`]s come out, and each [`Question`] gets an [`Answer`].

use super::OnUnknown;
use crate::base::Fault;
use crate::completion::observe::Snapshot;
use crate::control::{Request, WorkerStatus};
use std::time::{Duration, Instant};

/// On whose behalf the job is observed.
#[derive(Clone, Debug)]
pub enum Role {
    /// `worker wait`.
    Wait(OnUnknown),
    /// The elected worker, for all workers with `--until-done`.
    Watcher {
        /// The worker's ID in the election.
        id: u64,
        /// The worker's ID in replies.
        worker: String,
        /// How often the worker has lost its connection.
        reconnects: u64,
    },
}

/// Something that the driver must do.
#[derive(Debug)]
pub enum Step {
    Ask(Question),
    Sleep {
        until: Instant,
    },
    Warn(String),
    /// Send this to all workers, and expect no reply.
    Publish(Request),
    /// The snapshot that shows the job finished, or why the end cannot be seen.
    End(Result<Box<Snapshot>, Fault>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Question {
    /// How many workers listen for requests?
    Roster,
    /// Announces the watcher. Does a worker with tasks reply within `timeout`?
    Announce {
        watcher: u64,
        workers: u16,
        timeout: Duration,
    },
    /// Are tasks ready in the work queue?
    Backlog,
    /// Are tasks ready or delayed?
    Queued,
    /// What do all workers and queues report?
    Everything {
        /// A consumer counts as silent this long after the last reply of any other.
        timeout: Duration,
        /// Also search for delay queues that are not indexed.
        guess_delays: bool,
        /// Also read whether the queue is paused.
        with_pause: bool,
    },
}

#[derive(Debug)]
pub enum Answer {
    Roster(u32),
    /// The workers that have replied to an announcement.
    Busy(Vec<WorkerStatus>),
    /// Whether tasks are certainly there, for [`Question::Backlog`] and [`Question::Queued`].
    HasTasks(bool),
    Everything(Box<Snapshot>),
}
