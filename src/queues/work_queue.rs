//! The work queue: its type, and how it is declared, by both commands.

use super::ensure::{is_new, refusal};
use super::{Ask, Asker, Care, QueueName, Stop, What};
use crate::amqp::{BrokerVersion, Channel, Connection, QueueArguments};
use crate::base::refusal::Mismatch;
use crate::base::{Fault, Kind};
use clap::ValueEnum;

/// How often a message of a queue next to a work queue may be delivered: far beyond how often anyone lists
/// the dead letters, or interrupts a collector. Each counts as a delivery for what it held, and a quorum
/// queue discards a message beyond its limit (20 by default from RabbitMQ 4.0 on).
const DELIVERY_LIMIT: i64 = 1_000_000_000;

/// The kinds of queue that can be work queues.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum QueueType {
    /// On one node.
    Classic,
    /// Replicated over the nodes of a cluster.
    Quorum,
}

impl QueueType {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Classic => "classic",
            Self::Quorum => "quorum",
        }
    }

    /// The type with this name on the wire. RabbitMQ before 4.0 says `none` of a queue that was
    /// declared without a type, which makes a classic one.
    pub(super) fn named(name: &str) -> Option<Self> {
        match name {
            "classic" | "none" => Some(Self::Classic),
            "quorum" => Some(Self::Quorum),
            _ => None,
        }
    }

    /// What a queue next to a work queue is declared with. Without its type it would be of the vhost's
    /// default type.
    pub(super) fn arguments(self) -> QueueArguments {
        let arguments = QueueArguments::default().with_text("x-queue-type", self.name());
        match self {
            Self::Classic => arguments,
            Self::Quorum => arguments.with_number("x-delivery-limit", DELIVERY_LIMIT),
        }
    }
}

/// Whether the queue is declared or used as it stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Declare {
    /// Declared: made where it is missing.
    Yes,
    /// Used as it stands, for users without configure permission.
    No,
}

/// The work queue as the user wants it. It is always durable.
#[derive(Clone, Debug)]
pub struct WorkQueue {
    /// Its name.
    pub name: QueueName,
    /// Its type, where the user cares.
    pub queue_type: Option<QueueType>,
    /// Its number of priorities, for a classic queue.
    pub max_priority: Option<u8>,
    /// Whether it is declared.
    pub declare: Declare,
}

impl WorkQueue {
    /// What it is declared with.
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

    /// The type of the queue there is, where that is all that a declaration failed on and the
    /// user did not state one.
    fn other_type(&self, fault: &Fault) -> Option<String> {
        let mismatch = mismatch(fault)?;
        let adoptable = self.queue_type.is_none() && mismatch.argument == "x-queue-type";
        adoptable.then_some(mismatch.current)
    }

    /// A queue that exists with another type is used as it is, unless the user stated one. The
    /// official tutorials declare theirs plain until March 2026 and `quorum` since, and ours must
    /// work next to both.
    pub(super) fn ensure(&self, care: Care, ask: &mut Asker<'_>) -> Result<KnownQueue, Stop> {
        let name = self.name.as_str();
        let is_new = is_new(ask, name)?;
        if !is_new && care == Care::Quick {
            return Ok(KnownQueue::default());
        }
        let what = match self.queue_type {
            None | Some(QueueType::Classic) if is_new => What::Make(self.arguments()),
            _ => What::Declare(self.arguments()),
        };
        let known = match refusal(ask, name, what)? {
            None => self.learn_type(ask)?,
            Some(fault) => match self.other_type(&fault).as_deref() {
                // The broker's words are cut where the name is long.
                Some("") => match self.adopt(QueueType::Quorum.name(), ask) {
                    Err(Stop::Refused(_)) => self.adopt(QueueType::Classic.name(), ask)?,
                    adopted => adopted?,
                },
                Some(current) => self.adopt(current, ask)?,
                None => return Err(Stop::Refused(fault)),
            },
        };
        Ok(KnownQueue {
            is_young: is_new && known.queue_type != Some(QueueType::Classic),
            ..known
        })
    }

