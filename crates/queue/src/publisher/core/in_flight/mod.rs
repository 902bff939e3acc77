//! The messages that were published on one channel and are not confirmed yet, by delivery tag.

use super::entry::{Entry, EntryState};
use super::io::{Content, Sent};
use std::collections::VecDeque;

/// The unconfirmed messages of one channel, in publishing order.
///
/// Delivery tags start at 1 on each channel. A confirm covers one tag or, with `multiple`, all tags up to it. Unknown
/// tags and tags that were already confirmed are ignored. This type replaces amiquip's `ConfirmSmoother`, which reports
/// some nacks as acks.
#[derive(Debug)]
pub(super) struct InFlight<T> {
    /// The delivery tag of the first element of `items`.
    first_tag: u64,
    /// One element for each delivery tag from `first_tag` on. An element is `None` if its message was confirmed ahead
    /// of an earlier message, so the front element is always `Some`.
    items: VecDeque<Option<T>>,
    unsettled: usize,
}

impl<T> Default for InFlight<T> {
    fn default() -> Self {
        Self {
            first_tag: 1,
            items: VecDeque::new(),
            unsettled: 0,
        }
    }
}

impl<T> InFlight<T> {
    /// Appends a newly published item and returns its delivery tag.
    pub(super) fn push(&mut self, item: T) -> u64 {
        let tag = self.first_tag + self.items.len() as u64;
        self.items.push_back(Some(item));
        self.unsettled += 1;
        tag
    }

    /// Returns the delivery tag of the oldest unconfirmed item, or the next tag to be assigned if there is no such
    /// item.
    pub(super) fn first_tag(&self) -> u64 {
        self.first_tag
    }

    /// Returns the number of items that the broker has not confirmed yet.
    pub(super) fn len(&self) -> usize {
        self.unsettled
    }

    /// Whether the broker has confirmed (acked or nacked) all items.
    pub(super) fn is_empty(&self) -> bool {
        self.unsettled == 0
    }

    /// Removes the item with `tag` and, if `multiple`, all earlier items. Passes them to `on_settled` in publishing
    /// order.
    pub(super) fn settle(&mut self, tag: u64, multiple: bool, mut on_settled: impl FnMut(T)) {
        let Some(last_index) = self.last_settled_index(tag, multiple) else {
            return;
        };
        let first_index = if multiple { 0 } else { last_index };

        for item in self.items.range_mut(first_index..=last_index) {
            if let Some(item) = item.take() {
                self.unsettled -= 1;
                on_settled(item);
            }
        }

        // Settled items leave empty slots, which can be removed only from the front without shifting the tags.
        while self.items.front().is_some_and(Option::is_none) {
            self.items.pop_front();
            self.first_tag += 1;
        }
    }

    /// Returns the index in `items` of the last item that a confirm of `tag` covers. Returns `None` if the tag is older
    /// than all items, or was never assigned.
    fn last_settled_index(&self, tag: u64, multiple: bool) -> Option<usize> {
        // With `multiple`, tag 0 means all so far (AMQP 0-9-1, basic.ack).
        if multiple && tag == 0 {
            return self.items.len().checked_sub(1);
        }

        let distance = tag.checked_sub(self.first_tag)?;
        let index = usize::try_from(distance).ok()?;
        (index < self.items.len()).then_some(index)
    }

    /// Returns the oldest item that the broker has not confirmed yet.
    pub(super) fn oldest(&self) -> Option<&T> {
        self.items.front().and_then(Option::as_ref)
    }

    /// Returns the most recently published item, or `None` if the broker has already confirmed it.
    pub(super) fn last(&self) -> Option<&T> {
        self.items.back().and_then(Option::as_ref)
    }

    /// Iterates over the unconfirmed items in publishing order.
    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.items.iter_mut().flatten()
    }

    /// Removes all unconfirmed items in publishing order, and restarts the delivery tags at 1 for a new channel.
    pub(super) fn take_all(&mut self) -> impl Iterator<Item = T> + use<T> {
        std::mem::take(self).items.into_iter().flatten()
    }
}

impl<P: Content> InFlight<Entry<P>> {
    /// Marks the unconfirmed message that the broker has returned as unroutable. It is looked up by `id` among the
    /// messages to the destinations `routes`. Marked messages are published again, and a duplicate is better than a
    /// loss, so every match is marked. If no ID matches, all messages to `routes` are marked.
    ///
    /// If the caller had asked to withdraw (stop publishing) such a message, it becomes withdrawn instead. Returns the
    /// number and [`Sent`] state of each message that is withdrawn in this way.
    pub(super) fn mark_returned(&mut self, routes: &[usize], id: Option<&str>) -> Vec<(u64, Sent)> {
        let mut candidates: Vec<_> = self
            .iter_mut()
            .filter(|entry| routes.contains(&entry.route))
            .filter(|entry| {
                !matches!(
                    entry.state,
                    EntryState::Withdrawn | EntryState::ResultReceived
                )
            })
            .collect();

        if candidates.iter().any(|entry| entry.payload.id() == id) {
            candidates.retain(|entry| entry.payload.id() == id);
        }

        let mut withdrawn = Vec::new();
        for entry in candidates {
            if entry.state == EntryState::Withdrawing {
                entry.state = EntryState::Withdrawn;
                withdrawn.push((entry.number, entry.sent));
            } else {
                entry.state = EntryState::Returned;
            }
        }
        withdrawn
    }

    /// Finds the unconfirmed message with `number`. Skips messages that the caller has withdrawn, because their numbers
    /// may have been reused.
    pub(super) fn find_mut(&mut self, number: u64) -> Option<&mut Entry<P>> {
        self.iter_mut()
            .find(|entry| entry.number == number && entry.state != EntryState::Withdrawn)
    }

    /// Whether the caller has withdrawn every unconfirmed message, so that no outcome is left to report.
    pub(super) fn all_withdrawn(&mut self) -> bool {
        self.iter_mut()
            .all(|entry| entry.state == EntryState::Withdrawn)
    }
}

#[cfg(test)]
mod tests;
