//! The channel through which other threads reach the event loop.

use super::core::{CannotRun, Input, Moment};
use super::slots::RunOutput;
use crate::base::Fault;
use crossbeam_channel::{Receiver, Sender, unbounded};

/// What reaches the loop besides deliveries.
pub enum Incoming {
    Input(Input),
    Warning(String),
    /// What came of the first task in a slot; and when, if the slot may have gone on: with `--lines`.
    Ended(usize, Option<Moment>, Result<RunOutput, CannotRun>),
    /// A command that reads lines has found the end of them.
    Finished(Result<(), Fault>),
    /// All is told that users had cancelled before, says the listener of this number.
    CaughtUp(u64),
}

/// The way to the inbox.
#[derive(Clone)]
pub struct Outbox(Sender<Incoming>);

impl Outbox {
    pub fn new() -> (Self, Receiver<Incoming>) {
        let (sender, inbox) = unbounded();
        (Self(sender), inbox)
    }

    pub fn send(&self, incoming: Incoming) {
        // Nobody is there only where the worker has ended.
        let _ = self.0.send(incoming);
    }

    pub fn input(&self, input: Input) {
        self.send(Incoming::Input(input));
    }

    pub fn warn(&self, text: String) {
        self.send(Incoming::Warning(text));
    }
}
