//! Publishing: a message is sent when the broker has confirmed it.
//!
//! [`core`] decides: it gets each message confirmed, or finds out why that cannot be. [`Driver`]
//! does what the core says with a real broker, for its [`PublisherHooks`]: `new_task`, or a worker's
//! retries, dead letters and results. What was not confirmed when a
//! connection broke is sent again, with the same id: twice is better than never.

pub mod core;
mod driver;

pub use core::Content;
pub use driver::Driver;

use crate::amqp::{AckToken, BrokerVersion, Declared, Delivery};
use crate::base::Fault;
use crate::queues::{QueueType, ResultsQueue};
use core::{Core, Notice, PublishOutcome};
use crossbeam_channel::Receiver;
use std::time::Instant;

/// Unconfirmed bodies in bytes, together: beyond this the window is full, so that large bodies
/// do not fill the memory. Half of what the client library buffers before it waits.
pub const WINDOW_BYTES: usize = 8 << 20;

/// Where results come from.
#[derive(Clone, Debug)]
pub enum ResultsFrom {
    /// Straight to the channel that the tasks are published on. What is on its way when that ends is
    /// lost.
    DirectReply,
    /// From a queue of this command, which keeps them until they are acknowledged.
    Queue(ResultsQueue),
}

/// Gives messages, and is told what becomes of them. An error that it answers with ends the
/// publishing.
pub trait PublisherHooks {
    /// What the messages consist of.
    type Payload: Content;
    /// What comes in.
    type Arrival;

    /// Where something may come in; `None`: there is enough here.
    fn inbox(&self) -> Option<&Receiver<Self::Arrival>>;

    /// This came in; `None`: nothing more will.
    fn accept(&mut self, came: Option<Self::Arrival>, core: &mut Core<Self::Payload>, now: Instant);

    /// Hands over what is here, as far as the core has room.
    fn feed(&mut self, core: &mut Core<Self::Payload>, now: Instant);

    /// Takes note of what became of a message.
    fn verdict(&mut self, verdict: PublishOutcome<Self::Payload>) -> Result<(), Fault>;

    /// Takes note of something while messages are still tried.
    fn notice(&mut self, notice: Notice);

    /// The core gives up.
    fn give_up(&mut self, fault: Fault, core: &mut Core<Self::Payload>) -> Result<(), Fault>;

    /// Whether all is done, and nothing more will come.
    fn is_done(&self, core: &mut Core<Self::Payload>) -> bool;

    /// Does what the time demands; when that is next.
    fn tick(
        &mut self,
        _core: &mut Core<Self::Payload>,
        _now: Instant,
    ) -> Result<Option<Instant>, Fault> {
        Ok(None)
    }

    /// A connection stands, to this address. Nothing was sent over it yet.
    fn connected(&mut self, _address: &str) -> Result<(), Fault> {
        Ok(())
    }

    /// The broker cannot be reached, and is tried again.
    fn retrying(&mut self, _fault: &Fault) {}

    /// The work queue has this type, on a broker of this series.
    fn queue_is_of(&mut self, _queue_type: QueueType, _series: BrokerVersion) {}

    /// Where results are waited for, if they are.
    fn results(&self) -> Option<ResultsFrom> {
        None
    }

    /// The broker refuses the results queue. An error, or results come from elsewhere now.
    fn results_refused(&mut self, fault: Fault) -> Result<(), Fault> {
        Err(fault)
    }

    /// The results queue is gone, with all that was in it.
    fn results_lost(&mut self) -> Result<(), Fault> {
        Ok(())
    }

    /// Results that need not be kept any longer: their output is written.
    fn take_written(&mut self) -> Vec<AckToken> {
        Vec::new()
    }

    /// How many results wait here for their turn.
    fn held_results(&self) -> usize {
        0
    }

    /// Whether the results queue has served its purpose when all is done.
    fn deletes_results(&self) -> bool {
        false
    }

    /// When to look at the work queue, if its counts matter.
    fn next_look(&self, _core: &mut Core<Self::Payload>) -> Option<Instant> {
        None
    }

    /// The work queue was looked at.
    fn looked(&mut self, _found: Result<Declared, Fault>, _now: Instant) -> Result<(), Fault> {
        Ok(())
    }

    /// The message of this number is published on the present channel.
    fn publishing(&mut self, _number: u64) {}

    /// A result came.
    fn answered(&mut self, _delivery: Delivery) -> Answered {
        Answered {
            number: None,
            taken: Ok(()),
        }
    }

    /// The channel is gone, and with it the way back for results.
    fn channel_gone(&mut self) -> Result<(), Fault> {
        Ok(())
    }
}

/// What came of a result.
#[derive(Debug)]
pub struct Answered {
    /// The number of its task, if it was waited for: the task is in the queue, or was.
    pub number: Option<u64>,
    /// Whether the result could be taken.
    pub taken: Result<(), Fault>,
}
