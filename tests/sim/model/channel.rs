//! Channel state: confirms, consumers and unsettled deliveries.

use crate::Time;
use crate::confirms::Confirms;
use crate::message::Message;
use crate::method::{AckMode, ConsumerTag, Reply};
use std::collections::{BTreeMap, BTreeSet};

/// An open channel.
#[derive(Debug, Default)]
pub(crate) struct Channel {
    /// Present if the channel is in confirm mode.
    pub confirms: Option<Confirms>,
    /// The prefetch count for new consumers; 0 is unlimited.
    pub prefetch: u16,
    pub consumers: BTreeMap<ConsumerTag, Consumer>,
    /// Unsettled deliveries, by delivery tag.
    pub unsettled: BTreeMap<u64, Unsettled>,
    /// Tags of revoked deliveries. Settling one of them is not an error.
    pub revoked: BTreeSet<u64>,
    /// The channel's direct reply-to consumer.
    pub direct: Option<ConsumerTag>,
    /// Deliveries that the channel has not sent yet. A reply to a request can overtake them.
    pub buffered: Vec<Reply>,
    delivered: u64,
}

/// A consumer of a channel.
#[derive(Debug)]
pub(crate) struct Consumer {
    pub queue: String,
    pub prefetch: u16,
    pub ack_mode: AckMode,
    /// The broker's count of this consumer's unsettled deliveries.
    pub held: i32,
}

/// A delivery that is not settled.
#[derive(Debug)]
pub(crate) struct Unsettled {
    pub queue: String,
    /// `None` for a message fetched with `basic.get`.
    pub consumer: Option<ConsumerTag>,
    pub message: Message,
    pub since: Time,
}

impl Consumer {
    /// Whether the prefetch count allows another delivery.
    pub(crate) fn has_room(&self) -> bool {
        self.prefetch == 0 || self.ack_mode == AckMode::Auto || self.held < i32::from(self.prefetch)
    }
}

impl Channel {
    /// The tag of the next delivery.
    pub(crate) fn next_tag(&mut self) -> u64 {
        self.delivered += 1;
        self.delivered
    }

    /// Removes the deliveries that an ack or nack covers. Returns `None` for an unknown tag.
    pub(crate) fn take(&mut self, tag: u64, multiple: bool) -> Option<Vec<Unsettled>> {
        if !multiple {
            return Some(vec![self.unsettled.remove(&tag)?]);
        }
        if tag != 0 && !self.unsettled.contains_key(&tag) {
            return None;
        }
        let later = match tag {
            0 => BTreeMap::new(),
            _ => self.unsettled.split_off(&(tag + 1)),
        };
        let taken = std::mem::replace(&mut self.unsettled, later);
        Some(taken.into_values().collect())
    }

    /// Revokes all deliveries from `queue`.
    pub(crate) fn take_all_of(&mut self, queue: &str) -> Vec<Unsettled> {
        let tags = self.unsettled.iter();
        let tags: Vec<u64> = tags
            .filter(|(_, held)| held.queue == queue)
            .map(|(tag, _)| *tag)
            .collect();
        self.revoked.extend(&tags);
        tags.iter()
            .filter_map(|tag| self.unsettled.remove(tag))
            .collect()
    }

    /// Frees one place in the consumer's prefetch window.
    pub(crate) fn release(&mut self, consumer: ConsumerTag) {
        if let Some(consumer) = self.consumers.get_mut(&consumer) {
            consumer.held -= 1;
        }
    }
}
