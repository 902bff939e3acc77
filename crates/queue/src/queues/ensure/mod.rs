//! Declares the queue of a [`Destination`], or checks that an existing one is usable.

use super::destination::Destination;
use super::queue_type::QueueType;
use super::request::{
    DeclareMode, DeclareRequest, Requester, Stop, Thoroughness, is_new, mismatch, try_declare,
};
use super::work_queue::{Declare, KnownQueue, WorkQueue};
use wq_amqp::{BrokerVersion, QueueArguments};

impl Destination {
    /// Ensures that the destination's queue exists. A missing dead-letter queue is created with
    /// `queue_type`, and an existing dead-letter queue is accepted if it is durable.
    pub fn ensure(
        &self,
        work: &WorkQueue,
        queue_type: QueueType,
        care: Thoroughness,
        version: BrokerVersion,
        request: &mut Requester<'_>,
    ) -> Result<KnownQueue, Stop> {
        let name = self.queue(&work.name);
        match (self, work.declare) {
            (Self::Work, Declare::Yes) => work.ensure(care, version, request),
            (Self::Delay(_), Declare::Yes) => ensure_delay_queue(
                &name,
                self.arguments(work, queue_type, version),
                care,
                request,
            ),
            (Self::Dead(_), Declare::Yes) => ensure_dead_letter_queue(&name, queue_type, request),
            (Self::Results(_) | Self::Reply(_), _) | (_, Declare::No) => {
                request(DeclareRequest::new(&name, DeclareMode::Passive))?;
                Ok(KnownQueue::unverified())
            }
        }
    }
}

fn ensure_delay_queue(
    name: &str,
    arguments: QueueArguments,
    care: Thoroughness,
    request: &mut Requester<'_>,
) -> Result<KnownQueue, Stop> {
    let may_be_unsynced = is_new(request, name)?;

    let is_declared = may_be_unsynced || care == Thoroughness::Thorough;
    if is_declared {
        request(DeclareRequest::new(name, DeclareMode::Declare(arguments)))?;
    }

    Ok(KnownQueue {
        may_be_unsynced,
        is_declared,
        ..KnownQueue::default()
    })
}

/// Declares the dead-letter queue `name` with `queue_type`. An existing queue that has the other type, or other `x-`
/// arguments, is used as it is.
fn ensure_dead_letter_queue(
    name: &str,
    queue_type: QueueType,
    request: &mut Requester<'_>,
) -> Result<KnownQueue, Stop> {
    let is_new = is_new(request, name)?;
    let other_type = match queue_type {
        QueueType::Classic => QueueType::Quorum,
        QueueType::Quorum => QueueType::Classic,
    };

    for tried_type in [queue_type, other_type] {
        let mode = if is_new && tried_type == QueueType::Classic {
            // `Create` waits until the queue is on disk.
            DeclareMode::Create(tried_type.arguments())
        } else {
            DeclareMode::Declare(tried_type.arguments())
        };

        let Some(refusal) = try_declare(request, name, mode)? else {
            return Ok(KnownQueue {
                may_be_unsynced: is_new && tried_type == QueueType::Quorum,
                is_declared: true,
                ..KnownQueue::default()
            });
        };

        let Some(difference) = mismatch(&refusal) else {
            return Err(Stop::Refused(refusal));
        };
        if !difference.argument.starts_with("x-") {
            return Err(Stop::Refused(refusal));
        }
        if difference.argument != "x-queue-type" {
            // Trying the other type would not help.
            break;
        }
    }

    // The queue has arguments that someone else chose: use it unchanged.
    request(DeclareRequest::new(name, DeclareMode::Passive))?;
    Ok(KnownQueue::unverified())
}

#[cfg(test)]
mod tests;
