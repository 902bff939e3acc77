//! A durable queue: ready messages, consumers and requeueing.

use crate::declaration::{Arguments, Kind};
use crate::message::{Expiry, Message};
use crate::method::{ChannelId, ConnectionId, ConsumerTag, Settle};
use crate::random::Random;
use crate::{Series, Time};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// A quorum queue newer than this loses its messages when the broker is killed.
const QUEUE_PERSIST_DELAY: Duration = Duration::from_secs(1);

/// How late an acknowledgement may reach the disk.
const ACK_PERSIST_DELAY: Duration = Duration::from_secs(2);

/// The position offset of new messages, which sorts them after requeued ones.
pub(crate) const NEW_MESSAGE_OFFSET: u64 = 1 << 40;

/// The position offset of new messages with a priority.
const URGENT_OFFSET: u64 = NEW_MESSAGE_OFFSET / 2;

/// A consumer, as its queue knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Subscriber {
    pub connection: ConnectionId,
    pub channel: ChannelId,
    pub consumer: ConsumerTag,
}

/// A message that a newly declared queue lost when the broker was killed.
#[derive(Clone, Debug)]
pub struct Lost {
    pub message: Message,
    /// When the queue was created, and by which connection.
    pub created: (Time, ConnectionId),
}

/// Whether a queue can accept and deliver messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    Running,
    /// The node of a classic queue is down.
    NodeDown,
    /// A quorum queue is electing a new leader.
    Electing,
    /// A quorum queue has lost its leader permanently.
    Dead,
}

/// A durable queue.
#[derive(Debug)]
pub(crate) struct Queue {
    pub kind: Kind,
    /// The arguments of the original declaration.
    pub arguments: Arguments,
    /// When the queue was created, and by which connection. `None` if it predates the simulation.
    pub created: Option<(Time, ConnectionId)>,
    pub state: State,
    /// When the current leader election ends.
    pub elected: Option<Time>,
    /// Ready messages, by position.
    pub ready: BTreeMap<u64, Message>,
    /// Consumers in round-robin order.
    pub consumers: VecDeque<Subscriber>,
    /// Consumers that were skipped because their prefetch window was full.
    pub without_room: Vec<Subscriber>,
    /// Recently acknowledged messages, which may reappear if the broker is killed.
    settled: VecDeque<(Time, Message)>,
}

impl Queue {
    pub(crate) fn new(
        kind: Kind,
        arguments: Arguments,
        created: Option<(Time, ConnectionId)>,
    ) -> Self {
        Self {
            kind,
            arguments,
            created,
            state: State::Running,
            elected: None,
            ready: BTreeMap::new(),
            consumers: VecDeque::new(),
            without_room: Vec::new(),
            settled: VecDeque::new(),
        }
    }

    /// The ready count that the broker reports. Excludes expired messages that await
    /// dead-lettering.
    pub(crate) fn len(&self) -> u64 {
        let existing = self
            .ready
            .values()
            .filter(|message| message.expiry == Expiry::Live);
        existing.count() as u64
    }

    /// Whether the queue rejects publishes, given the length limit of its `policy`.
    pub(crate) fn is_full(&self, policy: Option<u64>) -> bool {
        let limits = [self.arguments.max_length(), policy];
        let Some(limit) = limits.into_iter().flatten().min() else {
            return false;
        };
        match self.kind {
            Kind::Classic => self.len() >= limit,
            // A quorum queue rejects publishes only after it has exceeded its limit.
            Kind::Quorum => self.len() > limit,
        }
    }

    /// Adds a message and returns its position. `number` must increase with every call. All queues but
    /// those for delays behave as if they had priorities.
    pub(crate) fn push(&mut self, mut message: Message, number: u64, now: Time) -> u64 {
        message.serial = number;
        message.expires = self.arguments.message_ttl().map(|ttl| now + ttl);
        let is_urgent = message.task.properties.priority() > Some(0) && message.expires.is_none();
        let offset = if is_urgent {
            URGENT_OFFSET
        } else {
            NEW_MESSAGE_OFFSET
        };
        message.position = offset + number;
        self.ready.insert(offset + number, message);
        offset + number
    }

    /// Removes the first message, unless it has expired.
    pub(crate) fn pop(&mut self) -> Option<Message> {
        let head = self.ready.first_entry()?;
        if head.get().expiry != Expiry::Live {
            return None;
        }
        Some(head.remove())
    }

