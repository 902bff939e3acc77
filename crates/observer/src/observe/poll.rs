//! Retries reading the state of a queue when the connection to the broker is lost.

use wq_amqp::connector::Connector;
use wq_amqp::{Connection, OptionalConnection};
use wq_base::{Fault, Kind, is_interrupted};

/// The problems that the connection to the broker has had.
#[derive(Clone, Copy, Debug, Default)]
pub struct Disruption {
    pub was_lost: bool,
    /// Whether an attempt to connect has failed on every node of the broker.
    pub was_unreachable: bool,
}

/// A connection that is opened on first use and reopened after a transient error.
pub struct Poller<'a> {
    connector: &'a Connector,
    connection: OptionalConnection,
    disruption: Disruption,
}

impl<'a> Poller<'a> {
    pub fn new(connector: &'a Connector) -> Self {
        Self {
            connector,
            connection: OptionalConnection::default(),
            disruption: Disruption::default(),
        }
    }

    pub(crate) fn connection(&mut self) -> Option<&mut Connection> {
        self.connection.current()
    }

    /// Closes the connection. The next poll opens another.
    pub fn disconnect(&mut self) {
        self.connection = OptionalConnection::default();
    }

    /// Returns what has happened to the connection since the last call.
    pub(crate) fn take_disruption(&mut self) -> Disruption {
        std::mem::take(&mut self.disruption)
    }

    /// Calls `observe` until it succeeds, fails permanently, or `--retry-for` has passed. Reconnects after a transient
    /// error, and reports that to `warn`.
    pub fn poll<T>(
        &mut self,
        warn: &dyn Fn(&str),
        mut observe: impl FnMut(&mut Connection) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        // Try the existing connection first.
        if let Some(connection) = self.connection.current() {
            match observe_within_limit(self.connector, connection, &mut observe) {
                Some(Ok(observation)) => return Ok(observation),
                Some(Err(fault)) => self.prepare_to_reconnect(fault, warn)?,
                // The channel limit was hit. A new connection will use fewer channels.
                None => self.connection.discard(),
            }
        }

        // Observe on a new connection, and keep that connection if the observation succeeds.
        let observe_and_keep = |mut connection| {
            let Some(result) = observe_within_limit(self.connector, &mut connection, &mut observe)
            else {
                return Err(Fault::new(Kind::Lost, "the broker has refused a channel"));
            };
            let observation = result?;
            self.connection = OptionalConnection::new(connection);
            Ok(observation)
        };
        self.connector
            .connect_with(None, observe_and_keep, |fault| {
                self.disruption.was_unreachable |= fault.is_outage();
                warn(&format!("{fault}; retrying"));
            })
    }

    /// Discards the connection on which `fault` has occurred. Fails instead if `fault` is permanent, or if this process
    /// was interrupted.
    fn prepare_to_reconnect(&mut self, fault: Fault, warn: &dyn Fn(&str)) -> Result<(), Fault> {
        if is_interrupted(&self.connector.options.when_interrupted) {
            return Err(Fault::interrupted());
        }
        if !fault.is_transient() {
            return Err(fault);
        }

        warn(&format!("{fault}; reconnecting"));
        self.disruption.was_lost = true;
        self.connection.discard();
        Ok(())
    }
}

/// Calls `observe`, with concurrent requests if the broker is far away. Returns `None` if any connection of this
/// process hits the broker's channel limit meanwhile, because the observation may then be incomplete.
fn observe_within_limit<T>(
    connector: &Connector,
    connection: &mut Connection,
    observe: impl FnOnce(&mut Connection) -> T,
) -> Option<T> {
    connection.hide_latency();
    let route = &connector.options.route;
    route.within_channel_limit(|| observe(connection))
}
