//! What is known about the delay queues of a work queue.

use super::hold::HOLD_TIME;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use wq_amqp::Declared;
use wq_base::Fault;
use wq_queue::history::CutShort;

/// The result of one search for the delay queues of a work queue.
#[derive(Clone, Debug, Default)]
pub struct DelayQueues {
    pub found: BTreeMap<Duration, Declared>,
    pub has_index: bool,
    /// The delays, in milliseconds, that the delay index (the queue that lists the delay queues) contains.
    pub listed: BTreeSet<u64>,
    /// Whether `worker wait` has left a [`super::HOLD_NOTICE`], which says that a restarted broker may be holding back
    /// delayed tasks.
    pub has_hold_notice: bool,
    /// The random numbers of the markers on the broker. A marker is a non-persistent message, so it disappears if the
    /// broker restarts. There may be several, because processes that start together each write their own.
    pub markers: BTreeSet<u64>,
    /// How long this broker may hold back delayed tasks after a restart, or `None` if that was not determined.
    pub broker_hold_time: Option<Duration>,
    /// The records left by senders (such as `new_task`) that stopped before they had sent their whole list of inputs.
    pub cut_short: BTreeSet<CutShort>,
    /// Why the queue that lists the delay queues could not be read.
    pub index_fault: Option<Fault>,
    /// The error from counting a delay queue. A refusal of access is ignored if the queue's name was only a guess.
    pub count_fault: Option<Fault>,
}

impl DelayQueues {
    /// Returns the fault that may have left queues out of the result.
    pub fn fault(&self) -> Option<&Fault> {
        self.count_fault.as_ref().or(self.index_fault.as_ref())
    }

    /// Returns these queue counts combined with `index`, a more recent reading of the list of delay queues.
    pub(super) fn with_index(self, index: &Self) -> Self {
        Self {
            found: self.found,
            count_fault: self.count_fault,
            broker_hold_time: self.broker_hold_time,
            ..index.clone()
        }
    }

    /// Returns the delays, in milliseconds, in the broker's list of delay queues, or `None` if that list could not be
    /// read. A missing list counts as empty.
    pub(crate) fn indexed(&self) -> Option<&BTreeSet<u64>> {
        match self.index_fault {
            Some(_) => None,
            None => Some(&self.listed),
        }
    }

    pub fn hold_time(&self) -> Duration {
        self.broker_hold_time.unwrap_or(HOLD_TIME)
    }

    /// Whether the queue that lists the delay queues is on a cluster node that is down.
    pub(crate) fn has_lost_index(&self) -> bool {
        self.index_fault.as_ref().is_some_and(Fault::is_unavailable)
    }

    pub fn tasks(&self) -> u64 {
        self.found
            .values()
            .map(|queue| u64::from(queue.ready))
            .sum()
    }
}
