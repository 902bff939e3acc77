//! The core's interface: [`Notice`]s go in, [`Action`]s come out.

use crate::consumer::core::{Event, Input};
use crate::requests::{Reply, Request, TerminatedTask, WorkerStatus};
use std::collections::BTreeSet;
use work_queue::base::Fault;
use work_queue::control::stream::{Pause, StreamRecord};

/// Something that the fleet's threads or the worker report.
#[derive(Clone, Debug)]
pub enum Notice {
    /// The work queue is declared on a new connection. The resulting actions must be executed
    /// before the worker consumes.
    Connected,
    Disconnected,
    Request {
        request: Request,
        reply_to: Option<ReplyAddress>,
    },
    /// Progress in reading the stream. An event of an earlier `generation` is stale.
    Stream {
        generation: u64,
        event: StreamEvent,
    },
    /// A broker operation failed, possibly because of a limit.
    Failed(Fault),
    /// The thread for [`Command::Listen`] or [`Command::Follow`] could not be started.
    NoThread(Fault),
    /// The reply to a stop request was sent, or cannot be.
    StopAcknowledged,
    /// The reply to [`Action::QueryStatus`].
    Status(PendingReply, Box<WorkerStatus>),
    /// The worker is paused, for whatever cause.
    Paused,
    /// The worker has resumed, or is draining.
    NotPaused,
    /// The circuit breaker has closed.
    Recovered,
    /// Whether the worker holds tasks although the broker counts none of its consumers.
    Uncounted(bool),
    /// The broker does not allow the worker to receive requests, for this reason.
    RequestsRefused(String),
    /// The cancellation with this timestamp has terminated a running task.
    Terminated(u64, TerminatedTask),
    /// Time has passed.
    Time,
}

impl Notice {
    /// Converts an event of the worker's core into a notice, if the event concerns the fleet.
    pub fn of(event: &Event) -> Option<Self> {
        match event {
            Event::Paused { .. } => Some(Self::Paused),
            Event::Resumed | Event::Draining { .. } => Some(Self::NotPaused),
            Event::CircuitClosed { .. } => Some(Self::Recovered),
            Event::Terminated { cancelled_at, task } => {
                Some(Self::Terminated(*cancelled_at, task.clone()))
            }
            _ => None,
        }
    }
}

#[derive(Clone, Debug)]
pub enum StreamEvent {
    /// Nothing was ever cancelled or paused.
    Absent,
    /// The stream exists and must be read.
    Exists,
    /// The worker cannot find out whether the stream exists.
    Unknown,
    StreamRecord(StreamRecord),
    /// All stored records have been reported, and this pause is in force.
    UpToDate(Option<Pause>),
    Unreadable(Fault),
}

/// Where the sender of a request waits for replies.
#[derive(Clone, Debug)]
pub struct ReplyAddress {
    pub routing_key: String,
    pub correlation_id: String,
}

/// Something that the event loop must do. Actions are executed in order.
#[derive(Debug)]
pub enum Action {
    /// Pass this to the worker's core.
    Input(Input),
    /// Pass on the core's pending events, and then report [`Notice::Status`].
    QueryStatus(PendingReply),
    Warn(String),
    Command(Command),
}

/// An instruction to the fleet's threads.
#[derive(Debug)]
pub enum Command {
    /// Give the worker's new connection to the listener.
    Listen,
    /// Make the listener perform exactly these duties, and tag stream events with `generation`.
    Assign {
        duties: BTreeSet<Duty>,
        generation: u64,
    },
    /// Delete the queues that the listener has declared.
    DeleteQueues,
    /// Start reading the stream from its beginning.
    Follow {
        access: Access,
        generation: u64,
    },
    StopFollowing,
    Send(Outbound),
}

/// One optional job of the listener. Each duty needs its own permissions, and may fail independently of the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Duty {
    /// Poll whether the stream exists.
    Probe,
    /// Consume control requests.
    Requests,
    /// Be counted among the workers that reply.
    Roster,
    /// Be counted among the paused workers.
    PausedMark,
    /// Be counted without a consumer. Needed only if [`Duty::Requests`] is refused.
    UnlistedMark,
}

/// How the follower reaches the stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Over a connection of its own. This is the default, since RabbitMQ 4.3 closes the whole
    /// connection of a client that reads a stream too soon after a restart.
    Dedicated,
    /// Over the worker's consuming connection, when connections are scarce.
    Shared,
    /// Over a brief connection every few seconds, when channels are scarce.
    Polling,
}

/// A job for the responder.
#[derive(Debug)]
pub enum Outbound {
    Reply {
        to: ReplyAddress,
        reply: Box<Reply>,
    },
    /// Send a request to all workers, expecting no reply.
    Broadcast(Request),
    /// Replies will be needed, so connect now if that takes long.
    Connect,
    /// Close the connection now.
    Disconnect,
    /// Flush earlier replies, and report [`Notice::StopAcknowledged`].
    AcknowledgeStop,
}

/// A reply that still lacks the worker's status.
#[derive(Clone, Debug)]
pub struct PendingReply {
    pub(super) to: ReplyAddress,
    pub(super) outcome: Outcome,
}

/// What the worker did about a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Ignored,
    Applied,
    /// The reply is sent only if the worker holds tasks.
    IfBusy,
    /// The worker has read the awaited record, which has this timestamp.
    Read {
        at: u64,
    },
    /// The worker drains once the reply is sent. An idle worker would otherwise exit before that.
    Stopping,
}
