//! The connection over which tasks come: made and made again while running tasks go on, its channels and consumers, and what
//! is asked over it.

use super::cancelled::Listening;
use super::core::{Ack, ConsumeOn, Counts, End, Input, Job, OnFailure, Reason, messages};
use super::inbox::Incoming;
use super::publishing::missing;
use super::session::{Interrupt, Session};
use super::setup::Setup;
use crate::amqp::connector::{Connecting, RetryFor};
use crate::amqp::{AckMode, AckToken, Channel, ConsumeOptions, ConsumerEvent, Consuming};
use crate::amqp::{BrokerVersion, Connection, Declared, Delivery};
use crate::base::{Backoff, Fault, Kind, refusal};
use crate::queues::{Declare, Destination, QueueType, consumer_timeout, inspect};
use crossbeam_channel::{after, never, select};
use std::convert::Infallible;
use std::time::{Duration, Instant};

/// A connection that lasted at least this long was a good one.
const SERVED_WELL: Duration = Duration::from_secs(5);

/// Connections are made anew for this time at least, however short `--retry-for` is.
const AT_LEAST: Duration = Duration::from_secs(1);

/// Since this series a quorum queue gives a task that is returned its place again, and does not count it
/// towards its delivery limit.
const FIRST_WITH_FREE_RETURNS: BrokerVersion = (4, 3);

/// How many deliveries that are here already are taken in before anything else is looked at.
const AT_ONCE: usize = 1000;

/// How often the count on the terminal is renewed. One question costs the broker about 0.1 ms.
const COUNT: Duration = Duration::from_secs(1);

/// How long the first task waits until all is known that was cancelled before.
const FIRST_TASK: Duration = Duration::from_secs(10);

/// What has been found out about the broker.
#[derive(Default)]
pub struct BrokerInfo {
    /// Where the connection leads, or the last one led.
    pub address: String,
    /// The real type of the work queue.
    pub queue_type: Option<QueueType>,
    listening: Option<Listening>,
    /// Its number, until all is known that users have cancelled. One of an earlier connection may still speak.
    pub awaited_listener: Option<u64>,
}

/// A consumer, and what it runs on.
pub struct Subscription<'a> {
    connection: &'a mut Connection,
    /// Channels on which earlier deliveries are still to be settled.
    earlier: &'a mut Vec<Channel>,
    pub consuming: Consuming<'a>,
}

impl Subscription<'_> {
    /// Settles on all channels that deliveries may have come over. Each leaves alone what is not its own.
    pub fn each_channel(&self, to: impl Fn(&Channel) -> Result<(), Fault>) -> Result<(), Fault> {
        let channels = self.earlier.iter().chain([self.consuming.channel()]);
        channels.map(to).fold(Ok(()), Result::and)
    }
}

