//! The progress bar of `worker run` and `worker -S`, with the figures of `worker status --watch`.

use super::columns::{TABLE_OVERHEAD, compact};
use super::layout::Layout;
use super::screen::bar;
use super::task_table::task_label;
use super::tracker::Tracker;
use super::view::View;
use super::worker_table::{WorkerRow, worker_rows, worker_table};
use crate::config::{Config, Refresh};
use anstyle::Style;
use console::measure_text_width;
use std::fmt::Write as _;
use std::thread;
use std::time::{Duration, Instant};
use wq_amqp::OptionalConnection;
use wq_amqp::connector::RetryFor;
use wq_base::output::progress::JobBar;
use wq_base::output::{Report, Verbosity, without_end, without_middle};
use wq_base::{InterruptHandle, Limit, interrupt_handle, spawn};
use wq_queue::task::line;

/// The delay before the progress bar is first drawn. Earlier figures would be meaningless, because
/// no worker has connected yet.
const FIRST_DELAY: Duration = Duration::from_millis(500);

/// After this time without a finished attempt, the display names the oldest running task, so that the user sees what
/// the job is waiting for.
const QUIET_TIME: Duration = Duration::from_secs(10);

/// How long the display leaves its connections to the job, once the broker's limit on connections is reached.
const RELEASE_TIME: Duration = Duration::from_secs(20);

const BAR_WIDTH: usize = 20;
const NOTE_WIDTH: usize = 200;
const GAP: &str = "  ";

/// The progress bar of a job, which a background thread redraws until this value is dropped.
pub struct ProgressDisplay {
    bar: JobBar,
    _interrupt: InterruptHandle,
}

impl ProgressDisplay {
    /// Starts the progress bar if stderr is a terminal. Otherwise, with `--verbose`, prints notes while the job makes
    /// no progress. Errors are ignored, because the job does not depend on the display.
    pub fn start(mut config: Config, lists_workers: bool, report: &Report) -> Option<Self> {
        let bar = report.bar().clone();
        let has_bar = bar.enable(report.is_quiet());
        if !has_bar && !report.is_verbose() {
            return None;
        }

        // Dropping the display drops `interrupt`, which ends the thread.
        let (interrupt, when_interrupted) = interrupt_handle();
        config.connector.options.when_interrupted = when_interrupted;
        config.connector.retry_for = RetryFor::Forever;

        let output = if has_bar {
            Output::Bar {
                bar: bar.clone(),
                lists_workers,
            }
        } else {
            Output::Notes(Box::new(report.for_thread(Verbosity::Verbose)))
        };
        // Polling prints no warnings, because the workers already report an outage of the broker.
        let poll_report = report.for_thread(Verbosity::Quiet);
        let _ = spawn("progress", move || {
            show_until_interrupted(&config, &output, &poll_report);
        });

        Some(Self {
            bar,
            _interrupt: interrupt,
        })
    }
}

impl Drop for ProgressDisplay {
    fn drop(&mut self) {
        self.bar.clear();
    }
}

/// How the progress is shown.
enum Output {
    Bar {
        bar: JobBar,
        lists_workers: bool,
    },
    /// Notes in the given report, while the job makes no progress.
    Notes(Box<Report>),
}

impl Output {
    /// Replaces the figures, which would become stale.
    fn show_connection_limit(&self) {
        if let Self::Bar { bar, .. } = self {
            let text = "no progress is shown, because the broker has no connection to spare";
            bar.draw(|(_, width)| vec![without_end(text, width.saturating_sub(1))]);
        }
    }

    fn show(&self, view: &View, clock: &mut Clock) {
        match self {
            Self::Bar { bar, lists_workers } => {
                bar.draw(|size| rows(view, clock, size, *lists_workers));
            }
            Self::Notes(report) => {
                if clock.is_note_due() {
                    clock.last_note = Instant::now();
                    report.detail(&standstill(view, clock));
                }
            }
        }
    }
}

/// Polls the job's status every second, and shows it on `output`.
fn show_until_interrupted(config: &Config, output: &Output, poll_report: &Report) {
    let mut clock = Clock::start();
    thread::sleep(FIRST_DELAY);

    let mut tracker = Tracker::for_progress(config);
    let _ = Refresh::Watch.repeat(config, || {
        // Errors are ignored, because the first worker may not have created the queue yet.
        let Ok(snapshot) = tracker.poll(poll_report) else {
            return Ok(());
        };
        let view = tracker.view(&snapshot);
        clock.update(&view);
        output.show(&view, &mut clock);

        // A worker that cannot reply may lack a connection for its retries too.
        if !snapshot.is_complete() && is_at_connection_limit(config) {
            tracker.disconnect();
            output.show_connection_limit();
            config.sleep_until(Instant::now() + RELEASE_TIME)?;
        }
        Ok(())
    });
}

