//! The supported queue types.

use wq_amqp::QueueArguments;

/// The `x-delivery-limit` of our quorum queues, high enough never to be reached. By default, RabbitMQ 4.0 and later
/// discard a message after 20 deliveries, and each lost connection, listing or interrupted `--collect` counts. The value
/// -1 would also lift the limit, but a requeued message would then lose its place.
pub(super) const DELIVERY_LIMIT: i64 = 1_000_000_000;

/// The types that a work queue can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueueType {
    /// Stored on one node.
    Classic,
    /// Replicated over the nodes of a cluster.
    Quorum,
}

/// The type of a work queue that is created without `--queue-type` and `--max-priority`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DefaultType {
    /// A quorum queue, if this broker's classic queues can lose confirmed tasks in a power cut.
    Safe,
    /// The vhost's default type, which is usually classic. That suits a job, whose ledger notices lost tasks.
    OfVhost,
}

impl QueueType {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Classic => "classic",
            Self::Quorum => "quorum",
        }
    }

    /// Parses a type name from a broker reply. Before 4.0, RabbitMQ reports `none` for a classic
    /// queue that was declared without a type.
    pub(super) fn named(name: &str) -> Option<Self> {
        match name {
            "classic" | "none" => Some(Self::Classic),
            "quorum" => Some(Self::Quorum),
            _ => None,
        }
    }

    /// Returns the arguments for an auxiliary queue. The type is explicit, to override the vhost's default.
    pub(super) fn arguments(self) -> QueueArguments {
        let arguments = QueueArguments::default().with_text("x-queue-type", self.name());
        match self {
            Self::Classic => arguments,
            Self::Quorum => arguments.with_number("x-delivery-limit", DELIVERY_LIMIT),
        }
    }
}
