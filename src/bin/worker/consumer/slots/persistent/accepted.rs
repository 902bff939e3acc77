//! The inputs of a run to which the current process has replied. The run takes back their successes if the
//! replies turn out to be suspect.

use crate::consumer::inbox::Incoming;
use crate::consumer::slots::slot::Slot;
use crate::sink::MAX_RANGES;

#[derive(Default)]
pub(super) struct AcceptedReplies {
    positions: Vec<u64>,
    /// The input position of the latest reply, or `None` if that reply was not the success of a run's input.
    last: Option<u64>,
}

impl AcceptedReplies {
    /// Records an accepted reply. `position` is `None` unless the reply is the success of a run's input.
    pub fn add(&mut self, position: Option<u64>, is_first_of_process: bool) {
        if is_first_of_process {
            self.positions.clear();
        }
        self.positions.extend(position);
        self.last = position;
    }

    pub fn suspect_all(&mut self, slot: &Slot) {
        report_suspects(slot, &std::mem::take(self).positions);
    }

    pub fn suspect_last(&mut self, slot: &Slot) {
        report_suspects(slot, self.last.take().as_slice());
    }
}

/// Tells the run that the replies to the inputs at `positions` are suspect. Call this only after the slot has
/// reported the outcomes of these inputs.
pub(super) fn report_suspects(slot: &Slot, positions: &[u64]) {
    for chunk in positions.chunks(MAX_RANGES) {
        slot.outbox().send(Incoming::Suspect(chunk.to_vec()));
    }
}
