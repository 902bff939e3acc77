//! Ensures that under `--rate` a task starts at the moment of its turn.
//!
//! If a task got its permit and then had to wait, it would start together with other tasks that have waited. A task
//! can wait for a persistent command to load, or for a command that cannot be started yet. So a permit is requested
//! only once a slot is ready, and each new try to start a command needs a new permit. A task whose file under
//! `--output` is up to date starts no process, and needs no turn.

use std::collections::BTreeMap;
use std::sync::Arc;
use work_queue::task::Task;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// [`super::Action::Prepare`] has no reply yet.
    Preparing,
    Ready,
}

/// The free slots that were asked to prepare their persistent command.
#[derive(Debug, Default)]
pub(super) struct PreparedSlots(BTreeMap<usize, State>);

impl PreparedSlots {
    pub fn on_prepared(&mut self, slot: usize) {
        if let Some(state) = self.0.get_mut(&slot) {
            *state = State::Ready;
        }
    }

    /// Returns the `free` slots that must be prepared now, so that `wanted` slots will be ready.
    pub fn prepare(&mut self, free: impl Iterator<Item = usize>, wanted: usize) -> Vec<usize> {
        let missing = wanted.saturating_sub(self.0.len());
        let unprepared = free.filter(|slot| !self.0.contains_key(slot));
        let slots: Vec<usize> = unprepared.take(missing).collect();
        self.0
            .extend(slots.iter().map(|slot| (*slot, State::Preparing)));
        slots
    }

    pub fn first_ready(&self) -> Option<usize> {
        let is_ready = |(slot, state): (&usize, &State)| (*state == State::Ready).then_some(*slot);
        self.0.iter().find_map(is_ready)
    }

    /// Removes a ready slot, which must be prepared again after its task.
    pub fn take_ready(&mut self) -> Option<usize> {
        let slot = self.first_ready()?;
        self.0.remove(&slot);
        Some(slot)
    }

    /// Forgets slot `first` and all later slots, because their persistent commands may be closed.
    pub fn forget_from(&mut self, first: usize) {
        self.0.retain(|slot, _| *slot < first);
    }
}

/// What is known about whether the next task needs a turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    /// [`super::Action::CheckOutput`] has no reply yet.
    Unknown,
    Turn,
    Nothing,
}

/// The latest task that a slot was asked to check, and the reply.
#[derive(Debug, Default)]
pub(super) struct OutputCheck(Option<(Arc<Task>, Need)>);

impl OutputCheck {
    /// Returns whether `task` needs a turn, or `None` if no slot was asked to check it.
    pub fn need(&self, task: &Arc<Task>) -> Option<Need> {
        let (checked, need) = self.0.as_ref()?;
        Arc::ptr_eq(checked, task).then_some(*need)
    }

    pub fn on_request(&mut self, task: Arc<Task>) {
        self.0 = Some((task, Need::Unknown));
    }

    pub fn on_reply(&mut self, task: &Arc<Task>, needs_process: bool) {
        if let Some((_, need)) = self.0.as_mut().filter(|it| Arc::ptr_eq(&it.0, task)) {
            *need = if needs_process {
                Need::Turn
            } else {
                Need::Nothing
            };
        }
    }
}
