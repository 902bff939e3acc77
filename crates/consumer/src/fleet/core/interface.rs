//! The interface of the `Fleet` state machine: [`Notice`]s go in, [`FleetAction`]s come out.

use crate::core::{Event, Input};
use std::collections::BTreeSet;
use wq_base::Fault;
use wq_observer::requests::{Reply, TerminatedTask, WorkerRequest, WorkerStatus};
use wq_queue::control::stream::{Pause, StreamRecord};

/// An input of `Fleet`, the state machine that handles control requests, cancellations and pauses. It comes from the
/// event loop, or from one of the threads that talk to the broker for `Fleet`.
#[derive(Clone, Debug)]
pub enum Notice {
    /// The worker has connected and declared the work queue. The actions that follow from this notice must be executed
    /// before the worker consumes.
    Connected,
    Disconnected,
    Request {
        request: WorkerRequest,
        reply_to: Option<ReplyAddress>,
    },
    /// Progress in reading the stream of cancellations and pauses. `generation` increases whenever the reading
    /// restarts, and events of an earlier generation are ignored.
    Stream {
        generation: u64,
        event: StreamEvent,
    },
    /// A broker operation failed, possibly because of a limit.
    Failed(Fault),
    /// The thread for [`Command::Listen`] or [`Command::Follow`] could not be started.
    NoThread(Fault),
    /// The worker's reply to `worker stop` has been sent, or cannot be sent. Either way, the worker may now stop.
    StopAcknowledged,
    /// The answer to [`FleetAction::QueryStatus`]: the reply that is waiting to be sent, and the worker's status to put
    /// in it.
    Status(PendingReply, Box<WorkerStatus>),
    /// The worker is paused, for whatever cause.
    Paused,
    /// The worker is no longer paused: it has resumed, or is finishing its running tasks before it exits.
    NotPaused,
    /// The circuit breaker has closed.
    Recovered,
    /// Whether the worker holds tasks but does not appear in the broker's consumer count for the work queue.
    Uncounted(bool),
    /// The broker does not allow the worker to receive control requests such as `worker stop`. The text gives the
    /// reason.
    RequestsRefused(String),
    /// The cancellation with this timestamp has terminated a running task.
    Terminated(u64, TerminatedTask),
    /// Nothing has happened except that time has passed, so a timer may be due.
    Time,
}

impl Notice {
    /// Converts an event of the worker into a notice. Returns `None` for events that do not matter for control
    /// requests.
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
    /// The stream of cancellations and pauses does not exist, so nothing was ever cancelled or paused.
    Absent,
    /// The stream of cancellations and pauses exists, and must be read.
    Exists,
    /// The worker cannot find out whether the stream of cancellations and pauses exists.
    Unknown,
    StreamRecord(StreamRecord),
    /// All stored cancellations and pauses have been read. The value is the pause that is in force, if any.
    UpToDate(Option<Pause>),
    Unreadable(Fault),
}

/// The address at which the sender of a control request, such as `worker status`, waits for replies.
#[derive(Clone, Debug)]
pub struct ReplyAddress {
    pub routing_key: String,
    pub correlation_id: String,
}

/// Something that the event loop must do. Actions are executed in order.
#[derive(Debug)]
pub enum FleetAction {
    /// Pass this input to the state machine that decides about tasks.
    Input(Input),
    /// Collect the worker's current status for this reply, and pass both back as a [`Notice::Status`].
    QueryStatus(PendingReply),
    Warn(String),
    Command(Command),
}

/// An instruction to the threads that receive control requests, send replies, and read cancellations and pauses.
#[derive(Debug)]
pub enum Command {
    /// Give the worker's new connection to the listener thread, which receives control requests.
    Listen,
    /// Replace the listener thread's duties (such as receiving control requests) with `duties`. The thread attaches
    /// `generation` to its reports on whether the stream of cancellations exists, so that outdated reports can be
    /// ignored.
    Assign {
        duties: BTreeSet<Duty>,
        generation: u64,
    },
    /// Delete the control queues that the listener thread has declared.
    DeleteQueues,
    /// Start reading the stream of cancellations and pauses from its beginning.
    Follow {
        access: Access,
        generation: u64,
    },
    StopFollowing,
    Send(Outbound),
}

/// One optional job of the thread that listens for control requests. Each duty needs its own permissions, and may fail
/// independently of the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Duty {
    /// Check periodically whether the stream of cancellations and pauses exists.
    Probe,
    /// Receive control requests, such as `worker status` and `worker stop`.
    Requests,
    /// Consume from the empty queue whose consumer count tells clients how many workers should reply to a request.
    Roster,
    /// Consume from the empty queue whose consumer count tells clients how many workers are paused.
    PausedMark,
    /// Consume from an empty queue whose consumer count shows clients that this worker exists while it takes no tasks.
    /// Needed only if the broker does not let the worker receive control requests ([`Duty::Requests`]).
    UnlistedMark,
}

/// Which connection the worker uses to read the stream of cancellations and pauses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Read the stream over a separate connection. This is the default, to protect the connection that consumes tasks:
    /// RabbitMQ 4.3 closes a connection that reads a stream too soon after a broker restart.
    Dedicated,
    /// Read the stream over the connection that consumes tasks. Used after the broker's connection limit was hit.
    Shared,
    /// Read the stream over a brief connection every few seconds. Used after the broker's channel limit was hit.
    Polling,
}

/// An instruction to the responder thread, which publishes the worker's replies and broadcasts.
#[derive(Debug)]
pub enum Outbound {
    Reply {
        to: ReplyAddress,
        reply: Box<Reply>,
        /// Whether to drop the reply if no connection can be opened for it.
        is_optional: bool,
    },
    /// Send a request to all workers, expecting no reply.
    Broadcast(WorkerRequest),
    /// Connect in advance if connecting is slow, because the worker will soon have to send replies.
    Connect,
    /// Close the connection that publishes replies, without waiting for its idle timeout.
    Disconnect,
    /// Make sure that the reply to `worker stop` has reached the broker, then report [`Notice::StopAcknowledged`].
    AcknowledgeStop,
}

/// A reply to a control request that cannot be sent until the worker's status has been added.
#[derive(Clone, Debug)]
pub struct PendingReply {
    pub(super) to: ReplyAddress,
    pub(super) outcome: Outcome,
}

/// What the worker did about a control request, which determines its reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Ignored,
    Applied,
    /// The worker replies to the request only if it holds tasks.
    IfBusy,
    /// The worker replies only if the broker grants it a connection for that.
    IfRoom,
    /// The worker has read the cancellation that the request waits for. `at` is the cancellation's timestamp.
    Read {
        at: u64,
    },
    /// The worker will stop, but only once its reply is sent. An idle worker would otherwise exit without replying.
    Stopping,
}
