//! Translates broker replies into inputs for the worker core.

use super::super::{channel_fault, may_be_false};
use super::{Consuming, Step};
use crate::sabotage::Sabotage;
use crate::world::{InFlight, World};
use std::sync::Arc;
use wq_amqp::AckToken;
use wq_base::refusal::Mismatch;
use wq_broker_model::declaration::DeclareKind;
use wq_broker_model::method::{ChannelId, ConnectionId, Reply, Request};
use wq_consumer::core::{Counts, Input, QueueKind};
use wq_queue::task::Task;
use wq_slots::DeliveredTask;

impl Consuming {
    pub(super) fn on_reply(
        &mut self,
        world: &mut World,
        wire: ConnectionId,
        channel: ChannelId,
        reply: Reply,
    ) -> Option<Input> {
        match reply {
            Reply::ConnectionClosed { .. } => Some(self.lost(Some(&reply))),
            Reply::ChannelClosed { code, text } => self.closed(world, wire, channel, code, text),
            Reply::Delivered {
                tag,
                redelivered,
                task,
                serial,
                ..
            } => {
                let epoch = self.channels.open.get(&channel)?;
                let token = AckToken {
                    channel: *epoch,
                    tag,
                };
                self.channels.unsettled.insert(token);
                if world.sabotage == Some(Sabotage::LosesDeliveries) && world.random.chance(5) {
                    return None;
                }
                let mut task = (*task).clone();
                if world.sabotage == Some(Sabotage::MergesIdenticalTasks) {
                    task = with_id_from_body(task);
                }
                let job = DeliveredTask::new(task, redelivered);
                self.taken.retain(|(task, _)| Arc::strong_count(task) > 1);
                self.taken.push((Arc::clone(&job.task), serial));
                Some(Input::Delivery(job, token))
            }
            Reply::Declared { ready, consumers } => {
                self.declared(world, wire, channel, [ready, consumers])
            }
            Reply::Consuming(tag) => {
                let consumer = self.consumer.as_mut().filter(|found| found.tag == tag)?;
                consumer.step = Step::Running;
                Some(Input::Consuming)
            }
            Reply::CancelOk(tag) => {
                let consumer = self.consumer.as_mut().filter(|found| found.tag == tag)?;
                consumer.step = Step::Running;
                Some(Input::ConsumerStopped)
            }
            Reply::Cancelled(_) if world.sabotage == Some(Sabotage::IgnoresConsumerCancel) => None,
            Reply::Cancelled(tag) => {
                let consumer = self.consumer.as_mut().filter(|found| found.tag == tag)?;
                let was = std::mem::replace(&mut consumer.step, Step::Running);
                self.counting = None;
                Some(match was {
                    // The broker still replies to the worker's own cancel request.
                    Step::Cancelling => {
                        consumer.step = was;
                        return None;
                    }
                    _ => Input::ConsumerCancelled("the broker ended the consumer".to_owned()),
                })
            }
            _ => None,
        }
    }

    fn declared(
        &mut self,
        world: &mut World,
        wire: ConnectionId,
        channel: ChannelId,
        [ready, consumers]: [u64; 2],
    ) -> Option<Input> {
        let consumer = self.consumer.as_mut()?;
        if consumer.channel == channel && consumer.step == Step::Declaring {
            consumer.step = Step::Running;
            return Some(Input::Opened {
                allows_prefetching: true,
                kind: QueueKind::Other,
                requeue_is_free: false,
            });
        }
        let counting = self.counting.as_mut()?;
        if may_be_false(
            ready,
            consumers,
            world.now.saturating_sub(counting.asked_at),
            world.round_trip(self.port.actor),
        ) {
            self.counting = None;
            return Some(Input::CountsUnknown);
        }
        if counting.channel == Some(channel) {
            counting.delayed += ready;
            world.send(wire, channel, Request::Close);
            self.count_next(world);
            return None;
        }
        let counting = self.counting.take()?;
        let small = |count: u64| u32::try_from(count).unwrap_or(u32::MAX);
        Some(Input::Counts(Counts {
            ready: small(ready),
            delayed: small(counting.delayed),
            consumers: small(consumers),
            includes_cancelled: false,
        }))
    }

    /// Handles a channel that the broker closed.
    fn closed(
        &mut self,
        world: &mut World,
        wire: ConnectionId,
        channel: ChannelId,
        code: u16,
        text: String,
    ) -> Option<Input> {
        let counting = self.counting.as_ref();
        if code == 404 && counting.is_some_and(|counting| counting.channel == Some(channel)) {
            self.count_next(world);
            return None;
        }
        let consumer = self
            .consumer
            .as_ref()
            .filter(|found| found.channel == channel);
        let step = consumer.map(|consumer| consumer.step.clone());
        let is_missing = code == 404 && text.contains("no queue");
        if matches!(step, Some(Step::Declaring | Step::Starting)) && is_missing {
            // The queue was deleted just after it was found or declared.
            self.create_queue(world, wire);
            return None;
        }

        // The real worker finds out an existing queue's arguments. Here it is enough to use the queue as it is.
        let has_other_arguments =
            Mismatch::parse(&text).is_some_and(|it| it.argument.starts_with("x-"));
        if step == Some(Step::Declaring) && has_other_arguments && self.work.queue_type.is_none() {
            self.declare(world, wire, DeclareKind::Passive);
            return None;
        }

        // Any other channel error makes the worker reconnect.
        self.end(world, InFlight::All);
        self.lost(None);
        Some(Input::ConnectionLost(channel_fault(code, text)))
    }
}

/// Derives a `new_task`-style ID from the body, so that identical tasks look like duplicates.
fn with_id_from_body(task: Task) -> Task {
    if task.properties.id().is_some() {
        return task;
    }
    let mut rest = [0; 10];
    for (byte, of) in rest.iter_mut().zip(&task.body) {
        *byte = *of;
    }
    let id = uuid::Builder::from_unix_timestamp_millis(1_700_000_000_000, &rest);
    let properties = task.properties.with_id(id.into_uuid().to_string());
    Task {
        body: task.body,
        properties: properties.with_timestamp(1_700_000_000),
    }
}
