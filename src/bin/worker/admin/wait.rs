//! `worker wait`: blocks until no task is waiting, running or delayed.

use super::config::Config;
use super::dead::describe_ages;
use super::stats_poller::StatsPoller;
use crate::completion::core::{ActiveSenders, Completion, OnUnknown, Role};
use crate::completion::{Caller, await_verdict};
use crate::observe::history_reader::{AwaitsUs, SENDER_TIMEOUT};
use crate::observe::{Count, QueueStats, Snapshot};
use serde_json::json;
use std::collections::BTreeMap;
use std::fs::File;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use work_queue::base::{Fault, Kind, counted, lock, now_ms};
use work_queue::history::{Batch, announce_barrier, fed_pipe, feeds_starting_sender};
use work_queue::output::Report;

/// How often a barrier checks whether its sender is still starting.
const START_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How long a barrier waits for its sender's start before it says so.
const QUIET_START_TIME: Duration = Duration::from_secs(1);

/// The pipes of senders in whose input this call is a barrier, by their names.
static FED_PIPES: Mutex<BTreeMap<String, FedPipe>> = Mutex::new(BTreeMap::new());

struct FedPipe {
    /// `None` if this user may not open the pipe.
    _announcement: Option<File>,
    /// When the barrier was announced, in milliseconds since 1970.
    announced_ms: u64,
}

/// Waits until no task of the queue is waiting, running or delayed.
///
/// # Errors
/// [`Kind::Other`] if there are dead letters.
pub(super) fn run(
    config: &Config,
    on_unknown: OnUnknown,
    report: &mut Report,
) -> Result<(), Fault> {
    let queues = config.job_queues();
    let core = Completion::new(Role::Wait(on_unknown), queues.work.clone(), Instant::now());
    let start_time = match on_unknown {
        OnUnknown::Ignore => Duration::ZERO,
        OnUnknown::KeepWaiting => SENDER_TIMEOUT,
    };
    let wait = Wait {
        config,
        report,
        stats: StatsPoller::default(),
        start_deadline: Instant::now() + start_time,
    };

    let snapshot = await_verdict(core, &queues, &config.connector, &wait)?;
    finish(config, &snapshot, on_unknown, report)
}

/// Whether the sender of `batch` reads a pipe that this process keeps open, and has sent all that was written to the pipe
/// before this call. Such a sender cannot reach the end of its input first.
fn awaits_us(batch: &Batch) -> bool {
    let Some(name) = &batch.pipe else {
        return false;
    };
    let Some(path) = fed_pipe(name) else {
        return false;
    };

    let mut pipes = lock(&FED_PIPES);
    let pipe = pipes.entry(name.clone()).or_insert_with(|| FedPipe {
        _announcement: announce_barrier(&path).ok(),
        announced_ms: now_ms(),
    });
    batch
        .drained_ms
        .is_none_or(|drained_ms| drained_ms > pipe.announced_ms)
}

struct Wait<'a> {
    config: &'a Config,
    report: &'a Report,
    stats: StatsPoller,
    /// Until when this call waits for the start of a sender that it feeds.
    start_deadline: Instant,
}

impl Wait<'_> {
    /// Waits while a sender that this call feeds is not yet in the history, because the queue would seem idle.
    fn await_starting_sender(&self) -> Result<(), Fault> {
        if Instant::now() >= self.start_deadline {
            return Ok(());
        }

        let mut note_at = Some(Instant::now() + QUIET_START_TIME);
        while feeds_starting_sender() {
            if Instant::now() >= self.start_deadline {
                self.report.warn_always(
                    "the sender of this pipeline has not started, so the earlier lines may be unsent",
                );
                break;
            }

            if note_at.take_if(|at| *at <= Instant::now()).is_some() {
                self.report
                    .note("waiting for the sender of this pipeline, which is still starting");
            }
            self.config
                .sleep_until(Instant::now() + START_POLL_INTERVAL)?;
        }
        Ok(())
    }
}

impl Caller for Wait<'_> {
    const AWAITS_US: AwaitsUs = awaits_us;

    fn warn(&self, text: &str) {
        self.report.warn(text);
    }

    fn warn_of_active_senders(&self, senders: &ActiveSenders) {
        // A barrier always waits a moment for its sender, and following the warning's advice would break the barrier.
        if lock(&FED_PIPES).is_empty() {
            self.report.warn(&senders.warning());
        } else {
            self.report.note(&senders.description);
        }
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
        self.await_starting_sender()?;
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

    let dead = snapshot.dead;
    let queue = &config.queue.name;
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
