//! Polls the state of the queue and its workers for `worker status`, and remembers what a single poll does not show.

use super::seen_workers::SeenWorkers;
use super::view::View;
use crate::config::Config;
use crate::history_view::{Follower, Recorded};
use crate::stats_poller::StatsPoller;
use std::time::Instant;
use wq_amqp::Connection;
use wq_base::Fault;
use wq_base::output::Report;
use wq_observer::completion::core::Outages;
use wq_observer::completion::display_snapshot;
use wq_observer::observe::{Observer, Poller, Senders, Snapshot};

pub(crate) struct Tracker<'a> {
    config: &'a Config,
    poller: Poller<'a>,
    stats: StatsPoller,
    observer: Observer,
    seen: SeenWorkers,
    follower: Follower,
    outages: Outages,
}

impl<'a> Tracker<'a> {
    pub(crate) fn new(config: &'a Config) -> Self {
        let mut observer = Observer::new(&config.job_queues(), &config.connector);
        observer.client().hurry();
        Self {
            config,
            poller: Poller::new(&config.connector),
            stats: StatsPoller::default(),
            observer,
            seen: SeenWorkers::default(),
            follower: Follower::new(&config.queue.name),
            outages: Outages::new(Instant::now()),
        }
    }

    /// Creates a tracker for a job's own display of its progress, which must not disturb the workers.
    pub(crate) fn for_progress(config: &'a Config) -> Self {
        let mut tracker = Self::new(config);
        tracker.observer.make_replies_optional();
        tracker
    }

    /// Takes a snapshot of the queue and its workers, reconnecting if necessary. Also reads the new history records,
    /// and remembers them and the workers for [`Self::view`].
    pub(crate) fn poll(&mut self, report: &Report) -> Result<Snapshot, Fault> {
        let snapshot = self.poller.poll(&|text| report.warn(text), |connection| {
            let mut snapshot = display_snapshot(&mut self.observer, &mut self.outages, connection)?;
            snapshot.stats = self.stats.fetch(self.config, report)?;

            let (recorded, senders) = read_history(
                &mut self.follower,
                &mut self.observer,
                connection,
                &snapshot,
            );
            snapshot.senders = senders;
            self.seen.set_recorded(recorded);
            Ok(snapshot)
        })?;

        self.seen.update(&snapshot, Instant::now());
        Ok(snapshot)
    }

    /// Closes the connections to the broker. The next poll opens them again.
    pub(crate) fn disconnect(&mut self) {
        self.poller.disconnect();
        self.observer.client().disconnect();
    }

    /// Combines the latest `snapshot` with the facts that were remembered from earlier snapshots.
    pub(crate) fn view<'v>(&'v self, snapshot: &'v Snapshot) -> View<'v> {
        View {
            queue: &self.config.queue.name,
            snapshot,
            seen: &self.seen,
        }
    }
}

/// Reads the job's totals from its history. If no task is waiting, also looks there for senders that may still add
/// tasks.
fn read_history(
    follower: &mut Follower,
    observer: &mut Observer,
    connection: &mut Connection,
    snapshot: &Snapshot,
) -> (Option<Recorded>, Senders) {
    let needs_senders = snapshot.waiting().minimum() == 0 && follower.may_have_history(snapshot);
    let find_senders = |_: &mut Connection| {
        if needs_senders {
            observer.senders()
        } else {
            Senders::default()
        }
    };
    let read_totals = |connection: &mut Connection| follower.read(connection, snapshot);
    let (senders, recorded) = connection.overlap(find_senders, read_totals);

    // The senders count only if the history, from which they come, could be read.
    if recorded.is_none() {
        return (None, Senders::default());
    }
    (recorded, senders)
}
