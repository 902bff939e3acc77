//! Follows the index of a work queue's delay queues.

use super::delay_queues::DelayQueues;
use super::presence::{Presence, Scope};
use work_queue::amqp::Connection;
use work_queue::base::Fault;
use work_queue::history::CutShort;
use work_queue::queues::{Auxiliary, Index, QueueName};

/// The entry of the index by which `worker wait` shows `worker status` that it waits for delayed tasks
/// which may be held back. It expires within seconds.
pub const HOLD_NOTICE: &str = "held";

/// Starts the entry of the index that is not persistent, so that a restart of the broker removes it. A
/// random number follows.
pub const MARKER_PREFIX: &str = "up ";

#[derive(Clone)]
pub(super) struct DelayIndex {
    work: QueueName,
    /// What the index has said last, without counts.
    pub content: DelayQueues,
    /// The number of messages in the index at that time.
    entries: Option<u32>,
    presence: Presence,
}

impl DelayIndex {
    pub fn new(work: &QueueName) -> Self {
        Self {
            work: work.clone(),
            content: DelayQueues::default(),
            entries: None,
            presence: Presence::default(),
        }
    }

    /// Makes the next update look for the index, because it is likely to exist by now.
    pub fn expect(&mut self) {
        self.presence
            .expect(&Auxiliary::DelayIndex.name(&self.work));
    }

    /// Makes the next update read the index, because it may use another connection.
    pub fn forget(&mut self) {
        self.entries = None;
        self.presence = Presence::default();
    }

    /// Whether counts that were made with the `earlier` content have covered all delays of this one.
    pub fn adds_nothing_to(&self, earlier: &DelayQueues) -> bool {
        let both = self.content.indexed().zip(earlier.indexed());
        both.is_some_and(|(now, earlier)| now.is_subset(earlier))
    }

    pub fn update(&mut self, connection: &mut Connection, scope: Scope) {
        if let Err(fault) = self.read(connection, scope) {
            self.entries = None;
            self.content.index_fault = Some(fault);
            self.content.markers.clear();
        }
    }

    /// Reads the index, unless its length shows that nothing was added.
    fn read(&mut self, connection: &mut Connection, scope: Scope) -> Result<(), Fault> {
        let name = Auxiliary::DelayIndex.name(&self.work);
        if !self.presence.is_due(&name, scope) {
            return Ok(());
        }
        let Some(counts) = self.presence.count(connection, &name, Scope::Listed)? else {
            (self.content, self.entries) = (DelayQueues::default(), None);
            return Ok(());
        };
        let is_unchanged = self.entries == Some(counts.ready) && counts.consumers == 0;
        if is_unchanged && scope < Scope::Guessed {
            return Ok(());
        }
        let entries = Index::Delays.read_existing(connection, &self.work)?;
        let texts = entries.iter().flatten();
        self.content = DelayQueues {
            has_index: entries.is_some(),
            listed: texts.clone().flat_map(|entry| entry.parse()).collect(),
            has_hold_notice: texts.clone().any(|entry| entry == HOLD_NOTICE),
            markers: texts
                .clone()
                .filter_map(|entry| entry.strip_prefix(MARKER_PREFIX)?.parse().ok())
                .collect(),
            cut_short: texts.filter_map(|it| CutShort::from_entry(it)).collect(),
            ..DelayQueues::default()
        };
        // A notice that expires would make room for an entry that nobody sees.
        let is_stable = counts.consumers == 0 && !self.content.has_hold_notice;
        self.entries = is_stable.then_some(counts.ready);
        Ok(())
    }
}
