//! Reads the delay index: the queue whose messages list the delay queues of a work queue.

use super::delay_queues::DelayQueues;
use super::presence::{Presence, Scope};
use std::collections::BTreeSet;
use wq_amqp::Connection;
use wq_base::Fault;
use wq_queue::history::CutShort;
use wq_queue::queues::{Auxiliary, Index, QueueName};

/// The body of a message by which `worker wait` tells `worker status` that a restarted broker may be holding back
/// delayed tasks. The message is put in the queue that lists the delay queues, and expires within seconds.
pub(crate) const HOLD_NOTICE: &str = "held";

/// The prefix of a marker, which is followed by a random number. A marker is a non-persistent message in the queue that
/// lists the delay queues. If it is still there after an outage, the broker has not restarted.
pub(crate) const MARKER_PREFIX: &str = "up ";

#[derive(Clone)]
pub(super) struct DelayIndex {
    work: QueueName,
    /// The content of the index when it was last read, without task counts.
    pub content: DelayQueues,
    /// The number of messages in the index queue when it was last read. `None` forces the next update to read it again.
    last_message_count: Option<u32>,
    presence: Presence,
}

impl DelayIndex {
    pub(super) fn new(work: &QueueName) -> Self {
        Self {
            work: work.clone(),
            content: DelayQueues::default(),
            last_message_count: None,
            presence: Presence::default(),
        }
    }

    /// Makes the next `update` check at once whether the index queue exists, because it has probably been created by
    /// now.
    pub(super) fn expect(&mut self) {
        self.presence
            .expect(&Auxiliary::DelayIndex.name(&self.work));
    }

    /// Makes the next `update` read the index queue even if its message count is unchanged, because that update may use
    /// another connection.
    pub(super) fn forget(&mut self) {
        self.last_message_count = None;
        self.presence = Presence::default();
    }

    /// Whether the index lists no delay that its `earlier` content lacked. If so, counts based on `earlier` are
    /// complete.
    pub(super) fn adds_nothing_to(&self, earlier: &DelayQueues) -> bool {
        let both = self.content.indexed().zip(earlier.indexed());
        both.is_some_and(|(now, earlier)| now.is_subset(earlier))
    }

    pub(super) fn update(&mut self, connection: &mut Connection, scope: Scope) {
        if let Err(fault) = self.read(connection, scope) {
            self.last_message_count = None;
            self.content.index_fault = Some(fault);
            self.content.markers.clear();
        }
    }

    /// Reads the index queue into `content`, unless its message count shows that nothing was added.
    fn read(&mut self, connection: &mut Connection, scope: Scope) -> Result<(), Fault> {
        let name = Auxiliary::DelayIndex.name(&self.work);
        if !self.presence.is_due(&name, scope) {
            return Ok(());
        }

        // `Scope::Listed` looks for the queue even if it was missing before.
        let Some(counts) = self.presence.count(connection, &name, Scope::Listed)? else {
            // The index queue does not exist.
            self.content = DelayQueues::default();
            self.last_message_count = None;
            return Ok(());
        };

        // The message count omits the entries that another reader holds.
        let has_other_reader = counts.consumers > 0;
        let is_unchanged = !has_other_reader && self.last_message_count == Some(counts.ready);
        let always_rereads = scope == Scope::Guessed;
        if is_unchanged && !always_rereads {
            return Ok(());
        }

        let entries = Index::Delays.read_existing(connection, &self.work)?;
        self.content = entries.as_ref().map_or_default(parse_entries);

        // Remember the message count for the next read, but only if it is reliable. A hold notice expires, which could
        // cancel out an added entry in the count.
        let is_stable = !has_other_reader && !self.content.has_hold_notice;
        self.last_message_count = if is_stable { Some(counts.ready) } else { None };
        Ok(())
    }
}

/// Returns the content of an existing index queue, whose messages are `entries`.
fn parse_entries(entries: &BTreeSet<String>) -> DelayQueues {
    let texts = || entries.iter().map(String::as_str);
    let parse_marker = |entry: &str| entry.strip_prefix(MARKER_PREFIX)?.parse().ok();

    DelayQueues {
        has_index: true,
        listed: texts().flat_map(str::parse).collect(),
        has_hold_notice: entries.contains(HOLD_NOTICE),
        markers: texts().filter_map(parse_marker).collect(),
        cut_short: texts().filter_map(CutShort::from_entry).collect(),
        ..DelayQueues::default()
    }
}
