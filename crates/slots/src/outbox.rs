//! The messages with which the slots reach their owner, the worker's event loop.

use crate::run_output::{Lines, RunOutput};
use crate::{CannotRun, FetchEnd, FilesId};
use std::sync::Arc;
use wq_base::Fault;
use wq_queue::task::Task;

pub enum SlotMessage {
    /// The attempt in this slot finished or could not start.
    Ended {
        slot: usize,
        run: Result<RunOutput, CannotRun>,
    },
    /// A slot has gone on to its next task by itself, and its result waits for [`crate::Slots::reclaim`].
    Continued,
    /// This slot's persistent command is ready to take a task.
    Prepared(usize),
    /// The reply to [`crate::Slots::check_output`].
    OutputChecked {
        task: Arc<Task>,
        needs_process: bool,
    },
    /// The reply to [`crate::Slots::fetch`].
    Fetched(FilesId, FetchEnd),
    /// The command in this slot has ended, and its output is on its way to the user's machine.
    Returning(usize),
    /// The attempt whose command ran in `slot` has ended with the return of its output.
    Returned {
        slot: usize,
        files: FilesId,
        run: Result<RunOutput, CannotRun>,
    },
    /// Another host would start the task with these files sooner.
    GiveUp(FilesId),
    /// The disk of the scratch directory is full without any task's files.
    HostFull(Fault),
    Lines(Box<Lines>),
    /// The positions, in the input list of a `worker run`, of inputs that were reported as successful although the
    /// command's replies to them may be wrong.
    Suspect(Vec<u64>),
    /// A slot has closed its persistent command at shutdown.
    CommandClosed(Result<(), Fault>),
    Note(String),
    Warning(String),
    /// A warning that is shown even with `--quiet`.
    UrgentWarning(String),
}

/// The handle with which the slots' threads send their messages.
#[derive(Clone)]
pub struct Outbox(Arc<dyn Fn(SlotMessage) + Send + Sync>);

impl Outbox {
    pub fn new(deliver: impl Fn(SlotMessage) + Send + Sync + 'static) -> Self {
        Self(Arc::new(deliver))
    }

    #[cfg(test)]
    pub(super) fn for_test() -> (Self, crossbeam_channel::Receiver<SlotMessage>) {
        let (sender, inbox) = crossbeam_channel::unbounded();
        (Self::new(move |message| drop(sender.send(message))), inbox)
    }

    pub(super) fn send(&self, message: SlotMessage) {
        self.0(message);
    }

    pub(super) fn warn_always(&self, text: String) {
        self.send(SlotMessage::UrgentWarning(text));
    }

    pub(super) fn warn(&self, text: String) {
        self.send(SlotMessage::Warning(text));
    }
}
