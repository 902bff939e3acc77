//! `worker wait`: blocks until no task is waiting, running or delayed.
//!
//! This module polls and reports. [`Completion`] decides.

use super::config::Config;
use super::observe::{Count, Observer, Poller, Snapshot, work_queue};
use crate::base::{Fault, Kind, counted};
use crate::control::completion::{Completion, JobState, OnUnknown};
use crate::output::Report;
use crate::queues::QueueName;
use serde_json::json;
use std::collections::BTreeSet;
use std::mem::replace;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// While tasks are ready, snapshots serve only for warnings and are taken this rarely. Each one
/// queries all workers, and leaves a line in the broker's log for every missing auxiliary queue.
const BACKLOG_SNAPSHOT_INTERVAL: Duration = Duration::from_secs(15);

const HINT: &str = " (see --management and --ignore-unknown)";

/// Waits for the queue to become idle.
///
/// # Errors
/// [`Kind::Other`] if there are dead letters.
pub(super) fn run(
    config: &Config,
    on_unknown: OnUnknown,
    report: &mut Report,
) -> Result<(), Fault> {
    let mut poller = Poller::new(config);
    let mut observer = Observer::new(config);
    let mut completion = Completion::new(on_unknown);
    let mut warnings = Warnings::default();
    loop {
        let started = Instant::now();
        let mut snapshot =
            poller.poll(report, |connection| observer.snapshot(connection, report))?;
        if on_unknown == OnUnknown::KeepWaiting && snapshot.observation().has_blind_spot() {
            check_permissions(&snapshot, "; or use --management or --ignore-unknown")?;
        }
        if poller.take_outage() {
            completion.record_outage(Instant::now());
        }
        let state = decide(&mut completion, started, poller.reconnects(), &mut snapshot);
        for warning in warnings.update(&config.queue.name, &snapshot, on_unknown, HINT) {
            report.warn(&warning);
        }
        let mut next_poll = started + POLL_INTERVAL;
        match state {
            JobState::Unfinished => sleep_during_backlog(config, &mut poller, report)?,
            JobState::Settling { until } => {
                observer.guess_delays_again();
                next_poll = next_poll.min(until);
            }
            JobState::Finished => return finish(config, &snapshot, on_unknown, report),
        }
        config.sleep_until(next_poll)?;
    }
}

/// Applies a snapshot that was begun at `started`, and adds to it what earlier ones have shown.
pub(super) fn decide(
    completion: &mut Completion,
    started: Instant,
    reconnects: u64,
    snapshot: &mut Snapshot,
) -> JobState {
    let state = completion.handle(started..Instant::now(), reconnects, &snapshot.observation());
    snapshot.may_hold_delays = completion.may_hold_delays(started);
    state
}

/// Returns when no task is ready, or when the next snapshot is due.
fn sleep_during_backlog(
    config: &Config,
    poller: &mut Poller,
    report: &Report,
) -> Result<(), Fault> {
    let started = Instant::now();
    while started.elapsed() < BACKLOG_SNAPSHOT_INTERVAL {
        let has_backlog = poller.poll(report, |connection| {
            match work_queue(connection, &config.queue.name) {
                Err(fault) if fault.is_unavailable() => Ok(false),
                counts => Ok(counts?.ready > 0),
            }
        })?;
        if !has_backlog {
            break;
        }
        config.sleep_until(Instant::now() + POLL_INTERVAL)?;
    }
    Ok(())
}

/// Fails if a permission is missing, which no amount of waiting would fix.
pub(super) fn check_permissions(snapshot: &Snapshot, remedy: &str) -> Result<(), Fault> {
    let mut faults = snapshot.survey_fault.iter().chain(snapshot.delays.fault());
    let Some(fault) = faults.find(|fault| fault.kind == Kind::Refused) else {
        return Ok(());
    };
    let text = format!("cannot see all tasks: {fault}{remedy}");
    Err(Fault::new(Kind::Refused, text))
}

