//! Publishes the worker's retries, dead letters, other copies of tasks, and results on a separate thread.
//!
//! The thread opens its own connection on first use: during a memory or disk alarm the broker
//! blocks connections that publish, and acks must still get through. A message's outcome is
//! reported only after its confirm, so the worker can then safely acknowledge the original task.

mod payload;

use crate::config::Config as WorkerConfig;
use crate::core::{Outgoing, PublishOutcome};
use crate::inbox::{Incoming, Outbox};
use crossbeam_channel::{Receiver, Sender, unbounded};
use payload::Payload;
use std::time::{Duration, Instant};
use wq_amqp::connector::{Connector, RetryFor};
use wq_base::{Fault, Kind, refusal, spawn};
use wq_queue::publisher::core::{
    Config, Core, DeclaredBy, Input, Message, Notice, Scope, Sent, Size,
};
use wq_queue::publisher::{
    Client, ConfirmHandler, ConnectionEvent, Driver, MessageSource, WINDOW_BYTES,
    core as publishing,
};
use wq_queue::queues::{Declare, Destination, NEW_QUEUE_SYNC_TIME, QueueType, WorkQueue};

/// How warnings refer to the published messages.
const SUBJECT: &str = "retries and dead letters";

/// How many messages to one destination may be unconfirmed.
const WINDOW: usize = 256;

/// The maximum number of groups of publish requests that the publisher thread takes in a row before it checks for other
/// events.
const MAX_GROUPS_PER_TURN: usize = 16;

/// How many times in a row the publishing connection must be lost before a warning is printed. A single loss needs no
/// warning, because the worker already reports an ordinary outage of the broker.
const LOSSES_BEFORE_WARNING: u32 = 5;

type Requests = Vec<Input<Payload>>;

/// The event loop's handle to the publisher thread. The thread reports the outcome of each message back to the event
/// loop.
pub(crate) struct Publishing {
    queue: WorkQueue,
    connector: Connector,
    outbox: Outbox,
    /// The channel to the publisher thread; `None` until the first message starts the thread.
    requests: Option<Sender<Requests>>,
    /// The requests that go to the publisher thread as one group at the next flush. Publishing messages one by one
    /// would cost the broker several times as much.
    buffered: Requests,
    /// The retry delays that are shorter than the time it takes to create the broker queue in which such a retry waits.
    /// The queues for these delays are created in advance. `None` outside a `worker run`.
    short_delays: Option<Vec<Duration>>,
}

impl Publishing {
    pub(crate) fn new(config: &WorkerConfig, outbox: Outbox) -> Self {
        let connector = Connector {
            retry_for: RetryFor::Forever,
            ..config.connector.clone()
        };
        let short_delays = if config.role.belongs_to_run() {
            let mut delays = config.core.policy.retry_delays();
            delays.retain(|delay| *delay < NEW_QUEUE_SYNC_TIME);
            Some(delays)
        } else {
            None
        };

        Self {
            short_delays,
            queue: config.queue.clone(),
            connector,
            outbox,
            requests: None,
            buffered: Vec::new(),
        }
    }

    /// Buffers a message until [`Publishing::flush`]. The first call starts the publisher thread and passes it
    /// `queue_type`, the work queue's type if known. Later calls ignore `queue_type`.
    ///
    /// Fails if the thread cannot be started.
    pub(super) fn publish(
        &mut self,
        Outgoing {
            number,
            to,
            payload,
        }: Outgoing,
        queue_type: Option<QueueType>,
    ) -> Result<(), Fault> {
        let mut payload = Payload::new(payload, to.expiration(self.queue.declare));
        if self.short_delays.is_some() {
            payload.start_delay_now();
        }

        if self.requests.is_none() {
            self.requests = Some(self.start(queue_type)?);
        }
        self.buffered.push(Input::Message(Message {
            number,
            to,
            payload,
        }));
        Ok(())
    }