impl Session<'_> {
    /// Works over one connection after the other, to the end.
    pub fn work(&mut self) -> End {
        self.broker_info.queue_type = self.setup.queue.queue_type;
        let (mut backoff, mut pause, mut lost) = (Backoff::default(), Duration::ZERO, None);
        loop {
            let mut connection = match self.connect(pause, lost.as_ref()) {
                Ok(connection) => connection,
                Err(end) => return end,
            };
            let since = Instant::now();
            let fault = match self.serve(&mut connection) {
                Ok(end) => return self.close(connection, end),
                Err(fault) => connection.diagnose(fault),
            };
            // A broker that takes connections and drops them must not be hammered.
            pause = backoff.step();
            if since.elapsed() > SERVED_WELL {
                (backoff, pause) = (Backoff::default(), Duration::ZERO);
            }
            (lost, self.reporter.ready) = (Some(fault.clone()), None);
            self.happened(Input::ConnectionLost(fault));
        }
    }

    /// Waits for a connection; or for the end, if that comes first. `lost` is why the last one ended.
    fn connect(&mut self, pause: Duration, lost: Option<&Fault>) -> Result<Connection, End> {
        let (mut steps, mut attempt) = (never(), never());
        let connector = &self.setup.connector;
        loop {
            while let Err(interrupt) = self.follow(None) {
                match (interrupt, lost.filter(|_| self.has_tried_enough())) {
                    (Interrupt::Connect, Some(fault)) => {
                        self.happened(Input::Failed(fault.clone()));
                    }
                    (Interrupt::Connect, None) => attempt = after(Duration::ZERO),
                    (Interrupt::End(end), _) => return Err(end),
                    // Left over from the connection that is lost.
                    (Interrupt::Consume(_) | Interrupt::Lost(_), _) => {}
                }
            }
            self.show();
            select! {
                recv(attempt) -> _ => {
                    let avoid = lost.map(|_| self.broker_info.address.clone());
                    steps = connector.clone().connect_on_thread(avoid, pause).unwrap_or_else(|fault| {
                        self.reporter.warn(&format!("{fault}; retrying"));
                        attempt = after(Backoff::MAX);
                        never()
                    });
                }
                recv(steps) -> step => match step {
                    Ok(Connecting::Retrying(fault)) => self.reporter.warn(&match connector.retry_for {
                        _ if !fault.is_transient() => format!("{fault}; retrying, as it worked before"),
                        RetryFor::Forever => format!("{fault}; retrying until the broker answers"),
                        limit @ RetryFor::AtMost(_) => format!("{fault}; retrying (--retry-for {limit})"),
                    }),
                    // Otherwise running tasks are all that is waited for.
                    Ok(Connecting::Done(connection)) if !self.core.is_stopping() => return Ok(connection),
                    Ok(Connecting::Done(_)) | Err(_) => steps = never(),
                    Ok(Connecting::Failed(fault)) => self.happened(Input::Failed(fault)),
                },
                recv(self.setup.inbox) -> incoming => if let Ok(incoming) = incoming {
                    self.handle(incoming);
                },
                default(self.time_left()) => self.happened(Input::Time),
            }
        }
    }

    /// Whether no connection has led to a consumer for as long as that may take: the queue's node may be down.
    fn has_tried_enough(&self) -> bool {
        match (self.setup.connector.retry_for, &self.reporter.lost) {
            (RetryFor::AtMost(limit), Some((since, _))) => since.elapsed() > limit.max(AT_LEAST),
            _ => false,
        }
    }

    /// Works over `connection` to the end, or as long as it holds.
    fn serve(&mut self, connection: &mut Connection) -> Result<End, Fault> {
        let last = std::mem::replace(
            &mut self.broker_info.address,
            connection.address().to_owned(),
        );
        if last.is_empty() {
            self.look_for_queues(connection)?;
        }
        self.happened(Input::Connected);
        let (mut earlier, mut is_first) = (Vec::new(), true);
        let mut interrupt = self.follow(None).err();
        loop {
            match interrupt {
                Some(Interrupt::End(end)) => return Ok(end),
                Some(Interrupt::Lost(fault)) => return Err(fault),
                Some(Interrupt::Connect | Interrupt::Consume(_)) | None => {}
            }
            let (channel, found) = self.setup.queue.open(connection)?;
            self.broker_info.queue_type = found.queue_type.or(self.broker_info.queue_type);
            self.happened(Input::Opened {
                has_unknown_arguments: found.has_unknown_arguments,
                returns_are_free: self.is_quorum()
                    && connection.version() >= FIRST_WITH_FREE_RETURNS,
            });
            if std::mem::take(&mut is_first) {
                let before = self.broker_info.listening.take();
                self.broker_info.listening = Listening::begin(self.setup, connection, before)?;
                self.broker_info.awaited_listener =
                    self.broker_info.listening.as_ref().map(|new| new.number);
            }
            interrupt = Some(Interrupt::Consume(ConsumeOn::Same));
            while let Some(Interrupt::Consume(ConsumeOn::Same)) = interrupt {
                interrupt = self.consume(connection, &channel, &mut earlier).err();
            }
            earlier.push(channel);
            earlier.retain(Channel::has_unsettled);
        }
    }

    /// Starts a consumer, and works until another one is wanted, or the end.
    fn consume(
        &mut self,
        connection: &mut Connection,
        channel: &Channel,
        earlier: &mut Vec<Channel>,
    ) -> Result<Infallible, Interrupt> {
        let mut options = ConsumeOptions::new(self.core.prefetch());
        let queue_type = self.broker_info.queue_type.unwrap_or(QueueType::Quorum);
        match self.setup.core.ack {
            Ack::Auto => options.settlement = AckMode::ByTheBroker,
            _ => options.timeout = consumer_timeout(queue_type, connection.version()),
        }
        let consuming = match channel.consume(connection, self.setup.queue.name.as_str(), options) {
            Err(fault) if options.timeout.is_some() && is_timeout_refused(&fault) => {
                // Only a queue that was not declared can turn out to be classic here.
                self.broker_info.queue_type = Some(QueueType::Classic);
                return Err(Interrupt::Consume(ConsumeOn::New));
            }
            result => result.map_err(|fault| self.deleted(fault, " just after it was declared"))?,
        };
        self.happened(Input::Consuming);
        let mut on = Subscription {
            connection,
            earlier,
            consuming,
        };
        loop {
            self.round(&mut on)?;
        }
    }

    /// Takes in an event, and the deliveries that are here behind it.
    pub fn take_in(
        &mut self,
        on: &mut Subscription,
        first: ConsumerEvent<Incoming>,
    ) -> Result<(), Fault> {
        let behind = std::iter::from_fn(|| on.consuming.try_delivery());
        for event in std::iter::once(first).chain(behind.take(AT_ONCE)) {
            match event {
                ConsumerEvent::Delivery(delivery) => {
                    self.await_cancelled();
                    self.delivered(delivery);
                }
                ConsumerEvent::Inbox(incoming) => self.handle(incoming),
                ConsumerEvent::Timeout => self.happened(Input::Time),
                ConsumerEvent::Ended(fault) => return Err(fault),
                ConsumerEvent::Cancelled => {
                    let name = &self.setup.queue.name;
                    let why = match (
                        inspect(on.connection, name.as_str())?,
                        self.setup.queue.declare,
                    ) {
                        (None, Declare::Yes) => "was deleted; it is declared again",
                        (None, Declare::No) => "was deleted; it is looked for again",
                        (Some(_), _) => "moved to another node; consuming again",
                    };
                    let text = format!("the broker cancelled the consumer: queue `{name}` {why}");
                    self.happened(Input::ConsumerCancelled(text));
                }
            }
        }
        Ok(())
    }

    /// The first task waits until it is known whether it is cancelled.
    fn await_cancelled(&mut self) {
        let is_known =
            |all: &Self| all.broker_info.awaited_listener.is_none() || all.core.is_stopping();
        if !is_known(self) && !self.wait_until(FIRST_TASK, is_known) {
            self.broker_info.awaited_listener = None;
            let text = "the broker does not say which tasks are cancelled; some may run";
            self.reporter.warn(text);
        }
    }

    fn delivered(&mut self, delivery: Delivery) {
        let (token, redelivered) = (delivery.token, delivery.redelivered);
        let job = Job::new(delivery.into(), redelivered);
        // A quorum queue marks what workers have given back as well, and counts the rest.
        let is_counted =
            self.is_quorum() && messages::count(&job.task, messages::DELIVERY_COUNT) > 0;
        if is_counted || (redelivered && !self.is_quorum()) {
            self.monitoring.count("redeliveries");
        }
        self.happened(Input::Delivery(job, token));
    }

    /// What the tasks came to is written out before: a task that nobody heard of is still in the queue.
    pub fn acknowledge(
        &mut self,
        tokens: &[AckToken],
        on: Option<&mut Subscription>,
    ) -> Result<(), Fault> {
        let not_sent = Input::NotAcknowledged(tokens.len());
        let Some(on) = on.filter(|_| !self.loses_output() || self.core.is_told_to_stop()) else {
            self.happened(not_sent);
            return Ok(());
        };
        let sent = on.each_channel(|channel| channel.ack_all(tokens.iter().copied()));
        sent.inspect_err(|_| self.happened(not_sent))?;
        on.earlier.retain(Channel::has_unsettled);
        Ok(())
    }

    pub fn cancel_consumer(&mut self, on: &mut Subscription) -> Result<(), Fault> {
        // It may be for a stop, which those who watch are to see at once.
        self.show();
        for delivery in on.consuming.cancel()? {
            self.delivered(delivery);
        }
        self.happened(Input::ConsumerStopped);
        Ok(())
    }

    /// Asks what the work queue and these delay queues hold.
    pub fn count(&mut self, queues: &[String], on: &mut Subscription) -> Result<(), Fault> {
        let mut delayed = 0_u32;
        for queue in queues {
            delayed =
                delayed.saturating_add(inspect(on.connection, queue)?.map_or(0, |has| has.ready));
        }
        let found = self.inspect(on)?;
        // What was delivered before the answer counts.
        while let Some(event) = on.consuming.try_delivery() {
            self.take_in(on, event)?;
        }
        self.happened(Input::Counts(Counts {
            ready: found.ready,
            delayed,
            consumers: found.consumers,
            cancelled_count: self.is_quorum(),
        }));
        Ok(())
    }

    /// Renews the count that is shown. Once commands are being ended a request would end the connection.
    pub fn count_for_the_terminal(&mut self, on: &Subscription) -> Result<(), Fault> {
        let is_shown = self.reporter.bars.is_visible() && !self.core.is_stopping();
        let last = self.reporter.ready;
        if is_shown && last.is_none_or(|(_, at)| at.elapsed() >= COUNT) {
            self.reporter.ready = Some((self.inspect(on)?.ready, Instant::now()));
        }
        Ok(())
    }

    /// What the broker says of the work queue: on the channel of the deliveries, so that it comes behind them.
    fn inspect(&self, on: &Subscription) -> Result<Declared, Fault> {
        let (channel, queue) = (on.consuming.channel(), self.setup.queue.name.as_str());
        channel.inspect(queue).map_err(|why| self.deleted(why, ""))
    }

    /// A work queue that is missing counts as a lost connection: the next one makes it, after a pause.
    fn deleted(&self, fault: Fault, when: &str) -> Fault {
        let name = &self.setup.queue.name;
        let is_missing = |reply| refusal::is_missing(reply, name.as_str());
        if self.setup.queue.declare == Declare::Yes && fault.reply().is_some_and(is_missing) {
            return Fault::new(Kind::Lost, format!("queue `{name}` was deleted{when}"));
        }
        fault
    }

    fn is_quorum(&self) -> bool {
        self.broker_info.queue_type == Some(QueueType::Quorum)
    }

    /// With `--no-declare`: warns if a queue is missing that failed tasks may have to go to. Whether tasks will fail is not
    /// known, so that is no reason not to begin.
    fn look_for_queues(&self, connection: &mut Connection) -> Result<(), Fault> {
        let Setup { queue, core, .. } = self.setup;
        if queue.declare == Declare::Yes || self.slots.is_none() {
            return Ok(());
        }
        let policy = &core.policy;
        let may_die = matches!(policy.on_failure, OnFailure::Retry | OnFailure::DeadLetter)
            || core.max_redeliveries > 0
            || !policy.fatal_exit.is_empty();
        let dead = may_die.then(|| Destination::Dead(core.dead_letters.clone()));
        let delays = policy.retry_delays().into_iter().map(Destination::Delay);
        for name in delays.chain(dead).map(|to| to.queue(&queue.name)) {
            if inspect(connection, &name)?.is_none() {
                self.reporter.warn(&missing(&name).to_string());
                break;
            }
        }
        Ok(())
    }

    /// The goodbye makes sure that the broker has read the acknowledgements.
    fn close(&self, mut connection: Connection, end: End) -> End {
        let matters = end.reason != Reason::Interrupted && self.setup.core.ack == Ack::After;
        if let (Err(fault), true) = (connection.close(), matters) {
            let text = "the last acknowledgements may not have arrived, and those tasks would be done again";
            self.reporter.warn(&format!("{fault}; {text}"));
        }
        end
    }
}

/// Whether the queue's type does not know the consumer's time-out.
pub(super) fn is_timeout_refused(fault: &Fault) -> bool {
    let reply = fault.reply();
    reply.is_some_and(|reply| reply.code == 406 && reply.text.contains("x-consumer-timeout"))
}
