//! Scenario tests of the core, and the harness that drives them.

mod fixtures;
mod new_queues;
mod queues;
mod sending;
mod suspicion;
mod timeouts;
mod withdrawing;

use super::*;
use crate::queues::{
    Declare, DeclareMode, NEW_QUEUE_SYNC_TIME, QueueType, Thoroughness, WorkQueue,
};
use crate::task::Task;
use fixtures::{
    DELAY_1S, closed, config, connection_closed, dead, lost, missing, quorum_mismatch, reply,
    sender, work_queue,
};
use std::time::Duration;
use wq_amqp::{Confirm, PublishEvent};

/// A payload that consists only of an ID and sizes.
#[derive(Clone, Debug, PartialEq)]
struct FakePayload {
    id: String,
    body: usize,
    header: usize,
}

impl Content for FakePayload {
    fn task(&self) -> &Task {
        unreachable!("the core reads only the ID and sizes")
    }
    fn id(&self) -> Option<&str> {
        Some(&self.id)
    }
    fn body_len(&self) -> usize {
        self.body
    }
    fn header_len(&self) -> usize {
        self.header
    }
}

/// The kind of a queue declaration.
#[derive(Clone, Copy, Debug, PartialEq)]
enum DeclareKind {
    Passive,
    Declare,
    Create,
    /// A no-wait declaration on the publishing channel.
    NoWait,
}

/// A comparable summary of a [`PublisherAction`].
#[derive(Debug, PartialEq)]
enum Step {
    Connect(Duration),
    Disconnect,
    OpenChannel,
    Declare(String, DeclareKind),
    Publish(u64, String),
    Confirmed(u64, String),
    Refused(u64, Scope),
    Withdrawn(u64, Sent),
    Notify(&'static str),
    GiveUp,
}

use Step::{Confirmed, Connect, Disconnect, GiveUp, Notify, OpenChannel, Refused, Withdrawn};

struct Harness {
    core: Core<FakePayload>,
    now: Instant,
    /// The deadline of the latest [`PublisherAction::Wait`].
    until: Option<Instant>,
    checks_queue: bool,
    /// The number and queue of each declare request.
    requests: Vec<(u64, String)>,
}

impl Harness {
    fn new(config: Config) -> Self {
        let now = Instant::now();
        Self {
            core: Core::new(config, now),
            now,
            until: None,
            checks_queue: false,
            requests: Vec::new(),
        }
    }

    fn handle(&mut self, input: Input<FakePayload>) -> Vec<Step> {
        self.core.handle(input, self.now);
        self.run()
    }

    fn send(&mut self, number: u64, to: Destination) -> Vec<Step> {
        self.send_sized(number, to, 10, 100)
    }

    fn send_sized(
        &mut self,
        number: u64,
        to: Destination,
        body: usize,
        header: usize,
    ) -> Vec<Step> {
        let id = number.to_string();
        let payload = FakePayload { id, body, header };
        self.handle(Input::Message(Message {
            number,
            to,
            payload,
        }))
    }

    fn settle(&mut self, tag: u64, multiple: bool, confirm: Confirm) -> Vec<Step> {
        self.handle(Input::Event(PublishEvent::Settled {
            tag,
            multiple,
            confirm,
        }))
    }

    fn ack(&mut self, tag: u64) -> Vec<Step> {
        self.settle(tag, false, Confirm::Ack)
    }

    fn nack(&mut self, tag: u64) -> Vec<Step> {
        self.settle(tag, false, Confirm::Nack)
    }