fn is_at_connection_limit(config: &Config) -> bool {
    let connected = config.connector.without_retries().connect();
    let connection = connected.map(OptionalConnection::new);
    connection.is_err_and(|fault| fault.limit() == Some(Limit::Connections))
}

/// Records when the display started, when it last saw an attempt end, and when it last printed a note.
struct Clock {
    started: Instant,
    last_end: Instant,
    last_note: Instant,
    ended_attempts: u64,
}

impl Clock {
    fn start() -> Self {
        let now = Instant::now();
        Self {
            started: now,
            last_end: now,
            last_note: now,
            ended_attempts: 0,
        }
    }

    /// Returns whether a note about the lack of progress is due, which is the case after each
    /// [`QUIET_TIME`] in which no attempt ends and no note is printed.
    fn is_note_due(&self) -> bool {
        self.last_end.max(self.last_note).elapsed() >= QUIET_TIME
    }

    fn update(&mut self, view: &View) {
        let ended = view
            .seen
            .done()
            .minimum()
            .saturating_add(view.seen.failed().minimum());
        if ended != self.ended_attempts {
            self.ended_attempts = ended;
            self.last_end = Instant::now();
        }
    }
}

/// Returns the rows of the display. The table of workers takes at most half of the terminal's height. If not all
/// workers fit, the workers that need attention come first.
fn rows(
    view: &View,
    clock: &Clock,
    (height, width): (usize, usize),
    lists_workers: bool,
) -> Vec<String> {
    let width = width.saturating_sub(1);
    let mut rows = Vec::new();

    if lists_workers {
        let layout = Layout::Live { width, height };
        let room = (height / 2).saturating_sub(TABLE_OVERHEAD);
        let workers = worker_rows(view).into_iter().map(WorkerRow::with_alias);
        let table = worker_table(workers.collect(), layout, room, Style::new());
        // The table starts with a blank line.
        rows.extend(table.into_iter().skip(1));
    }

    rows.push(summary(view, clock.started.elapsed(), width));
    // If no attempt has ended for a while, show what the job is waiting for.
    if clock.last_end.elapsed() >= QUIET_TIME {
        rows.extend(oldest_task(view, width));
    }

    rows.iter().map(|row| without_end(row, width)).collect()
}

fn standstill(view: &View, clock: &Clock) -> String {
    let mut parts = vec![figures(view, clock.started.elapsed())];
    parts.extend(oldest_task(view, NOTE_WIDTH));
    parts.join("; ")
}

/// Returns the line with the progress bar, the counts and times, and the queue's name. If `width`
/// is too small, the name is omitted first, and then the bar shrinks.
fn summary(view: &View, elapsed: Duration, width: usize) -> String {
    let figures = figures(view, elapsed);
    let room = width.saturating_sub(GAP.len() + figures.len());
    let bar = bar(view.percent_done(), room.min(BAR_WIDTH));
    let text = format!("{bar}{GAP}{figures}");

    let with_name = format!("{text}{GAP}{}", view.queue);
    if measure_text_width(&with_name) <= width {
        with_name
    } else {
        text
    }
}

fn figures(view: &View, elapsed: Duration) -> String {
    let snapshot = view.snapshot;
    let mut text = format!("{} done, {} failed", view.seen.done(), snapshot.dead);
    if let running @ 1.. = snapshot.running().minimum() {
        let _ = write!(text, ", {running} running");
    }
    if let retries @ 1.. = view.awaiting_retry() {
        let _ = write!(text, ", {retries} to retry");
    }

    let _ = write!(text, ", {} so far", compact(elapsed));
    if snapshot.is_paused() == Some(true) {
        text.push_str(", paused");
    } else if let Some(left) = view.time_left() {
        let _ = write!(text, ", {} left", compact(left));
    }
    text
}

fn oldest_task(view: &View, width: usize) -> Option<String> {
    let (_, task) = *view.tasks().first()?;
    let age = compact(Duration::from_millis(task.age_ms));
    let start = format!("oldest, running for {age}: ");
    let input = line(task_label(&task.body).as_bytes());
    let input = without_middle(&input, width.saturating_sub(start.len()));
    Some(start + &input)
}
