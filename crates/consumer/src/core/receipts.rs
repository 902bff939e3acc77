//! Holds back acknowledgements until a `worker run` has recorded the outcomes of their tasks in its ledger.
//!
//! If the broker forgot a task before the ledger knew its outcome, a crash between the two would lose the input.

use std::collections::VecDeque;
use wq_amqp::AckToken;

/// What a `worker run` says about the outcomes that this worker has reported. An outcome that the run records at once
/// needs no news.
#[derive(Clone, Copy, Debug)]
pub enum LedgerNews {
    /// The outcome that was just reported is not recorded yet.
    Pending,
    /// This many of all pending outcomes are recorded by now. The run records them in order.
    Recorded(u64),
    /// No further outcome will be recorded.
    Closed,
}

#[derive(Debug, Default)]
pub(super) struct Receipts {
    /// The number of outcomes that have ever been pending.
    pending: u64,
    recorded: u64,
    /// The groups of held acknowledgements, each with the value that `recorded` must reach before it is sent.
    held: VecDeque<(u64, Vec<AckToken>)>,
    is_closed: bool,
}

impl Receipts {
    pub(super) fn on_news(&mut self, news: LedgerNews) {
        match news {
            LedgerNews::Pending => self.pending += 1,
            LedgerNews::Recorded(count) => self.recorded = count,
            LedgerNews::Closed => self.is_closed = true,
        }
    }

    /// Holds `tokens` until all outcomes that have been reported so far are recorded.
    pub(super) fn hold(&mut self, tokens: Vec<AckToken>) {
        self.held.push_back((self.pending, tokens));
    }

    /// Removes and returns the next group of acknowledgements that may be sent.
    pub(super) fn release(&mut self) -> Option<Vec<AckToken>> {
        let is_recorded = |(needed, _): &mut (u64, _)| *needed <= self.recorded;
        let (_, tokens) = self.held.pop_front_if(is_recorded)?;
        Some(tokens)
    }

    /// Whether an outcome is not recorded yet, and still may be.
    pub(super) fn is_awaited(&self) -> bool {
        self.recorded < self.pending && !self.is_closed
    }

    /// Whether an acknowledgement is held that may still be released.
    pub(super) fn holds_acks(&self) -> bool {
        !self.held.is_empty() && !self.is_closed
    }
}
