//! The core's interface: [`Step`]s come out, and each [`Question`] gets an [`Answer`].

use super::OnUnknown;
use crate::observe::{Plan, Snapshot};
use crate::requests::{Request, WorkerStatus};
use std::time::{Duration, Instant};
use work_queue::base::Fault;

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
    },
}

impl Role {
    pub(super) fn on_unknown(&self) -> OnUnknown {
        match self {
            Self::Wait(on_unknown) => *on_unknown,
            Self::Watcher { .. } => OnUnknown::KeepWaiting,
        }
    }

    /// Returns when the watcher's worker last reconnected, which may be before the watcher started.
    pub(super) fn reconnected_at(&self, seen: &Snapshot, now: Instant) -> Option<Instant> {
        let Self::Watcher { worker, .. } = self else {
            return None;
        };
        let own = seen.workers.iter().find(|other| other.id == *worker)?;
        let report = own.connection.as_ref()?;
        report.interruption?;
        now.checked_sub(Duration::from_millis(report.age_ms))
    }
}

/// Something that the driver must do.
#[derive(Debug)]
pub enum Step {
    Ask(Question),
    /// A watcher's sleep ends early when its worker becomes idle.
    Sleep {
        until: Instant,
    },
    Warn(String),
    /// Announce a wait of minutes, even to a user who wants no warnings.
    WarnAlways(String),
    /// A warning about a consumer that does not reply. The caller may know whose that is.
    WarnOfSilentConsumer(String),
    /// Add a marker to the index of delays.
    Mark,
    /// Send this to all workers, and expect no reply.
    Notify(Request),
    /// Tell `worker status` that the broker may be holding back delayed tasks. The notice expires after this
    /// duration.
    NoteHold(Duration),
    /// The snapshot that shows the job finished, or why the end cannot be seen.
    End(Result<Box<Snapshot>, Fault>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Question {
    Observe(Plan),
    /// Announces the watcher to the workers, whose number is `workers`. With a `timeout`, waits for a reply from a
    /// worker that has tasks.
    Announce {
        watcher: u64,
        workers: u16,
        marker: Option<u64>,
        timeout: Option<Duration>,
    },
}

#[derive(Debug)]
pub enum Answer {
    Snapshot(Box<Snapshot>),
    /// The workers that have replied to an announcement.
    Busy(Vec<WorkerStatus>),
}
