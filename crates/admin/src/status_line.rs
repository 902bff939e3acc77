//! `worker --status`: the broker's counts on one line, in a format that scripts rely on.

use super::config::{Config, Refresh};
use super::stats_poller::StatsPoller;
use serde_json::json;
use std::time::Instant;
use wq_amqp::{Connection, Declared};
use wq_base::output::{Fields, Report};
use wq_base::{Fault, Kind};
use wq_observer::observe::{DelayFinder, Poller, QueueStats, paused_workers, readers, work_queue};
use wq_queue::queues::{QueueName, inspect_briefly};

/// Prints the queue's counts on one line, either once or every second until a signal arrives.
pub(super) fn run(config: &Config, refresh: Refresh, report: &mut Report) -> Result<(), Fault> {
    let name = &config.queue.name;
    let mut poller = Poller::new(&config.connector);
    let mut delays = DelayFinder::new(&config.queue.name, &config.retry_delays);
    let stats = StatsPoller::default();
    let mut previous: Option<Counts> = None;

    refresh.repeat(config, || {
        let counts = poller.poll(&|text| report.warn(text), |connection| {
            Ok(Counts {
                at: Instant::now(),
                work: work_queue(connection, name)?,
                in_delay_queues: count_delayed(&mut delays, connection, report)?,
                dead: count_dead(connection, &config.dead_letters, report)?,
                stats: stats.fetch(config, report)?,
                paused: paused_workers(connection, name)?,
            })
        })?;

        let rate = previous.map(|previous| counts.ready_per_second(&previous));
        previous = Some(counts);

        report.event(
            "status",
            || Some(counts.text(name, rate)),
            || counts.fields(name, rate),
        );
        report.flush();
        report.result()
    })
}

/// Counts the delayed tasks. An unreadable index of delay queues is not an error, because `--status` must work without
/// permission to read that index.
fn count_delayed(
    finder: &mut DelayFinder,
    connection: &mut Connection,
    report: &Report,
) -> Result<u64, Fault> {
    let queues = finder.search(connection)?;
    if let Some(fault) = &queues.index_fault {
        let text = format!("retries with unusual delays may not be counted: {fault}");
        match fault.kind {
            Kind::Refused => report.detail(&text),
            _ => report.warn(&text),
        }
    }

    let tasks = queues.tasks();
    queues.count_fault.map_or(Ok(tasks), Err)
}

/// Counts the dead letters. Warns if another client is reading them, because the count may then be
/// too low and the output of `--status` cannot express a lower bound.
fn count_dead(connection: &Connection, queue: &QueueName, report: &Report) -> Result<u32, Fault> {
    let counts = inspect_briefly(connection, queue.as_str())?.unwrap_or_default();
    if readers(connection, queue.as_str(), counts) > 0 {
        report.warn(
            "another client is reading the dead letters, so there may be more than are shown",
        );
    }
    Ok(counts.ready)
}

#[derive(Clone, Copy)]
struct Counts {
    at: Instant,
    work: Declared,
    in_delay_queues: u64,
    dead: u32,
    stats: Option<QueueStats>,
    paused: u32,
}

impl Counts {
    fn ready_per_second(&self, previous: &Self) -> f64 {
        let change = f64::from(self.work.ready) - f64::from(previous.work.ready);
        change / (self.at - previous.at).as_secs_f64()
    }

    /// Returns the label and the number of delayed tasks. The management API sees new tasks seconds late, so the larger
    /// of its count and the AMQP count is used.
    fn delayed(&self) -> (&'static str, u64) {
        match self.stats.and_then(|stats| stats.delayed) {
            Some(listed) => ("delayed", listed.max(self.in_delay_queues)),
            None => ("retries", self.in_delay_queues),
        }
    }

    fn text(&self, name: &QueueName, rate: Option<f64>) -> String {
        let (label, delayed) = self.delayed();
        let parts = [
            Some(format!("queue {name}: ready {}", self.work.ready)),
            rate.map(|rate| format!(" ({rate:+.1}/s)")),
            self.stats
                .map(|stats| format!(", unacknowledged {}", stats.unacknowledged)),
            Some(format!(", consumers {}", self.work.consumers)),
            if self.paused > 0 {
                Some(format!(" ({} paused)", self.paused))
            } else {
                None
            },
            Some(format!(", {label} {delayed}, dead {}", self.dead)),
        ];
        parts.into_iter().flatten().collect()
    }

    fn fields(&self, name: &QueueName, rate: Option<f64>) -> Fields {
        let (_, delayed) = self.delayed();
        let mut fields = json!({
            "queue": name.as_str(),
            "ready": self.work.ready,
            "consumers": self.work.consumers,
            "paused": self.paused,
            "delayed": delayed,
            "dead": self.dead,
        });

        if let Some(stats) = self.stats {
            fields["unacknowledged"] = json!(stats.unacknowledged);
        }
        if let Some(rate) = rate {
            fields["ready_per_second"] = json!(rate);
        }
        fields
    }
}
