//! Matches incoming results to the tasks that await them.

use crate::input::PendingTask;
use crate::results::{JournalState, NumberSet, ResultKey, TaskResult};
use std::collections::BTreeMap;
use uuid::Uuid;
use wq_amqp::{AckToken, DIRECT_REPLY_TO, Delivery};
use wq_queue::queues::ResultsQueue;
use wq_queue::task::TaskBody;

/// A task ID, stored compactly because a sender may wait for the results of millions of tasks.
#[derive(Debug)]
enum Id {
    Uuid(Uuid),
    Text(Box<str>),
}

impl Id {
    fn new(text: &str) -> Self {
        match Uuid::try_parse(text) {
            // Only an ID in canonical spelling can be restored exactly from a `Uuid`.
            Ok(uuid) if uuid.to_string() == text => Self::Uuid(uuid),
            _ => Self::Text(text.into()),
        }
    }

    fn into_string(self) -> String {
        match self {
            Self::Uuid(uuid) => uuid.to_string(),
            Self::Text(text) => text.into(),
        }
    }
}

/// A result message that matches no task whose result is awaited. Either the message is a duplicate of the result
/// `key`, or it is not meant for this `new_task` call, in which case `key` has its default value.
pub(super) struct Unexpected {
    pub key: ResultKey,
    pub token: AckToken,
}

/// A task whose result is waited for.
#[derive(Debug)]
struct AwaitedTask {
    id: Id,
    /// The task's body, if it is printed with the result.
    body: Option<Box<TaskBody>>,
    /// Whether the channel or queue on which the result would arrive has been lost since the task was published.
    has_lost_route: bool,
    /// Whether the task is confirmed, and so will not be published again.
    is_confirmed: bool,
}

/// Tasks whose results are waited for, by their numbers.
#[derive(Debug, Default)]
pub(super) struct AwaitedResults {
    awaited: BTreeMap<u64, AwaitedTask>,
    /// The queue to which workers send the results. With `None`, they use RabbitMQ's direct reply-to, so a result can
    /// only reach the channel that published its task.
    queue: Option<ResultsQueue>,
    /// The ID of this `new_task` call, which distinguishes its results from those of other senders in the same queue.
    run: Uuid,
    /// The numbers of the sent tasks that need no waiting, because their results have arrived or
    /// are left for `--collect`.
    not_awaited: NumberSet,
}

impl AwaitedResults {
    pub(super) fn new(queue: Option<ResultsQueue>) -> Self {
        Self {
            queue,
            run: Uuid::now_v7(),
            ..Self::default()
        }
    }

    pub(super) fn len(&self) -> usize {
        self.awaited.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.awaited.is_empty()
    }

    pub(super) fn queue(&self) -> Option<&ResultsQueue> {
        self.queue.as_ref()
    }

    pub(super) fn use_direct_reply(&mut self) {
        self.queue = None;
    }

    /// Stops waiting for a task that the broker refused.
    pub(super) fn forget(&mut self, number: u64) {
        self.awaited.remove(&number);
    }

    /// Returns the record that tells `--collect` that this `new_task` call has started sending tasks.
    pub(super) fn opening_update(&self) -> JournalState {
        JournalState::of(self.run, None)
    }

    /// Returns the record that tells `--collect` that this `new_task` call has finished, and which tasks it sent.
    pub(super) fn closing_update(&self) -> JournalState {
        JournalState::of(self.run, Some(self.sent()))
    }

    /// Returns the number of confirmed tasks whose results have not arrived yet.
    pub(super) fn unanswered(&self) -> u64 {
        self.sent().len_without(&self.not_awaited)
    }

    /// Sets the task's `reply_to` and `correlation_id`.
    pub(super) fn set_reply_to(&self, task: &mut PendingTask) {
        let (to, key) = match &self.queue {
            Some(queue) => (queue.name.clone(), self.key(task.number).text()),
            None => (DIRECT_REPLY_TO.to_owned(), task.number.to_string()),
        };

        let properties = std::mem::take(&mut task.task.properties);
        task.task.properties = properties.with_reply_to(to).with_correlation_id(key);
    }

    fn key(&self, number: u64) -> ResultKey {
        let run = self.run;
        ResultKey { run, number }
    }

    /// Parses a result's `correlation_id`. Returns `None` if it is malformed or belongs to another sender.
    fn parse(&self, correlation_id: &str) -> Option<ResultKey> {
        if self.queue.is_none() {
            return correlation_id.parse().ok().map(|number| self.key(number));
        }
        ResultKey::parse(correlation_id).filter(|key| key.run == self.run)
    }

    /// Starts waiting for the result of a task that is about to be sent.
    pub(super) fn expect(&mut self, task: &PendingTask, body: Option<TaskBody>) {
        let awaited = AwaitedTask {
            id: Id::new(task.task.id()),
            body: body.map(Box::new),
            has_lost_route: false,
            is_confirmed: false,
        };
        self.awaited.insert(task.number, awaited);
    }

    /// Records that task `number` is being published on the current channel, so its result can
    /// arrive even if an earlier channel was lost.
    pub(super) fn published(&mut self, number: u64) {
        if let Some(awaited) = self.awaited.get_mut(&number) {
            awaited.has_lost_route = false;
        }
    }

    /// Records that the broker has confirmed task `number`. Returns the task's ID if its result can no longer arrive.
    pub(super) fn confirmed(&mut self, number: u64) -> Option<String> {
        let Some(awaited) = self.awaited.get_mut(&number) else {
            if self.queue.is_some() {
                self.not_awaited.insert(number);
            }
            return None;
        };

        awaited.is_confirmed = true;
        if !awaited.has_lost_route || self.queue.is_some() {
            return None;
        }

        self.awaited
            .remove(&number)
            .map(|awaited| awaited.id.into_string())
    }

    /// Returns the key of the first task whose result is still awaited. All earlier results have arrived or never will.
    pub(super) fn first(&self) -> ResultKey {
        let first = self.awaited.keys().next();
        first.map_or(ResultKey::LAST, |number| self.key(*number))
    }

    /// Matches `delivery` to an awaited task, stops waiting for that task, and returns its result.
    /// Fails if no task matches.
    pub(super) fn receive(&mut self, delivery: Delivery) -> Result<TaskResult, Unexpected> {
        let key = delivery.properties.correlation_id();
        let key = key.and_then(|key| self.parse(key)).unwrap_or_default();

        let Some(awaited) = self.awaited.remove(&key.number) else {
            return Err(Unexpected {
                key,
                token: delivery.token,
            });
        };
        self.not_awaited.insert(key.number);

        let mut result = TaskResult::new(key, delivery);
        result.id = awaited.id.into_string();
        result.body = awaited.body.or(result.body);
        Ok(result)
    }

    /// Gives up on the results of all confirmed tasks, because the channel or queue for the results was lost. Returns
    /// those tasks' IDs in order. Unconfirmed tasks stay awaited, because they will be published again.
    pub(super) fn abandon(&mut self) -> Vec<String> {
        let mut gone = Vec::new();
        for (number, mut awaited) in std::mem::take(&mut self.awaited) {
            if awaited.is_confirmed {
                gone.push(awaited.id.into_string());
            } else {
                awaited.has_lost_route = true;
                self.awaited.insert(number, awaited);
            }
        }
        gone
    }

    /// Returns the numbers of all tasks that reached the queue, with or without a result.
    fn sent(&self) -> NumberSet {
        let mut sent = self.not_awaited.clone();
        for (number, task) in &self.awaited {
            if task.is_confirmed {
                sent.insert(*number);
            }
        }
        sent
    }
}
