//! Runs each queue declaration on its own channel and thread. A refusal closes the channel, and a queue
//! on a frozen node never replies. Neither case may hold up the messages for other queues.

use crate::queues::{DeclareRequest, IndexWriter};
use crossbeam_channel::{Receiver, Sender, unbounded};
use std::time::{Duration, Instant};
use wq_amqp::{Channel, Connection, Declared};
use wq_base::{Fault, spawn};

/// How long a request for the queue's counts may stay unanswered before it is repeated. The queue's leader may have
/// died.
const POLL_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the publishing thread blocks for the reply to a request about a queue before it continues with other work.
/// Blocking is worthwhile because usually nothing can be published without the reply.
const REPLY_WAIT: Duration = Duration::from_millis(500);

/// The broker's reply to a request to declare or count a queue.
pub(super) enum Reply {
    /// The reply to the request with this `number` to declare a queue.
    Declare {
        number: u64,
        /// The queue's name and its numbers of messages and consumers, or why it could not be declared.
        result: Result<(String, Declared), Fault>,
        /// A warning for the user if a new delay queue could not be added to the list through which other commands find
        /// the delay queues.
        warning: Option<String>,
    },
    /// The reply to a request for the work queue's numbers of messages and consumers.
    Poll(Result<Declared, Fault>),
}

/// What the thread that ran a request sends back when the request has finished.
struct Completion {
    reply: Reply,
    /// The channel that the request used, if it is still open and can be reused.
    channel: Option<Channel>,
}

/// The requests to declare or count queues that are running on one connection, each on its own thread.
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

    /// Sends `request`, which declares a queue and is identified by `number`, on another thread. Returns a reply if one
    /// arrives within `REPLY_WAIT`.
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
                index.send_declare(&request, channel, version, |text| warning = Some(text));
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

    /// Requests the numbers of messages and consumers of `queue` on another thread. Returns a reply if one arrives
    /// within `REPLY_WAIT`. A slow reply does not close the connection.
    pub(super) fn poll(&mut self, connection: &mut Connection, queue: String) -> Option<Reply> {
        let started = self.start(connection, move |channel| {
            let channel = channel.into_background();
            let counts = channel.count(&queue);
            Completion {
                channel: if counts.is_ok() { Some(channel) } else { None },
                reply: Reply::Poll(counts),
            }
        });

        if let Err(fault) = started {
            return Some(Reply::Poll(Err(fault)));
        }

        self.poll_started = Some(Instant::now());
        self.await_reply(connection)
    }

    /// Returns the reply to an earlier request, if one has arrived. Does not block.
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
