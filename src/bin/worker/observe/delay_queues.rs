//! What a search has found out about the delay queues.

use super::hold::HOLD_TIME;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use work_queue::amqp::Declared;
use work_queue::base::Fault;
use work_queue::history::CutShort;

/// The result of one search.
#[derive(Clone, Debug, Default)]
pub struct DelayQueues {
    pub found: BTreeMap<Duration, Declared>,
    pub has_index: bool,
    /// The delays in the index, in milliseconds.
    pub listed: BTreeSet<u64>,
    /// The index has a [`super::HOLD_NOTICE`].
    pub has_hold_notice: bool,
    /// The numbers of the markers in the index. Observers that start together each write one.
    pub markers: BTreeSet<u64>,
    /// How long this broker may hold back tasks after a restart, if it was asked.
    pub broker_hold_time: Option<Duration>,
    /// The lists that the index names as cut short.
    pub cut_short: BTreeSet<CutShort>,
    /// Why the index could not be read.
    pub index_fault: Option<Fault>,
    /// Why a queue could not be counted that is known to exist, or that workers are configured to use.
    pub count_fault: Option<Fault>,
}

impl DelayQueues {
    /// Returns the fault that may have left queues out of the result.
    pub fn fault(&self) -> Option<&Fault> {
        self.count_fault.as_ref().or(self.index_fault.as_ref())
    }

    /// Returns these counts combined with the entries of `index`, which was read later.
    pub(super) fn with_index(self, index: &Self) -> Self {
        Self {
            found: self.found,
            count_fault: self.count_fault,
            broker_hold_time: self.broker_hold_time,
            ..index.clone()
        }
    }

    /// Returns the delays in the index, or `None` if reading failed. A missing index counts as empty.
    pub fn indexed(&self) -> Option<&BTreeSet<u64>> {
        self.index_fault.is_none().then_some(&self.listed)
    }

    pub fn hold_time(&self) -> Duration {
        self.broker_hold_time.unwrap_or(HOLD_TIME)
    }

    /// Whether the index is on a cluster node that is down.
    pub fn has_lost_index(&self) -> bool {
        self.index_fault.as_ref().is_some_and(Fault::is_unavailable)
    }

    pub fn tasks(&self) -> u64 {
        self.found
            .values()
            .map(|queue| u64::from(queue.ready))
            .sum()
    }
}
