//! The requests that `worker -S` sends to the queue's workers through the broker. They run on a thread, since the
//! broker may be as unreachable as the hosts.

use std::time::Duration;
use wq_amqp::connector::Connector;
use wq_base::spawn;
use wq_observer::requests::{Client, Survey, WorkerRequest, WorkerState, WorkerStatus};
use wq_queue::queues::QueueName;

/// How long to wait for the workers' replies to a status request. A slower worker is counted by a later request.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct WorkerRequests {
    pub connector: Connector,
    pub queue: QueueName,
}

impl WorkerRequests {
    /// Counts the queue's workers that have a free slot, including workers that `-S` has not started. A background
    /// thread calls `report` with the count, or with `None` if the workers cannot be asked.
    pub(crate) fn count_free(&self, report: impl FnOnce(Option<usize>) + Send + 'static) {
        let mut client = self.client();
        let _ = spawn("survey", move || {
            let survey = client.broadcast(&WorkerRequest::STATUS, REPLY_TIMEOUT);
            report(survey.ok().as_ref().map(free_workers));
        });
    }

    /// Tells a lost host's worker to give up its tasks, in case it can still reach the broker.
    pub(crate) fn dismiss(&self, host: &str, pid: u32) {
        let Ok(target) = format!("{host}:{pid}").parse() else {
            return;
        };

        let mut client = self.client();
        let request = WorkerRequest::Dismiss { target };
        let _ = spawn("dismissal", move || drop(client.notify(&request)));
    }

    fn client(&self) -> Client {
        Client::new(self.connector.without_retries(), self.queue.clone())
    }
}

fn free_workers(survey: &Survey) -> usize {
    // A task was waiting in the queue, or a worker left while the workers were being asked. With tasks waiting, a slot
    // that looks free is only between two tasks.
    if survey.saw_movement {
        return 0;
    }

    let is_free = |worker: &&WorkerStatus| {
        worker.state == WorkerState::Active && worker.running + worker.prefetched < worker.slots
    };
    survey.workers().filter(is_free).count()
}
