//! A connection that is opened when it is needed, and again after it was lost.

use super::Connection;
use super::connector::Connector;
use crate::base::Fault;

/// Closes its connection cleanly when dropped.
#[derive(Default)]
pub struct OptionalConnection(Option<Connection>);

impl OptionalConnection {
    pub fn new(connection: Connection) -> Self {
        Self(Some(connection))
    }

    /// The connection, which is opened first unless it is alive.
    pub fn get(&mut self, connector: &Connector) -> Result<&mut Connection, Fault> {
        let connection = match self.0.take().filter(Connection::is_alive) {
            Some(connection) => connection,
            None => connector.connect()?,
        };
        Ok(self.0.insert(connection))
    }

    /// The connection that is held, even if it is lost.
    pub fn current(&mut self) -> Option<&mut Connection> {
        self.0.as_mut()
    }

    /// Drops the connection without waiting for the broker.
    pub fn discard(&mut self) {
        self.0 = None;
    }
}

impl Drop for OptionalConnection {
    fn drop(&mut self) {
        // A clean close only keeps a warning out of the broker's log. A stalled channel would delay it.
        if let Some(connection) = self.0.as_mut().filter(|open| !open.has_stalls()) {
            let _ = connection.close();
        }
    }
}
