//! Finds out what a queue and its workers are doing, for `status`, `wait` and `--until-done`.
//!
//! The [`Observer`] asks all workers for their status (a *survey*), and combines the replies with the queue counts from
//! `counter` into a `snapshot`.

mod count;
mod counter;
mod delay_index;
mod delay_queues;
mod delays;
pub mod history_reader;
mod hold;
mod leftovers;
mod observation;
mod pause;
mod plan;
mod poll;
mod presence;
mod readers;
mod remark;
mod snapshot;

pub use count::Count;
pub use counter::JobQueues;
pub(crate) use delay_index::{HOLD_NOTICE, MARKER_PREFIX};
pub(crate) use delay_queues::DelayQueues;
pub use delays::DelayFinder;
pub use hold::{HOLD_REASON, HOLD_TIME, describe_hold, hold_time};
pub use leftovers::Leftovers;
pub(crate) use observation::Observation;
pub(crate) use plan::Plan;
pub use plan::Workers;
pub use poll::{Disruption, Poller};
pub use presence::Scope;
pub use readers::readers;
pub use remark::Remark;
pub(crate) use remark::Topic;
pub(crate) use snapshot::PauseState;
pub use snapshot::{QueueStats, Senders, Snapshot};

use crate::requests::{Client, Survey, WorkerRequest, WorkerStatus};
use counter::Counter;
use history_reader::{RecentSenders, SENDER_TIMEOUT, recent_senders};
use pause::PauseReader;
use std::time::{Duration, Instant};
use wq_amqp::Connection;
use wq_amqp::connector::Connector;
use wq_base::{Fault, Kind, concurrently};
use wq_queue::queues::QueueName;

/// How long to wait for further replies to a status request after the latest reply, if the broker is nearby.
pub(crate) const REPLY_TIMEOUT: Duration = Duration::from_millis(600);

pub struct Observer {
    work: QueueName,
    client: Client,
    counter: Counter,
    pause: PauseReader,
    /// Whether to read the job's history. False once the broker has refused access to it.
    may_read_history: bool,
    /// When the job's history was last checked for senders, and which senders were still sending then.
    active_senders: Option<(Instant, Vec<String>)>,
    lost_sender: Option<String>,
    status_request: WorkerRequest,
}

/// The steps of an observation that use the client's connection: looking for senders, and asking the workers.
struct ClientSteps<'a> {
    client: &'a mut Client,
    work: &'a QueueName,
    reads_senders: bool,
    workers: Workers,
    status_request: &'a WorkerRequest,
    is_concurrent: bool,
}

/// The results of [`ClientSteps`]. A step that was not required has `None`.
struct ClientResults {
    senders: Option<Result<RecentSenders, Fault>>,
    survey: Option<Result<Survey, Fault>>,
}

impl ClientSteps<'_> {
    /// Reads the recent senders from the history, and asks the workers for their status, each only if required.
    fn run(&mut self) -> ClientResults {
        // Read the history stream over the connection for worker requests, so as not to risk the main connection:
        // RabbitMQ 4.3 closes a connection that reads a stream too soon after a restart.
        let history_connection = if self.reads_senders {
            Some(self.share_connection())
        } else {
            None
        };

        let list_senders = || match history_connection {
            Some(Ok(mut connection)) => Some(recent_senders(&mut connection, self.work)),
            Some(Err(fault)) => Some(Err(fault)),
            None => None,
        };
        let mut survey_workers = || match self.workers {
            Workers::Surveyed(timeout) => Some(self.client.broadcast(self.status_request, timeout)),
            Workers::Omitted => None,
        };

        let (senders, survey) = if self.is_concurrent {
            concurrently(list_senders, survey_workers)
        } else {
            (list_senders(), survey_workers())
        };
        ClientResults { senders, survey }
    }

    /// Returns a second handle to the client's connection.
    fn share_connection(&mut self) -> Result<Connection, Fault> {
        let connection = self.client.connection()?;
        Ok(connection.share())
    }
}

impl Observer {
    pub fn new(queues: &JobQueues, connector: &Connector) -> Self {
        let mut client = Client::new(connector.without_retries(), queues.work.clone());
        client.leave_unlisted_to_caller();
        Self {
            work: queues.work.clone(),
            client,
            counter: Counter::new(queues),
            pause: PauseReader::default(),
            may_read_history: true,
            active_senders: None,
            lost_sender: None,
            status_request: WorkerRequest::STATUS,
        }
    }

    /// Lets the workers leave out their replies at the broker's limit on connections.
    pub fn make_replies_optional(&mut self) {
        self.status_request = WorkerRequest::Status { is_optional: true };
    }

    /// Makes the search for delay queues thorough enough for deciding that a job is finished, at the cost of speed.
    pub(crate) fn prepare_for_verdict(&mut self) {
        self.counter.delays.allow_sweep();
    }

