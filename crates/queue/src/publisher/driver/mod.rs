//! Carries out the actions of the publisher's state machine (`core`) against a real broker, on one thread.
//!
//! Three loops nest: over connections (this file), over the channels of a connection
//! (`connection`), and over the events of a channel (`channel`).

mod channel;
mod connection;
mod requests;
mod results;

use super::core::{Core, DeclaredBy, Input, PublisherAction};
use super::{Client, ConnectionEvent, Content, ResultEvent};
use crate::queues::{DeclareRequest, IndexWriter};
use crossbeam_channel::{Receiver, never, select};
use requests::{Reply, Requests};
use std::time::{Duration, Instant};
use wq_amqp::connector::Connector;
use wq_amqp::{BrokerVersion, Channel, Connection};
use wq_base::{Fault, Kind, Limit, WhenInterrupted, is_interrupted};

/// Maximum number of publishes between two checks for confirms.
const MAX_BURST: usize = 64;

/// The interval at which the event loop checks whether a slow request to declare or count a queue has been answered.
const REPLY_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The number of times that a worker retries declaring a queue when the broker's limit on queues (`max-queues`) is
/// reached. With backoff, the retries take several seconds.
const QUEUE_LIMIT_RETRIES: u32 = 10;

/// What the event loop that called `Driver::perform_actions` must do next.
enum NextStep {
    /// More work is ready, so the caller should check for events and call `perform_actions` again without waiting.
    Again,
    Wait(Option<Instant>),
    Connect {
        pause: Duration,
        expected_queue: Option<String>,
    },
    Disconnect,
    OpenChannel,
    /// Writing to the channel failed.
    Failed(Fault),
}

/// Why the loop of a channel or connection exited.
enum Exit {
    /// The code that supplies the messages has no more work.
    Done,
    /// The channel or connection failed.
    Broken(Fault),
    /// The broker has blocked the connection because of a resource alarm, so no channel can be opened.
    Blocked(Fault),
    /// The publishing channel must be replaced by a new channel on the same connection.
    Replaced,
    /// The connection must be dropped and replaced by a new connection.
    Abandoned,
}

/// Publishes the messages that `client` supplies, and retries each message until the broker confirms or permanently
/// refuses it.
pub struct Driver<'a, C: Client> {
    client: &'a mut C,
    core: Core<C::Payload>,
    connector: Connector,
    /// How long a publish may block without any bytes being written.
    write_timeout: Duration,
    /// The `host:port` of the broker node that the latest connection went to.
    last_address: Option<String>,
    version: BrokerVersion,
    requests: Requests,
    /// Whether the results queue has already been declared. If the queue is then found missing, it was deleted and
    /// results may be lost.
    results_queue_exists: bool,
    /// The delivery tag of the latest task result that was received on the current channel.
    last_result_tag: u64,
    queue_limit_refusals: u32,
    /// Whether an earlier connection was dropped because the broker, short of memory or disk, blocked it. If so, later
    /// connections check that the work queue exists before they publish, since publishing triggers the block.
    has_seen_alarm: bool,
    has_warned_unindexed: bool,
}

impl<'a, C: Client> Driver<'a, C> {
    /// Creates a driver that performs the I/O for the state machine `core`, which must not have connected yet.
    pub fn new(connector: Connector, core: Core<C::Payload>, client: &'a mut C) -> Self {
        const DEFAULT_WRITE_TIMEOUT: Duration = Duration::from_secs(60);
        Self {
            write_timeout: core
                .config()
                .confirm_timeout
                .unwrap_or(DEFAULT_WRITE_TIMEOUT),
            client,
            core,
            connector,
            last_address: None,
            version: BrokerVersion::default(),
            requests: Requests::new(),
            results_queue_exists: false,
            last_result_tag: 0,
            queue_limit_refusals: 0,
            has_seen_alarm: false,
            has_warned_unindexed: false,
        }
    }

    /// Publishes until the client has finished or an error occurs. Returns the state machine too, because after an
    /// error it still holds the messages that have no outcome.
    pub fn run(mut self) -> (Core<C::Payload>, Result<(), Fault>) {
        let ended = self.run_connections();
        let flushed = self.flush_outcomes();
        let closed = notify_results(self.client, ResultEvent::ChannelClosed);
        (self.core, ended.and(flushed).and(closed))
    }

    /// Passes to the client the outcomes of messages that are still queued in the state machine.
    fn flush_outcomes(&mut self) -> Result<(), Fault> {
        let mut flushed = Ok(());
        while let Some(action) = self.core.next_output() {
            if let PublisherAction::PublishOutcome(outcome) = action {
                flushed = flushed.and(self.client.on_outcome(outcome));
            }
        }
        flushed
    }

