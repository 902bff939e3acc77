//! Messages on a task's behalf - retries, dead letters, counted copies, results - published on a
//! thread of their own.
//!
//! It has a connection of its own, made when it is first needed: a broker that is low on memory or
//! disk blocks a connection that publishes, and acknowledgements must still pass. A message's
//! verdict comes when the broker has confirmed it, however long that takes; what the worker
//! acknowledges after that is safe elsewhere.

use super::core::{Outgoing, PublishOutcome};
use super::inbox::Outbox;
use crate::amqp::connector::{Connector, RetryFor};
use crate::base::{Fault, Kind, refusal, spawn};
use crate::publisher::core::{Config, Core, Input, Notice, Scope, Sent, Size, Upkeep};
use crate::publisher::{Driver, PublisherHooks, WINDOW_BYTES, core as publishing};
use crate::queues::{Declare, QueueType, WorkQueue};
use crate::task::Task;
use crossbeam_channel::{Receiver, Sender, unbounded};
use std::time::{Duration, Instant};

/// What the messages are, as the user is told where they wait.
const WHAT: &str = "retries and dead letters";

/// How many messages to one destination may be unconfirmed.
const WINDOW: usize = 256;

/// How many groups of requests are taken in before anything else is looked at.
const AT_ONCE: usize = 16;

/// A lost connection is told by the worker; this many in a row are told too.
const LOSSES_BEFORE_WARNING: u32 = 5;

type Requests = Vec<Input<Task>>;

/// The way to the publisher. Its verdicts come to the inbox.
pub struct Publishing {
    queue: WorkQueue,
    connector: Connector,
    outbox: Outbox,
    /// It is started when it is first needed.
    requests: Option<Sender<Requests>>,
    /// What is to be passed on, together: messages that come one by one leave one by one, too, which
    /// costs the broker several times as much.
    waiting: Requests,
}

impl Publishing {
    pub fn new(queue: WorkQueue, connector: &Connector, outbox: Outbox) -> Self {
        let connector = Connector {
            retry_for: RetryFor::Forever,
            ..connector.clone()
        };
        Self {
            queue,
            connector,
            outbox,
            requests: None,
            waiting: Vec::new(),
        }
    }

    /// Publishes a message, with the next [`Publishing::pass_on`]. The work queue's real
    /// type as far as it is known counts the first time.
    ///
    /// # Errors
    /// Where no thread can be started for it.
    pub(super) fn publish(
        &mut self,
        mut outgoing: Outgoing,
        queue_type: Option<QueueType>,
    ) -> Result<(), Fault> {
        if let Some(after) = outgoing.to.expiration(self.queue.declare) {
            let task = &mut outgoing.payload;
            let properties = std::mem::take(&mut task.properties);
            task.properties = properties.with_expiration(after.as_millis());
        }
        if self.requests.is_none() {
            self.requests = Some(self.start(queue_type)?);
        }
        self.waiting.push(Input::Message(outgoing));
        Ok(())
    }

    /// Has this message not sent any more, if it still can be.
    pub(super) fn withdraw(&mut self, number: u64) {
        self.waiting.push(Input::Withdraw(number));
    }

    /// Passes on what was asked for.
    pub(super) fn pass_on(&mut self) {
        if let (Some(requests), false) = (&self.requests, self.waiting.is_empty()) {
            // The thread ends only when this sender is dropped, or the user wants to stop at once.
            let _ = requests.send(std::mem::take(&mut self.waiting));
        }
    }

    fn start(&self, queue_type: Option<QueueType>) -> Result<Sender<Requests>, Fault> {
        let (sender, requests) = unbounded();
        let mut relay = Relay {
            requests,
            is_over: false,
            outbox: self.outbox.clone(),
            declare: self.queue.declare,
            losses: 0,
        };
        let connector = self.connector.clone();
        let config = Config {
            work: self.queue.clone(),
            upkeep: Upkeep::Others,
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
                relay.leave(&mut core, &PublishOutcome::Undecided(fault));
            }
        })?;
        Ok(sender)
    }
}

