//! Counts the work queue and its auxiliary queues. Counting publishes nothing, so a broker alarm cannot block it.

use super::count::Count;
use super::delay_index::DelayIndex;
use super::delays::DelayFinder;
use super::plan::{Plan, Workers};
use super::presence::{Presence, Scope};
use super::readers::readers;
use super::snapshot::Snapshot;
use crate::requests::WorkerStatus;
use std::collections::BTreeSet;
use std::mem::{replace, take};
use std::time::Duration;
use wq_amqp::{Connection, Declared};
use wq_base::{Fault, Kind};
use wq_queue::queues::{Auxiliary, QueueName, inspect_briefly, verify_zeros};

/// The maximum number of different dead-letter queues that are counted. Each worker may report its own.
const MAX_DEAD_LETTER_QUEUES: usize = 32;

/// The scope that makes [`Presence`] ask the broker for a queue even if that queue was missing before.
const EVEN_IF_MISSING: Scope = Scope::Listed;

/// The queues of a job, as far as the command line names them.
#[derive(Clone, Debug)]
pub struct JobQueues {
    pub work: QueueName,
    pub dead_letters: QueueName,
    /// The delays that follow from `--retries`, `--backoff` and `--backoff-max`.
    pub retry_delays: Vec<Duration>,
}

/// Counts the messages in a work queue and its auxiliary queues. It remembers the queues that workers have reported,
/// even after those workers exit.
pub(super) struct Counter {
    work: QueueName,
    pub delays: DelayFinder,
    dead_letter_queues: BTreeSet<String>,
    /// Tracks which of the queues for counting workers exist. These queues hold no messages: a worker registers by
    /// consuming from one, so its consumer count is a number of workers.
    worker_lists: Presence,
    /// Tracks which of the dead-letter queues exist.
    dead_presence: Presence,
    has_counted: bool,
    pub accepts_deleted_queue: bool,
}

impl Counter {
    pub(super) fn new(queues: &JobQueues) -> Self {
        Self {
            work: queues.work.clone(),
            delays: DelayFinder::new(&queues.work, &queues.retry_delays),
            dead_letter_queues: BTreeSet::from([queues.dead_letters.as_str().to_owned()]),
            worker_lists: Presence::default(),
            dead_presence: Presence::default(),
            has_counted: false,
            accepts_deleted_queue: false,
        }
    }

    /// Adds the delay queues and the dead-letter queue that `worker` uses to the queues that are counted.
    pub(super) fn remember_queues(&mut self, worker: &WorkerStatus) {
        self.worker_lists
            .expect(&Auxiliary::Roster.name(&self.work));
        self.delays.hint(worker);

        let queue = &worker.dead_letter_queue;
        if queue.parse::<QueueName>().is_ok()
            && self.dead_letter_queues.len() < MAX_DEAD_LETTER_QUEUES
        {
            self.dead_letter_queues.insert(queue.clone());
        }
    }

    /// Returns the number of delay queues and dead-letter queues that are known from the command line and the workers'
    /// replies.
    pub(super) fn named_queues(&self) -> usize {
        self.dead_letter_queues.len() + self.delays.hinted()
    }

    /// Counts the workers, then the delay queues, then the work queue and its dead letters: the order in which a failed
    /// task passes through them. The returned snapshot has no status replies from workers.
    pub(super) fn count(&mut self, connection: &Connection, plan: Plan) -> Result<Snapshot, Fault> {
        let (workers, early_tasks) = self.count_workers_and_update_index(connection, plan)?;
        let tasks = match early_tasks {
            Some(tasks) => tasks,
            None => self.count_tasks(connection, plan)?,
        };

        Ok(Snapshot {
            roster: workers.roster,
            paused: workers.paused,
            unlisted: workers.unlisted,
            delays: tasks.delays.with_index(&self.delays.index.content),
            ..tasks
        })
    }

