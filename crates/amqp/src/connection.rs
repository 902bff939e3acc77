//! An open AMQP connection.

use crate::channel::Channel;
use crate::errors::explain;
use crate::kill_switch::KillSwitch;
use crate::route::Route;
use crate::stalls::Stalls;
use crate::{CLOSE_TIMEOUT, RPC_TIMEOUT, errors};
use amiquip::{AmqpValue, ConnectionBlockedNotification};
use crossbeam_channel::{Receiver, bounded, select};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use wq_base::{Endpoint, Fault, Kind, Limit, escape, lock, spawn};

/// RabbitMQ's major and minor version, such as `(4, 3)`. An unknown version is `(0, 0)`.
pub type BrokerVersion = (u16, u16);

/// The error message for a connection that this client aborted because a request timed out.
const TIMED_OUT: &str = "the broker did not reply in time; the connection was closed";

/// An open connection.
pub struct Connection {
    /// amiquip's connection, or `None` after `close`.
    pub(super) client: Arc<Mutex<Option<amiquip::Connection>>>,
    /// Whether this handle may close the connection. It is false for a handle from [`Connection::share`].
    pub(super) is_owner: bool,
    /// Whether the channels that this handle opens are for background work, which gives their requests a long timeout.
    pub(super) is_background: bool,
    pub(super) blocked: Receiver<ConnectionBlockedNotification>,
    pub(super) kill_switch: Arc<KillSwitch>,
    pub(super) address: String,
    /// Whether the broker's host name shows that the broker is Amazon MQ.
    pub is_amazon_mq: bool,
    /// The broker's other nodes, from the URLs that the user has listed.
    pub other_nodes: Arc<[Endpoint]>,
    pub(super) stalls: Stalls,
    pub(super) route: Route,
    /// An unused open channel, which the next call of [`Connection::channel`] returns.
    pub spare: Option<Channel>,
    /// Whether opening the next channel also checks, with a passive declare, that
    /// [`crate::OpenOptions::expected_queue`] exists.
    pub checks_queue: bool,
}

impl Connection {
    /// Returns a second handle to this connection, for another thread. Channels that are opened through the handle have
    /// a long request timeout. Closing or dropping the handle leaves the connection open.
    pub fn share(&self) -> Self {
        Self {
            client: Arc::clone(&self.client),
            is_owner: false,
            is_background: true,
            blocked: self.blocked.clone(),
            kill_switch: Arc::clone(&self.kill_switch),
            address: self.address.clone(),
            is_amazon_mq: self.is_amazon_mq,
            other_nodes: Arc::clone(&self.other_nodes),
            stalls: self.stalls.clone(),
            route: self.route.clone(),
            spare: None,
            checks_queue: false,
        }
    }

