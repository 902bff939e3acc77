//! The table of workers in a status.

use super::columns::{self, Column, TABLE_OVERHEAD, compact};
use super::layout::Layout;
use super::speed::TypicalSpeed;
use super::view::View;
use anstyle::Style;
use std::collections::BTreeMap;
use wq_base::escape;
use wq_observer::requests::{WorkerState, WorkerStatus};

/// The maximum number of distinct worker errors that `worker status --watch` shows above the table
/// of workers. Each takes at most `LINES_PER_ERROR` lines.
const MAX_ERRORS: usize = 2;
const LINES_PER_ERROR: usize = 3;

/// How urgently a worker needs attention, most urgent first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Health {
    Unresponsive,
    Faulty,
    Slow,
    Held,
    Normal,
}

pub(crate) struct WorkerRow<'a> {
    worker: &'a WorkerStatus,
    name: String,
    health: Health,
    state: &'static str,
    reason: String,
}

impl<'a> WorkerRow<'a> {
    /// Builds the row of a worker that has replied. A worker that is much slower than `typical` is shown as `slow`,
    /// and any other worker with the state that it reported.
    fn new(worker: &'a WorkerStatus, typical: Option<TypicalSpeed>) -> Self {
        if let Some(share) = typical.and_then(|speed| speed.share_if_slow(worker)) {
            return Self {
                worker,
                name: address(worker),
                health: Health::Slow,
                state: "slow",
                reason: format!("{:.0}% of the median speed", share * 100.0),
            };
        }

        let (health, state) = match worker.state {
            WorkerState::Active if worker.simulated => (Health::Normal, "simulating"),
            WorkerState::Active
                if [worker.running, worker.prefetched, worker.returning] == [0; 3] =>
            {
                (Health::Normal, "idle")
            }
            WorkerState::Active => (Health::Normal, "working"),
            WorkerState::RateLimited => (Health::Normal, "rate-limited"),
            WorkerState::Paused => (Health::Normal, "paused"),
            WorkerState::Starting => (Health::Held, "starting"),
            WorkerState::HostBusy => (Health::Held, "host busy"),
            WorkerState::Draining => (Health::Held, "draining"),
            WorkerState::Unknown => (Health::Held, "unknown"),
            WorkerState::BackingOff => (Health::Faulty, "backing off"),
            WorkerState::Disconnected => (Health::Faulty, "disconnected"),
        };

        Self {
            worker,
            name: address(worker),
            health,
            state,
            reason: match worker.reason.as_str() {
                "" => describe_transfers(worker),
                reason => reason.to_owned(),
            },
        }
    }

    /// Renames the row to use the host's name as it was given to `-S`, if `-S` started the worker.
    pub(crate) fn with_alias(mut self) -> Self {
        if !self.worker.alias.is_empty() {
            self.name = format!("{}:{}", self.worker.alias, self.worker.pid);
        }
        self
    }

    fn cells(&self) -> [String; 6] {
        let worker = self.worker;
        let slots = match self.health {
            Health::Unresponsive => format!("?/{}", worker.slots),
            _ => format!("{}/{}", worker.running, worker.slots),
        };
        let state = match self.reason.as_str() {
            "" => self.state.to_owned(),
            reason => format!("{}: {reason}", self.state),
        };

        [
            self.name.clone(),
            worker.version.clone(),
            slots,
            worker.done.to_string(),
            worker.failed.to_string(),
            state,
        ]
    }
}

/// Returns the worker's name as `HOST:PID`, the form that `--worker` takes.
pub(crate) fn address(worker: &WorkerStatus) -> String {
    format!("{}:{}", worker.host, worker.pid)
}

pub(crate) fn worker_rows<'a>(view: &View<'a>) -> Vec<WorkerRow<'a>> {
    let unresponsive = view.seen.unresponsive().iter().map(|last| WorkerRow {
        worker: &last.status,
        name: address(&last.status),
        health: Health::Unresponsive,
        state: "no reply",
        reason: format!("last seen {} ago", compact(last.at.elapsed())),
    });

    let typical = TypicalSpeed::of(view.snapshot);
    let replying = view.snapshot.workers.iter();
    unresponsive
        .chain(replying.map(|worker| WorkerRow::new(worker, typical)))
        .collect()
}