    /// Polls until there is nothing to do.
    fn run(&mut self) -> Vec<Step> {
        let mut history = Vec::new();
        loop {
            let steps = match self.core.poll(self.now) {
                PublisherAction::Wait(until) => {
                    self.until = until;
                    return history;
                }
                PublisherAction::Connect {
                    pause,
                    expected_queue,
                } => {
                    self.checks_queue = expected_queue.is_some();
                    Connect(pause)
                }
                PublisherAction::Disconnect => Disconnect,
                PublisherAction::OpenChannel => OpenChannel,
                PublisherAction::Request { number, request } => {
                    self.requests.push((number, request.queue.clone()));
                    let form = match request.what {
                        DeclareMode::Passive => DeclareKind::Passive,
                        DeclareMode::Declare(_) => DeclareKind::Declare,
                        DeclareMode::Create(_) => DeclareKind::Create,
                    };
                    Step::Declare(request.queue, form)
                }
                PublisherAction::Declare { queue, .. } => Step::Declare(queue, DeclareKind::NoWait),
                PublisherAction::QueueTypeDetected(_) => continue,
                PublisherAction::Publish { queue, number, .. } => {
                    Step::Publish(number, queue.to_owned())
                }
                PublisherAction::PublishOutcome(PublishOutcome::Confirmed {
                    number,
                    queue,
                    ..
                }) => Confirmed(number, queue.to_string()),
                PublisherAction::PublishOutcome(PublishOutcome::Refused {
                    number, scope, ..
                }) => Refused(number, scope),
                PublisherAction::PublishOutcome(PublishOutcome::Withdrawn { number, sent }) => {
                    Withdrawn(number, sent)
                }
                PublisherAction::Notify(notice) => Notify(match notice {
                    Notice::Lost { .. } => "lost",
                    Notice::Refused { .. } => "refused",
                    Notice::Blocked(_) => "blocked",
                    Notice::Unblocked => "unblocked",
                    Notice::MayDrop(_) => "may drop",
                }),
                PublisherAction::GiveUp(_) => GiveUp,
            };
            history.push(steps);
            assert!(history.len() < 10_000, "the core never waits");
        }
    }

    /// Replies to `steps` and all follow-up requests like a healthy broker. Returns all steps.
    fn respond(&mut self, mut steps: Vec<Step>) -> Vec<Step> {
        let mut history = Vec::new();
        loop {
            let replies: Vec<_> = steps
                .iter()
                .filter_map(|steps| self.answer(steps))
                .collect();
            history.extend(steps);
            if replies.is_empty() {
                return history;
            }
            for result in replies {
                self.core.handle(result, self.now);
            }
            steps = self.run();
        }
    }

    fn answer(&self, steps: &Step) -> Option<Input<FakePayload>> {
        match steps {
            Connect(_) => Some(Input::Connected {
                checks_queue: self.checks_queue,
                version: (3, 10),
            }),
            OpenChannel => Some(Input::ChannelOpened),
            Step::Declare(_, DeclareKind::NoWait) => None,
            Step::Declare(queue, _) => Some(self.declare_reply(queue, Ok(()))),
            _ => None,
        }
    }

    /// Builds the reply to the latest request about `queue`.
    fn declare_reply(&self, queue: &str, result: Result<(), Fault>) -> Input<FakePayload> {
        let mut requests = self.requests.iter().rev();
        let (number, _) = requests
            .find(|(_, name)| name == queue)
            .expect("no request for this queue");
        let number = *number;
        Input::Reply { number, result }
    }

    fn in_flight(&mut self) -> Vec<u64> {
        let in_flight = self.core.in_flight.iter_mut();
        in_flight.map(|entry| entry.number).collect()
    }

    fn accepted(&mut self, queue: &str) -> Vec<Step> {
        self.handle(self.declare_reply(queue, Ok(())))
    }

    fn refused(&mut self, queue: &str, fault: Fault) -> Vec<Step> {
        self.handle(self.declare_reply(queue, Err(fault)))
    }

    /// Submits a message and completes any connecting and declaring that it needs.
    fn publish(&mut self, number: u64, to: Destination) -> Vec<Step> {
        let steps = self.send(number, to);
        self.respond(steps)
    }

    /// Advances the clock to the core's next deadline, which must exist.
    fn advance(&mut self) -> Vec<Step> {
        self.now = self.until.expect("the core has no deadline");
        let steps = self.run();
        self.respond(steps)
    }

    /// Advances the clock until the core acts, but by at most `limit`.
    fn advance_at_most(&mut self, limit: Duration) -> Vec<Step> {
        let end = self.now + limit;
        loop {
            match self.until {
                Some(until) if until <= end => {
                    let steps = self.advance();
                    if !steps.is_empty() {
                        return steps;
                    }
                }
                _ => {
                    self.now = end;
                    let steps = self.run();
                    return self.respond(steps);
                }
            }
        }
    }
}

fn published(steps: &[Step]) -> Vec<u64> {
    let numbers = steps.iter().filter_map(|steps| match steps {
        Step::Publish(number, _) => Some(*number),
        _ => None,
    });
    numbers.collect()
}

fn declared(queue: &str, form: DeclareKind) -> Step {
    Step::Declare(queue.to_owned(), form)
}

fn sent(number: u64, queue: &str) -> Step {
    Step::Publish(number, queue.to_owned())
}

fn confirmed(number: u64, queue: &str) -> Step {
    Confirmed(number, queue.to_owned())
}
