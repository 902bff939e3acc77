//! Opens connections, and the publishing channels on them.

use super::{Driver, Exit, NextStep, interrupted, notify_results, report_limit};
use crate::publisher::core::Input;
use crate::publisher::{Client, ConnectionEvent, ResultEvent};
use crossbeam_channel::{Receiver, never};
use std::time::{Duration, Instant};
use wq_amqp::connector::Connector;
use wq_amqp::{Channel, Connecting, Connection};
use wq_base::{Fault, Kind};

/// The interval at which a connection is checked for being alive while it has no open channel, whose closing would
/// reveal the loss.
const LIVENESS_INTERVAL: Duration = Duration::from_millis(500);

/// The state of an attempt to connect, right after it was started.
enum Attempt {
    Connected(Box<Connection>),
    /// A thread is connecting, and sends its progress reports here.
    Running(Receiver<Connecting>),
    Failed(Fault),
}

impl<C: Client> Driver<'_, C> {
    /// Runs the event loop while there is no connection, and connects when the state machine (`self.core`) asks for it.
    /// Returns the new connection, or `None` if the client finishes first.
    pub(super) fn await_connection(&mut self) -> Result<Option<Connection>, Fault> {
        // The progress reports of the thread that is connecting, if there is one.
        let mut thread_reports = None;

        loop {
            let now = Instant::now();
            let until = match self.perform_actions(None, None, now)? {
                NextStep::Wait(until) => until,
                NextStep::Connect {
                    pause,
                    expected_queue,
                } => {
                    // Do not reconnect for a client that has finished.
                    if self.has_connected_before() && self.client.is_done(&mut self.core) {
                        return Ok(None);
                    }

                    match self.start_connecting(pause, expected_queue, now)? {
                        Attempt::Connected(connection) => {
                            return Ok(Some(self.on_connected(*connection)));
                        }
                        Attempt::Running(reports) => thread_reports = Some(reports),
                        Attempt::Failed(fault) => self.on_connect_failed(fault),
                    }
                    continue;
                }
                // Nothing needs to be done for these steps, because they apply only to an open connection.
                NextStep::Again
                | NextStep::Disconnect
                | NextStep::OpenChannel
                | NextStep::Failed(_) => continue,
            };

            // The very first attempt to connect is awaited even if the client has finished.
            let is_first_attempt = thread_reports.is_some() && !self.has_connected_before();
            if self.client.is_done(&mut self.core) && !is_first_attempt {
                return Ok(None);
            }

            // Wait for a report from the connecting thread, for input, or until the state machine is due.
            let no_reports = never();
            let reports = thread_reports.as_ref().unwrap_or(&no_reports);
            match self.wait(reports, until, now)? {
                Some(Connecting::Retrying(fault)) => report_retry(self.client, &fault),
                Some(Connecting::Done(connection)) => {
                    return Ok(Some(self.on_connected(connection)));
                }
                Some(Connecting::Failed(fault)) => {
                    thread_reports = None;
                    self.on_connect_failed(fault);
                }
                None => {}
            }
        }
    }

    /// Connects after `pause`, either on a thread or by blocking. Fails only if the client does.
    fn start_connecting(
        &mut self,
        pause: Duration,
        expected_queue: Option<String>,
        now: Instant,
    ) -> Result<Attempt, Fault> {
        let connector = self.connector_expecting(expected_queue);
        let client_deadline = self.client.tick(&mut self.core, now)?;

        // A thread is worth its cost only if there is input, a pause or a deadline to attend to meanwhile.
        let needs_thread =
            self.client.inbox().is_some() || !pause.is_zero() || client_deadline.is_some();
        if needs_thread {
            let started = connector.connect_on_thread(self.last_address.clone(), pause);
            return Ok(started.map_or_else(Attempt::Failed, Attempt::Running));
        }

        let on_retry = |fault: &Fault| report_retry(self.client, fault);
        let attempt = match connector.connect_with(self.last_address.as_deref(), Ok, on_retry) {
            Ok(connection) => Attempt::Connected(Box::new(connection)),
            Err(fault) => Attempt::Failed(fault),
        };
        Ok(attempt)
    }

    fn has_connected_before(&self) -> bool {
        self.last_address.is_some()
    }

    /// Returns the connector for the next connection. It checks that `expected_queue` exists while it connects, which
    /// saves a round trip, unless that check is unsuitable.
    fn connector_expecting(&self, expected_queue: Option<String>) -> Connector {
        let mut connector = self.connector.clone();

        // The check yields no counts. And the first publish does not wait for it, which gets the connection blocked
        // during an alarm.
        let is_check_unsuitable = self.has_seen_alarm || self.client.wants_counts();
        connector.options.expected_queue = if is_check_unsuitable {
            None
        } else {
            expected_queue
        };
        connector
    }

    fn on_connected(&mut self, connection: Connection) -> Connection {
        // Discard the pending acknowledgements, because they belong to a channel of the previous connection.
        drop(self.take_acks());

        self.last_address = Some(connection.address().to_owned());
        self.version = connection.version();
        self.client.on_connection(ConnectionEvent::Connected {
            address: connection.address(),
            version: self.version,
        });

        self.core.set_frame_max(connection.frame_max());
        let connected = Input::Connected {
            checks_queue: connection.checks_queue,
            version: connection.version(),
        };
        self.core.handle(connected, Instant::now());
        connection
    }

    fn on_connect_failed(&mut self, fault: Fault) {
        self.core
            .handle(Input::ConnectFailed(fault), Instant::now());
    }

    /// Publishes on `connection`, on one channel after another. Returns why the connection is no longer used.
    pub(super) fn run_connection(&mut self, connection: &mut Connection) -> Result<Exit, Fault> {
        loop {
            self.fail_if_interrupted()?;
            if let Some(exit) = self.run_until_channel_is_wanted(connection)? {
                return Ok(exit);
            }
            if let Some(exit) = self.run_channel_and_replacements(connection)? {
                return Ok(exit);
            }
        }
    }

    /// Publishes on a new channel, and opens another at once whenever the channel must be replaced. Returns `None` if a
    /// channel has failed but the connection has survived, and otherwise why the connection has ended.
    fn run_channel_and_replacements(
        &mut self,
        connection: &mut Connection,
    ) -> Result<Option<Exit>, Fault> {
        loop {
            let channel = match connection.channel() {
                Ok(channel) => channel,
                Err(fault) => return Ok(self.report_channel_failure(connection, fault)),
            };

            let exit = self.run_channel(connection, &channel)?;
            match exit {
                Exit::Done => {
                    // Everything is confirmed, so a failed close is harmless. Without the close,
                    // RabbitMQ logs a warning for each run. Closing the connection first saves the
                    // round trip of closing the channel.
                    let _ = connection.close();
                    drop(channel);
                    return Ok(Some(Exit::Done));
                }
                Exit::Abandoned | Exit::Blocked(_) => {
                    connection.abort();
                    return Ok(Some(exit));
                }
                Exit::Broken(fault) => {
                    let fault = with_close_reason(fault, channel);
                    notify_results(self.client, ResultEvent::ChannelClosed)?;
                    return Ok(self.on_channel_broken(connection, fault));
                }
                Exit::Replaced => {
                    notify_results(self.client, ResultEvent::ChannelClosed)?;
                    drop(channel);
                    self.fail_if_interrupted()?;
                }
            }
        }
    }

    pub(super) fn fail_if_interrupted(&self) -> Result<(), Fault> {
        if self.is_interrupted() {
            return Err(interrupted("interrupted"));
        }
        Ok(())
    }

    /// Handles the `fault` that has closed the publishing channel. Returns `None` if the connection remains usable, and
    /// otherwise why it must be replaced.
    fn on_channel_broken(&mut self, connection: &mut Connection, fault: Fault) -> Option<Exit> {
        let needs_declaration = fault.kind == Kind::Queue;
        if let Some(exit) = self.report_channel_failure(connection, fault) {
            return Some(exit);
        }

        // A queue is missing or has other arguments. Open the channel for declaring it now, to find out whether the
        // broker has blocked this connection.
        if needs_declaration {
            return self.open_spare_channel(connection);
        }
        None
    }

    /// Opens a spare channel on which to declare a queue that turned out to be missing or to have other arguments.
    /// Returns `None` on success, and otherwise why the connection must be replaced.
    ///
    /// Opening fails if the broker has blocked the connection. That can happen before the queue is declared, because
    /// the first message is published without waiting for the queue's check, and any publish during a resource alarm
    /// (low memory or disk) causes a block. A new connection is not blocked, and can declare the queue.
    fn open_spare_channel(&self, connection: &mut Connection) -> Option<Exit> {
        if self.core.is_blocked() {
            let text = "the broker has blocked the connection";
            return Some(Exit::Blocked(Fault::new(Kind::Lost, text)));
        }

        match connection.channel_unless_blocked() {
            Ok(channel) => {
                connection.spare = Some(channel);
                None
            }
            Err(fault) if fault.reply().is_some() => Some(Exit::Broken(fault)),
            Err(fault) => Some(Exit::Blocked(fault)),
        }
    }

    /// Reports a channel that closed or failed to open to the state machine, unless a lost connection explains it.
    /// Returns `None` if the connection survives.
    fn report_channel_failure(&mut self, connection: &Connection, fault: Fault) -> Option<Exit> {
        let is_alive = connection.is_alive();
        // If the broker gave a reason for closing the channel, report it even if the connection closed right
        // afterwards.
        let has_reason = fault.kind != Kind::Lost && fault.reply().is_some();
        if !is_alive && !has_reason {
            return Some(Exit::Broken(fault));
        }

        self.core
            .handle(Input::ChannelClosed(fault), Instant::now());
        if is_alive {
            return None;
        }
        Some(Exit::Broken(Fault::new(Kind::Lost, "the connection broke")))
    }

    /// Runs the event loop while the connection has no publishing channel. Returns `None` when it is time to open a
    /// channel, and otherwise why the connection has ended.
    fn run_until_channel_is_wanted(
        &mut self,
        connection: &mut Connection,
    ) -> Result<Option<Exit>, Fault> {
        loop {
            let now = Instant::now();
            let until = match self.perform_actions(Some(&mut *connection), None, now)? {
                NextStep::OpenChannel => return Ok(None),
                NextStep::Disconnect => return Ok(Some(Exit::Abandoned)),
                NextStep::Wait(until) => until,
                NextStep::Again | NextStep::Connect { .. } | NextStep::Failed(_) => continue,
            };

            if self.client.is_done(&mut self.core) {
                let _ = connection.close();
                return Ok(Some(Exit::Done));
            }

            let liveness_check_at = now + LIVENESS_INTERVAL;
            let until = until.map_or(liveness_check_at, |until| until.min(liveness_check_at));
            self.wait(&never::<()>(), Some(until), now)?;
            if !connection.is_alive() {
                let text = "the connection broke";
                return Ok(Some(Exit::Broken(Fault::new(Kind::Lost, text))));
            }
        }
    }
}

fn report_retry(client: &mut impl Client, fault: &Fault) {
    report_limit(client, fault);
    client.on_connection(ConnectionEvent::Retrying(fault));
}

/// Replaces an unspecific `fault` with the broker's reason for closing the channel, if any.
fn with_close_reason(fault: Fault, channel: Channel) -> Fault {
    if fault.kind != Kind::Lost || fault.reply().is_some() {
        return fault;
    }
    match channel.close_reason() {
        Some(cause) if cause.reply().is_some() => cause,
        _ => fault,
    }
}
