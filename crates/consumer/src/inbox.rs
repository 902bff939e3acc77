//! The channel through which other threads reach the event loop.

use crate::core::Input;
use crate::fleet::core::Notice;
use crossbeam_channel::{Receiver, Sender, unbounded};
use wq_base::Fault;
use wq_slots::SlotMessage;

/// A message to the event loop.
pub(crate) enum Incoming {
    Input(Input),
    Warning(String),
    /// A warning that is shown even with `--quiet`.
    UrgentWarning(String),
    /// A warning that some consumer of the queue does not reply to status requests. It is separate from other warnings
    /// so that it can be passed to `worker -S`, which may know on which SSH host that consumer runs.
    SilentConsumer(String),
    Slot(SlotMessage),
    /// USR1 or USR2: change the number of slots by this amount.
    AddSlots(i16),
    /// The available memory has fallen below `--min-memory`. This message is sent after the one that pauses the worker.
    MemoryLow,
    /// Why the lock that the workers share for `--rate` is unavailable, or `None` once it is available again.
    RateOutage(Option<Fault>),
    /// A message from one of the threads that handle control requests, cancellations and pauses.
    Fleet(Notice),
    /// A broker limit has refused a connection, channel or queue that the work needs.
    LimitReached(Fault),
}

/// The handle with which other threads send messages to the event loop.
#[derive(Clone)]
pub(crate) struct Outbox(Sender<Incoming>);

impl Outbox {
    pub(crate) fn new() -> (Self, Receiver<Incoming>) {
        let (sender, inbox) = unbounded();
        (Self(sender), inbox)
    }

    pub(crate) fn send(&self, incoming: Incoming) {
        // Sending fails only after the event loop has exited.
        let _ = self.0.send(incoming);
    }

    pub(crate) fn for_slots(&self) -> wq_slots::Outbox {
        let outbox = self.clone();
        wq_slots::Outbox::new(move |message| outbox.send(Incoming::Slot(message)))
    }

    pub(crate) fn input(&self, input: Input) {
        self.send(Incoming::Input(input));
    }

    pub(crate) fn warn_always(&self, text: String) {
        self.send(Incoming::UrgentWarning(text));
    }

    pub(crate) fn warn(&self, text: String) {
        self.send(Incoming::Warning(text));
    }
}
