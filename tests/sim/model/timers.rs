//! The broker's timers.

use crate::Time;
use crate::method::{ChannelId, ConfirmKind, ConnectionId};
use std::collections::BTreeMap;

/// The event that a timer triggers.
#[derive(Clone, Debug)]
pub(crate) enum Due {
    /// A queue accepts or rejects a publish.
    Decided {
        connection: ConnectionId,
        channel: ChannelId,
        tag: u64,
        confirm: ConfirmKind,
        /// The queue and position of the stored message.
        stored: Option<(String, u64)>,
    },
    /// The queue `to` confirms a message that was dead-lettered from `from`.
    Transferred {
        from: (String, u64),
        to: (String, u64),
    },
    /// The message at the head of a queue expires.
    Expires(String),
    /// A channel sends its buffered deliveries.
    FlushDeliveries(ConnectionId, ChannelId),
    /// A channel resumes after a slow request.
    ResumeChannel(ConnectionId, ChannelId),
    /// A declaration is answered with zeros, because the queue's leader is slow.
    CountTimedOut(ConnectionId, ChannelId),
    /// A request fails with an internal error that closes the connection.
    Fails(ConnectionId),
    /// Unsettled deliveries are checked against the consumer timeout.
    CheckConsumerTimeout,
    /// A quorum queue has a leader again.
    Elected(String),
}

/// Pending timers, ordered by time and then by insertion.
#[derive(Debug, Default)]
pub(crate) struct Timers {
    due: BTreeMap<(Time, u64), Due>,
    scheduled: u64,
}

impl Timers {
    pub(crate) fn schedule(&mut self, at: Time, due: Due) {
        self.scheduled += 1;
        self.due.insert((at, self.scheduled), due);
    }

    pub(crate) fn next_due(&self) -> Option<Time> {
        self.due.first_key_value().map(|((at, _), _)| *at)
    }

    pub(crate) fn pop_due(&mut self, now: Time) -> Option<(Time, Due)> {
        if self.next_due()? > now {
            return None;
        }
        let ((at, _), due) = self.due.pop_first()?;
        Some((at, due))
    }

    pub(crate) fn any(&self, condition: impl Fn(&Due) -> bool) -> bool {
        self.due.values().any(condition)
    }

    pub(crate) fn clear(&mut self) {
        self.due.clear();
    }
}
