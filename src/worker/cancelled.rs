//! Hears of tasks that users have cancelled: a thread asks the broker, over the worker's connection, whether there are
//! any, and reads which over one of its own. Where a node of a cluster is frozen an answer may take minutes; nothing
//! but the worker's first task waits for it.

use super::config::Config;
use super::core::{Ack, Input};
use super::inbox::{Incoming, Outbox};
use crate::amqp::connector::{Connector, RetryFor};
use crate::amqp::{Channel, Connection};
use crate::base::{Backoff, Fault, Kind, spawn};
use crate::queues::{Cancellation, Declare, QueueName, is_none_cancelled};
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, bounded};
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// How often the broker is asked.
const LOOK: Duration = Duration::from_secs(5);

/// How soon it is read again after that has failed. The pauses double, up to the second one; that is also the pause where
/// the user may not read, the list was deleted, or the question ended the connection.
const AGAIN: Duration = Duration::from_secs(2);
const LATER: Duration = Duration::from_secs(60);

/// While this is there, the thread listens.
pub struct Listening {
    /// No other has the same.
    pub number: u64,
    /// The broker has answered over this connection.
    is_answered: Arc<AtomicBool>,
    _thread: Sender<Infallible>,
}

impl Listening {
    /// Begins with each connection anew, if the worker runs commands, acknowledges their tasks, and may ask.
    pub fn begin(
        setup: &Config,
        outbox: &Outbox,
        connection: &mut Connection,
        last: Option<Self>,
    ) -> Result<Option<Self>, Fault> {
        let may_ask = setup.queue.declare == Declare::Yes && setup.core.ack == Ack::After;
        if !may_ask || setup.core.is_simulated {
            return Ok(None);
        }
        // A cluster without a majority ends the connection over the question, after half a minute.
        let was_in_vain = last.is_some_and(|last| !last.is_answered.load(Ordering::Relaxed));
        let pause = was_in_vain.then_some(LATER);
        let channel = connection.channel()?.aside();
        let ((thread, gone), is_answered) = (bounded(0), Arc::default());
        let number = channel.epoch();
        let listener = Listener {
            number,
            connector: Connector {
                retry_for: RetryFor::AtMost(Duration::ZERO),
                ..setup.connector.clone()
            },
            queue: setup.queue.name.clone(),
            gone,
            outbox: outbox.clone(),
            is_answered: Arc::clone(&is_answered),
        };
        let begun = spawn("cancelled", move || listener.listen(channel, pause));
        Ok(begun.ok().map(|()| Self {
            number,
            is_answered,
            _thread: thread,
        }))
    }
}

/// What the thread works with.
struct Listener {
    number: u64,
    connector: Connector,
    queue: QueueName,
    gone: Receiver<Infallible>,
    outbox: Outbox,
    is_answered: Arc<AtomicBool>,
}

impl Listener {
    fn heard(&self, cancellation: Option<Cancellation>) {
        match cancellation {
            Some(tasks) => self.outbox.input(Input::Cancelled(tasks)),
            None => self.outbox.send(Incoming::CaughtUp(self.number)),
        }
    }

    /// Whether the worker wants to hear no more, by the end of this time.
    fn is_over_in(&self, pause: Duration) -> bool {
        self.gone.recv_timeout(pause) != Err(RecvTimeoutError::Timeout)
    }

    /// Asks until somebody has cancelled tasks, and then reads which.
    fn listen(&self, channel: Channel, mut pause: Option<Duration>) {
        loop {
            if let Some(pause) = pause.replace(LOOK) {
                self.heard(None);
                if self.is_over_in(pause) {
                    return;
                }
            }
            let answer = is_none_cancelled(&channel, &self.queue);
            let is_lost = matches!(&answer, Err(fault) if fault.is_transient());
            self.is_answered.fetch_or(!is_lost, Ordering::Relaxed);
            match answer {
                Ok(true) => {}
                Ok(false) => break,
                // The user may not ask; or the connection is gone, and the next one begins anew.
                Err(_) => return self.heard(None),
            }
        }
        drop(channel);
        self.read();
    }

    fn read(&self) {
        let mut pauses = Backoff::new(AGAIN, LATER);
        let (mut last, mut has_warned) = (None, false);
        loop {
            let mut address = None;
            let read = |mut connection: Connection| {
                address = Some(connection.address().to_owned());
                let heard = |cancellation| self.heard(cancellation);
                let read = Cancellation::read(&mut connection, &self.queue, &self.gone, heard);
                read.map_err(|fault| connection.diagnose(fault))
                    .and_then(|()| connection.close())
            };
            // Another node may have what the last one has not.
            let Err(fault) = self.connector.begin(last.as_deref(), read, |_| {}) else {
                return;
            };
            last = address;
            if !std::mem::replace(&mut has_warned, true) {
                let text = format!("cannot read which tasks are cancelled: {fault}; some may run");
                self.outbox.warn(text);
            }
            let is_missing = fault.reply().is_some_and(|reply| reply.code == 404);
            let pause = if is_missing || fault.kind == Kind::Refused {
                // Nothing is to be waited for.
                self.heard(None);
                LATER
            } else {
                pauses.step()
            };
            if self.is_over_in(pause) {
                return;
            }
        }
    }
}