    /// Publishes on one connection after another, until the client has finished or an error occurs.
    fn run_connections(&mut self) -> Result<(), Fault> {
        while let Some(mut connection) = self.await_connection()? {
            let exit = self.run_connection(&mut connection)?;
            match exit {
                Exit::Done => return Ok(()),
                Exit::Broken(fault) => {
                    let fault = connection.diagnose(fault);
                    report_limit(self.client, &fault);
                    self.core
                        .handle(Input::ConnectionLost(fault), Instant::now());
                }
                Exit::Blocked(fault) => {
                    connection.abort();
                    self.has_seen_alarm = true;
                    self.core
                        .handle(Input::ConnectionLost(fault), Instant::now());
                }
                // The state machine gave up an abandoned connection itself, so it needs no report of the loss.
                Exit::Abandoned | Exit::Replaced => connection.abort(),
            }

            drop(connection);
            self.requests = Requests::new();
            notify_results(self.client, ResultEvent::ChannelClosed)?;
        }
        Ok(())
    }

    /// Carries out the state machine's actions, such as publishing, until there is an action that the calling loop must
    /// handle, such as connecting or waiting. `channel` is the publishing channel, if there is one.
    fn perform_actions(
        &mut self,
        mut connection: Option<&mut Connection>,
        channel: Option<&Channel>,
        now: Instant,
    ) -> Result<NextStep, Fault> {
        if let Some(connection) = &mut connection {
            self.handle_arrived_replies(connection)?;
        }

        // Consecutive publishes form a burst: they share writes to the socket, and a write timeout.
        let mut burst = None;
        let mut published_count = 0;
        loop {
            // Let the client hand over as many new messages as there is room for.
            self.client.feed(&mut self.core, now);
            match self.core.poll(now) {
                PublisherAction::Publish {
                    queue,
                    number,
                    payload,
                } => {
                    let Some(channel) = channel else {
                        let text = "there is no channel to publish on";
                        return Ok(NextStep::Failed(Fault::new(Kind::Lost, text)));
                    };
                    notify_results(self.client, ResultEvent::Publishing(number))?;

                    let task = payload.task();
                    let published = burst
                        .get_or_insert_with(|| channel.burst(self.write_timeout))
                        .publish(queue, payload.properties(), &task.body);
                    if let Err(fault) = published {
                        return Ok(NextStep::Failed(fault));
                    }

                    published_count += 1;
                    if published_count == MAX_BURST {
                        // Let the calling loop handle confirms and interrupts before publishing more.
                        return Ok(NextStep::Again);
                    }
                }
                // End the burst before calling the client. Its write timeout would otherwise keep running, and could
                // expire during a slow `on_outcome`.
                PublisherAction::PublishOutcome(outcome) => {
                    burst = None;
                    self.client.on_outcome(outcome)?;
                }
                PublisherAction::Notify(notice) => {
                    burst = None;
                    self.client.on_notice(notice);
                }
                PublisherAction::GiveUp(fault) => self.client.on_give_up(fault, &mut self.core)?,
                PublisherAction::Connect {
                    pause,
                    expected_queue,
                } => {
                    return Ok(NextStep::Connect {
                        pause,
                        expected_queue,
                    });
                }
                PublisherAction::Disconnect => return Ok(NextStep::Disconnect),
                PublisherAction::OpenChannel => return Ok(NextStep::OpenChannel),
                PublisherAction::Request { number, request } => {
                    // Dropping `burst` lets the published messages be written before this thread blocks on the request.
                    drop(burst);
                    if let Some(connection) = connection {
                        self.send_request(connection, number, request)?;
                    }
                    return Ok(NextStep::Again);
                }
                PublisherAction::Declare { queue, arguments } => {
                    let Some(channel) = channel else { continue };
                    if let Err(fault) = channel.declare_nowait(&queue, &arguments) {
                        return Ok(NextStep::Failed(fault));
                    }
                }
                PublisherAction::QueueTypeDetected(queue_type) => {
                    self.client.on_connection(ConnectionEvent::QueueDeclared {
                        queue_type,
                        version: self.version,
                    });
                }
                PublisherAction::Wait(until) => return Ok(NextStep::Wait(until)),
            }
        }
    }

    /// Handles the replies that have arrived for earlier requests.
    fn handle_arrived_replies(&mut self, connection: &mut Connection) -> Result<(), Fault> {
        while let Some(reply) = self.requests.try_reply(connection) {
            self.handle_reply(connection, reply)?;
        }
        Ok(())
    }

    /// Sends the `request` to declare a queue, and handles its reply if that arrives promptly.
    fn send_request(
        &mut self,
        connection: &mut Connection,
        number: u64,
        request: DeclareRequest,
    ) -> Result<(), Fault> {
        let index_writer = self.index();
        match self
            .requests
            .declare(connection, number, request, index_writer)
        {
            Some(reply) => self.handle_reply(connection, reply),
            None => Ok(()),
        }
    }