/// Passes on what the worker wants, and the verdicts.
struct Relay {
    requests: Receiver<Requests>,
    /// The worker wants nothing more.
    is_over: bool,
    outbox: Outbox,
    declare: Declare,
    /// Connections lost since something was confirmed.
    losses: u32,
}

impl Relay {
    fn tell(&self, number: u64, verdict: PublishOutcome) {
        self.outbox
            .input(super::core::Input::PublishOutcome(number, verdict));
    }

    /// Gives up all that has no verdict.
    fn leave(&self, core: &mut Core<Task>, verdict: &PublishOutcome) {
        for (number, ..) in core.take_unfinished() {
            self.tell(number, verdict.clone());
        }
    }
}

impl PublisherHooks for Relay {
    type Payload = Task;
    type Arrival = Requests;

    fn inbox(&self) -> Option<&Receiver<Requests>> {
        (!self.is_over).then_some(&self.requests)
    }

    fn accept(&mut self, came: Option<Requests>, core: &mut Core<Task>, now: Instant) {
        match came {
            Some(inputs) => inputs.into_iter().for_each(|input| core.handle(input, now)),
            None => self.is_over = true,
        }
    }

    fn feed(&mut self, core: &mut Core<Task>, now: Instant) {
        for input in self.requests.try_iter().take(AT_ONCE).flatten() {
            core.handle(input, now);
        }
    }

    fn verdict(&mut self, verdict: publishing::PublishOutcome<Task>) -> Result<(), Fault> {
        use publishing::PublishOutcome::{Confirmed, Refused, Withdrawn};
        match verdict {
            Confirmed { number, queue, .. } => {
                self.losses = 0;
                self.tell(number, PublishOutcome::Confirmed(queue.to_string()));
            }
            Refused {
                number,
                fault,
                scope,
                ..
            } => {
                let is_not_declared = self.declare == Declare::No && scope == Scope::Destination;
                let queue = fault.reply().and_then(refusal::missing_queue);
                let missing = queue.filter(|_| is_not_declared).map(missing);
                self.tell(number, PublishOutcome::Refused(missing.unwrap_or(fault)));
            }
            Withdrawn {
                number,
                sent: Sent::No,
            } => self.tell(number, PublishOutcome::Withdrawn),
            Withdrawn { number, .. } => {
                let fault = Fault::new(Kind::Lost, "the broker has not confirmed it");
                self.tell(number, PublishOutcome::Undecided(fault));
            }
        }
        Ok(())
    }

    fn notice(&mut self, notice: Notice) {
        self.losses += u32::from(matches!(notice, Notice::Lost { .. }));
        self.outbox.warn(match notice {
            Notice::Lost { fault, again: 1.. } if self.losses == LOSSES_BEFORE_WARNING => {
                format!("{WHAT} are waiting: {fault}; retrying")
            }
            Notice::Refused { queue, refusal, .. } => {
                let why = publishing::describe(&refusal, &queue, self.declare);
                format!("{WHAT} are waiting: {why}; retrying")
            }
            Notice::Blocked(why) => {
                format!("the broker accepts no messages for now ({why}); {WHAT} are waiting")
            }
            Notice::Lost { .. } | Notice::Unblocked => return,
        });
    }

    /// Nobody lets us in. Another message is another try.
    fn give_up(&mut self, fault: Fault, core: &mut Core<Task>) -> Result<(), Fault> {
        if fault.kind == Kind::Interrupted {
            return Err(fault);
        }
        self.leave(core, &PublishOutcome::Refused(fault));
        Ok(())
    }

    fn is_done(&self, core: &mut Core<Task>) -> bool {
        self.is_over && core.is_idle()
    }
}

/// A queue next to the work queue that is neither there nor to be declared.
pub(super) fn missing(queue: &str) -> Fault {
    let text = format!(
        "there is no queue `{queue}`, where failed tasks go; with --no-declare it must be made \
         beforehand, or choose otherwise with --on-failure, --retries, --max-redeliveries and \
         --fatal-exit"
    );
    Fault::new(Kind::Queue, text)
}
