//! The thread that receives control requests, and checks periodically whether the stream of cancellations and pauses
//! exists.
//!
//! The listener uses one channel of the connection on which the worker consumes tasks. It never publishes, because the
//! broker blocks publishing connections during a memory or disk alarm. It is a thread of its own because any of its
//! broker calls may take minutes if a cluster node is frozen.

use super::Notify;
use super::core::{Duty, Notice, ReplyAddress, StreamEvent};
use super::duties::Schedule;
use super::topology::Topology;
use crossbeam_channel::{Receiver, Sender, TryRecvError, unbounded};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};
use wq_amqp::connector::Connector;
use wq_amqp::{Channel, Connection, ConsumerEvent, Consuming, DIRECT_REPLY_TO, Delivery};
use wq_base::{Fault, Kind, spawn};
use wq_observer::requests::WorkerRequest;
use wq_queue::control::stream;
use wq_queue::queues::{Auxiliary, QueueName, QueueType};

/// How often the listener thread checks whether the stream of cancellations exists, and whether its consumers are still
/// alive.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// How long a new worker waits before it declares the queues for control requests such as `worker status`. A worker
/// that exits sooner saves the broker several disk writes. No request is missed, because clients repeat them.
const JOIN_DELAY: Duration = Duration::from_millis(100);

/// How many request IDs are kept to recognize repeated requests.
const REMEMBERED_REQUESTS: usize = 64;

/// An instruction to the listener thread.
pub(super) enum ListenerRequest {
    /// The worker has a new connection to the broker, which the listener must use from here on.
    Connection {
        connection: Box<Connection>,
        queue_type: Option<QueueType>,
    },
    /// Replace the listener's duties (such as receiving control requests) with `duties`. The listener attaches
    /// `generation` to its reports on whether the stream of cancellations exists, so that outdated reports can be
    /// ignored.
    Duties {
        duties: BTreeSet<Duty>,
        generation: u64,
    },
    /// Delete the queues that the listener has declared.
    DeleteQueues,
}

/// Starts the thread that receives control requests. The thread ends when the returned sender is dropped.
pub(super) fn start(
    connector: Connector,
    queue: QueueName,
    notify: Notify,
) -> Result<Sender<ListenerRequest>, Fault> {
    let (sender, orders) = unbounded();
    let mut schedule = Schedule::new(Instant::now());
    schedule.postpone(Duty::Requests, Instant::now() + JOIN_DELAY);

    let listener = Listener {
        topology: Topology::new(connector, queue.clone()),
        queue,
        notify,
        orders,
        schedule,
        generation: 0,
        next_connection: None,
        recent_requests: VecDeque::new(),
    };

    spawn("control", move || listener.run())?;
    Ok(sender)
}

/// Why the listener has stopped using a channel.
enum Closed {
    /// The broker closed the channel, or the listener no longer needs it.
    Channel,
    WorkerExited,
}

type Consumers<'a> = BTreeMap<Duty, Consuming<'a>>;

struct Listener {
    queue: QueueName,
    topology: Topology,
    notify: Notify,
    orders: Receiver<ListenerRequest>,
    schedule: Schedule,
    generation: u64,
    next_connection: Option<Connection>,
    recent_requests: VecDeque<String>,
}

impl Listener {
    fn run(mut self) {
        let mut current = None;
        loop {
            current = self.next_connection.take().or(current);
            let Some(connection) = current.as_mut().filter(|_| self.needs_channel()) else {
                match self.orders.recv() {
                    Ok(order) => self.apply_request(order),
                    Err(_) => return,
                }
                continue;
            };

            match connection
                .channel()
                .map(|channel| self.serve(connection, &channel))
            {
                Ok(Closed::Channel) => {}
                Ok(Closed::WorkerExited) => return,
                // The connection is lost, so this thread waits for the event loop to send the next one. The event loop
                // also reports the loss.
                Err(_) => current = None,
            }
        }
    }

    fn needs_channel(&self) -> bool {
        self.schedule.has_duties() || self.topology.has_deletions()
    }

    /// Applies a request from the event loop: to switch connections, to delete queues, or to take on new duties.
    fn apply_request(&mut self, request: ListenerRequest) {
        match request {
            ListenerRequest::Connection {
                connection,
                queue_type,
            } => {
                self.next_connection = Some(*connection);
                self.schedule.reconnected(queue_type);
                self.topology.reconnected(queue_type);
            }
            ListenerRequest::DeleteQueues => self.topology.schedule_deletions(),
            ListenerRequest::Duties { duties, generation } => {
                let is_new_generation = self.generation != generation;
                self.generation = generation;
                if is_new_generation && duties.contains(&Duty::Probe) {
                    // Check at once whether the stream exists. If that is impossible, the answer is unknown.
                    let is_expedited = self.schedule.expedite(Duty::Probe);
                    if !is_expedited {
                        self.report(StreamEvent::Unknown);
                    }
                }
                if duties.contains(&Duty::PausedMark) {
                    // A paused worker skips the usual delay before it receives control requests. It is not a consumer
                    // of the work queue, so during that delay clients would not know that it exists, and would not wait
                    // for its reply.
                    self.schedule.expedite(Duty::Requests);
                }
                self.schedule.assign(duties);
            }
        }
    }

