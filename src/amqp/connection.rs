//! An open connection, and how it ends.

use super::channel::Channel;
use super::watch::Watchdog;
use super::{CLOSE_LIMIT, RPC_LIMIT, errors};
use crate::base::{Fault, Kind};
use amiquip::{AmqpValue, ConnectionBlockedNotification};
use crossbeam_channel::Receiver;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A series of RabbitMQ, as (4, 3). Unknown brokers count as the oldest.
pub type BrokerVersion = (u16, u16);

/// It was we who ended the connection.
const NO_ANSWER: &str = "the broker did not answer in time; the connection was closed";

/// An open connection.
pub struct Connection {
    /// `None` only after `close`.
    pub(super) client: Arc<Mutex<Option<amiquip::Connection>>>,
    /// False for a handle from [`Connection::share`].
    pub(super) is_owner: bool,
    pub(super) blocked: Receiver<ConnectionBlockedNotification>,
    pub(super) watchdog: Arc<Watchdog>,
    pub(super) address: String,
    /// An open channel that nobody uses: the next one.
    pub spare: Option<Channel>,
    /// Whether the next channel looks for [`super::OpenOptions::expected_queue`] as it opens.
    pub looks_for_queue: bool,
}

impl Connection {
    /// Returns a handle through which another thread opens [aside](Channel::aside) channels.
    /// Closing or dropping the handle leaves the connection open.
    pub fn share(&self) -> Self {
        Self {
            client: Arc::clone(&self.client),
            is_owner: false,
            blocked: self.blocked.clone(),
            watchdog: Arc::clone(&self.watchdog),
            address: self.address.clone(),
            spare: None,
            looks_for_queue: false,
        }
    }

    fn client(&self) -> MutexGuard<'_, Option<amiquip::Connection>> {
        self.client.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// `host:port` of the broker.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// The broker's series, from the version that it tells in the handshake.
    pub fn version(&self) -> BrokerVersion {
        let client = self.client();
        let version = client
            .as_ref()
            .and_then(|open| open.server_properties().get("version"));
        match version {
            Some(AmqpValue::LongString(text)) => parse_series(text).unwrap_or_default(),
            _ => BrokerVersion::default(),
        }
    }

    /// The largest frame that was agreed on, in bytes. A message's headers must fit into one.
    pub fn frame_max(&self) -> usize {
        self.watchdog.observed.frame_max.load(Ordering::Relaxed) as usize
    }

    /// Opens a channel, or gives the spare one.
    pub fn channel(&mut self) -> Result<Channel, Fault> {
        if let Some(mut channel) = self.spare.take() {
            channel.is_aside = false;
            return Ok(channel);
        }
        self.looks_for_queue = false;
        let guard = self.watchdog.guard(RPC_LIMIT);
        let opened = match self.client().as_mut() {
            Some(client) => client.open_channel(None),
            None => Err(amiquip::Error::ClientClosedConnection),
        };
        drop(guard);
        match opened.map(|channel| Channel::new(channel, Arc::clone(&self.watchdog))) {
            Ok(channel) if self.is_owner => Ok(channel),
            Ok(channel) => Ok(channel.aside()),
            Err(error) => Err(self.diagnose(error.into())),
        }
    }

    /// The most telling reason for a `fault` that ended this connection. amiquip gives each
    /// cause once, to the first that asks, so what the broker said is kept here, and the connection itself is
    /// asked last.
    pub fn diagnose(&mut self, fault: Fault) -> Fault {
        if fault.kind != Kind::Lost || fault.reply().is_some() {
            return fault;
        }
        if let Some(why) = self.watchdog.observed.close.get() {
            return errors::closed(why);
        }
        if self.is_alive() {
            return fault;
        }
        match self.end() {
            Some(_) if self.watchdog.has_cut() => Fault::new(Kind::Lost, NO_ANSWER),
            Some(cause) if fault.to_string() == errors::CONNECTION_GONE => cause.into(),
            _ => fault,
        }
    }

    /// Whether the connection still stands, and the broker has not said that it ends.
    pub fn is_alive(&self) -> bool {
        let observed = &self.watchdog.observed;
        !observed.has_ended.load(Ordering::Acquire) && observed.close.get().is_none()
    }

    /// How many bytes were written: while they leave, the broker cannot be expected to answer.
    pub fn written(&self) -> u64 {
        self.watchdog.observed.written.load(Ordering::Relaxed)
    }

    /// Ends the connection at once: nothing that is under way on it is waited for.
    pub fn give_up(&self) {
        self.watchdog.cut();
    }

    /// Says goodbye. An error only means that the broker did not answer it; all that was
    /// confirmed or acknowledged before is as safe as it was.
    pub fn close(&mut self) -> Result<(), Fault> {
        self.end().map_or(Ok(()), |error| Err(error.into()))
    }

    /// Closes the connection, if that is not done yet. Returns what went wrong with it.
    fn end(&mut self) -> Option<amiquip::Error> {
        if !self.is_owner {
            return None;
        }
        // The guard also covers the wait for a shared handle that is opening a channel.
        let _guard = self.watchdog.guard(CLOSE_LIMIT);
        let client = self.client().take()?;
        client.close().err()
    }
}

/// The series of a version such as `4.3.6` or `3.13.0-rc.1`.
fn parse_series(version: &str) -> Option<BrokerVersion> {
    let mut parts = version.split('.').map(str::parse);
    Some((parts.next()?.ok()?, parts.next()?.ok()?))
}

impl Drop for Connection {
    fn drop(&mut self) {
        // amiquip's own drop says goodbye and waits for the answer, for ever if it has to.
        let is_closed = self.client.try_lock().is_ok_and(|client| client.is_none());
        if self.is_owner && !is_closed {
            self.watchdog.cut();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn series_are_read_from_versions() {
        assert_eq!(parse_series("4.3.6"), Some((4, 3)));
        assert_eq!(parse_series("3.13.0-rc.1"), Some((3, 13)));
        assert_eq!(parse_series("4"), None);
        assert_eq!(parse_series("x.y"), None);
    }
}
