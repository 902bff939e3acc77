//! Tracks which inputs of `worker run` the current process of a persistent command has replied to with success. If the
//! replies turn out to be unreliable, `worker run` no longer counts these inputs as done.

use crate::outbox::SlotMessage;
use crate::sink::MAX_RANGES;
use crate::slot::Slot;

#[derive(Default)]
pub(super) struct AcceptedReplies {
    positions: Vec<u64>,
    /// The position, in the input list of `worker run`, of the input that got the latest reply. `None` if that reply
    /// was a failure, or its task was not such an input.
    last: Option<u64>,
}

impl AcceptedReplies {
    /// Records a reply of the persistent command. `position` is the task's place in the input list of `worker run`, or
    /// `None` if the task failed or is not such an input.
    pub(super) fn add(&mut self, position: Option<u64>, is_first_of_process: bool) {
        if is_first_of_process {
            self.positions.clear();
        }
        self.positions.extend(position);
        self.last = position;
    }

    pub(super) fn suspect_all(&mut self, slot: &Slot) {
        report_suspects(slot, &std::mem::take(self).positions);
    }

    pub(super) fn suspect_last(&mut self, slot: &Slot) {
        report_suspects(slot, self.last.take().as_slice());
    }
}

/// Tells `worker run` that the command's replies to the inputs at `positions` may be wrong. Call this only after the
/// slot has reported the outcomes of these inputs.
pub(super) fn report_suspects(slot: &Slot, positions: &[u64]) {
    for chunk in positions.chunks(MAX_RANGES) {
        slot.outbox().send(SlotMessage::Suspect(chunk.to_vec()));
    }
}
