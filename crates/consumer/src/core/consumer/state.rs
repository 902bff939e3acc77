//! The state of the worker's consumers on the broker: their phase, prefetch count and unacknowledged deliveries.

use crate::core::{ConsumeOn, QueueKind};
use wq_amqp::AckToken;

/// The maximum number of stalled tasks that the worker may hold in addition to its prefetch count. A task is stalled if
/// it was set aside to be tried later, or if the broker is slow to confirm a message for it, such as its retry.
pub(super) const MAX_STALLED: usize = 256;

/// The life cycle of the consumer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Phase {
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

/// The state of the worker's current AMQP consumer, and of its earlier consumers on the same connection.
#[derive(Debug, Default)]
pub(crate) struct Consumer {
    pub(super) phase: Phase,
    /// The prefetch count of the current consumer.
    pub(super) limit: usize,
    /// The number of tasks that `--prefetch auto` wanted to prefetch, beyond the running tasks, when the current
    /// consumer was started.
    pub(super) sized_for: usize,
    /// Whether the consumer must be replaced, because a setting that determines its prefetch count has changed.
    pub(super) needs_resize: bool,
    /// The unacknowledged deliveries of each consumer on this connection. The last entry belongs to the current
    /// consumer.
    pub(super) deliveries: Vec<Deliveries>,
    pub(super) requeue_is_free: bool,
    pub(super) queue_kind: QueueKind,
    /// Whether a request to count the tasks in the queue (`WorkerAction::Count`) still awaits its reply.
    pub(super) is_counting: bool,
}

impl Consumer {
    pub(crate) fn phase(&self) -> Phase {
        self.phase
    }

    /// Whether a requeued task keeps its position and does not count as redelivered.
    pub(crate) fn requeue_is_free(&self) -> bool {
        self.requeue_is_free
    }

    pub(crate) fn queue_kind(&self) -> QueueKind {
        self.queue_kind
    }

    pub(crate) fn request_resize(&mut self) {
        self.needs_resize = true;
    }

    pub(crate) fn set_counting(&mut self, is_counting: bool) {
        self.is_counting = is_counting;
    }

    /// Whether the worker may now ask the broker to count the queue's tasks and consumers. It may not while an earlier
    /// count is pending. Nor may it while its own consumer is starting or being cancelled, since it would not know
    /// whether the count includes that consumer.
    pub(crate) fn may_count(&self) -> bool {
        matches!(self.phase, Phase::Consuming | Phase::Stopped) && !self.is_counting
    }

    /// Returns how many more tasks the broker may deliver to the current consumer before its prefetch count is used up.
    pub(crate) fn credit(&self) -> usize {
        let unsettled = self
            .deliveries
            .last()
            .map_or(0, |current| current.unsettled);
        self.limit.saturating_sub(unsettled)
    }

    /// Whether the broker will deliver no more to the current consumer although the worker should hold more tasks:
    /// `wanted` or the prefetch count, whichever is higher. `stalled` is the number of tasks that do not count as held,
    /// because they were set aside for later or wait for a slow publish.
    pub(super) fn is_starved(&self, stalled: usize, wanted: usize) -> bool {
        let unsettled: usize = self.deliveries.iter().map(|each| each.unsettled).sum();
        self.credit() == 0 && unsettled < wanted.max(self.limit) + stalled && stalled < MAX_STALLED
    }

    /// Returns how many of this worker's consumers appear in the broker's consumer count. `includes_cancelled` is for
    /// quorum queues, which count a cancelled consumer until its deliveries are acknowledged or requeued.
    pub(crate) fn counted_by_broker(&self, includes_cancelled: bool) -> usize {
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
    pub(crate) fn stopped(&mut self) {
        if self.phase == Phase::Cancelling {
            self.phase = Phase::Stopped;
        }
    }

    pub(crate) fn delivered(&mut self, token: AckToken) {
        if let Some(current) = self.deliveries.last_mut() {
            current.newest = Some(token);
            current.unsettled += 1;
        }
    }

    /// Records that a delivery was acknowledged or requeued.
    pub(crate) fn settled(&mut self, token: AckToken) {
        let mut consumers = self.deliveries.iter_mut();
        if let Some(owner) = consumers.find(|each| Some(token) <= each.newest) {
            owner.unsettled = owner.unsettled.saturating_sub(1);
        }
    }
}
