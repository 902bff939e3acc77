//! Runs each queue declaration on its own channel and thread. A refusal closes the channel, and a queue
//! on a frozen node never replies. Neither case may hold up the messages for other queues.

use crate::amqp::{Channel, Connection, Declared};
use crate::base::{Fault, spawn};
use crate::queues::{DeclareRequest, IndexWriter};
use crossbeam_channel::{Receiver, Sender, unbounded};
use std::time::{Duration, Instant};

/// An unanswered poll is repeated after this time, because the queue's leader may have died.
const POLL_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the driver blocks for a reply. Usually nothing can be published without it.
const REPLY_WAIT: Duration = Duration::from_millis(500);

/// The broker's reply to a request.
pub(super) enum Reply {
    /// The reply to the core's request with this number.
    Declare {
        number: u64,
        /// The queue's name and its counts.
        result: Result<(String, Declared), Fault>,
        /// Why a new delay queue could not be indexed.
        warning: Option<String>,
    },
    /// The work queue's counts.
    Poll(Result<Declared, Fault>),
}

/// A finished request.
struct Completion {
    reply: Reply,
    /// The request's channel, if it is still open.
    channel: Option<Channel>,
}

/// The outstanding requests of one connection.
pub(super) struct Requests {
    outstanding: usize,
    poll_started: Option<Instant>,
    sender: Sender<Completion>,
    completions: Receiver<Completion>,
}

impl Requests {
    pub(super) fn new() -> Self {
        let (sender, completions) = unbounded();
        Self {
            outstanding: 0,
            poll_started: None,
            sender,
            completions,
        }
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.outstanding > 0
    }

    pub(super) fn may_poll(&self, now: Instant) -> bool {
        self.poll_started
            .is_none_or(|started| now >= started + POLL_TIMEOUT)
    }

    /// Sends the core's declare `request`, which is identified by `number`. Returns a reply if one
    /// arrives promptly.
    pub(super) fn declare(
        &mut self,
        connection: &mut Connection,
        number: u64,
        request: DeclareRequest,
        index: IndexWriter,
    ) -> Option<Reply> {
        let version = connection.version();
        let started = self.start(connection, move |channel| {
            let mut warning = None;
            let (result, channel) =
                index.put(&request, channel, version, |text| warning = Some(text));
            let reply = Reply::Declare {
                number,
                result: result.map(|counts| (request.queue, counts)),
                warning,
            };
            Completion { reply, channel }
        });
        match started {
            Ok(()) => self.await_reply(connection),
            Err(fault) => Some(Reply::Declare {
                number,
                result: Err(fault),
                warning: None,
            }),
        }
    }

    /// Declares `queue` passively. Returns a reply if one arrives promptly. A slow reply does not
    /// close the connection.
    pub(super) fn poll(&mut self, connection: &mut Connection, queue: String) -> Option<Reply> {
        let started = self.start(connection, move |channel| {
            let channel = channel.into_background();
            let counts = channel.count(&queue);
            Completion {
                channel: counts.is_ok().then_some(channel),
                reply: Reply::Poll(counts),
            }
        });
        if let Err(fault) = started {
            return Some(Reply::Poll(Err(fault)));
        }
        self.poll_started = Some(Instant::now());
        self.await_reply(connection)
    }

    /// Returns a reply that has already arrived.
    pub(super) fn try_reply(&mut self, connection: &mut Connection) -> Option<Reply> {
        let completion = self.completions.try_recv().ok()?;
        Some(self.complete(connection, completion))
    }

    fn await_reply(&mut self, connection: &mut Connection) -> Option<Reply> {
        let completion = self.completions.recv_timeout(REPLY_WAIT).ok()?;
        Some(self.complete(connection, completion))
    }

    fn start(
        &mut self,
        connection: &mut Connection,
        request: impl FnOnce(Channel) -> Completion + Send + 'static,
    ) -> Result<(), Fault> {
        let channel = connection.channel()?;
        let sender = self.sender.clone();
        spawn("request", move || {
            let _ = sender.send(request(channel));
        })?;
        self.outstanding += 1;
        Ok(())
    }

    fn complete(&mut self, connection: &mut Connection, completion: Completion) -> Reply {
        self.outstanding -= 1;
        if completion.channel.is_some() {
            connection.spare = completion.channel;
        }
        if matches!(completion.reply, Reply::Poll(_)) {
            self.poll_started = None;
        }
        completion.reply
    }
}
