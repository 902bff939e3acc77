//! `worker status`: progress, workers and running tasks, once or as a live view.

pub mod columns;
mod failures;
mod json;
mod layout;
mod progress;
mod progress_log;
mod screen;
mod seen_workers;
mod speed;
mod task_table;
mod tracker;
mod view;
mod worker_table;

use super::config::{Config, Refresh};
use anstyle::Style;
use console::Term;
use failures::FailureLog;
use layout::Layout;
pub use progress::ProgressDisplay;
pub use progress_log::ProgressLog;
use std::io;
pub(super) use task_table::task_label;
use tracker::Tracker;
use view::View;
use wq_base::output::Report;
use wq_base::output::progress::is_in_background;
use wq_base::{Fault, is_interrupted};

const CURSOR_HOME: &str = "\x1b[H";
const ERASE_LINE_END: &str = "\x1b[K";
const ERASE_BELOW: &str = "\x1b[J";

/// Prints the status once, or every second until a signal arrives.
pub(super) fn run(config: &Config, refresh: Refresh, report: &mut Report) -> Result<(), Fault> {
    let mut tracker = Tracker::new(config);
    let mut printer = Printer::new(refresh, report);

    refresh.repeat(config, || {
        let snapshot = tracker.poll(report)?;
        // After a signal, skip this update: the history may have been read only in part, so its figures are inexact.
        if printer.has_printed && is_interrupted(config.interrupt()) {
            return Ok(());
        }
        printer.print(&tracker.view(&snapshot), report)
    })
}

/// Prints each update in the form that suits stdout: as a single status, a log or a live view.
struct Printer {
    refresh: Refresh,
    alert: Style,
    failure_log: FailureLog,
    has_printed: bool,
    /// Whether the terminal shows the previous update, which the next update may overwrite.
    is_on_screen: bool,
}

impl Printer {
    fn new(refresh: Refresh, report: &Report) -> Self {
        Self {
            refresh,
            alert: report.highlight_style(),
            failure_log: FailureLog::default(),
            has_printed: false,
            is_on_screen: false,
        }
    }

    fn print(&mut self, view: &View, report: &mut Report) -> Result<(), Fault> {
        let size = terminal_size();
        let is_live = self.refresh == Refresh::Watch && size.is_some() && !report.is_json();
        // A background process must not draw over the shell. Back in the foreground, it starts on a fresh screen.
        if is_live && is_in_background(io::stdout()) {
            self.is_on_screen = false;
            return Ok(());
        }

        report.event(
            "status",
            || Some(self.text(view, size)),
            || json::fields(view),
        );
        self.has_printed = true;
        self.is_on_screen = true;

        report.flush();
        report.result()
    }

    /// Returns the text of an update. `size` is the result of [`terminal_size`].
    fn text(&mut self, view: &View, size: Option<(usize, usize)>) -> String {
        match (self.refresh, size) {
            (Refresh::Once, None) => screen::render(view, Layout::Unlimited, self.alert).join("\n"),
            (Refresh::Once, Some((_, width))) => {
                screen::render(view, Layout::Scrolling { width }, self.alert).join("\n")
            }
            (Refresh::Watch, None) => self.log_entry(view),
            (Refresh::Watch, Some((height, width))) => self.live_frame(view, height, width),
        }
    }

    /// Returns an entry for a log of updates. Unlike a screen, the log mentions failures only when they have changed.
    fn log_entry(&mut self, view: &View) -> String {
        let counts = screen::log_line(view);
        let failures = view.seen.latest_failures();
        match self.failure_log.line(view.seen.failed(), failures.first()) {
            Some(failure_line) => format!("{counts}\n{failure_line}"),
            None => counts,
        }
    }

    fn live_frame(&self, view: &View, height: usize, width: usize) -> String {
        let lines = screen::render(view, Layout::Live { width, height }, self.alert);
        if self.is_on_screen {
            overwrite_screen(&lines)
        } else {
            scroll_away(height) + &overwrite_screen(&lines)
        }
    }
}

/// Returns the text that scrolls the earlier contents of a terminal with `height` rows out of the way. Unlike switching
/// to the alternate screen, this leaves the last status visible, and nothing needs restoring if the process is killed.
fn scroll_away(height: usize) -> String {
    "\n".repeat(height)
}

/// Returns the text that replaces the terminal's visible contents with `lines`.
fn overwrite_screen(lines: &[String]) -> String {
    let frame = lines.join(&format!("{ERASE_LINE_END}\n"));
    format!("{CURSOR_HOME}{frame}{ERASE_BELOW}")
}

/// Returns how many rows and columns of stdout can be filled without scrolling or wrapping. Returns `None` if stdout is
/// not a terminal, or is a dumb terminal.
pub fn terminal_size() -> Option<(usize, usize)> {
    if std::env::var_os("TERM").is_some_and(|term| term == "dumb") {
        return None;
    }
    let (rows, columns) = Term::stdout().size_checked()?;
    Some((
        rows.saturating_sub(1).into(),
        columns.saturating_sub(1).into(),
    ))
}
