//! Takes the dead letters one by one, and gives back those that stay, in their order.

use super::{Setup, connect};
use crate::amqp::{AckToken, Channel, Connection, ConsumeOptions, ConsumerEvent, Delivery};
use crate::base::{Fault, Kind, escape};
use crate::output::Report;
use crate::queues::{QueueName, inspect};
use crate::task::Task;
use crossbeam_channel::never;
use std::collections::VecDeque;
use std::thread;
use std::time::{Duration, Instant};

/// How many a consumer takes together, and how many bytes, as far as the letter before them tells.
///
/// The broker takes back together what one consumer had. What came by `basic.get` it takes back one by
/// one, even with `multiple`: 20,000 letters block their queue for minutes.
const TOGETHER: u16 = 100;
const BYTES_TOGETHER: usize = 16 << 20;

/// How long to wait for letters that somebody else may have taken.
const PATIENCE: Duration = Duration::from_secs(1);

/// The dead letters that there were when it was opened. Those that are not acknowledged go back to
/// their places when it is dropped.
pub(super) struct DeadLetters<'a> {
    queue: &'a QueueName,
    /// Only those of the task with this id.
    only: Option<&'a str>,
    pub(super) connection: Connection,
    channel: Channel,
    /// How many there were.
    pub(super) count: u32,
    /// How many of them were not taken yet.
    left: usize,
    /// Those that were taken and not looked at.
    taken: VecDeque<Delivery>,
    /// The last ones of those that were taken together.
    lots: Vec<AckToken>,
}

impl<'a> DeadLetters<'a> {
    /// Connects, and counts them.
    ///
    /// # Errors
    /// [`Kind::Queue`] if neither their queue nor the work queue exists: the name may be wrong.
    pub(super) fn open(setup: &'a Setup, report: &Report) -> Result<Self, Fault> {
        let (work, queue) = (&setup.queue.name, &setup.core.dead_letters);
        let (mut connection, found) = connect(setup, report, |mut connection| {
            let found = inspect(&mut connection, queue.as_str())?;
            if found.is_none() && inspect(&mut connection, work.as_str())?.is_none() {
                let text = format!("there is neither a queue `{work}` nor a queue `{queue}`");
                return Err(Fault::new(Kind::Queue, text));
            }
            Ok((connection, found))
        })?;
        let channel = connection.channel()?;
        let count = found.map_or(0, |queue| queue.ready);
        Ok(Self {
            queue,
            only: setup.args.admin.id.as_deref(),
            connection,
            channel,
            count,
            left: count as usize,
            taken: VecDeque::new(),
            lots: Vec::new(),
        })
    }

    /// The next one. Those of other tasks are passed over.
    pub(super) fn next(&mut self) -> Result<Option<(Task, AckToken)>, Fault> {
        loop {
            if self.taken.is_empty() && self.left > 0 {
                self.take()?;
            }
            let Some(delivery) = self.taken.pop_front() else {
                return Ok(None);
            };
            let (token, task) = (delivery.token, Task::from(delivery));
            if self.only.is_none_or(|id| id == task.id()) {
                return Ok(Some((task, token)));
            }
        }
    }

    /// Takes some, if there are any.
    fn take(&mut self) -> Result<(), Fault> {
        let queue = self.queue.as_str();
        let Some(first) = self.channel.get(queue)? else {
            return Ok(());
        };
        let more = (BYTES_TOGETHER / first.body.len().max(1)).min(self.left - 1);
        let more = TOGETHER.min(more.try_into().unwrap_or(TOGETHER));
        self.taken.push_back(first);
        if more > 0 {
            let options = ConsumeOptions::new(more.into());
            let mut consuming = self.channel.consume(&self.connection, queue, options)?;
            for _ in 0..more {
                match consuming.wait(&never::<()>(), PATIENCE) {
                    ConsumerEvent::Delivery(delivery) => self.taken.push_back(delivery),
                    ConsumerEvent::Ended(fault) => return Err(fault),
                    _ => break,
                }
            }
            self.taken.extend(consuming.cancel()?);
        }
        self.left = self.left.saturating_sub(self.taken.len());
        self.lots.extend(self.taken.back().map(|last| last.token));
        Ok(())
    }

    /// This one is not needed any longer.
    pub(super) fn acknowledge(&self, token: AckToken) -> Result<(), Fault> {
        self.channel.ack_all([token])
    }

    /// All others go back to their places. By `basic.nack`, which from RabbitMQ 4.3 on does not count
    /// towards a queue's delivery limit, as going back with the channel does.
    ///
    /// Waits until they are there: who looks next must find them, and a quorum queue keeps the order of
    /// no more than 32 frames on their way.
    pub(super) fn give_back(&mut self) -> Result<(), Fault> {
        let ready = || Ok::<_, Fault>(self.channel.inspect(self.queue.as_str())?.ready as usize);
        let mut patience = PATIENCE;
        for last in self.lots.drain(..) {
            let before = ready()?;
            let count = self.channel.requeue_up_to(last)?;
            let begun = Instant::now();
            while count > 0 && ready()? < before + count {
                if begun.elapsed() >= patience {
                    // Somebody else takes them at the same time.
                    patience = Duration::ZERO;
                    break;
                }
                thread::sleep(Duration::from_millis(1));
            }
        }
        Ok(())
    }

    /// Closes the connection. `found` of them were of the task that was asked for.
    ///
    /// # Errors
    /// [`Kind::Other`] if there was none of that task.
    pub(super) fn close(mut self, found: u32) -> Result<(), Fault> {
        self.give_back()?;
        // All that matters was answered.
        let _ = self.connection.close();
        match self.only {
            Some(id) if found == 0 => {
                let (id, queue) = (escape(id.as_bytes()), self.queue);
                let text = format!("no dead letter in queue `{queue}` has the ID `{id}`");
                Err(Fault::new(Kind::Other, text))
            }
            _ => Ok(()),
        }
    }
}

impl Drop for DeadLetters<'_> {
    fn drop(&mut self) {
        // Without a connection they go back all the same.
        let _ = self.give_back();
    }
}
