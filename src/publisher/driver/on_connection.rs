//! One connection: how it is made, and what is done on it besides publishing.

use super::{Driver, Left, NextStep, interrupted};
use crate::amqp::{Channel, Connecting, Connection};
use crate::base::{Fault, Kind};
use crate::publisher::PublisherHooks;
use crate::publisher::core::Input;
use crossbeam_channel::never;
use std::time::{Duration, Instant};

/// How often to look whether the connection has ended: without a channel nothing tells it.
const LOOK: Duration = Duration::from_millis(500);

impl<U: PublisherHooks> Driver<'_, U> {
    /// A connection, once one is wanted and stands. `None`: all is done.
    pub(super) fn await_link(&mut self) -> Result<Option<Connection>, Fault> {
        let nobody = never();
        let mut connecting = None;
        loop {
            let now = Instant::now();
            let until = match self.next(None, None, now)? {
                NextStep::Wait(until) => until,
                NextStep::Connect { .. }
                    if self.last.is_some() && self.user.is_done(&mut self.core) =>
                {
                    return Ok(None);
                }
                NextStep::Connect { pause, look_for } => {
                    let mut connector = self.connector.clone();
                    connector.options.expected_queue = look_for;
                    let has_time = self.user.tick(&mut self.core, now)?.is_none();
                    if self.user.inbox().is_none() && pause.is_zero() && has_time {
                        // Nothing else is to be done meanwhile, and a thread costs each task time.
                        let retrying = |fault: &Fault| self.user.retrying(fault);
                        match connector.begin(self.last.as_deref(), Ok, retrying) {
                            Ok(connection) => return self.connected(connection).map(Some),
                            Err(fault) => self.connect_failed(fault),
                        }
                        continue;
                    }
                    match connector.connect_on_thread(self.last.clone(), pause) {
                        Ok(steps) => connecting = Some(steps),
                        Err(fault) => self.connect_failed(fault),
                    }
                    continue;
                }
                // Without a connection there is nothing to do them on.
                NextStep::Again
                | NextStep::Disconnect
                | NextStep::OpenChannel
                | NextStep::Failed(_) => continue,
            };
            if self.user.is_done(&mut self.core) && (connecting.is_none() || self.last.is_some()) {
                return Ok(None);
            }
            let attempt = connecting.as_ref().unwrap_or(&nobody);
            match self.wait(attempt, until, now)? {
                Some(Connecting::Retrying(fault)) => self.user.retrying(&fault),
                Some(Connecting::Done(connection)) => return self.connected(connection).map(Some),
                Some(Connecting::Failed(fault)) => {
                    connecting = None;
                    self.connect_failed(fault);
                }
                None => {}
            }
        }
    }

    fn connected(&mut self, connection: Connection) -> Result<Connection, Fault> {
        // They came over a channel that is gone.
        drop(self.user.take_written());
        self.last = Some(connection.address().to_owned());
        self.version = connection.version();
        self.user.connected(connection.address())?;
        self.core.agreed(connection.frame_max());
        let looks = connection.looks_for_queue;
        self.core.handle(Input::Connected { looks }, Instant::now());
        Ok(connection)
    }

    fn connect_failed(&mut self, fault: Fault) {
        self.core
            .handle(Input::ConnectFailed(fault), Instant::now());
    }

    pub(super) fn over_connection(&mut self, connection: &mut Connection) -> Result<Left, Fault> {
        let mut is_wanted = false;
        loop {
            if self.is_cancelled() {
                return Err(interrupted("interrupted"));
            }
            if !is_wanted {
                if let Some(left) = self.without_channel(connection)? {
                    return Ok(left);
                }
            }
            is_wanted = false;
            let channel = match connection.channel() {
                Ok(channel) => channel,
                Err(fault) => match self.channel_failed(connection, fault) {
                    Some(left) => return Ok(left),
                    None => continue,
                },
            };
            let left = self.over_channel(connection, &channel)?;
            let fault = match left {
                Left::Done => {
                    // All is safe; a goodbye that goes wrong changes nothing. It is waited for, as
                    // RabbitMQ would else log a warning for each task. The channel closes with the
                    // connection, which spares a round trip.
                    let _ = connection.close();
                    drop(channel);
                    return Ok(Left::Done);
                }
                Left::Ended(fault) => Some(the_brokers_own_words(fault, channel)),
                Left::Replaced => {
                    is_wanted = true;
                    None
                }
                Left::GivenUp => {
                    connection.give_up();
                    return Ok(Left::GivenUp);
                }
            };
            self.user.channel_gone()?;
            if let Some(left) = fault.and_then(|fault| self.channel_failed(connection, fault)) {
                return Ok(left);
            }
        }
    }

    /// A channel cannot be opened, or has ended. `None`: the connection stands.
    fn channel_failed(&mut self, connection: &Connection, fault: Fault) -> Option<Left> {
        let is_alive = connection.is_alive();
        // The broker's words on the channel count also where the connection ended right behind it.
        let is_told = fault.kind != Kind::Lost && fault.reply().is_some();
        if !is_alive && !is_told {
            return Some(Left::Ended(fault));
        }
        self.core
            .handle(Input::ChannelClosed(fault), Instant::now());
        (!is_alive).then(|| Left::Ended(Fault::new(Kind::Lost, "the connection broke")))
    }

    /// Goes on without a channel until one is wanted; `None`: then.
    fn without_channel(&mut self, connection: &mut Connection) -> Result<Option<Left>, Fault> {
        loop {
            let now = Instant::now();
            let until = match self.next(Some(&mut *connection), None, now)? {
                NextStep::OpenChannel => return Ok(None),
                NextStep::Disconnect => return Ok(Some(Left::GivenUp)),
                NextStep::Wait(until) => until,
                NextStep::Again | NextStep::Connect { .. } | NextStep::Failed(_) => continue,
            };
            if self.user.is_done(&mut self.core) {
                let _ = connection.close();
                return Ok(Some(Left::Done));
            }
            let look = now + LOOK;
            let until = until.map_or(look, |until| until.min(look));
            self.wait(&never::<()>(), Some(until), now)?;
            if !connection.is_alive() {
                let text = "the connection broke";
                return Ok(Some(Left::Ended(Fault::new(Kind::Lost, text))));
            }
        }
    }
}

/// `fault`, or why the broker closed the channel, where that is not told yet.
fn the_brokers_own_words(fault: Fault, channel: Channel) -> Fault {
    if fault.kind != Kind::Lost || fault.reply().is_some() {
        return fault;
    }
    match channel.why_closed() {
        Some(cause) if cause.reply().is_some() => cause,
        _ => fault,
    }
}