    /// Cancels the publishing of the message with this `number`, unless it has already been published.
    pub(super) fn withdraw(&mut self, number: u64) {
        self.buffered.push(Input::Withdraw(number));
    }

    /// Sends the buffered requests to the publisher thread.
    pub(super) fn flush(&mut self) {
        if self.buffered.is_empty() {
            return;
        }

        if let Some(requests) = &self.requests {
            // A failure to send is ignored: while this sender exists, the publisher thread ends only if the user wants
            // to stop at once.
            let _ = requests.send(std::mem::take(&mut self.buffered));
        }
    }

    /// Starts the publisher thread, and returns the channel on which it takes requests.
    fn start(&self, queue_type: Option<QueueType>) -> Result<Sender<Requests>, Fault> {
        let (sender, requests) = unbounded();
        let mut relay = Relay {
            requests,
            is_closed: false,
            outbox: self.outbox.clone(),
            declare: self.queue.declare,
            undeclared_delays: self.short_delays.clone().unwrap_or_default(),
            connection_losses: 0,
            has_reported_limit: false,
        };

        let connector = self.connector.clone();
        let config = Config {
            work: self.queue.clone(),
            declared_by: DeclaredBy::Consumer,
            queue_type: queue_type.unwrap_or(QueueType::Classic),
            window: Size {
                messages: WINDOW,
                bytes: WINDOW_BYTES,
            },
            confirm_timeout: None,
            retry_for: None,
            keep_channel: Duration::ZERO,
        };
        let core = Core::new(config, Instant::now());

        spawn("publisher", move || {
            let (mut core, ended) = Driver::new(connector, core, &mut relay).run();
            if let Err(fault) = ended {
                relay.abandon(&mut core, &PublishOutcome::Undecided(fault));
            }
        })?;
        Ok(sender)
    }
}

/// Connects the worker to the generic publisher: passes it the worker's messages, and reports their outcomes back.
struct Relay {
    requests: Receiver<Requests>,
    /// Whether the worker has closed the channel through which it sends messages to publish.
    is_closed: bool,
    outbox: Outbox,
    declare: Declare,
    /// The retry delays whose queues (one per delay) have not been declared yet. Creating a queue is slow, so all of
    /// them are declared together as soon as any delay queue is needed.
    undeclared_delays: Vec<Duration>,
    /// How many connections were lost since the broker last confirmed a message.
    connection_losses: u32,
    /// Whether the user has been warned of a broker limit since the broker last confirmed a message.
    has_reported_limit: bool,
}

impl Relay {
    fn pass(&mut self, input: Input<Payload>, core: &mut Core<Payload>, now: Instant) {
        if matches!(
            input,
            Input::Message(Message {
                to: Destination::Delay(_),
                ..
            })
        ) {
            for delay in self.undeclared_delays.drain(..) {
                core.prepare(&Destination::Delay(delay));
            }
        }
        core.handle(input, now);
    }

    fn report(&self, number: u64, outcome: PublishOutcome) {
        self.outbox
            .input(crate::core::Input::PublishOutcome(number, outcome));
    }

    fn limit_reached(&mut self, fault: &Fault) {
        self.outbox.send(Incoming::LimitReached(fault.clone()));
        if !self.has_reported_limit {
            self.has_reported_limit = true;
            self.outbox
                .warn(format!("{SUBJECT} are waiting: {fault}; retrying"));
        }
    }

    /// Gives up all messages that are not confirmed yet, and reports `outcome` for each.
    fn abandon(&self, core: &mut Core<Payload>, outcome: &PublishOutcome) {
        for (number, ..) in core.take_unfinished() {
            self.report(number, outcome.clone());
        }
    }
}

impl Client for Relay {}

impl MessageSource for Relay {
    type Payload = Payload;
    type Item = Requests;

    fn inbox(&self) -> Option<&Receiver<Requests>> {
        if self.is_closed {
            None
        } else {
            Some(&self.requests)
        }
    }

