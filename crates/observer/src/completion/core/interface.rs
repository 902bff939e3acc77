//! The interface of the state machine that decides whether a job is finished. The state machine emits [`Step`]s for its
//! caller to execute, and receives an [`Answer`] to each [`Question`].

use super::OnUnknown;
use crate::observe::{Plan, Snapshot};
use crate::requests::{WorkerRequest, WorkerStatus};
use std::time::{Duration, Instant};
use wq_base::Fault;

/// The kind of process that is waiting for the job to finish.
#[derive(Clone, Debug)]
pub enum Role {
    /// The command `worker wait`.
    Wait(OnUnknown),
    /// The worker that was elected to detect the end of the job on behalf of all workers with `--until-done`.
    Watcher {
        /// The ID under which this worker takes part in the election of the watcher.
        id: u64,
        /// The ID that this worker gives in its replies to status requests.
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

    /// Returns when the worker that is watching the job last reconnected to the broker, according to that worker's own
    /// status reply in `seen`. Returns `None` for `worker wait`, or if the worker has never reconnected.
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

/// An action that the state machine asks its caller to perform, since it does no I/O itself.
#[derive(Debug)]
pub enum Step {
    Ask(Question),
    /// Sleep until this time. Inside a worker, the sleep ends early when the worker becomes idle.
    Sleep {
        until: Instant,
    },
    Warn(String),
    /// Print this warning even under `--quiet`, because it explains a wait of minutes.
    WarnAlways(String),
    /// Print this warning, which says that a consumer of the queue does not reply to status requests. This warning has
    /// a variant of its own because the caller may know which program the consumer belongs to.
    WarnOfSilentConsumer(String),
    /// Print this warning, unless the caller knows that these senders will end.
    WarnOfActiveSenders(ActiveSenders),
    /// Add a marker (a non-persistent message with a random number) to the queue that lists the delay queues. If the
    /// marker is still there after an outage, the broker has not restarted.
    Mark,
    /// Send this request to all workers, and expect no reply.
    Notify(WorkerRequest),
    /// Leave a notice for `worker status` that a restarted broker may be holding back delayed tasks. The notice expires
    /// after this duration.
    NoteHold(Duration),
    /// Stop, with the snapshot that shows that the job is finished, or with the reason why that cannot be determined.
    End(Result<Box<Snapshot>, Fault>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Question {
    Observe(Plan),
    /// Tell all workers that the worker with the ID `watcher` is checking for the end of the job, so the others need
    /// not check. `workers` is the number of workers. With a `timeout`, also wait that long for a reply from any worker
    /// that has tasks.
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
    /// The workers that have replied to a `Question::Announce`. Only workers that have tasks reply to it.
    Busy(Vec<WorkerStatus>),
}

/// The reason why a job is not finished while a `new_task` is still sending tasks.
#[derive(Debug)]
pub struct ActiveSenders {
    pub description: String,
}

impl ActiveSenders {
    /// Returns the description, with advice for a sender that never ends.
    pub fn warning(&self) -> String {
        format!(
            "{}; if its input never ends, run that new_task without a history, \
             or use `worker wait --ignore-unknown`",
            self.description
        )
    }
}
