//! Deliveries and their acknowledgement.

use crate::properties::Properties;
use std::collections::BTreeMap;

/// A consumer's acknowledgement mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AckMode {
    /// The client acknowledges each delivery.
    Manual,
    /// The broker discards each message as it sends it (`no_ack`).
    Automatic,
}

/// A message delivered by the broker.
#[derive(Debug)]
pub struct Delivery {
    /// The body.
    pub body: Vec<u8>,
    /// The properties and headers.
    pub properties: Properties,
    /// The exchange that the message was published to; empty for the default exchange.
    pub exchange: String,
    /// The routing key that the message was published with.
    pub routing_key: String,
    /// Whether the message may have been delivered before.
    pub redelivered: bool,
    /// The token for acknowledging or requeueing the message.
    pub token: AckToken,
}

/// Identifies a delivery. The token includes the channel, because on another channel the same delivery tag would
/// acknowledge a different task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct AckToken {
    /// The process-wide number of the channel that received the delivery.
    pub channel: u64,
    /// The delivery tag, starting at 1 on each channel.
    pub tag: u64,
}

/// One `basic.ack` frame.
pub(super) struct Ack<T> {
    pub(super) delivery: T,
    /// Whether the frame also acknowledges all earlier deliveries.
    pub(super) multiple: bool,
}

/// Removes `tags` from `unsettled`, the unacknowledged deliveries, and returns the fewest `basic.ack` frames that
/// acknowledge those tags.
///
/// A frame uses `multiple` (acknowledge everything up to this tag) only if all earlier deliveries are acknowledged too.
/// Otherwise the broker would discard a task that has not finished.
pub(super) fn coalesce_acks<T>(
    unsettled: &mut BTreeMap<u64, T>,
    tags: impl IntoIterator<Item = u64>,
) -> Vec<Ack<T>> {
    let mut settled: Vec<(u64, T)> = tags
        .into_iter()
        .filter_map(|tag| Some((tag, unsettled.remove(&tag)?)))
        .collect();
    settled.sort_unstable_by_key(|(tag, _)| *tag);

    let first_unsettled = unsettled.keys().next().copied().unwrap_or(u64::MAX);
    let prefix_len = settled.partition_point(|(tag, _)| *tag < first_unsettled);
    settled.drain(..prefix_len.saturating_sub(1));

    settled
        .into_iter()
        .enumerate()
        .map(|(index, (_, delivery))| Ack {
            delivery,
            multiple: index == 0 && prefix_len > 1,
        })
        .collect()
}

#[cfg(test)]
mod tests;
