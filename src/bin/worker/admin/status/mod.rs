//! `worker status`: progress, workers and running tasks, once or as a live view.

pub mod columns;
mod failures;
mod json;
mod layout;
mod progress;
mod screen;
mod seen_workers;
mod speed;
mod task_table;
mod tracker;
mod view;
mod worker_table;

use super::config::{Config, Refresh};
use console::Term;
use failures::FailureLog;
use layout::Layout;
pub use progress::ProgressDisplay;
use std::io;
pub(super) use task_table::task_label;
use tracker::Tracker;
use work_queue::base::{Fault, is_interrupted};
use work_queue::output::Report;
use work_queue::output::progress::is_in_background;

const CURSOR_HOME: &str = "\x1b[H";
const ERASE_LINE_END: &str = "\x1b[K";
const ERASE_BELOW: &str = "\x1b[J";

/// Prints the status once, or every second until a signal arrives.
pub(super) fn run(config: &Config, refresh: Refresh, report: &mut Report) -> Result<(), Fault> {
    let mut tracker = Tracker::new(config);
    let mut is_first = true;
    let mut is_on_screen = false;
    let mut failure_log = FailureLog::default();
    let alert = report.highlight_style();

    refresh.repeat(config, || {
        let snapshot = tracker.poll(report)?;
        // After a signal, skip this update: the history may have been read only in part, so its figures are inexact.
        if !is_first && is_interrupted(config.interrupt()) {
            return Ok(());
        }

        let view = tracker.view(&snapshot);
        let is_live = refresh == Refresh::Watch && terminal_size().is_some() && !report.is_json();
        // A background process must not draw over the shell. Back in the foreground, it starts on a fresh screen.
        if is_live && is_in_background(io::stdout()) {
            is_on_screen = false;
            return Ok(());
        }

        // A log of updates, unlike a screen, mentions the failures only when they have changed.
        let failure_line =
            failure_log.line(view.seen.failed(), view.seen.latest_failures().first());
        let text = || match (refresh, terminal_size()) {
            (Refresh::Once, None) => screen::render(&view, Layout::Unlimited, alert).join("\n"),
            (Refresh::Once, Some((_, width))) => {
                screen::render(&view, Layout::Scrolling { width }, alert).join("\n")
            }
            (Refresh::Watch, None) => match &failure_line {
                Some(line) => format!("{}\n{line}", screen::log_line(&view)),
                None => screen::log_line(&view),
            },
            (Refresh::Watch, Some((height, width))) => {
                let lines = screen::render(&view, Layout::Live { width, height }, alert);
                if is_on_screen {
                    overwrite_screen(&lines)
                } else {
                    scroll_away(height) + &overwrite_screen(&lines)
                }
            }
        };
        report.event("status", || Some(text()), || json::fields(&view));

        is_first = false;
        is_on_screen = true;
        report.flush();
        report.result()
    })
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