    fn client(&self) -> MutexGuard<'_, Option<amiquip::Connection>> {
        lock(&self.client)
    }

    /// Returns the broker's address as `host:port`.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Returns the shortest time in which the broker has replied on this connection.
    pub fn round_trip(&self) -> Duration {
        self.kill_switch.wire.round_trip.get()
    }

    /// Returns the version that the broker reported in the handshake.
    pub fn version(&self) -> BrokerVersion {
        let version = self.server_property("version");
        version
            .and_then(|text| parse_version(&text))
            .unwrap_or_default()
    }

    /// Returns the server property `name` from the handshake, or `None` if it is missing or is not a string.
    pub fn server_property(&self, name: &str) -> Option<String> {
        match self.client().as_ref()?.server_properties().get(name)? {
            AmqpValue::LongString(text) => Some(text.clone()),
            _ => None,
        }
    }

    /// Returns the negotiated maximum frame size in bytes. A message's headers must fit into one frame.
    pub fn frame_max(&self) -> usize {
        self.kill_switch.wire.frame_max.load(Ordering::Relaxed) as usize
    }

    /// Returns an open channel: the unused channel in `self.spare` if there is one, and otherwise a new channel.
    pub fn channel(&mut self) -> Result<Channel, Fault> {
        if let Some(mut channel) = self.spare.take() {
            channel.is_background = false;
            return Ok(channel);
        }

        self.open_channel()
    }

    /// Opens a new channel on the broker.
    fn open_channel(&mut self) -> Result<Channel, Fault> {
        // Only a connection's first channel checks for the expected queue, so the next channel will not.
        self.checks_queue = false;

        let guard = self.kill_switch.guard(RPC_TIMEOUT);
        let opened = match self.client().as_mut() {
            Some(client) => client.open_channel(None),
            None => Err(amiquip::Error::ClientClosedConnection),
        };
        drop(guard);

        match opened {
            Ok(client_channel) => {
                let mut channel = Channel::new(client_channel, Arc::clone(&self.kill_switch));
                channel.is_background = self.is_background;
                channel.closes_in_background = self.sends_together();
                Ok(channel)
            }
            Err(error) => {
                let fault = self.diagnose(explain(error));
                // Remember the broker's limit on channels, so that later connections use fewer.
                if fault.limit() == Some(Limit::Channels) {
                    self.route.record_channel_limit();
                }
                Err(fault)
            }
        }
    }

    /// Opens a channel like [`Connection::channel`], but aborts the connection and fails if the broker blocks the
    /// connection meanwhile. Otherwise the call would wait until the broker's memory or disk alarm clears.
    pub fn channel_unless_blocked(&mut self) -> Result<Channel, Fault> {
        // A second thread watches for an alarm until `finished` is dropped.
        let (finished, when_finished) = bounded::<()>(0);
        let (report_alarm, alarm) = bounded(1);
        let blocked = self.blocked.clone();
        let kill_switch = Arc::clone(&self.kill_switch);

        spawn("alarm", move || {
            select! {
                recv(blocked) -> event => {
                    if let Ok(ConnectionBlockedNotification::Blocked(reason)) = event {
                        kill_switch.abort();
                        let _ = report_alarm.send(escape(reason.as_bytes()));
                    }
                }
                recv(when_finished) -> _ => {}
            }
        })?;

        let opened = self.channel();
        drop(finished);
        // Receiving fails if the thread has ended without seeing an alarm.
        let Ok(reason) = alarm.recv() else {
            return opened;
        };

        let text = format!("the broker has blocked the connection ({reason})");
        Err(Fault::new(Kind::Lost, text))
    }

    /// Returns the most specific known cause of `fault`, an error on this connection. `fault` itself may be vague,
    /// because the AMQP library amiquip gives the real cause only to the first call that fails. This method uses the
    /// broker's reason for closing, if one was recorded, and otherwise closes a dead connection to get amiquip's error.
    pub fn diagnose(&mut self, fault: Fault) -> Fault {
        if fault.kind != Kind::Lost || fault.reply().is_some() {
            return fault;
        }
        if let Some(reply) = self.kill_switch.wire.close.get() {
            return errors::closed(reply);
        }
        if self.is_alive() {
            return fault;
        }

        match self.close_client() {
            Some(_) if self.kill_switch.is_aborted() => Fault::new(Kind::Lost, TIMED_OUT),
            Some(cause) if fault.to_string() == errors::CONNECTION_GONE => explain(cause),
            _ => fault,
        }
    }

    /// Whether the connection is open and the broker has not started to close it.
    pub fn is_alive(&self) -> bool {
        let wire = &self.kill_switch.wire;
        !wire.is_dropped.load(Ordering::Acquire) && wire.close.get().is_none()
    }

    /// Returns the total number of bytes written to the connection. While this number grows, a late reply need not mean
    /// that the broker is stuck: the request may still be queued behind unsent data.
    pub fn written(&self) -> u64 {
        self.kill_switch.wire.written.load(Ordering::Relaxed)
    }

    /// Shuts down the socket immediately, without waiting for pending operations.
    pub fn abort(&self) {
        self.kill_switch.abort();
    }

    /// Closes the connection gracefully. An error means only that the broker did not reply; earlier
    /// confirms and acknowledgements are unaffected.
    pub fn close(&mut self) -> Result<(), Fault> {
        let was_alive = self.is_alive();
        match self.close_client() {
            None => Ok(()),
            // Ignore an unexpected frame at the end of a clean close. The broker may answer another thread's pending
            // request just after confirming the close, which is harmless.
            Some(amiquip::Error::FrameUnexpected)
                if was_alive && self.kill_switch.wire.close.get().is_none() =>
            {
                Ok(())
            }
            Some(_) if self.kill_switch.is_aborted() => Err(Fault::new(Kind::Lost, TIMED_OUT)),
            Some(error) => Err(explain(error)),
        }
    }

    /// Closes the connection if it is still open, and returns amiquip's error, if any.
    fn close_client(&mut self) -> Option<amiquip::Error> {
        if !self.is_owner {
            return None;
        }
        // Start the timeout before locking the client, because another handle may hold the lock while it opens a
        // channel.
        let _guard = self.kill_switch.guard(CLOSE_TIMEOUT);
        let client = self.client().take()?;
        client.close().err()
    }
}

/// Parses the major and minor number of a version such as `4.3.6` or `3.13.0-rc.1`.
fn parse_version(version: &str) -> Option<BrokerVersion> {
    let mut parts = version.split('.').map(str::parse);
    Some((parts.next()?.ok()?, parts.next()?.ok()?))
}

impl Drop for Connection {
    fn drop(&mut self) {
        // Shut down the socket of an open connection, because amiquip's drop would wait indefinitely for the broker's
        // `close-ok`.
        let is_closed = self.client.try_lock().is_ok_and(|client| client.is_none());
        if self.is_owner && !is_closed {
            self.kill_switch.abort();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_major_and_minor_version() {
        assert_eq!(parse_version("4.3.6"), Some((4, 3)));
        assert_eq!(parse_version("3.13.0-rc.1"), Some((3, 13)));
        assert_eq!(parse_version("4"), None);
        assert_eq!(parse_version("x.y"), None);
    }
}