    /// The real type of the queue, which was declared without a refusal.
    ///
    /// A plain declaration makes a queue of the vhost's default type, and holds for one that has
    /// that type. So the queue is declared once more as a classic one.
    fn learn_type(&self, ask: &mut Asker<'_>) -> Result<KnownQueue, Stop> {
        if let Some(stated) = self.queue_type {
            return Ok(KnownQueue::of(stated));
        }
        let classic = QueueType::Classic;
        let arguments = self.arguments().with_text("x-queue-type", classic.name());
        let Some(fault) = refusal(ask, self.name.as_str(), What::Declare(arguments))? else {
            return Ok(KnownQueue::of(classic));
        };
        let queue_type = mismatch(&fault).and_then(|found| match found.current.as_str() {
            // The broker's words are cut where the name is long.
            "" => Some(QueueType::Quorum),
            current => QueueType::named(current),
        });
        queue_type.map(KnownQueue::of).ok_or(Stop::Refused(fault))
    }

    fn adopt(&self, current: &str, ask: &mut Asker<'_>) -> Result<KnownQueue, Stop> {
        let name = self.name.as_str();
        if current == "stream" {
            let text = format!(
                "queue `{}` is a stream, which keeps its messages and cannot hand out tasks; \
                 take another name with --queue",
                self.name
            );
            return Err(Stop::Refused(Fault::new(Kind::Queue, text)));
        }
        let adopted = KnownQueue {
            queue_type: QueueType::named(current),
            is_declared: true,
            ..KnownQueue::default()
        };
        // Declared once more with the type it has: this shows whether it is durable.
        let arguments = self.arguments().with_text("x-queue-type", current);
        let Some(fault) = refusal(ask, name, What::Declare(arguments))? else {
            return Ok(adopted);
        };
        let differs = mismatch(&fault).map(|found| found.argument);
        if !differs.is_some_and(|name| name.starts_with("x-") && name != "x-queue-type") {
            return Err(Stop::Refused(fault));
        }
        // It has arguments of its own, such as a delivery limit: as it is, all the same.
        ask(Ask::new(name, What::Look))?;
        Ok(KnownQueue {
            has_unknown_arguments: true,
            ..adopted
        })
    }

    /// Opens a channel, and makes sure of the queue if it is declared by us.
    pub fn open(&self, connection: &mut Connection) -> Result<(Channel, KnownQueue), Fault> {
        let mut channel = Some(connection.channel()?);
        let mut known = KnownQueue::as_it_stands();
        if self.declare == Declare::Yes {
            let version = connection.version();
            let ensured = self.ensure(Care::Thorough, &mut |ask| {
                let open = match channel.take() {
                    Some(open) => open,
                    None => connection.channel().map_err(Stop::Refused)?,
                };
                let (answer, open) = ask.put(open, version);
                channel = open;
                answer.map_err(Stop::Refused)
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

/// Why a task's priority has no effect on this queue, of a broker of this `version`; `None` if it
/// has one.
pub fn priority_note(
    queue: &WorkQueue,
    queue_type: QueueType,
    version: BrokerVersion,
) -> Option<String> {
    const FIRST_WITH_QUORUM_PRIORITIES: BrokerVersion = (4, 0);
    let name = &queue.name;
    match (queue_type, queue.max_priority) {
        // A plain declaration does not hold for a queue that has priorities.
        (QueueType::Classic, None) => Some(format!(
            "--priority has no effect: queue `{name}` was created without priorities; use another \
             name with --queue, and --max-priority 5 in every command that uses it"
        )),
        (QueueType::Quorum, _) if version < FIRST_WITH_QUORUM_PRIORITIES => Some(format!(
            "--priority has no effect: queue `{name}` is a quorum queue; these have priorities \
             only from RabbitMQ 4.0 on (this is {}.{})",
            version.0, version.1
        )),
        (QueueType::Classic | QueueType::Quorum, _) => None,
    }
}

pub(super) fn mismatch(fault: &Fault) -> Option<Mismatch> {
    Mismatch::parse(&fault.reply()?.text)
}

/// What is known of a queue.
#[derive(Clone, Debug, Default)]
pub struct KnownQueue {
    /// The real type of the work queue, as far as it is known.
    pub queue_type: Option<QueueType>,
    /// It may have arguments that were not declared here.
    pub has_unknown_arguments: bool,
    /// It was made just now, and may be lost if the broker is killed.
    pub is_young: bool,
    /// Whether it need not be declared any more.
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

    /// It is used as it is.
    pub(super) fn as_it_stands() -> Self {
        Self {
            has_unknown_arguments: true,
            is_declared: true,
            ..Self::default()
        }
    }
}