    /// How many consumers there are.
    pub(crate) fn subscribed(&self) -> usize {
        self.consumers.len() + self.without_room.len()
    }

    /// Removes and returns all consumers.
    pub(crate) fn take_consumers(&mut self) -> Vec<Subscriber> {
        let mut all: Vec<Subscriber> = self.consumers.drain(..).collect();
        all.append(&mut self.without_room);
        all
    }

    pub(crate) fn unsubscribe(&mut self, gone: Subscriber) {
        self.consumers.retain(|subscriber| *subscriber != gone);
        self.without_room.retain(|subscriber| *subscriber != gone);
    }

    /// Moves a consumer that has capacity again to the end of the rotation.
    pub(crate) fn has_room_again(&mut self, subscriber: Subscriber) {
        let mut waiting = self.without_room.iter();
        if let Some(position) = waiting.position(|one| *one == subscriber) {
            self.without_room.swap_remove(position);
            self.consumers.push_back(subscriber);
        }
    }

    /// How often a message may be requeued before it is dropped.
    pub(crate) fn delivery_limit(&self, series: Series) -> Option<u64> {
        let by_default = (series >= Series::V4_0).then_some(20);
        let limit = self.arguments.delivery_limit().or(by_default);
        limit.filter(|_| self.kind == Kind::Quorum)
    }

    /// Requeues a delivery; `how` is `None` if its consumer was lost. Returns the message instead
    /// if it exceeded the delivery limit.
    pub(crate) fn requeue(
        &mut self,
        mut message: Message,
        how: Option<Settle>,
        number: u64,
        series: Series,
    ) -> Option<Message> {
        message.redelivered = true;
        if self.kind == Kind::Classic {
            self.ready.insert(message.position, message);
            return None;
        }
        message.acquired += 1;
        if series < Series::V4_3 || how != Some(Settle::Nack) {
            message.delivery_count += 1;
        }
        let limit = self.delivery_limit(series);
        if limit.is_some_and(|limit| message.delivery_count > limit) {
            return Some(message);
        }
        // Without a delivery limit, a nacked or rejected message goes to the tail.
        let to_the_back = limit.is_none() && how.is_some();
        message.position = number + if to_the_back { NEW_MESSAGE_OFFSET } else { 0 };
        self.ready.insert(message.position, message);
        None
    }

    /// Records that a message was acknowledged.
    pub(crate) fn settle(&mut self, message: Message, now: Time) {
        while let Some((at, _)) = self.settled.front() {
            if *at + ACK_PERSIST_DELAY >= now {
                break;
            }
            self.settled.pop_front();
        }
        self.settled.push_back((now, message));
    }

    /// Applies a broker crash, which may lose a suffix of the unconfirmed messages and any recent
    /// acknowledgements. Returns the messages, possibly confirmed, that were lost because the queue
    /// was newly declared.
    pub(crate) fn crash(&mut self, now: Time, series: Series, random: &mut Random) -> Vec<Lost> {
        self.consumers.clear();
        self.without_room.clear();
        if self.state == State::Electing {
            self.state = State::Running;
            self.elected = None;
        }
        let settled = std::mem::take(&mut self.settled);
        let newly_declared = self.created.filter(|(created, _)| {
            self.kind == Kind::Quorum && *created + QUEUE_PERSIST_DELAY > now
        });
        if let Some(created) = newly_declared {
            let lost = std::mem::take(&mut self.ready).into_values();
            // Before 4.0 the queue also loses its member list.
            if series < Series::V4_0 {
                self.state = State::Dead;
            }
            return lost.map(|message| Lost { message, created }).collect();
        }
        for (at, mut message) in settled {
            if at + ACK_PERSIST_DELAY > now && message.is_persisted && random.chance(50) {
                message.redelivered = true;
                self.ready.insert(message.position, message);
            }
        }
        let mut lost = false;
        self.ready.retain(|_, message| {
            lost |= !message.is_persisted && random.chance(30);
            message.is_persisted || !lost
        });
        for message in self.ready.values_mut() {
            message.is_persisted = true;
            message.abort_transfer();
            // A classic queue forgets which messages it delivered, so it flags all of them.
            message.redelivered |= self.kind == Kind::Classic;
        }
        Vec::new()
    }
}
