//! The work queue's settings, and how `new_task` and `worker` declare it.

use super::existing;
use super::name::QueueName;
use super::queue_type::QueueType;
use super::request::{DeclareMode, Requester, Stop, Thoroughness, is_new, mismatch, try_declare};
use wq_amqp::{BrokerVersion, Channel, Connection, QueueArguments};
use wq_base::Fault;
use wq_base::refusal::is_unexplained_mismatch;

/// Whether queues are declared (`--no-declare`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Declare {
    /// Declare queues, creating those that are missing.
    Yes,
    /// Use existing queues only, for users without the configure permission.
    No,
}

/// The user's settings for the work queue, which is always durable.
#[derive(Clone, Debug)]
pub struct WorkQueue {
    pub name: QueueName,
    /// The queue type that the user requires. With `None`, an existing queue may be classic or quorum.
    pub queue_type: Option<QueueType>,
    /// The highest task priority that a classic queue supports (`x-max-priority`). With `None`, an existing queue may
    /// have any priorities.
    pub max_priority: Option<u8>,
    /// Whether this queue and its auxiliary queues are declared.
    pub declare: Declare,
}

impl WorkQueue {
    /// Returns the arguments for declaring the queue.
    pub fn arguments(&self) -> QueueArguments {
        let mut arguments = QueueArguments::default();
        if let Some(queue_type) = self.queue_type {
            arguments = arguments.with_text("x-queue-type", queue_type.name());
        }
        if let Some(max_priority) = self.max_priority {
            arguments = arguments.with_number("x-max-priority", i64::from(max_priority));
        }
        arguments
    }

    /// Declares the work queue. An existing queue is used as it is, unless it contradicts these settings. Both types must
    /// work because RabbitMQ's tutorials use the same queue, and declared it without a type until March 2026 and as
    /// `quorum` since then.
    pub(super) fn ensure(
        &self,
        thoroughness: Thoroughness,
        request: &mut Requester<'_>,
    ) -> Result<KnownQueue, Stop> {
        let name = self.name.as_str();
        let is_new = is_new(request, name)?;
        if !is_new && thoroughness == Thoroughness::Quick {
            return Ok(KnownQueue::found());
        }

        // For a new queue that may be classic, `Create` also waits until the queue is on disk.
        let mode = match self.queue_type {
            None | Some(QueueType::Classic) if is_new => DeclareMode::Create(self.arguments()),
            _ => DeclareMode::Declare(self.arguments()),
        };

        let known = match try_declare(request, name, mode)? {
            None => self.detect_type(request)?,
            Some(refusal) if self.queue_type.is_none() && refuses_priorities(&refusal) => {
                let classic = Self {
                    queue_type: Some(QueueType::Classic),
                    ..self.clone()
                };
                return classic.ensure(Thoroughness::Thorough, request);
            }
            Some(refusal) => existing::adopt(self, refusal, request)?,
        };

        let is_on_disk = !is_new || known.queue_type == Some(QueueType::Classic);
        Ok(KnownQueue {
            was_created: is_new,
            may_be_unsynced: !is_on_disk,
            ..known
        })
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
            let ensured = self.ensure(Thoroughness::Thorough, &mut |request| {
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

/// Returns a message that explains why `--priority` has no effect on this queue and broker, or `None` if it works.
pub fn priority_note(
    queue: &WorkQueue,
    queue_type: QueueType,
    version: BrokerVersion,
) -> Option<String> {
    const FIRST_WITH_QUORUM_PRIORITIES: BrokerVersion = (4, 0);
    let name = &queue.name;
    match (queue_type, queue.max_priority) {
        // A classic queue that accepted a declaration without `x-max-priority` has no priorities.
        (QueueType::Classic, None) => Some(format!(
            "--priority has no effect: queue `{name}` was created without priorities; use another \
             name with --queue, and create that queue with --max-priority 5"
        )),
        (QueueType::Quorum, _) if version < FIRST_WITH_QUORUM_PRIORITIES => Some(format!(
            "--priority has no effect: queue `{name}` is a quorum queue; these have priorities \
             only since RabbitMQ 4.0 (this is {}.{})",
            version.0, version.1
        )),
        (QueueType::Classic | QueueType::Quorum, _) => None,
    }
}

/// What declaring a queue has revealed about it.
#[derive(Clone, Debug, Default)]
pub struct KnownQueue {
    /// The work queue's actual type, if known.
    pub queue_type: Option<QueueType>,
    /// Whether the queue may have arguments that this process did not declare.
    pub has_unknown_arguments: bool,
    /// Those of such arguments that the broker has revealed.
    pub found_arguments: QueueArguments,
    /// Whether a reply that the broker has cut off may hide further arguments.
    pub is_cut_off: bool,
    /// Whether this declaration created the work queue.
    pub was_created: bool,
    /// Whether the queue is so new that it may not be on disk yet, and could be lost if the broker is killed.
    pub may_be_unsynced: bool,
    /// Whether the queue has been checked fully, so that it need not be declared again.
    pub is_declared: bool,
}

impl KnownQueue {
    pub(super) fn of(queue_type: QueueType) -> Self {
        Self {
            queue_type: Some(queue_type),
            is_declared: true,
            ..Self::default()
        }
    }

    /// Describes a queue that is only known to exist, and must still be declared.
    fn found() -> Self {
        Self::default()
    }

    /// Describes an existing queue that is used without knowing its arguments.
    pub(super) fn unverified() -> Self {
        Self {
            has_unknown_arguments: true,
            is_declared: true,
            ..Self::default()
        }
    }
}
