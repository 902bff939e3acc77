//! The channel through which other threads reach the event loop.

use super::core::{CannotRun, Input};
use super::fleet::core::Notice;
use super::run_output::{Lines, RunOutput};
use crossbeam_channel::{Receiver, Sender, unbounded};
use work_queue::base::Fault;

/// A message to the event loop.
pub enum Incoming {
    Input(Input),
    Note(String),
    Warning(String),
    /// A warning that is shown even with `--quiet`.
    UrgentWarning(String),
    /// A warning about a consumer that does not reply. `worker -S` may know to which host that consumer belongs.
    SilentConsumer(String),
    /// The attempt in this slot finished or could not start.
    Ended {
        slot: usize,
        run: Result<RunOutput, CannotRun>,
    },
    Lines(Box<Lines>),
    /// The replies to the inputs at these positions of a run may be wrong.
    Suspect(Vec<u64>),
    /// A slot has closed its persistent command at shutdown.
    CommandClosed(Result<(), Fault>),
    /// USR1 or USR2: change the number of slots by this amount.
    AddSlots(i16),
    /// The available memory has fallen below `--min-memory`. This message follows the hold for the shortage.
    MemoryLow,
    /// Why the lock of `--rate` is unavailable, or `None` once it is back.
    RateOutage(Option<Fault>),
    /// A message from one of the fleet's threads.
    Fleet(Notice),
    /// A broker limit has refused a connection, channel or queue that the work needs.
    LimitReached(Fault),
}

/// The sending end of the event loop's inbox.
#[derive(Clone)]
pub struct Outbox(Sender<Incoming>);

impl Outbox {
    pub fn new() -> (Self, Receiver<Incoming>) {
        let (sender, inbox) = unbounded();
        (Self(sender), inbox)
    }

    pub fn send(&self, incoming: Incoming) {
        // Sending fails only after the event loop has exited.
        let _ = self.0.send(incoming);
    }

    pub fn input(&self, input: Input) {
        self.send(Incoming::Input(input));
    }

    pub fn warn_always(&self, text: String) {
        self.send(Incoming::UrgentWarning(text));
    }

    pub fn warn(&self, text: String) {
        self.send(Incoming::Warning(text));
    }
}
