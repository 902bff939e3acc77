//! `worker wait`: blocks until no task is waiting, running or delayed.

use super::config::Config;
use super::dead::describe_ages;
use super::management::Management;
use super::stats_poller::StatsPoller;
use serde_json::json;
use std::time::{Duration, Instant};
use wq_amqp::Connection;
use wq_amqp::connector::RetryFor;
use wq_base::output::Report;
use wq_base::{Fault, Kind, counted, terms};
use wq_observer::completion::core::{ActiveSenders, Completion, OnUnknown, Role};
use wq_observer::completion::{Caller, await_verdict};
use wq_observer::observe::{Count, QueueStats, Snapshot};
use wq_queue::queues::Bounds;
use wq_queue::sender_pipe;

/// How long the management API may keep failing once it is all that the verdict lacks. The broker is up then, so a longer
/// failure is probably a mistake in the API's URL or credentials.
const API_TIMEOUT: Duration = Duration::from_secs(30);

const API_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Waits until no task of the queue is waiting, running or delayed.
///
/// # Errors
/// [`Kind::Other`] if there are dead letters, and [`Kind::Usage`] if this call feeds a sender of the queue.
pub(super) fn run(
    config: &Config,
    on_unknown: OnUnknown,
    report: &mut Report,
) -> Result<(), Fault> {
    refuse_to_feed_sender(config)?;
    let queues = config.job_queues();

    loop {
        let core = Completion::new(Role::Wait(on_unknown), queues.work.clone(), Instant::now());
        let wait = Wait {
            config,
            report,
            stats: StatsPoller::default(),
        };
        let snapshot = await_verdict(core, &queues, &config.connector, &wait)?;
        refuse_to_feed_sender(config)?;

        // Without the API's counts, the verdict may have missed tasks that only the API shows.
        match &config.management {
            Some(management) if wait.stats.has_failed() => await_api(config, management, report)?,
            _ => return finish(config, &snapshot, on_unknown, report),
        }
    }
}

/// The programs of a pipeline start in any order, so this is checked at the start, while waiting, and before the verdict
/// is reported.
fn refuse_to_feed_sender(config: &Config) -> Result<(), Fault> {
    sender_pipe::refuse_to_feed_sender(&config.queue.name, &config.connector)
}

/// Waits until the management API replies. Fails after `--retry-for`, or after [`API_TIMEOUT`] if that has no limit.
fn await_api(config: &Config, management: &Management, report: &Report) -> Result<(), Fault> {
    let limit = match config.connector.retry_for {
        RetryFor::AtMost(limit) => limit,
        RetryFor::Forever => API_TIMEOUT,
    };
    let started = Instant::now();
    report.note("no task is visible; waiting for the management API to confirm that");

    loop {
        let fault = match management.queue_stats(&config.queue.name) {
            Ok(_) => return Ok(()),
            Err(fault) if fault.kind == Kind::Interrupted => return Err(fault),
            Err(fault) => fault,
        };

        if started.elapsed() >= limit {
            let text = format!(
                "{fault}; tasks may therefore be left; to do without the API, omit --management and AMQP_MANAGEMENT_URL"
            );
            return Err(Fault::new(fault.kind, text));
        }
        config.sleep_until(Instant::now() + API_POLL_INTERVAL)?;
    }
}

struct Wait<'a> {
    config: &'a Config,
    report: &'a Report,
    stats: StatsPoller,
}

impl Caller for Wait<'_> {
    fn accepts_deleted_queue(&self) -> bool {
        !terms::is_job()
    }

    /// Warns if the broker may hold retries that a full queue has refused. The queue of a `worker run` has no bounds.
    fn on_finished(&self, snapshot: &Snapshot, connection: &mut Connection) {
        if snapshot.delays.found.is_empty() || terms::is_job() {
            return;
        }
        let Some(bounds) = Bounds::read(connection, &self.config.queue) else {
            return;
        };

        if let Some(text) = bounds.hidden_tasks(&self.config.queue.name) {
            self.warn_always(&format!(
                "{text}, and deliver it many minutes later; {}",
                bounds.advice()
            ));
        }
    }

    fn warn(&self, text: &str) {
        self.report.warn(text);
    }

    fn warn_of_active_senders(&self, senders: &ActiveSenders) {
        self.report.warn(&senders.warning());
    }

    fn warn_always(&self, text: &str) {
        self.report.warn_always(text);
    }

    fn warn_of_connection(&self, text: &str) {
        self.report.warn(text);
    }

    fn stats(&self) -> Result<Option<QueueStats>, Fault> {
        self.stats.fetch(self.config, self.report)
    }

    fn sleep_until(&self, deadline: Instant) -> Result<bool, Fault> {
        self.config.sleep_until(deadline)?;
        refuse_to_feed_sender(self.config)?;
        Ok(false)
    }
}

/// Reports that the queue is idle. Fails if `snapshot` shows dead letters or could not count them. With
/// `--ignore-unknown`, dead letters that another client may be hiding cause only a warning.
fn finish(
    config: &Config,
    snapshot: &Snapshot,
    on_unknown: OnUnknown,
    report: &mut Report,
) -> Result<(), Fault> {
    warn_of_unsent_input(snapshot, report);

    let queue = &config.queue.name;
    if snapshot.is_work_awaited {
        report.warn_always(&format!(
            "queue `{queue}` is gone, and counts as empty; its waiting tasks were deleted with it"
        ));
    }

    let dead = snapshot.dead;
    report.json_event(
        "idle",
        || json!({ "queue": queue.as_str(), "dead": dead.exact() }),
    );

    let idle = format!("queue `{queue}` is idle");
    if dead == Count::Exactly(0) {
        report.note(&idle);
        return Ok(());
    }

    let is_hidden_by_reader = dead == Count::AtLeast(0) && snapshot.has_dead_reader;
    if is_hidden_by_reader && on_unknown == OnUnknown::Ignore {
        report
            .warn("another client is reading the dead letters, so some of them may not be counted");
        report.note(&idle);
        return Ok(());
    }

    let text = if is_hidden_by_reader {
        format!(
            "{idle}, but another client is reading its dead letters, so they cannot be counted; see --ignore-unknown"
        )
    } else {
        let letters = describe_dead_letters(config, dead, report);
        let hint = queue.dead_letter_hint(&config.dead_letters, "dead");
        format!("{idle}, {letters}; see `{hint}`")
    };
    Err(Fault::new(Kind::Other, text))
}

/// Warns about input lists that were not sent to their end, because an idle queue would suggest that all is done.
fn warn_of_unsent_input(snapshot: &Snapshot, report: &Report) {
    let cut_short = &snapshot.delays.cut_short;
    let Some(latest) = cut_short.last() else {
        return;
    };

    let earlier_lists = cut_short.len() as u64 - 1;
    report.warn_always(&match earlier_lists {
        0 => latest.to_string(),
        others => format!("{latest}, like {}", counted(others, "earlier list")),
    });
}

/// Returns the clause about the `dead` letters that follows "the queue is idle".
fn describe_dead_letters(config: &Config, dead: Count, report: &Report) -> String {
    match dead {
        Count::AtLeast(0) => "but its dead letters cannot be counted".to_owned(),
        Count::AtLeast(count) => format!("with at least {}", counted(count, "dead letter")),
        Count::Exactly(count) => {
            let letters = counted(count, "dead letter");
            match describe_ages(config, count, report) {
                Some(ages) => format!("with {letters}, {ages}"),
                None => format!("with {letters}"),
            }
        }
    }
}
