//! Does what the core says, with a real broker: connects, opens channels, waits. One thread.

mod on_channel;
mod on_connection;
mod questions;
mod results;

use super::core::{Action, Core, Input};
use super::{Content, PublisherHooks};
use crate::amqp::connector::Connector;
use crate::amqp::{BrokerVersion, Channel, Connection};
use crate::base::{Fault, Kind, WhenCancelled, is_cancelled};
use crossbeam_channel::{Receiver, never, select};
use questions::Questions;
use std::time::{Duration, Instant};

/// Publishes between two looks at what has come back.
const BURST: usize = 64;

/// How often it is looked whether a question was answered that took long.
const ANSWERS: Duration = Duration::from_millis(100);

/// What is to be done where only the caller can.
enum NextStep {
    /// The same again: there was much to do.
    Again,
    Wait(Option<Instant>),
    Connect {
        pause: Duration,
        look_for: Option<String>,
    },
    Disconnect,
    OpenChannel,
    /// A message could not be handed over.
    Failed(Fault),
}

/// Why a channel or a connection is left.
enum Left {
    /// All is done.
    Done,
    /// It is gone, or broken; as far as is known, why.
    Ended(Fault),
    /// The core wants another channel.
    Replaced,
    /// The core wants another connection.
    GivenUp,
}

/// Gets a user's messages confirmed.
pub struct Driver<'a, U: PublisherHooks> {
    user: &'a mut U,
    core: Core<U::Payload>,
    connector: Connector,
    /// How long nothing may leave while a message is handed over for sending.
    patience: Duration,
    /// The node of the last connection.
    last: Option<String>,
    version: BrokerVersion,
    questions: Questions,
    /// The results queue was there.
    has_results: bool,
    /// The tag of the last result on the present channel.
    newest_result: u64,
}

impl<'a, U: PublisherHooks> Driver<'a, U> {
    /// Of a `core` that has not begun.
    pub fn new(connector: Connector, core: Core<U::Payload>, user: &'a mut U) -> Self {
        const PATIENCE: Duration = Duration::from_secs(60);
        Self {
            patience: core.config().confirm_timeout.unwrap_or(PATIENCE),
            user,
            core,
            connector,
            last: None,
            version: BrokerVersion::default(),
            questions: Questions::default(),
            has_results: false,
            newest_result: 0,
        }
    }

    /// Publishes until all is done. What has no verdict if that fails is still in the core.
    pub fn run(mut self) -> (Core<U::Payload>, Result<(), Fault>) {
        let ended = self.over_connections();
        let told = self.tell_rest();
        let gone = self.user.channel_gone();
        (self.core, ended.and(told).and(gone))
    }

    /// Verdicts that were not given yet.
    fn tell_rest(&mut self) -> Result<(), Fault> {
        let mut told = Ok(());
        while let Some(action) = self.core.next_output() {
            if let Action::PublishOutcome(verdict) = action {
                told = told.and(self.user.verdict(verdict));
            }
        }
        told
    }

    fn over_connections(&mut self) -> Result<(), Fault> {
        while let Some(mut connection) = self.await_link()? {
            let left = self.over_connection(&mut connection)?;
            match left {
                Left::Done => return Ok(()),
                Left::Ended(fault) => {
                    let fault = connection.diagnose(fault);
                    self.core
                        .handle(Input::ConnectionLost(fault), Instant::now());
                }
                Left::GivenUp | Left::Replaced => connection.give_up(),
            }
            drop(connection);
            self.questions = Questions::default();
            self.user.channel_gone()?;
        }
        Ok(())
    }

    /// Does what can be done here, and returns the next that cannot. `open` is the channel that is
    /// published on.
    fn next(
        &mut self,
        mut connection: Option<&mut Connection>,
        open: Option<&Channel>,
        now: Instant,
    ) -> Result<NextStep, Fault> {
        if let Some(connection) = &mut connection {
            self.take_answers(connection)?;
        }
        let mut burst = None;
        let mut count = 0;
        loop {
            self.user.feed(&mut self.core, now);
            match self.core.poll(now) {
                Action::Publish {
                    queue,
                    number,
                    payload,
                } => {
                    let Some(channel) = open else {
                        let text = "there is no channel to publish on";
                        return Ok(NextStep::Failed(Fault::new(Kind::Lost, text)));
                    };
                    self.user.publishing(number);
                    let task = payload.task();
                    let published = burst
                        .get_or_insert_with(|| channel.burst(self.patience))
                        .publish(queue, task.properties.clone(), &task.body);
                    if let Err(fault) = published {
                        return Ok(NextStep::Failed(fault));
                    }
                    count += 1;
                    if count == BURST {
                        return Ok(NextStep::Again);
                    }
                }
                // What the user does with it may take long, which is nobody else's fault.
                Action::PublishOutcome(verdict) => {
                    burst = None;
                    self.user.verdict(verdict)?;
                }
                Action::Tell(notice) => {
                    burst = None;
                    self.user.notice(notice);
                }
                Action::GiveUp(fault) => self.user.give_up(fault, &mut self.core)?,
                Action::Connect { pause, look_for } => {
                    return Ok(NextStep::Connect { pause, look_for });
                }
                Action::Disconnect => return Ok(NextStep::Disconnect),
                Action::OpenChannel => return Ok(NextStep::OpenChannel),
                Action::Ask { number, ask } => {
                    // What was published leaves now.
                    drop(burst);
                    if let Some(connection) = connection {
                        self.ask(connection, number, ask)?;
                    }
                    return Ok(NextStep::Again);
                }
                Action::Declare { queue, arguments } => {
                    let declared = open.map(|channel| channel.declare_nowait(&queue, &arguments));
                    if let Some(Err(fault)) = declared {
                        return Ok(NextStep::Failed(fault));
                    }
                }
                Action::Learnt(queue_type) => self.user.queue_is_of(queue_type, self.version),
                Action::Wait(until) => return Ok(NextStep::Wait(until)),
            }
        }
    }

    /// Waits for something on `first`, in the user's inbox, or the deadline.
    fn wait<T>(
        &mut self,
        first: &Receiver<T>,
        until: Option<Instant>,
        now: Instant,
    ) -> Result<Option<T>, Fault> {
        let limit = self.limit(until, now)?;
        let nothing = never();
        let inbox = self.user.inbox().unwrap_or(&nothing);
        let when_cancelled = &self.connector.options.when_cancelled;
        let came = select! {
            recv(first) -> came => return Ok(came.ok()),
            recv(inbox) -> came => came.ok(),
            recv(when_cancelled) -> _ => return Err(interrupted("interrupted while connecting")),
            default(limit) => return Ok(None),
        };
        self.user.accept(came, &mut self.core, Instant::now());
        Ok(None)
    }

    /// How long to wait.
    fn limit(&mut self, until: Option<Instant>, now: Instant) -> Result<Duration, Fault> {
        const FOR_LONG: Duration = Duration::from_secs(3600);
        let tick = self.user.tick(&mut self.core, now)?;
        let answer = (self.questions.open > 0).then(|| now + ANSWERS);
        let until = until.into_iter().chain(tick).chain(answer).min();
        Ok(until.map_or(FOR_LONG, |until| until.saturating_duration_since(now)))
    }

    fn when_cancelled(&self) -> &WhenCancelled {
        &self.connector.options.when_cancelled
    }

    fn is_cancelled(&self) -> bool {
        is_cancelled(&self.connector.options.when_cancelled)
    }
}

/// The user wants no more.
fn interrupted(text: &str) -> Fault {
    Fault::new(Kind::Interrupted, text)
}
