//! A connection that is opened when it is needed, and again after it was lost.

use crate::Connection;
use crate::connector::Connector;
use wq_base::Fault;

/// Holds a connection that is opened on demand, and closes the connection cleanly when dropped.
#[derive(Default)]
pub struct OptionalConnection(Option<Connection>);

impl OptionalConnection {
    pub fn new(connection: Connection) -> Self {
        Self(Some(connection))
    }

    /// Returns the current connection if it is alive, and otherwise opens a new connection with `connector`.
    pub fn get(&mut self, connector: &Connector) -> Result<&mut Connection, Fault> {
        let connection = match self.0.take().filter(Connection::is_alive) {
            Some(connection) => connection,
            None => connector.connect()?,
        };
        Ok(self.0.insert(connection))
    }

    /// Returns the current connection without reconnecting, even if the connection is lost.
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
        // Close the connection cleanly, unless a request is stuck unanswered and would delay the close. Skipping the
        // close only causes a warning in the broker's log.
        if let Some(connection) = self.0.as_mut().filter(|open| !open.has_stalls()) {
            let _ = connection.close();
        }
    }
}
