//! Repeats an observation across lost connections.

use crate::amqp::connector::Connector;
use crate::amqp::{Connection, OptionalConnection};
use crate::base::{Fault, is_interrupted};

/// A connection that is opened on first use and reopened after a transient error.
pub struct Poller<'a> {
    connector: &'a Connector,
    connection: OptionalConnection,
    reconnects: u64,
    had_outage: bool,
}

impl<'a> Poller<'a> {
    pub fn new(connector: &'a Connector) -> Self {
        Self {
            connector,
            connection: OptionalConnection::default(),
            reconnects: 0,
            had_outage: false,
        }
    }

    /// How often the connection has been lost.
    pub fn reconnects(&self) -> u64 {
        self.reconnects
    }

    /// Whether the broker has been unreachable since the last call.
    pub fn take_outage(&mut self) -> bool {
        std::mem::take(&mut self.had_outage)
    }

    /// Calls `observe` until it succeeds, fails permanently, or `--retry-for` has passed.
    pub fn poll<T>(
        &mut self,
        warn: &dyn Fn(&str),
        mut observe: impl FnMut(&mut Connection) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        if let Some(connection) = self.connection.current() {
            match observe(connection) {
                Err(_) if is_interrupted(&self.connector.options.when_interrupted) => {
                    return Err(Fault::interrupted());
                }
                Err(fault) if fault.is_transient() => {
                    warn(&format!("{fault}; reconnecting"));
                }
                result => return result,
            }
            self.connection.discard();
            self.reconnects += 1;
        }
        let first_step = |mut connection| {
            let observation = observe(&mut connection)?;
            self.connection = OptionalConnection::new(connection);
            Ok(observation)
        };
        self.connector.connect_with(None, first_step, |fault| {
            self.had_outage |= fault.is_outage();
            warn(&format!("{fault}; retrying"));
        })
    }
}
