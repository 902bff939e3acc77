//! Finds out from the broker and the workers whether a bounded queue has room for more of a replay.

use super::room::{Admission, Room, stopped};
use crate::config::Config;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use wq_amqp::Connection;
use wq_amqp::connector::{Connector, RetryFor};
use wq_base::output::Report;
use wq_base::{Fault, counted, milliseconds};
use wq_observer::observe::{Observer, Snapshot};
use wq_queue::queues::{Bounds, Declare, Overflow, inspect};
use wq_queue::task::Task;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How long the queue may fail to get shorter, unless `--retry-for` is longer.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct RoomWatch<'a> {
    config: &'a Config,
    connection: Connection,
    observer: Observer,
    started_at: Instant,
    /// The delays, in milliseconds, of all workers that have replied during the replay.
    worker_delays: BTreeSet<u64>,
    pub room: Room,
}

impl<'a> RoomWatch<'a> {
    /// Returns `None` unless the room in the work queue is known to be limited. An error is ignored, because it recurs
    /// when the publisher declares the queue.
    pub(super) fn open(
        config: &'a Config,
        mut connection: Connection,
        connector: &Connector,
        report: &Report,
    ) -> Option<Self> {
        let work = &config.queue;
        if work.declare == Declare::No {
            return None;
        }

        let counts = inspect(&mut connection, work.name.as_str()).ok()??;
        let (_, known) = work.open(&mut connection).ok()?;
        let room = Room::new(&known, counts, connection.version())?;

        if room.bounds.bytes.is_some()
            && room.bounds.overflow == Overflow::DropOldest
            && counts.ready > 0
        {
            report.warn_always(&format!(
                "cannot see how much of `x-max-length-bytes` is taken by {}, which this replay may push out",
                counted(counts.ready.into(), "waiting task")
            ));
        }

        let observer = Observer::new(&config.job_queues(), connector);
        Some(Self {
            config,
            connection,
            observer,
            started_at: Instant::now(),
            worker_delays: BTreeSet::new(),
            room,
        })
    }

    /// Waits briefly, and updates the room. All admitted tasks must be confirmed. Fails if `task` should wait no longer.
    pub(super) fn update(&mut self, task: &Task) -> Result<(), Fault> {
        self.config.sleep_until(Instant::now() + POLL_INTERVAL)?;
        match self.count() {
            Err(fault) if fault.is_unavailable() => {}
            counted => counted?,
        }

        self.room.ensure_time_left(self.started_at.elapsed())?;
        if self.room.judge(task) == Admission::Now {
            return self.ensure_same_bounds();
        }

        let timeout = match self.config.connector.retry_for {
            RetryFor::AtMost(limit) => limit.max(STALL_TIMEOUT),
            RetryFor::Forever => Duration::MAX,
        };
        self.room.ensure_progress(timeout, Instant::now())
    }

    fn count(&mut self) -> Result<(), Fault> {
        let mut counts = self.config.existing_queue(&self.connection)?;

        // A replayed task often fails again. So a task keeps its place until it is finished, or its retry would push
        // another task out. The first count covers the tasks that a worker takes just after its reply.
        if self.room.bounds.overflow == Overflow::DropOldest {
            let snapshot = self.observer.snapshot(&mut self.connection)?;
            let settling = snapshot.total(|worker| worker.settling);

            // Scheduled tasks may become due at any moment, so they keep their places. But only the replay's own tasks
            // count towards a limit in bytes.
            let scheduled = match self.room.bounds.tasks {
                Some(_) => 0,
                None => self.count_scheduled(&snapshot),
            };
            let unfinished = snapshot.remaining().saturating_add(settling);
            let unfinished =
                u32::try_from(unfinished.saturating_sub(scheduled)).unwrap_or(u32::MAX);

            let taken_meanwhile = counts.ready.saturating_sub(snapshot.work.ready);
            counts.ready = unfinished.saturating_add(taken_meanwhile);
        }

        self.room.on_counts(counts);
        Ok(())
    }

    /// Returns how many tasks have a delay that no worker uses. They come from `new_task --delay`, so they are not the
    /// replay's retries.
    fn count_scheduled(&mut self, snapshot: &Snapshot) -> u64 {
        for worker in &snapshot.workers {
            self.worker_delays.extend(&worker.delays_ms);
        }
        if snapshot.workers.is_empty() || !snapshot.is_complete() {
            return 0;
        }

        let delay_queues = snapshot.delays.found.iter();
        delay_queues
            .filter(|(delay, _)| !self.worker_delays.contains(&milliseconds(**delay)))
            .map(|(_, counts)| u64::from(counts.ready))
            .sum()
    }

    /// Fails if the owner has replaced the queue, whose drops would otherwise look like the workers' progress.
    fn ensure_same_bounds(&mut self) -> Result<(), Fault> {
        let limits = |bounds: Bounds| (bounds.tasks, bounds.bytes);
        let current = Bounds::read(&mut self.connection, &self.config.queue);
        if current.map(limits) == Some(limits(self.room.bounds)) {
            return Ok(());
        }
        Err(stopped("the queue's limits may have changed"))
    }
}