/// Yields each warning once, until a snapshot has none. A frozen node changes them with every poll.
#[derive(Default)]
pub(super) struct Warnings {
    printed: BTreeSet<String>,
    /// The silent consumers and the replying workers of the previous snapshot.
    previous: (u64, usize),
}

impl Warnings {
    /// The new warnings for `now`. `hint` follows a blind spot that is waited for.
    pub fn update(
        &mut self,
        queue: &QueueName,
        now: &Snapshot,
        on_unknown: OnUnknown,
        hint: &str,
    ) -> Vec<String> {
        let mut warnings = warnings_for(queue, now, on_unknown, hint);
        if warnings.is_empty() {
            self.printed.clear();
        }
        let (silent, workers) = replace(&mut self.previous, (now.silent, now.workers.len()));
        let has_left =
            now.silent < silent && now.lost_node.is_none() && now.workers.len() <= workers;
        if has_left && now.stats.is_none() {
            let text = "a consumer that did not reply has stopped consuming; if it still runs \
                        tasks, only `worker wait --management` sees them";
            warnings.push(text.to_owned());
        }
        warnings.retain(|warning| self.printed.insert(warning.clone()));
        warnings
    }
}

/// What keeps the job from being finished.
fn warnings_for(
    queue: &QueueName,
    snapshot: &Snapshot,
    on_unknown: OnUnknown,
    hint: &str,
) -> Vec<String> {
    let seen = snapshot.observation();
    let blind = format!("waiting, because unseen tasks may remain{hint}");
    let held = format!("waiting that long{hint}");
    let consequence = match on_unknown {
        _ if seen.has_unknown_count => "waiting",
        OnUnknown::Ignore => "ignoring any unseen tasks",
        OnUnknown::KeepWaiting if seen.has_blind_spot() => &blind,
        OnUnknown::KeepWaiting if snapshot.hides_held_delays() => &held,
        OnUnknown::KeepWaiting => {
            "waiting a minute or two for hidden tasks, then going by what is visible"
        }
    };
    let mut warnings = snapshot.obstacles(queue);
    let may_hide_tasks = seen.lost_node.is_some() || snapshot.hides_held_delays();
    if seen.has_blind_spot() || seen.has_unknown_count || may_hide_tasks {
        let spots = snapshot.blind_spots().into_iter();
        warnings.extend(spots.map(|spot| format!("{spot}; {consequence}")));
    }
    warnings
}

fn finish(
    config: &Config,
    snapshot: &Snapshot,
    on_unknown: OnUnknown,
    report: &mut Report,
) -> Result<(), Fault> {
    let dead = snapshot.dead;
    let queue = &config.queue.name;
    report.json_event(
        "idle",
        || json!({ "queue": queue.as_str(), "dead": dead.exact() }),
    );
    let idle = format!("queue `{queue}` is idle");
    let text = match dead {
        Count::Exactly(0) => {
            report.note(&idle);
            return Ok(());
        }
        Count::AtLeast(0) if snapshot.has_dead_reader && on_unknown == OnUnknown::Ignore => {
            report.warn(
                "another client is reading the dead letters; ignoring those that it may hold",
            );
            report.note(&idle);
            return Ok(());
        }
        Count::AtLeast(0) if snapshot.has_dead_reader => {
            let text = format!(
                "{idle}, but another client is reading its dead letters, so they cannot be counted; see --ignore-unknown"
            );
            return Err(Fault::new(Kind::Other, text));
        }
        Count::AtLeast(0) => format!("{idle}, but its dead letters cannot be counted"),
        Count::AtLeast(count) => format!("{idle}, with at least {}", counted(count, "dead letter")),
        Count::Exactly(count) => format!("{idle}, with {}", counted(count, "dead letter")),
    };
    let hint = config
        .queue
        .name
        .dead_letter_hint(&config.dead_letters, "dead");
    Err(Fault::new(Kind::Other, format!("{text}; see `{hint}`")))
}
