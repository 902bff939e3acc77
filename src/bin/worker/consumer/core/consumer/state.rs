//! What the broker knows of the worker's consumers: their phase, prefetch count and unsettled deliveries.

use crate::consumer::core::ConsumeOn;
use work_queue::amqp::AckToken;

/// How many postponed or slowly settling tasks may be held in addition to the prefetch.
pub(super) const MAX_STALLED: usize = 256;

/// The life cycle of the consumer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    #[default]
    Disconnected,
    Starting(ConsumeOn),
    Consuming,
    Cancelling,
    /// Connected, without a consumer.
    Stopped,
}

/// The deliveries to one consumer.
#[derive(Debug, Default)]
pub(super) struct Deliveries {
    newest: Option<AckToken>,
    unsettled: usize,
}

/// The current consumer and its predecessors on this connection.
#[derive(Debug, Default)]
pub struct Consumer {
    pub(super) phase: Phase,
    /// The prefetch count of the current consumer.
    pub(super) limit: usize,
    /// The estimator's target when the current consumer was sized.
    pub(super) sized_for: usize,
    /// The settings that determined `limit` have changed.
    pub(super) needs_resize: bool,
    /// One entry per consumer. The last entry belongs to the current consumer.
    pub(super) deliveries: Vec<Deliveries>,
    pub(super) requeue_is_free: bool,
    /// An `Action::Count` on this channel has no reply yet.
    pub(super) is_counting: bool,
}

impl Consumer {
    pub fn phase(&self) -> Phase {
        self.phase
    }

    /// Whether a requeued task keeps its position and does not count as redelivered.
    pub fn requeue_is_free(&self) -> bool {
        self.requeue_is_free
    }

    pub fn request_resize(&mut self) {
        self.needs_resize = true;
    }

    pub fn set_counting(&mut self, is_counting: bool) {
        self.is_counting = is_counting;
    }

    /// Whether the queue may be counted now: no count is pending, and the consumer is neither starting nor being
    /// cancelled, so it is clear whether the count includes the consumer.
    pub fn may_count(&self) -> bool {
        matches!(self.phase, Phase::Consuming | Phase::Stopped) && !self.is_counting
    }

    /// How many more tasks the broker may deliver.
    pub(super) fn credit(&self) -> usize {
        let unsettled = self
            .deliveries
            .last()
            .map_or(0, |current| current.unsettled);
        self.limit.saturating_sub(unsettled)
    }

    /// Whether the broker may deliver no more tasks although the worker holds fewer than `wanted` tasks, or fewer
    /// than its prefetch count. `stalled` is the number of postponed or slowly settling tasks, which do not count.
    pub(super) fn is_starved(&self, stalled: usize, wanted: usize) -> bool {
        let unsettled: usize = self.deliveries.iter().map(|each| each.unsettled).sum();
        self.credit() == 0 && unsettled < wanted.max(self.limit) + stalled && stalled < MAX_STALLED
    }

    /// How many of this worker's consumers the broker counts. Quorum queues include cancelled
    /// consumers until their deliveries are settled.
    pub fn counted_by_broker(&self, includes_cancelled: bool) -> usize {
        let active = usize::from(!matches!(self.phase, Phase::Stopped | Phase::Disconnected));
        let cancelled = self.deliveries.iter().rev().skip(active);
        active
            + cancelled
                .filter(|each| includes_cancelled && each.unsettled > 0)
                .count()
    }

    pub(super) fn start(&mut self, on: ConsumeOn) {
        self.phase = Phase::Starting(on);
        self.deliveries.retain(|each| each.unsettled > 0);
        self.deliveries.push(Deliveries::default());
    }

    /// Records the broker's reply to `basic.cancel`, unless another consumer has started since.
    pub fn stopped(&mut self) {
        if self.phase == Phase::Cancelling {
            self.phase = Phase::Stopped;
        }
    }

    pub fn delivered(&mut self, token: AckToken) {
        if let Some(current) = self.deliveries.last_mut() {
            current.newest = Some(token);
            current.unsettled += 1;
        }
    }

    /// Records that a delivery was acknowledged or requeued.
    pub fn settled(&mut self, token: AckToken) {
        let mut consumers = self.deliveries.iter_mut();
        if let Some(owner) = consumers.find(|each| Some(token) <= each.newest) {
            owner.unsettled = owner.unsettled.saturating_sub(1);
        }
    }
}
