//! Prevents `worker delete` from deleting a queue that is in use.
//!
//! The user has asked to delete what was there when the command began. AMQP cannot delete several
//! queues in one step, and quorum queues have no conditional delete, so every step is checked anew.

use super::find::{Contents, Found};
use crate::config::Config;
use wq_amqp::{Connection, Declared};
use wq_base::{Fault, Kind, counted, escape};
use wq_observer::observe::DelayFinder;
use wq_queue::queues::{Auxiliary, QueueName, inspect_all, inspect_briefly};

/// The message counts of a deleted queue.
pub(super) struct Deletion {
    /// The number of messages that the last check before the deletion counted.
    pub expected: u32,
    pub deleted: u32,
}

pub(super) struct Guard<'a> {
    work: &'a QueueName,
    delays: DelayFinder,
    /// The names of the auxiliary queues whose consumer counts reveal connected workers, even paused ones.
    worker_lists: Vec<String>,
    /// The number of waiting and delayed tasks that were found and are not deleted yet. Both kinds are counted
    /// together, because tasks move from the delay queues to the work queue.
    tasks: u64,
}

impl<'a> Guard<'a> {
    pub(super) fn new(config: &'a Config, queues: &[Found]) -> Self {
        let work = &config.queue.name;
        let paused = Auxiliary::Paused.name(work);
        let mut worker_lists = vec![Auxiliary::Roster.name(work), Auxiliary::Unlisted.name(work)];
        if queues.iter().any(|queue| queue.name == paused) {
            worker_lists.push(paused);
        }

        let with_tasks = queues
            .iter()
            .filter(|queue| queue.contents == Contents::Tasks);
        Self {
            work,
            delays: DelayFinder::new(&config.queue.name, &config.retry_delays),
            worker_lists,
            tasks: with_tasks.map(|queue| u64::from(queue.counts.ready)).sum(),
        }
    }

    /// Fails if a worker is connected, if tasks have arrived, or if a client consumes from `queues`.
    pub(super) fn ensure_unused(
        &self,
        connection: &Connection,
        queues: &[Found],
    ) -> Result<(), Fault> {
        self.check_work_queue(connection)?;
        queues
            .iter()
            .try_for_each(|queue| self.check_consumers(queue, queue.counts.consumers))
    }

    /// Deletes `queue`, unless a client has started to use the queues or messages have arrived.
    pub(super) fn delete(
        &mut self,
        connection: &mut Connection,
        queue: &Found,
    ) -> Result<Deletion, Fault> {
        if self.is_work_queue(queue) {
            self.ensure_no_new_delay_queue(connection)?;
        }
        let expected = self.check_and_recount(connection, queue)?;

        let deleted = connection.channel()?.delete(&queue.name)?;
        if queue.contents == Contents::Tasks {
            self.tasks = self.tasks.saturating_sub(deleted.into());
        }
        Ok(Deletion { expected, deleted })
    }

    fn is_work_queue(&self, queue: &Found) -> bool {
        queue.name == self.work.as_str()
    }

    /// Fails if the work queue or `queue` has come into use. Returns the number of messages in `queue`, except that a
    /// bookkeeping queue is not counted, and gets the number of the work queue.
    fn check_and_recount(&self, connection: &Connection, queue: &Found) -> Result<u32, Fault> {
        let needs_recount = !self.is_work_queue(queue) && queue.contents != Contents::Bookkeeping;
        let (work_queue_check, recount) = connection.overlap(
            |connection| self.check_work_queue(connection),
            |connection| needs_recount.then(|| inspect_briefly(connection, &queue.name)),
        );

        let waiting_tasks = work_queue_check?;
        let Some(recount) = recount else {
            return Ok(waiting_tasks);
        };

        let counts = recount?.unwrap_or_default();
        self.ensure_still_unused(queue, counts)?;
        Ok(counts.ready)
    }

    /// Fails if the new `counts` of `queue` show a consumer, or more messages than when the queue was found.
    fn ensure_still_unused(&self, queue: &Found, counts: Declared) -> Result<(), Fault> {
        self.check_consumers(queue, counts.consumers)?;
        // A queue that has grown is in use. Even a delay queue grows only when a sender or a worker publishes to it.
        if counts.ready > queue.counts.ready {
            return Err(self.refusal_for_growth(&queue.name));
        }
        Ok(())
    }

    /// Fails if a sender has created a new delay queue since this command deleted the delay queues. The work queue must
    /// then be kept, because the new queue's tasks move to it when their delay is over.
    fn ensure_no_new_delay_queue(&mut self, connection: &mut Connection) -> Result<(), Fault> {
        let delays = self.delays.search(connection)?.found;
        for delay in delays.into_keys().map(Auxiliary::Delay) {
            let name = delay.name(self.work);
            // Redeclare the queue with the arguments of a delay queue, which succeeds only if it is one. An unrelated
            // queue that merely has such a name was deliberately not deleted, and must not cause an error.
            if connection
                .channel()?
                .declare(&name, &delay.arguments(self.work))
                .is_ok()
            {
                return Err(self.refusal_for_growth(&name));
            }
        }
        Ok(())
    }

    /// Returns the number of waiting tasks. Fails if a worker is connected or if new tasks have arrived.
    fn check_work_queue(&self, connection: &Connection) -> Result<u32, Fault> {
        let names = self.worker_lists.iter().map(String::as_str);
        let mut workers = 0;
        let mut counts = Declared::default();
        // The work queue is inspected last, so after the loop `counts` holds its counts.
        for counted in inspect_all(connection, names.chain([self.work.as_str()])) {
            counts = counted?.unwrap_or_default();
            workers = workers.max(counts.consumers);
        }

        if workers > 0 {
            let workers = counted(workers.into(), "connected worker");
            let hint = self.work.hint("worker", "stop");
            return Err(self.refusal(&format!("it has {workers}; see `{hint}`")));
        }
        if u64::from(counts.ready) > self.tasks {
            return Err(self.refusal_for_growth(self.work.as_str()));
        }
        Ok(counts.ready)
    }

    fn check_consumers(&self, queue: &Found, consumers: u32) -> Result<(), Fault> {
        if consumers == 0 || queue.contents == Contents::Bookkeeping {
            return Ok(());
        }
        let name = escape(queue.name.as_bytes());
        Err(self.refusal(&format!("another program is reading from queue `{name}`")))
    }

    fn refusal_for_growth(&self, queue: &str) -> Fault {
        let queue = escape(queue.as_bytes());
        self.refusal(&format!(
            "messages are arriving in queue `{queue}`; stop their sender and try again"
        ))
    }

    fn refusal(&self, why: &str) -> Fault {
        let text = format!("cannot delete queue `{}`: {why}", self.work);
        Fault::new(Kind::Other, text)
    }
}
