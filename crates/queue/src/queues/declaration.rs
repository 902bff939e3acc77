//! How `new_task` and `worker` declare the work queue.

use super::existing;
use super::queue_type::{DefaultType, QueueType};
use super::request::{DeclareMode, Requester, Stop, Thoroughness, is_new, mismatch, try_declare};
use super::work_queue::{Declare, KnownQueue, WorkQueue};
use wq_amqp::{BrokerVersion, Channel, Connection};
use wq_base::Fault;
use wq_base::refusal::is_unexplained_mismatch;

impl WorkQueue {
    /// Declares the work queue. An existing queue is used as it is, unless it contradicts these settings. Both types must
    /// work because RabbitMQ's tutorials use the same queue, and declared it without a type until March 2026 and as
    /// `quorum` since then.
    pub(super) fn ensure(
        &self,
        thoroughness: Thoroughness,
        version: BrokerVersion,
        request: &mut Requester<'_>,
    ) -> Result<KnownQueue, Stop> {
        let is_new = is_new(request, self.name.as_str())?;
        if !is_new && thoroughness == Thoroughness::Quick {
            return Ok(KnownQueue::found());
        }

        let known = self.create_or_adopt(is_new, version, request)?;

        let is_on_disk = !is_new || known.queue_type == Some(QueueType::Classic);
        Ok(KnownQueue {
            was_created: is_new,
            may_be_unsynced: !is_on_disk,
            ..known
        })
    }

    /// Declares the queue as we would create it. If the broker refuses that, finds out what the existing queue is like.
    fn create_or_adopt(
        &self,
        is_new: bool,
        version: BrokerVersion,
        request: &mut Requester<'_>,
    ) -> Result<KnownQueue, Stop> {
        // For a new queue, `Create` also waits until the broker's record of the queue is on disk.
        let arguments = self.creation_arguments(version);
        let mode = match self.queue_type {
            None | Some(QueueType::Classic) if is_new => DeclareMode::Create(arguments),
            _ => DeclareMode::Declare(arguments),
        };
        let refusal = try_declare(request, self.name.as_str(), mode)?;

        match refusal {
            None if self.defaults_to_quorum(version) => Ok(KnownQueue {
                has_default_limit: self.lifts_delivery_limit(),
                ..KnownQueue::of(QueueType::Quorum)
            }),
            None => self.detect_type(request),
            // The defaults are no requirement, so the existing queue is compared only with the user's options.
            Some(refusal) if self.defaults_to_quorum(version) && mismatch(&refusal).is_some() => {
                let plain = Self {
                    default_type: DefaultType::OfVhost,
                    ..self.clone()
                };
                plain.create_or_adopt(is_new, version, request)
            }
            Some(refusal) if self.queue_type.is_none() && refuses_priorities(&refusal) => {
                let classic = Self {
                    queue_type: Some(QueueType::Classic),
                    ..self.clone()
                };
                classic.create_or_adopt(is_new, version, request)
            }
            Some(refusal) => existing::adopt(self, refusal, request),
        }
    }

    /// Finds the type of a queue that was declared successfully.
    ///
    /// A declaration without a type means the vhost's default type, which is unknown. Redeclaring
    /// the queue as classic either succeeds or names the actual type.
    fn detect_type(&self, request: &mut Requester<'_>) -> Result<KnownQueue, Stop> {
        if let Some(stated) = self.queue_type {
            return Ok(KnownQueue::of(stated));
        }

        let classic = QueueType::Classic;
        let arguments = self.arguments().with_text("x-queue-type", classic.name());
        let as_classic = DeclareMode::Declare(arguments);
        let Some(refusal) = try_declare(request, self.name.as_str(), as_classic)? else {
            return Ok(KnownQueue::of(classic));
        };

        // LavinMQ refuses without naming an argument, because it compares the arguments literally.
        // It has no quorum queues, so the queue is classic.
        if refusal.reply().is_some_and(is_unexplained_mismatch) {
            return Ok(KnownQueue::of(classic));
        }

        let Some(found) = mismatch(&refusal) else {
            return Err(Stop::Refused(refusal));
        };

        // With a long queue name, the broker's error text is cut off before the type. The queue
        // is not classic, so assume quorum.
        if found.current.is_empty() {
            return Ok(KnownQueue::of(QueueType::Quorum));
        }

        match QueueType::named(&found.current) {
            Some(actual) => Ok(KnownQueue::of(actual)),
            None => Err(Stop::Refused(refusal)),
        }
    }

    /// Opens a channel and, unless `--no-declare` is given, declares the queue.
    pub fn open(&self, connection: &mut Connection) -> Result<(Channel, KnownQueue), Fault> {
        let mut channel = Some(connection.channel()?);
        let mut known = KnownQueue::unverified();

        if self.declare == Declare::Yes {
            let version = connection.version();
            let ensured = self.ensure(Thoroughness::Thorough, version, &mut |request| {
                let open = match channel.take() {
                    Some(open) => open,
                    None => connection.channel().map_err(Stop::Refused)?,
                };
                let (reply, open) = request.send(open, version);
                channel = open;
                reply.map(drop).map_err(Stop::Refused)
            });
            known = ensured.map_err(|stop| connection.diagnose(stop.into()))?;
        }

        let channel = match channel {
            Some(channel) => channel,
            None => connection.channel()?,
        };
        Ok((channel, known))
    }
}

/// Whether the broker cannot create the queue with `x-max-priority`, because the vhost's default type is not classic.
fn refuses_priorities(refusal: &Fault) -> bool {
    let reply = refusal.reply();
    reply.is_some_and(|reply| {
        reply
            .text
            .starts_with("PRECONDITION_FAILED - invalid arg 'x-max-priority'")
    })
}
