//! How both commands connect to a broker and cope with its faults, limits and versions.

/// State that survives a broker crash. This slowest test starts early because its name sorts early.
mod crash;

/// The type and the arguments of the queues that the commands create without `--queue-type`.
mod defaults;

/// Delayed tasks that a restarted broker holds back.
mod held_delays;

/// Peers that send malformed, oversized or slow replies.
mod invalid_replies;

/// The classification of the broker's connection, channel and queue limits.
mod limits;

/// The simulation's model broker, compared with a real one (`scripts/simulate --compare`).
mod model;

/// The minimal broker permissions of each command.
mod permissions;

/// Policies that also match the auxiliary queues.
mod policies;

/// Behaviour that depends on the queue type.
mod queue_types;

/// What a quorum queue does later than a classic queue, or counts as a delivery.
mod quorum;

/// Lost connections, restarted and frozen brokers.
mod recovery;

/// TLS: trust, client certificates, protocol versions and traffic.
mod tls;

/// OAuth 2 tokens that expire while a worker runs.
mod tokens;

/// Broker URLs in the forms that other clients use, and the files that they name.
mod urls;

/// Amazon MQ, LavinMQ and a node without a stream's replica, imitated with a real broker.
mod variants;

/// Differences between RabbitMQ versions.
mod versions;

/// A cluster with nodes down.
mod node_down;

/// A cluster with a node that stays frozen.
mod node_frozen;

/// The false counts of a quorum queue whose leader is slow.
mod slow_leader;

/// Work queues that another program has declared or consumes.
mod existing_queues;

/// A worker as a guest among an application's queues and exchanges.
mod application;

/// Reading a stream that gets its first record at the same moment.
mod streams;