/// Returns lines with the errors of workers that are disconnected or backing off, because the table
/// has room only for the start of each error.
pub(crate) fn error_lines(rows: &[WorkerRow], width: usize) -> Vec<String> {
    let mut faulty: Vec<_> = rows
        .iter()
        .filter(|row| row.health == Health::Faulty)
        .collect();
    faulty.retain(|row| !row.reason.is_empty());
    faulty.sort_by_key(|row| &row.reason);
    faulty.dedup_by_key(|row| &row.reason);

    let errors = faulty.iter().take(MAX_ERRORS).flat_map(|row| {
        let text = format!("! {}: {}", address(row.worker), row.reason);
        columns::wrap(&escape(text.as_bytes()), width)
            .into_iter()
            .take(LINES_PER_ERROR)
    });
    errors.collect()
}

/// Returns the table of workers. If there are more than `max_rows` workers, the workers that most need attention are
/// listed, and a last row counts the others.
pub(crate) fn worker_table(
    mut rows: Vec<WorkerRow>,
    layout: Layout,
    max_rows: usize,
    alert: Style,
) -> Vec<String> {
    if rows.is_empty() || max_rows == 0 {
        return Vec::new();
    }

    let version_column = version_column(&rows, layout);
    // Only the live view must fit the width.
    let width = match layout {
        Layout::Live { width, .. } => width,
        Layout::Unlimited | Layout::Scrolling { .. } => usize::MAX,
    };

    let mut hidden = Vec::new();
    if rows.len() > max_rows {
        rows.sort_by_key(|row| (row.health, std::cmp::Reverse(row.worker.failed)));
        // The last row is needed to count the hidden workers.
        hidden = rows.split_off(max_rows - 1);
    }

    let columns = [
        ("WORKER", Column::Name(18)),
        ("VERSION", version_column),
        ("SLOTS", Column::Number),
        ("DONE", Column::Number),
        ("FAILED", Column::Number),
        ("STATE", Column::Text(30)),
    ];
    let mut lines = vec![String::new()];
    lines.extend(columns::render(
        columns,
        rows.iter().map(WorkerRow::cells),
        width,
    ));

    // Highlight the workers that have a problem.
    for (line, row) in lines.iter_mut().skip(TABLE_OVERHEAD).zip(&rows) {
        if matches!(row.health, Health::Unresponsive | Health::Faulty) {
            *line = format!("{alert}{line}{alert:#}");
        }
    }

    if !hidden.is_empty() {
        lines.push(format!(
            "… and {} more: {}",
            hidden.len(),
            count_states(&hidden)
        ));
    }
    lines
}

/// Returns the format of the column of versions. To save space, the live view shows the versions only if they differ.
fn version_column(rows: &[WorkerRow], layout: Layout) -> Column {
    let has_mixed_versions = rows
        .iter()
        .any(|row| row.worker.version != rows[0].worker.version);

    if matches!(layout, Layout::Live { .. }) && !has_mixed_versions {
        Column::Hidden
    } else {
        Column::Text(7)
    }
}

fn count_states(rows: &[WorkerRow]) -> String {
    let mut counts: BTreeMap<_, usize> = BTreeMap::new();
    for row in rows {
        *counts.entry((row.health, row.state)).or_default() += 1;
    }

    let counts = counts
        .iter()
        .map(|((_, state), count)| format!("{count} {state}"));
    counts.collect::<Vec<_>>().join(", ")
}

/// Returns how many of the tasks of `worker` have files on their way, or nothing if none has.
fn describe_transfers(worker: &WorkerStatus) -> String {
    let counts = [
        (worker.fetching, "fetching"),
        (worker.returning, "returning"),
    ];
    let parts = counts.into_iter().filter(|(count, _)| *count > 0);
    parts
        .map(|(count, what)| format!("{count} {what}"))
        .collect::<Vec<_>>()
        .join(", ")
}
