//! Publisher confirms of one channel, coalesced and reordered as in RabbitMQ.

use crate::method::{ConfirmKind, Reply};
use std::collections::BTreeSet;

/// The outstanding confirms of a channel.
#[derive(Debug, Default)]
pub(crate) struct Confirms {
    published: u64,
    unconfirmed: BTreeSet<u64>,
    /// Confirms that are decided but not sent yet.
    settled: Vec<(u64, ConfirmKind)>,
}

impl Confirms {
    /// Gives the next publish its tag.
    pub(crate) fn published(&mut self) -> u64 {
        self.published += 1;
        self.unconfirmed.insert(self.published);
        self.published
    }

    pub(crate) fn settle(&mut self, tag: u64, confirm: ConfirmKind) {
        if self.unconfirmed.remove(&tag) {
            self.settled.push((tag, confirm));
        }
    }

    /// Returns the decided confirms, acks before nacks. In each group, one `multiple` frame covers
    /// the tags below every undecided tag and every tag of the other group. The rest go singly.
    pub(crate) fn take_replies(&mut self) -> Vec<Reply> {
        let mut settled = std::mem::take(&mut self.settled);
        settled.sort_unstable_by_key(|(tag, _)| *tag);
        let of = |confirm: ConfirmKind| {
            let tags = settled.iter().filter(move |(_, found)| *found == confirm);
            tags.map(|(tag, _)| *tag).collect::<Vec<u64>>()
        };
        let acked = of(ConfirmKind::Ack);
        let nacked = of(ConfirmKind::Nack);
        let mut replies = match acked[..] {
            [tag] => vec![Reply::Confirmed {
                tag,
                multiple: false,
                confirm: ConfirmKind::Ack,
            }],
            _ => self.coalesced(&acked, ConfirmKind::Ack, nacked.first()),
        };
        replies.extend(self.coalesced(&nacked, ConfirmKind::Nack, acked.first()));
        replies
    }

    fn coalesced(&self, tags: &[u64], confirm: ConfirmKind, otherwise: Option<&u64>) -> Vec<Reply> {
        let undecided = self.unconfirmed.first().copied().unwrap_or(u64::MAX);
        let cutoff = otherwise.map_or(undecided, |tag| undecided.min(*tag));
        let (joint, single) = tags.split_at(tags.partition_point(|tag| *tag < cutoff));
        let joint = joint.last().map(|tag| (*tag, true));
        let single = single.iter().map(|tag| (*tag, false));
        let confirmed = |(tag, multiple)| Reply::Confirmed {
            tag,
            multiple,
            confirm,
        };
        joint.into_iter().chain(single).map(confirmed).collect()
    }
}