    fn serve(&mut self, connection: &Connection, channel: &Channel) -> Closed {
        let mut consumers = Consumers::new();
        loop {
            match self.orders.try_recv() {
                Ok(order) => {
                    self.apply_request(order);
                    continue;
                }
                Err(TryRecvError::Disconnected) => return Closed::WorkerExited,
                Err(TryRecvError::Empty) => {}
            }

            if self.next_connection.is_some() || !self.needs_channel() {
                return Closed::Channel;
            }
            if let Err(closed) = self.step(connection, channel, &mut consumers) {
                return closed;
            }
        }
    }

    /// Performs the listener's next duty (such as declaring a control queue) if one is due. Otherwise waits for a
    /// control request, or for an instruction from the event loop.
    fn step<'a>(
        &mut self,
        connection: &Connection,
        channel: &'a Channel,
        consumers: &mut Consumers<'a>,
    ) -> Result<(), Closed> {
        self.check_consumers(consumers)?;

        if self.topology.has_deletions() {
            return self
                .topology
                .delete_scheduled(channel)
                .map_err(|_| Closed::Channel);
        }

        let now = Instant::now();
        match self.schedule.next(|duty| consumers.contains_key(&duty)) {
            Some((due, duty)) if due <= now => {
                self.perform_undisturbed(duty, connection, channel, consumers)
            }
            Some((due, _)) => self.wait(consumers, POLL_INTERVAL.min(due - now)),
            None => self.wait(consumers, POLL_INTERVAL),
        }
    }

    /// Cancels the consumers that are no longer wanted, and handles what the others have received.
    fn check_consumers(&mut self, consumers: &mut Consumers<'_>) -> Result<(), Closed> {
        for (duty, consumer) in consumers.iter_mut() {
            if !self.schedule.is_assigned(*duty) {
                self.cancel(consumer)?;
            } else if let Some(event) = consumer.try_delivery() {
                self.handle(consumer.channel(), event)?;
            }
        }
        consumers.retain(|duty, _| self.schedule.is_assigned(*duty));
        Ok(())
    }

    fn cancel(&mut self, consumer: &mut Consuming<'_>) -> Result<(), Closed> {
        for delivery in consumer.cancel().map_err(|_| Closed::Channel)? {
            self.handle(consumer.channel(), ConsumerEvent::Delivery(delivery))?;
        }
        Ok(())
    }

    fn wait(&mut self, consumers: &mut Consumers<'_>, timeout: Duration) -> Result<(), Closed> {
        if let Some(consumer) = consumers.get_mut(&Duty::Requests) {
            let event = consumer.wait(&self.orders, timeout);
            return self.handle(consumer.channel(), event);
        }
        if let Ok(order) = self.orders.recv_timeout(timeout) {
            self.apply_request(order);
        }
        Ok(())
    }

    fn handle(
        &mut self,
        channel: &Channel,
        event: ConsumerEvent<ListenerRequest>,
    ) -> Result<(), Closed> {
        match event {
            ConsumerEvent::Delivery(delivery) => {
                self.receive(&delivery);
                channel
                    .ack_all([delivery.token])
                    .map_err(|_| Closed::Channel)?;
            }
            ConsumerEvent::Inbox(order) => self.apply_request(order),
            ConsumerEvent::Timeout => {}
            ConsumerEvent::Cancelled | ConsumerEvent::Ended(_) => return Err(Closed::Channel),
        }
        Ok(())
    }

    /// Passes the control request in `delivery` to the event loop, unless it is invalid or was received before.
    fn receive(&mut self, delivery: &Delivery) {
        // Only messages from the control exchange are accepted, because anyone who may send tasks could reach this
        // queue through the default exchange.
        if delivery.exchange != Auxiliary::ControlExchange.name(&self.queue) {
            return;
        }
        let Some(request) = WorkerRequest::decode(&delivery.body) else {
            return;
        };

        let id = delivery.properties.correlation_id().unwrap_or_default();
        let is_repeat = !id.is_empty() && self.recent_requests.iter().any(|recent| recent == id);
        if is_repeat {
            return;
        }
        self.recent_requests.push_front(id.to_owned());
        self.recent_requests.truncate(REMEMBERED_REQUESTS);

        // If the sender has found no stream of cancellations and pauses, this worker's own check for it can wait.
        if let WorkerRequest::Watch {
            lacks_stream: true, ..
        } = request
        {
            let now = Instant::now();
            self.schedule
                .postpone_if_waiting(Duty::Probe, now + POLL_INTERVAL, now);
        }

        // Only direct reply-to addresses are accepted, so that a request cannot make the worker publish into a queue.
        let address = delivery
            .properties
            .reply_to()
            .filter(|to| to.starts_with(DIRECT_REPLY_TO));
        let reply_to = address.map(|address| ReplyAddress {
            routing_key: address.to_owned(),
            correlation_id: id.to_owned(),
        });
        (self.notify)(Notice::Request { request, reply_to });
    }

    /// Performs `duty` with the consumer of control requests cancelled, and restarts that consumer afterwards. This
    /// protects the connection: if the broker refuses the duty, it closes the channel. RabbitMQ 4.3 may still deliver a
    /// request on the closed channel, and the AMQP library (amiquip) then drops the whole connection.
    fn perform_undisturbed<'a>(
        &mut self,
        duty: Duty,
        connection: &Connection,
        channel: &'a Channel,
        consumers: &mut Consumers<'a>,
    ) -> Result<(), Closed> {
        let Some(mut requests) = consumers.remove(&Duty::Requests) else {
            return self.perform(duty, connection, channel, consumers);
        };

        self.cancel(&mut requests)?;
        self.perform(duty, connection, channel, consumers)?;

        let requests = self.topology.resume_requests(connection, channel);
        consumers.insert(Duty::Requests, requests.map_err(|_| Closed::Channel)?);
        Ok(())
    }

    /// Carries out `duty`. Every duty except `Probe` starts a consumer, which is added to `consumers`.
    fn perform<'a>(
        &mut self,
        duty: Duty,
        connection: &Connection,
        channel: &'a Channel,
        consumers: &mut Consumers<'a>,
    ) -> Result<(), Closed> {
        let started = Instant::now();
        let consumer = match duty {
            Duty::Probe => return self.probe(connection, channel),
            Duty::Requests => self.topology.open_requests(connection, channel),
            Duty::Roster => self.topology.join(Auxiliary::Roster, connection, channel),
            Duty::PausedMark => self.topology.join(Auxiliary::Paused, connection, channel),
            Duty::UnlistedMark => self.topology.join(Auxiliary::Unlisted, connection, channel),
        };
        let consumer =
            consumer.map_err(|fault| self.record_failure(duty, fault, started, connection))?;

        consumers.insert(duty, consumer);
        self.schedule.succeeded(duty);

        if duty == Duty::Requests {
            // Check again whether the stream of cancellations and pauses exists. A `worker pause` may have created the
            // stream just before this worker could receive requests, so that the worker missed the notification.
            self.schedule.expedite(Duty::Probe);
        }
        Ok(())
    }

    fn probe(&mut self, connection: &Connection, channel: &Channel) -> Result<(), Closed> {
        let started = Instant::now();
        let exists = stream::exists(channel, &self.queue).map_err(|fault| {
            if connection.is_alive() {
                self.report(StreamEvent::Unknown);
            }
            self.record_failure(Duty::Probe, fault, started, connection)
        })?;

        self.schedule.succeeded(Duty::Probe);
        self.schedule
            .postpone(Duty::Probe, Instant::now() + POLL_INTERVAL);

        if exists {
            self.report(StreamEvent::Exists);
            self.schedule.unassign(Duty::Probe);
            return Err(Closed::Channel);
        }
        self.report(StreamEvent::Absent);
        Ok(())
    }

    fn record_failure(
        &mut self,
        duty: Duty,
        fault: Fault,
        started: Instant,
        connection: &Connection,
    ) -> Closed {
        if connection.is_alive() {
            self.schedule.refused(duty, &fault, started, Instant::now());
            if duty == Duty::Requests && self.schedule.is_impossible(duty) {
                (self.notify)(Notice::RequestsRefused(self.explain_refusal(&fault)));
            }
        } else {
            self.schedule
                .lost_connection(duty, &fault, started, Instant::now());
        }
        (self.notify)(Notice::Failed(fault));
        Closed::Channel
    }

    fn explain_refusal(&self, fault: &Fault) -> String {
        let control = Auxiliary::ControlExchange.name(&self.queue);
        match fault.kind {
            Kind::Refused => {
                format!(
                    "the worker's user needs the permissions configure, write and read on `{control}` \
                         and `{control}.*`"
                )
            }
            _ => "the queue's name is too long".to_owned(),
        }
    }

    fn report(&self, event: StreamEvent) {
        let generation = self.generation;
        (self.notify)(Notice::Stream { generation, event });
    }
}