    fn accept(&mut self, item: Option<Requests>, core: &mut Core<Payload>, now: Instant) {
        let Some(inputs) = item else {
            self.is_closed = true;
            return;
        };

        for input in inputs {
            self.pass(input, core, now);
        }
    }

    fn feed(&mut self, core: &mut Core<Payload>, now: Instant) {
        let groups: Vec<_> = self.requests.try_iter().take(MAX_GROUPS_PER_TURN).collect();
        for input in groups.into_iter().flatten() {
            self.pass(input, core, now);
        }
    }

    fn is_done(&self, core: &mut Core<Payload>) -> bool {
        self.is_closed && core.is_idle()
    }
}

impl ConfirmHandler<Payload> for Relay {
    /// Reports to the event loop whether a message was confirmed, refused or withdrawn. A message that was withdrawn
    /// after it may have been sent is reported as undecided.
    fn on_outcome(&mut self, outcome: publishing::PublishOutcome<Payload>) -> Result<(), Fault> {
        use publishing::PublishOutcome::{Confirmed, Refused, Withdrawn};
        match outcome {
            Confirmed { number, queue, .. } => {
                self.connection_losses = 0;
                self.has_reported_limit = false;
                self.report(number, PublishOutcome::Confirmed(queue.to_string()));
            }
            Refused {
                number,
                fault,
                scope,
                ..
            } => {
                // Under `--no-declare`, replace the error about a missing queue with one that says what to do.
                let is_not_declared = self.declare == Declare::No && scope == Scope::Destination;
                let fault = match fault.reply().and_then(refusal::missing_queue) {
                    Some(queue) if is_not_declared => missing(queue),
                    _ => fault,
                };
                self.report(number, PublishOutcome::Refused(fault));
            }
            Withdrawn {
                number,
                sent: Sent::No,
            } => self.report(number, PublishOutcome::Withdrawn),
            Withdrawn { number, .. } => {
                let fault = Fault::new(Kind::Lost, "the broker has not confirmed it");
                self.report(number, PublishOutcome::Undecided(fault));
            }
        }
        Ok(())
    }

    fn on_connection(&mut self, event: ConnectionEvent<'_>) {
        match event {
            ConnectionEvent::LimitReached(fault) => self.limit_reached(fault),
            ConnectionEvent::Unindexed(text) => self.outbox.warn(text.to_owned()),
            _ => {}
        }
    }

    fn on_notice(&mut self, notice: Notice) {
        self.connection_losses += u32::from(matches!(notice, Notice::Lost { .. }));

        let warning = match notice {
            Notice::Lost {
                fault,
                republished: 1..,
            } if self.connection_losses == LOSSES_BEFORE_WARNING => {
                format!("{SUBJECT} are waiting: {fault}; retrying")
            }
            Notice::Refused { queue, refusal, .. } => {
                let why = publishing::describe(&refusal, &queue, self.declare);
                format!("{SUBJECT} are waiting: {why}; retrying")
            }
            Notice::Blocked(why) => {
                format!("the broker accepts no messages for now ({why}); {SUBJECT} are waiting")
            }
            Notice::Lost { .. } | Notice::Unblocked | Notice::MayDrop(_) => return,
        };
        self.outbox.warn(warning);
    }

    /// Reports all waiting messages as refused, after a permanent error. The publisher keeps running, and tries again
    /// with the next message.
    fn on_give_up(&mut self, fault: Fault, core: &mut Core<Payload>) -> Result<(), Fault> {
        if fault.kind == Kind::Interrupted {
            return Err(fault);
        }
        self.abandon(core, &PublishOutcome::Refused(fault));
        Ok(())
    }
}

/// Builds the error for an auxiliary `queue` that is missing under `--no-declare`.
pub(super) fn missing(queue: &str) -> Fault {
    let text = format!(
        "there is no queue `{queue}`, where failed tasks go; with --no-declare it must already exist. Create it, or \
         set --on-failure, --retries, --max-redeliveries and --fatal-exit so that no task goes there"
    );
    Fault::new(Kind::Queue, text)
}
