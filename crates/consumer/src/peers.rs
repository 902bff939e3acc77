//! Requests the status of the queue's other workers. The worker uses the replies to decide whether to back off when its
//! tasks keep failing, and whether to leave a task's last attempt to another worker.

use crate::core::{Input, PeerSurvey};
use crate::inbox::Outbox;
use std::time::Duration;
use wq_amqp::connector::Connector;
use wq_base::{Fault, run_with_timeout, spawn};
use wq_observer::requests::{Client, WorkerRequest};
use wq_queue::queues::QueueName;

/// How long to wait for the other workers to reply to a status request.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);

/// The time limit for getting the status of the other workers, including connecting. It is generous, although tasks may
/// wait meanwhile, because a frozen broker node delays the request by seconds. Without the replies, a worker on a
/// broken host would not leave a task's last attempt to a healthy worker.
const CHECK_TIMEOUT: Duration = Duration::from_secs(15);

/// How many round trips are added to the time limit for getting the status of the other workers, to allow for a distant
/// broker.
const CHECK_ROUND_TRIPS: u32 = 24;

#[derive(Clone)]
pub(crate) struct Peers {
    own_id: String,
    queue: QueueName,
    connector: Connector,
    outbox: Outbox,
}

impl Peers {
    pub(crate) fn new(
        own_id: &str,
        queue: &QueueName,
        connector: &Connector,
        outbox: Outbox,
    ) -> Self {
        Self {
            own_id: own_id.to_owned(),
            queue: queue.clone(),
            connector: connector.without_retries(),
            outbox,
        }
    }

    /// Requests the status of the other workers on a new thread. Exactly one [`Input::Peers`] always follows, which is
    /// marked as inconclusive if the workers cannot be reached.
    pub(crate) fn check(&self) {
        let peers = self.clone();
        let started = spawn("peer check", move || {
            let outbox = peers.outbox.clone();
            let interrupt = peers.connector.options.when_interrupted.clone();
            let timeout = CHECK_TIMEOUT + peers.connector.options.route.time_for(CHECK_ROUND_TRIPS);

            let survey = run_with_timeout(timeout, &interrupt, move || peers.survey());
            outbox.input(Input::Peers(
                survey.and_then(Result::ok).unwrap_or_default(),
            ));
        });
        if started.is_err() {
            self.outbox.input(Input::Peers(PeerSurvey::default()));
        }
    }

    fn survey(self) -> Result<PeerSurvey, Fault> {
        let mut client = Client::new(self.connector, self.queue);
        let survey = client.broadcast(&WorkerRequest::STATUS, REPLY_TIMEOUT)?;

        let is_conclusive = survey.unreached() == 0 && survey.alarm.is_none();
        let workers = survey.replies.into_iter().map(|reply| reply.status);
        Ok(PeerSurvey {
            peers: workers.filter(|peer| peer.id != self.own_id).collect(),
            is_conclusive,
        })
    }
}
