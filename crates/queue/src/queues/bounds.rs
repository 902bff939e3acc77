//! The length limits of another program's queue, and the advice for staying below them.

use super::existing::{LENGTH_LIMITS, OVERFLOW, parse_argument};
use super::name::QueueName;
use super::request::mismatch;
use super::work_queue::{Declare, KnownQueue, WorkQueue};
use wq_amqp::{Argument, Connection};

/// What a full queue does when a task arrives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overflow {
    DropOldest,
    Refuse,
    /// The queue refuses the task, and sends a copy to its dead-letter exchange.
    RefuseAndCopy,
}

/// The limits on a queue's waiting tasks, as far as its arguments show them. A policy's limits are invisible.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    pub tasks: Option<u64>,
    pub bytes: Option<u64>,
    pub overflow: Overflow,
}

impl Bounds {
    pub fn of(queue: &KnownQueue) -> Self {
        let overflow = match queue.found_arguments.0.get(OVERFLOW) {
            _ if !queue.refuses_when_full() => Overflow::DropOldest,
            Some(Argument::Text(text)) if text == "reject-publish-dlx" => Overflow::RefuseAndCopy,
            _ => Overflow::Refuse,
        };

        let [tasks, bytes] = if queue.is_cut_off {
            [None, None]
        } else {
            LENGTH_LIMITS.map(|name| queue.limit(name))
        };
        Self {
            tasks,
            bytes,
            overflow,
        }
    }

    /// Reads the bounds of `work` from the broker. Returns `None` if the broker does not reveal them.
    ///
    /// Each declaration has an invalid `x-overflow`, so it cannot create a queue that has just been deleted. The broker
    /// compares that argument after the length limits.
    pub fn read(connection: &mut Connection, work: &WorkQueue) -> Option<Self> {
        if work.declare == Declare::No {
            return None;
        }

        let mut known = KnownQueue::default();
        while !known.found_arguments.0.contains_key(OVERFLOW) {
            let arguments = known.found_arguments.clone().with_text(OVERFLOW, "?");
            let channel = connection.channel().ok()?;
            let refusal = channel.declare(work.name.as_str(), &arguments).err()?;

            let (name, value) = parse_argument(&mismatch(&refusal)?)?;
            let was_cut_off = known.found_arguments.0.insert(name, value).is_some();
            if was_cut_off {
                return None;
            }
        }
        Some(Self::of(&known))
    }

    pub fn has_limit(self) -> bool {
        self.tasks.is_some() || self.bytes.is_some()
    }

    /// Returns the advice to send with options that keep half of the queue free.
    pub fn advice(self) -> String {
        const ASSUMED_TASK_SIZE: u64 = 1000;
        const ASSUMED_CAPACITY: u64 = 20;

        let by_size = self.bytes.map(|bytes| bytes / ASSUMED_TASK_SIZE);
        let capacity = self.tasks.into_iter().chain(by_size).min();
        let backlog = (capacity.unwrap_or(ASSUMED_CAPACITY) / 2).clamp(1, u32::MAX.into());

        let advice = format!(
            "to keep room, send with `new_task --max-backlog {backlog} --backlog-timeout 1h`"
        );
        match self.bytes {
            Some(_) => format!("{advice}, or a lower backlog if tasks exceed 1 kB"),
            None => advice,
        }
    }

    /// Explains why the counts of the queue `name` may miss tasks, if it is known to refuse tasks while it is full.
    pub fn hidden_tasks(self, name: &QueueName) -> Option<String> {
        if self.overflow == Overflow::DropOldest || !self.has_limit() {
            return None;
        }
        Some(format!(
            "if queue `{name}` was full when a retry or delayed task was due, the broker may still hold that task, \
             uncounted"
        ))
    }
}
