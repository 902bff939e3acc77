//! Makes sure that under `--rate` a task begins at the moment of its turn.
//!
//! A task that gets its permit and then waits, for a persistent command to load or for a command
//! that cannot be started, would begin together with others that have waited. So a permit is only
//! requested once a slot is ready, and another try to start a command needs a new permit.

use super::tasks::{STARTABLE, Stage};
use super::{Action, Worker};
use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Readiness {
    /// [`Action::Prepare`] has no reply yet.
    Preparing,
    Ready,
}

/// The free slots that were asked to prepare their persistent command.
#[derive(Debug, Default)]
pub(super) struct PreparedSlots(BTreeMap<usize, Readiness>);

impl PreparedSlots {
    pub fn on_prepared(&mut self, slot: usize) {
        if let Some(readiness) = self.0.get_mut(&slot) {
            *readiness = Readiness::Ready;
        }
    }

    fn first_ready(&self) -> Option<usize> {
        let is_ready =
            |(slot, state): (&usize, &Readiness)| (*state == Readiness::Ready).then_some(*slot);
        self.0.iter().find_map(is_ready)
    }

    /// Removes a ready slot, which must be prepared again after its task.
    pub fn take_ready(&mut self) -> Option<usize> {
        let slot = self.first_ready()?;
        self.0.remove(&slot);
        Some(slot)
    }

    /// Forgets slot `first` and all later ones, whose commands may be closed.
    pub fn forget_from(&mut self, first: usize) {
        self.0.retain(|slot, _| *slot < first);
    }
}

impl Worker {
    /// Prepares a free slot for each waiting task. Returns whether a task could begin at once.
    pub(super) fn prepare_slots(&mut self) -> bool {
        if !self.settings.is_persistent || self.settings.start_interval.is_none() {
            return true;
        }
        let free = self.settings.slots.saturating_sub(self.running());
        let wanted = free.min(self.tasks.count(STARTABLE));
        for slot in 0..self.settings.slots {
            if self.prepared.0.len() >= wanted || self.is_stopping() {
                break;
            }
            if !self.tasks.occupies(slot) && !self.prepared.0.contains_key(&slot) {
                self.prepared.0.insert(slot, Readiness::Preparing);
                self.act(Action::Prepare(slot));
            }
        }
        self.prepared.first_ready().is_some()
    }

    /// Whether a task has a free slot, and waits only because of `--rate`.
    pub(super) fn awaits_turn(&self) -> bool {
        self.settings.start_interval.is_some() && !self.is_full() && self.tasks.has(STARTABLE)
    }

    /// Offers a new permit to a task whose command could not be started, and then to the waiting ones.
    pub(super) fn take_turn(&mut self) {
        if let Some(held) = self.tasks.take_first(&[Stage::Unstarted]) {
            self.retry_start(held);
        }
        self.start_tasks();
    }
}
