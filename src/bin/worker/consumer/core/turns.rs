//! Makes sure that under `--rate` a task begins at the moment of its turn.
//!
//! A task that gets its permit and then waits, for a persistent command to load or for a command
//! that cannot be started, would begin together with others that have waited. So a permit is only
//! requested once a slot is ready, and another try to start a command needs a new permit.

use std::collections::BTreeMap;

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

    /// Forgets slot `first` and all later ones, whose commands may be closed.
    pub fn forget_from(&mut self, first: usize) {
        self.0.retain(|slot, _| *slot < first);
    }
}