    /// Lets a deleted work queue count as empty while it has workers.
    pub(crate) fn accept_deleted_queue(&mut self) {
        self.counter.accepts_deleted_queue = true;
    }

    /// Returns the client that queries the workers.
    pub fn client(&mut self) -> &mut Client {
        &mut self.client
    }

    /// Adds the delay queues and the dead-letter queue that `worker` uses to the queues that later snapshots count.
    pub(crate) fn remember_queues(&mut self, worker: &WorkerStatus) {
        self.counter.remember_queues(worker);
    }

    /// Takes a snapshot for display, which includes the pause state.
    pub fn snapshot(&mut self, connection: &mut Connection) -> Result<Snapshot, Fault> {
        let plan = Plan {
            workers: Workers::Surveyed(REPLY_TIMEOUT),
            scope: self.counter.delays.usual_scope(),
            reads_senders: false,
        };
        let mut snapshot = self.observe(connection, plan)?;
        snapshot.pause = self.pause_state(connection, &snapshot.workers);
        Ok(snapshot)
    }

    /// Looks for active senders, asks the workers for their status and counts the queues, as far as `plan` requires. If
    /// the broker is nearby, the steps run in this order and use one channel at a time. Otherwise they run
    /// concurrently.
    pub fn observe(&mut self, connection: &mut Connection, plan: Plan) -> Result<Snapshot, Fault> {
        let (ClientResults { senders, survey }, first_count) = self.run_steps(connection, plan);

        let has_new_queue = match &survey {
            Some(Ok(survey)) => self.remember_queues_of(survey),
            _ => false,
        };
        // Count again if a worker's reply has named a queue that the counts should have covered.
        let covers_named_queues = plan.scope >= Scope::Listed;
        let final_count = if has_new_queue && covers_named_queues && first_count.is_ok() {
            self.counter.count(connection, plan)
        } else {
            first_count
        };

        // After a failure, the next count may use another connection, and must reread the list of delay queues.
        if final_count.is_err() {
            self.counter.delays.index.forget();
        }
        let mut snapshot = final_count?;

        match survey {
            Some(Err(fault)) if fault.kind == Kind::Interrupted => return Err(fault),
            Some(survey) => snapshot.add_survey(survey, &self.work),
            None => {}
        }

        snapshot.senders = match senders {
            Some(read) => self.update_senders(read),
            None => Senders::default(),
        };
        snapshot.lost_sender = self.lost_sender.take();
        Ok(snapshot)
    }

    /// Runs each step of [`Self::observe`] once. Returns the results of the client's steps, and the queues' counts.
    fn run_steps(
        &mut self,
        connection: &Connection,
        plan: Plan,
    ) -> (ClientResults, Result<Snapshot, Fault>) {
        let is_concurrent = connection.hide_latency();
        let mut client_steps = ClientSteps {
            client: &mut self.client,
            work: &self.work,
            reads_senders: plan.reads_senders && self.may_read_history,
            workers: plan.workers,
            status_request: &self.status_request,
            is_concurrent,
        };

        let mut count_queues = || self.counter.count(connection, plan);
        if is_concurrent {
            concurrently(|| client_steps.run(), count_queues)
        } else {
            (client_steps.run(), count_queues())
        }
    }

    /// Remembers the queues that the workers in `survey` use. Returns whether any of them is new.
    fn remember_queues_of(&mut self, survey: &Survey) -> bool {
        let named_before = self.counter.named_queues();
        for worker in survey.workers() {
            self.counter.remember_queues(worker);
        }
        self.counter.named_queues() > named_before
    }

    /// Returns the senders that are still sending.
    pub fn senders(&mut self) -> Senders {
        let connection = self.client.connection();
        let read = connection.and_then(|connection| recent_senders(connection, &self.work));
        self.update_senders(read)
    }

    pub(crate) fn pause_state(
        &mut self,
        connection: &mut Connection,
        workers: &[WorkerStatus],
    ) -> PauseState {
        self.pause.read(connection, &self.work, workers)
    }

    fn update_senders(&mut self, read: Result<RecentSenders, Fault>) -> Senders {
        match read {
            Ok(RecentSenders { active, finished }) => {
                let earlier = self
                    .active_senders
                    .replace((Instant::now(), active.clone()));

                // A sender is reported as lost if it was active at the previous read and is now neither active nor
                // finished. Skip this if the previous read is old, because only recent messages are read, and the
                // message with which a sender finished normally may no longer be among them.
                let earlier = earlier.filter(|(at, _)| at.elapsed() < SENDER_TIMEOUT / 2);
                let mut earlier = earlier.into_iter().flat_map(|(_, names)| names);
                self.lost_sender =
                    earlier.find(|name| !active.contains(name) && !finished.contains(name));
                Senders::Active(active)
            }
            Err(fault) if fault.kind == Kind::Refused => {
                self.may_read_history = false;
                Senders::default()
            }
            Err(fault) => Senders::Unknown(fault),
        }
    }
}
