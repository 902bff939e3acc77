//! Ensures that under `--rate` a task starts as soon as it gets its permit from the rate limiter.
//!
//! A task that had to wait after getting its permit could start together with later tasks, and exceed the rate. Such a
//! wait occurs while a persistent command loads, or while a command cannot be started. So a permit is requested only
//! once a slot is ready, and each new try to start a command needs a new permit. A task whose `--output` file is up to
//! date starts no process, and needs no permit.

use std::collections::BTreeMap;
use std::sync::Arc;
use wq_queue::task::Task;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// The slot is starting its persistent command, and has not replied to [`super::WorkerAction::Prepare`] yet.
    Preparing,
    Ready,
}

/// The free slots that were asked to start their persistent command in advance, and whether each is ready.
#[derive(Debug, Default)]
pub(super) struct PreparedSlots(BTreeMap<usize, State>);

impl PreparedSlots {
    pub(super) fn on_prepared(&mut self, slot: usize) {
        if let Some(state) = self.0.get_mut(&slot) {
            *state = State::Ready;
        }
    }

    /// Chooses which of the `free` slots must start their persistent command now, so that `wanted` slots will be ready
    /// for a task. Marks the chosen slots as preparing, and returns them.
    pub(super) fn prepare(
        &mut self,
        free: impl Iterator<Item = usize>,
        wanted: usize,
    ) -> Vec<usize> {
        let missing = wanted.saturating_sub(self.0.len());
        let unprepared = free.filter(|slot| !self.0.contains_key(slot));
        let slots: Vec<usize> = unprepared.take(missing).collect();

        self.0
            .extend(slots.iter().map(|slot| (*slot, State::Preparing)));
        slots
    }

    pub(super) fn first_ready(&self) -> Option<usize> {
        let (slot, _) = self.0.iter().find(|(_, state)| **state == State::Ready)?;
        Some(*slot)
    }

    /// Removes and returns a slot whose persistent command is ready. The slot must be prepared again after its task.
    pub(super) fn take_ready(&mut self) -> Option<usize> {
        let slot = self.first_ready()?;
        self.0.remove(&slot);
        Some(slot)
    }

    /// Marks slot `first` and all higher slots as not ready for a task, because their persistent commands may be
    /// closed.
    pub(super) fn forget_from(&mut self, first: usize) {
        self.0.retain(|slot, _| *slot < first);
    }
}

/// Whether the next task must wait for its turn under `--rate`. It need not if its `--output` file is up to date.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    /// A slot is still checking the task's `--output` file ([`super::WorkerAction::CheckOutput`]).
    Unknown,
    Turn,
    Nothing,
}

/// The latest task whose `--output` file a slot was asked to check, and the result of the check.
#[derive(Debug, Default)]
pub(super) struct OutputCheck(Option<(Arc<Task>, Need)>);

impl OutputCheck {
    /// Returns whether `task` must wait for its turn under `--rate`, or `None` if no slot was asked to check its
    /// `--output` file.
    pub(super) fn need(&self, task: &Arc<Task>) -> Option<Need> {
        let (checked, need) = self.0.as_ref()?;
        if Arc::ptr_eq(checked, task) {
            Some(*need)
        } else {
            None
        }
    }

    pub(super) fn on_request(&mut self, task: Arc<Task>) {
        self.0 = Some((task, Need::Unknown));
    }

    pub(super) fn on_reply(&mut self, task: &Arc<Task>, needs_process: bool) {
        let Some((checked, need)) = &mut self.0 else {
            return;
        };
        if Arc::ptr_eq(checked, task) {
            *need = if needs_process {
                Need::Turn
            } else {
                Need::Nothing
            };
        }
    }
}
