//! Asks the workers of a queue which tasks they hold, because the broker does not count those.

use std::time::Duration;
use wq_amqp::Connection;
use wq_amqp::connector::Connector;
use wq_base::concurrently;
use wq_observer::observe::{Count, Snapshot};
use wq_observer::requests::{Client, WorkerRequest};
use wq_queue::queues::{Auxiliary, QueueName, inspect_briefly};

/// How long to wait for a consumer that is not known to be a worker.
const REPLY_TIMEOUT: Duration = Duration::from_millis(600);

/// How many queues are asked at once. Each request takes a connection, and waits for seconds if a worker is frozen.
const CONCURRENT_REQUESTS: usize = 8;

/// The tasks that the broker has delivered to workers.
#[derive(Clone, Copy)]
pub(super) struct Delivered {
    pub running: Count,
    /// The number of tasks that wait in a worker, for a slot or for their retry.
    pub waiting: u64,
}

impl Delivered {
    pub(super) const NONE: Self = Self {
        running: Count::Exactly(0),
        waiting: 0,
    };

    pub(super) const UNKNOWN: Self = Self {
        running: Count::AtLeast(0),
        waiting: 0,
    };

    /// Asks the workers of each of `queues`. If a worker does not reply, the number of running tasks is a lower bound.
    pub(super) fn ask_all(queues: &[&QueueName], connector: &Connector) -> Vec<Self> {
        let chunks = queues.chunks(CONCURRENT_REQUESTS);
        chunks
            .flat_map(|chunk| Self::ask_at_once(chunk, connector))
            .collect()
    }

    fn ask_at_once(queues: &[&QueueName], connector: &Connector) -> Vec<Self> {
        let Some((last, others)) = queues.split_last() else {
            return Vec::new();
        };

        let (mut all, of_last) = concurrently(
            || Self::ask_at_once(others, connector),
            || Self::ask(last, connector),
        );
        all.push(of_last);
        all
    }

    fn ask(queue: &QueueName, connector: &Connector) -> Self {
        let mut client = Client::new(connector.without_retries(), queue.clone());
        client.hurry();
        let request = WorkerRequest::Status { is_optional: true };
        let survey = client.broadcast(&request, REPLY_TIMEOUT);

        let mut snapshot = Snapshot::default();
        snapshot.add_survey(survey, queue);
        Self {
            running: snapshot.running(),
            waiting: snapshot.total(|worker| worker.prefetched + worker.retrying),
        }
    }

    pub(super) fn total(self) -> u64 {
        self.running.minimum() + self.waiting
    }
}

/// Whether a worker of `queue` listens for requests. A paused or stopping worker does so, although it has stopped consuming.
pub(super) fn has_workers(queue: &QueueName, connection: &mut Connection) -> bool {
    let roster = inspect_briefly(connection, &Auxiliary::Roster.name(queue));
    matches!(roster, Ok(Some(roster)) if roster.consumers > 0)
}