    /// Passes on the broker's `reply` to a request: polled counts to the client, and the result of a queue declaration
    /// to both the client and the state machine.
    fn handle_reply(&mut self, connection: &Connection, reply: Reply) -> Result<(), Fault> {
        let now = Instant::now();
        match reply {
            Reply::Poll(counts) => {
                if let Some(poller) = self.client.queue_poller() {
                    poller.on_poll(counts, now)?;
                }
            }
            // Ignore a declaration that failed because the connection was lost. The state machine learns of that loss
            // separately.
            Reply::Declare {
                result: Err(fault), ..
            } if fault.kind == Kind::Lost && !connection.is_alive() => {}
            Reply::Declare {
                number,
                result,
                warning,
            } => {
                if let Some(text) = warning {
                    self.warn_unindexed(&text);
                }

                let outcome = match result {
                    Ok((queue, counts)) => {
                        let event = ConnectionEvent::QueueFound(&queue, counts);
                        self.client.on_connection(event);
                        Ok(())
                    }
                    Err(fault) => Err(self.on_declare_failed(fault)),
                };
                self.core.handle(
                    Input::Reply {
                        number,
                        result: outcome,
                    },
                    now,
                );
            }
        }
        Ok(())
    }

    fn warn_unindexed(&mut self, text: &str) {
        if !self.has_warned_unindexed {
            self.has_warned_unindexed = true;
            self.client.on_connection(ConnectionEvent::Unindexed(text));
        }
    }

    /// Handles the `fault` of a failed queue declaration, and returns it. Tells the client if a broker limit is the
    /// cause. In a worker, hitting the limit on queues (`max-queues`) is turned into a transient fault several times,
    /// so that workers have time to delete their non-essential queues. `new_task` has none, so it is not retried.
    fn on_declare_failed(&mut self, mut fault: Fault) -> Fault {
        report_limit(self.client, &fault);
        if fault.limit() == Some(Limit::Queues)
            && self.core.config().declared_by == DeclaredBy::Consumer
        {
            self.queue_limit_refusals += 1;
            if self.queue_limit_refusals <= QUEUE_LIMIT_RETRIES {
                fault.kind = Kind::Lost;
            } else {
                self.queue_limit_refusals = 0;
            }
        }
        fault
    }

    /// Waits until `until` for an item on `first` and returns it. Returns `None` at the deadline, or after passing new
    /// input from the client's inbox to the client.
    fn wait<T>(
        &mut self,
        first: &Receiver<T>,
        until: Option<Instant>,
        now: Instant,
    ) -> Result<Option<T>, Fault> {
        let timeout = self.tick_and_get_timeout(until, now)?;
        let nothing = never();
        let inbox = self.client.inbox().unwrap_or(&nothing);
        let when_interrupted = &self.connector.options.when_interrupted;

        let item = select! {
            recv(first) -> item => return Ok(item.ok()),
            recv(inbox) -> item => item.ok(),
            recv(when_interrupted) -> _ => return Err(interrupted("interrupted while connecting")),
            default(timeout) => return Ok(None),
        };

        self.client.accept(item, &mut self.core, Instant::now());
        Ok(None)
    }

    /// Lets the client do its periodic work, and returns how long the event loop may block before anything is due.
    fn tick_and_get_timeout(
        &mut self,
        until: Option<Instant>,
        now: Instant,
    ) -> Result<Duration, Fault> {
        const IDLE_TIMEOUT: Duration = Duration::from_secs(3600);

        let tick = self.client.tick(&mut self.core, now)?;
        let reply = if self.requests.is_waiting() {
            Some(now + REPLY_POLL_INTERVAL)
        } else {
            None
        };

        let until = until.into_iter().chain(tick).chain(reply).min();
        Ok(until.map_or(IDLE_TIMEOUT, |until| until.saturating_duration_since(now)))
    }

    fn index(&self) -> IndexWriter {
        IndexWriter::new(&self.connector, &self.core.config().work)
    }

    fn when_interrupted(&self) -> &WhenInterrupted {
        &self.connector.options.when_interrupted
    }

    fn is_interrupted(&self) -> bool {
        is_interrupted(&self.connector.options.when_interrupted)
    }
}

/// Informs the client if `fault` is due to a broker limit.
fn report_limit(client: &mut impl Client, fault: &Fault) {
    if fault.is_limit() {
        client.on_connection(ConnectionEvent::LimitReached(fault));
    }
}

/// Passes `event` to the client's result sink, if it has one.
fn notify_results(client: &mut impl Client, event: ResultEvent) -> Result<(), Fault> {
    client
        .result_sink()
        .map_or(Ok(()), |sink| sink.on_event(event))
}

fn interrupted(text: &str) -> Fault {
    Fault::new(Kind::Interrupted, text)
}