    /// Counts the workers, and rereads the list of delay queues.
    ///
    /// If the broker is far away, time is saved by counting the tasks meanwhile. That early count is returned too,
    /// unless the list turns out to name a new delay queue.
    fn count_workers_and_update_index(
        &mut self,
        connection: &Connection,
        plan: Plan,
    ) -> Result<(WorkerCounts, Option<Snapshot>), Fault> {
        let knows_delay_queues = self.has_counted && self.delays.index.content.indexed().is_some();
        self.has_counted = true;
        let counts_tasks_early = knows_delay_queues && connection.hide_latency();

        let mut lists = self.detach_lists();
        let (workers, early_tasks) = connection.overlap(
            |connection| lists.read(connection, plan.scope),
            |connection| counts_tasks_early.then(|| self.count_tasks(connection, plan)),
        );
        let has_new_delay_queue = self.store_lists(lists);

        if has_new_delay_queue {
            Ok((workers?, None))
        } else {
            Ok((workers?, early_tasks.transpose()?))
        }
    }

    /// Returns the lists as a separate value, so that they can be read while `self` counts the tasks. They must be put
    /// back with [`Self::store_lists`].
    fn detach_lists(&mut self) -> Lists {
        Lists {
            work: self.work.clone(),
            workers: take(&mut self.worker_lists),
            index: self.delays.index.clone(),
        }
    }

    /// Stores the `lists` that were read. Returns whether they name a new delay queue.
    fn store_lists(&mut self, lists: Lists) -> bool {
        self.worker_lists = lists.workers;
        let old_index = replace(&mut self.delays.index, lists.index);
        !self.delays.index.adds_nothing_to(&old_index.content)
    }

    /// Returns a snapshot with only the counts of the delay queues, the work queue and the dead-letter queues. If the
    /// work queue is unavailable, that is recorded in the snapshot rather than returned as an error.
    fn count_tasks(&mut self, connection: &Connection, plan: Plan) -> Result<Snapshot, Fault> {
        let scope = plan.scope;
        let mut snapshot = Snapshot {
            delays: self.delays.count(connection, scope)?,
            ..Snapshot::default()
        };

        let work = &self.work;
        let dead_queues = &self.dead_letter_queues;
        let dead_presence = &mut self.dead_presence;
        let (work_counts, dead_result) = connection.overlap(
            |connection| match plan.workers {
                Workers::Surveyed(_) => work_queue(connection, work),
                // A queue that is electing a leader node reports false zeros. They need no check here, because a zero
                // without the workers' replies only triggers a full observation, which does check.
                Workers::Omitted => unverified_work_queue(connection, work),
            },
            |connection| count_dead(connection, dead_queues, dead_presence, scope, &mut snapshot),
        );

        match work_counts {
            Ok(counts) => snapshot.work = counts,
            Err(fault) if fault.is_unavailable() => snapshot.work_fault = Some(fault),
            Err(fault) if fault.kind == Kind::Queue && self.is_awaited(connection) => {
                snapshot.is_work_awaited = true;
            }
            Err(fault) => return Err(fault),
        }

        // While tasks remain, new delay queues may appear.
        if snapshot.remaining() > 0 {
            self.delays.on_tasks();
        }

        // `count_dead` has stored its total in the snapshot. Only its error, a lost connection, is left to handle.
        dead_result?;
        Ok(snapshot)
    }

    /// Whether the missing work queue counts as empty, because a worker waits for its owner to declare it again.
    fn is_awaited(&self, connection: &Connection) -> bool {
        let workers_in = |list: Auxiliary| match inspect_briefly(connection, &list.name(&self.work))
        {
            Ok(Some(counts)) => counts.consumers,
            Ok(None) | Err(_) => 0,
        };
        self.accepts_deleted_queue && workers_in(Auxiliary::Roster) > workers_in(Auxiliary::Paused)
    }
}

/// The state for reading the broker's lists of workers and of delay queues. It is held outside the [`Counter`] during
/// the read, so that the counter is free to count tasks meanwhile.
struct Lists {
    work: QueueName,
    workers: Presence,
    index: DelayIndex,
}

impl Lists {
    /// Counts the workers, and updates `index`.
    fn read(&mut self, connection: &Connection, scope: Scope) -> Result<WorkerCounts, Fault> {
        let (counts, ()) = connection.overlap(
            |connection| count_workers(connection, &self.work, &mut self.workers, scope),
            |connection| self.index.update(connection, scope),
        );
        counts
    }
}

/// The numbers of workers that have registered on the broker. See the fields of the same names in [`Snapshot`].
struct WorkerCounts {
    roster: Option<u32>,
    paused: u64,
    unlisted: u64,
}

