//! The simulated processes: senders, workers and `worker wait`. Each connects the real cores to the simulated
//! world, in place of the I/O layer.

mod command;
mod consuming;
mod publishing;
mod sender;
mod side;
mod waiter;
mod worker;

pub use command::Kind;
pub use sender::{Mode, PlannedTask, Sender, SenderPlan};
pub use side::typed;
pub use waiter::Waiter;
pub use worker::{Host, ProcessState, WorkerActor, WorkerPlan, settings as worker_settings};

use std::rc::Rc;
use std::time::Duration;
use wq_amqp::Declared;
use wq_base::{Fault, Kind as FaultKind, Reply};
use wq_broker_model::method::Reply as BrokerReply;
use wq_queue::publisher::core::Content;
use wq_queue::task::Task;

/// The payload of a message in the publisher core.
#[derive(Clone, Debug)]
pub struct Payload(pub Rc<Task>);

impl Content for Payload {
    fn task(&self) -> &Task {
        &self.0
    }
}

/// Applies the AMQP wrapper's rule to counts that arrived after `elapsed`.
fn may_be_false(ready: u64, consumers: u64, elapsed: Duration, round_trip: Duration) -> bool {
    let [ready, consumers] = [ready, consumers].map(|count| count.try_into().unwrap());
    Declared { ready, consumers }.may_be_false(elapsed, round_trip)
}

/// The fault that the AMQP wrapper reports for a closed channel.
fn channel_fault(code: u16, text: String) -> Fault {
    wq_base::refusal::explain(Reply { code, text })
}

/// The fault for a connection that the broker closed or that was lost.
fn connection_fault(reply: Option<&BrokerReply>) -> Fault {
    match reply {
        Some(BrokerReply::ConnectionClosed { code, text }) => {
            let code = *code;
            let text = text.clone();
            let message = format!("the broker closed the connection: {text}");
            Fault::new(FaultKind::Lost, message).with_reply(Reply { code, text })
        }
        _ => Fault::new(FaultKind::Lost, "the connection is gone"),
    }
}
