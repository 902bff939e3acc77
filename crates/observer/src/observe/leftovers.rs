//! Counts what a job has left in the broker, with few requests and without asking any worker.

use super::delays::DelayFinder;
use super::presence::Scope;
use wq_amqp::Connection;
use wq_base::Fault;
use wq_queue::queues::{Auxiliary, QueueName, inspect_briefly, inspect_work_queue};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leftovers {
    /// The number of tasks that wait in the work queue or in a delay queue.
    pub tasks: u64,
    /// The delayed tasks, which are included in `tasks`.
    pub delayed: u64,
    pub dead: u64,
    /// The number of consumers of the work queue, which may hold further tasks.
    pub consumers: u32,
}

impl Leftovers {
    /// Counts the tasks, dead letters and consumers that the queue `work` has left. Returns `None` if the queue does
    /// not exist.
    pub fn count(connection: &mut Connection, work: &QueueName) -> Result<Option<Self>, Fault> {
        // The queues are counted in the order in which a retry moves through them, so that no retry is missed.
        let delays = DelayFinder::new(work, &[]).search_in(connection, Scope::Listed)?;
        let Some(counts) = inspect_work_queue(connection, work)? else {
            return Ok(None);
        };

        let dead = inspect_briefly(connection, work.dead_letters().as_str())?;
        Ok(Some(Self {
            tasks: delays.tasks() + u64::from(counts.ready),
            delayed: delays.tasks(),
            dead: dead.unwrap_or_default().ready.into(),
            consumers: counts.consumers,
        }))
    }

    /// Returns the names of the queues that [`Self::count`] counts, in the same order.
    pub fn queues(connection: &mut Connection, work: &QueueName) -> Result<Vec<String>, Fault> {
        let delays = DelayFinder::new(work, &[]).search_in(connection, Scope::Listed)?;

        let mut names: Vec<_> = delays
            .found
            .into_keys()
            .map(|delay| Auxiliary::Delay(delay).name(work))
            .collect();
        names.extend([work, &work.dead_letters()].map(|queue| queue.as_str().to_owned()));
        Ok(names)
    }

    /// Whether no task is waiting or delayed, and no worker may be running one.
    pub fn has_no_tasks(self) -> bool {
        self.tasks == 0 && self.consumers == 0
    }

    pub fn is_empty(self) -> bool {
        self == Self::default()
    }
}