/// Counts three kinds of workers: those that listen for requests (the roster), those that are paused, and those that
/// lack the permission to reply (unlisted). Each kind registers as a consumer of a separate queue. A count that the
/// broker refuses or cannot provide is left out.
fn count_workers(
    connection: &Connection,
    work: &QueueName,
    presence: &mut Presence,
    scope: Scope,
) -> Result<WorkerCounts, Fault> {
    // Only the narrowest scope, `Known`, includes the roster. A wider scope always comes with a survey of the workers.
    let roster_queue = Auxiliary::Roster.name(work);
    let is_roster_due = scope == Scope::Known && presence.is_due(&roster_queue, scope);
    if !is_roster_due {
        return count_paused_and_unlisted(connection, work, presence, scope);
    }

    let counted = presence.count(connection, &roster_queue, EVEN_IF_MISSING);
    let roster = consumers(connection, counted)?;

    // If the roster shows no worker, only the other two queues can show that a worker exists.
    let others = match roster {
        None | Some(0) => count_paused_and_unlisted(connection, work, presence, EVEN_IF_MISSING)?,
        Some(_) => count_paused_and_unlisted(connection, work, presence, scope)?,
    };
    Ok(WorkerCounts { roster, ..others })
}

/// Like [`count_workers`], but leaves out the roster.
fn count_paused_and_unlisted(
    connection: &Connection,
    work: &QueueName,
    presence: &mut Presence,
    scope: Scope,
) -> Result<WorkerCounts, Fault> {
    let queues = [Auxiliary::Paused, Auxiliary::Unlisted].map(|queue| queue.name(work));
    let results = presence.count_all(connection, queues.iter().map(String::as_str), scope);
    let mut counts = results
        .into_iter()
        .map(|counted| consumers(connection, counted));
    let paused = counts.next().unwrap_or(Ok(None))?;
    let unlisted = counts.next().unwrap_or(Ok(None))?;

    Ok(WorkerCounts {
        roster: None,
        paused: paused.unwrap_or(0).into(),
        unlisted: unlisted.unwrap_or(0).into(),
    })
}

/// Returns the number of consumers of a queue that was `counted`: 0 if the queue is missing, and `None` after an error
/// that concerns only that queue. Fails if the connection is lost.
fn consumers(
    connection: &Connection,
    counted: Result<Option<Declared>, Fault>,
) -> Result<Option<u32>, Fault> {
    match counted {
        Ok(found) => Ok(Some(found.unwrap_or_default().consumers)),
        Err(_) if connection.is_alive() => Ok(None),
        Err(fault) => Err(fault),
    }
}

/// Stores the total of the dead-letter `queues` in `snapshot`. The total is a lower bound if a queue cannot be counted
/// or another client is reading it. Fails only if the connection is lost.
fn count_dead(
    connection: &Connection,
    queues: &BTreeSet<String>,
    presence: &mut Presence,
    scope: Scope,
    snapshot: &mut Snapshot,
) -> Result<(), Fault> {
    let mut total = 0;
    let all = presence.count_all(connection, queues.iter().map(String::as_str), scope);
    for (queue, counted) in queues.iter().zip(all) {
        match counted {
            Ok(found) => {
                let counts = found.unwrap_or_default();
                total += u64::from(counts.ready);
                snapshot.has_dead_reader |= readers(connection, queue, counts) > 0;
            }
            Err(fault) if !connection.is_alive() => return Err(fault),
            Err(fault) => snapshot.dead_fault = Some(fault),
        }
    }

    // A client that reads the dead letters holds some unacknowledged, and the broker does not count those as ready.
    snapshot.dead = if snapshot.dead_fault.is_none() && !snapshot.has_dead_reader {
        Count::Exactly(total)
    } else {
        Count::AtLeast(total)
    };
    Ok(())
}

/// Returns the counts of the work queue. Fails if the queue does not exist.
fn work_queue(connection: &Connection, name: &QueueName) -> Result<Declared, Fault> {
    verify_zeros(connection, name, unverified_work_queue(connection, name)?)
}

fn unverified_work_queue(connection: &Connection, name: &QueueName) -> Result<Declared, Fault> {
    inspect_briefly(connection, name.as_str())?.ok_or_else(|| {
        let text = format!(
            "queue `{name}` does not exist; the next new_task or worker creates it, so let an \
             application that owns it declare it first"
        );
        Fault::new(Kind::Queue, text)
    })
}
