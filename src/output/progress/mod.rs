//! Progress display when stderr is a terminal: for `new_task`, for the slots of a worker, and for a job.

mod job;
mod layout;
mod rows;
mod tasks;

pub use job::JobBar;
pub use tasks::TaskBars;

use console::Term;
use indicatif::{HumanCount, HumanDuration, ProgressBar, ProgressState, ProgressStyle};
use std::fmt;
use std::io::{self, IsTerminal as _, Write as _};
use std::time::{Duration, Instant};

/// The redraw interval. Ten frames per second look smooth at negligible cost.
pub const TICK: Duration = Duration::from_millis(100);

/// The progress bar of `new_task` and `worker dead`.
pub struct SendBar {
    bar: ProgressBar,
    last_draw: Option<Instant>,
}

impl Default for SendBar {
    fn default() -> Self {
        Self::new(true)
    }
}

impl SendBar {
    /// Creates a bar, which is hidden if `quiet` is set or stderr is not a terminal.
    pub fn new(quiet: bool) -> Self {
        let bar = if is_drawn(quiet) {
            ProgressBar::new_spinner()
        } else {
            ProgressBar::hidden()
        };
        Self {
            bar,
            last_draw: None,
        }
    }

    /// Whether anything is drawn.
    pub fn is_visible(&self) -> bool {
        !self.bar.is_hidden()
    }

    /// Shows that the result of a single task is pending.
    pub fn one_result(&mut self) {
        self.tick(None, || "waiting for the result".to_owned());
    }

    /// Shows publishing progress. `bytes` is the input position and the input size, if known.
    pub fn sending(&mut self, bytes: Option<(u64, u64)>, sent: u64, confirmed: u64) {
        let rate = confirmed as f64 / self.bar.elapsed().as_secs_f64();
        self.tick(bytes, || {
            let sent = HumanCount(sent);
            let confirmed = HumanCount(confirmed);
            format!("sent {sent}, confirmed {confirmed}, {rate:.0}/s")
        });
    }

    /// Shows how many results have arrived, after all tasks were sent.
    pub fn results(&mut self, done: u64, failed: u64, tasks: u64) {
        let finished = done + failed;
        self.tick(Some((finished, tasks)), || {
            let finished = HumanCount(finished);
            let total = HumanCount(tasks);
            let failed = HumanCount(failed);
            format!("{finished} of {total} results, {failed} failed")
        });
    }

    /// Shows how many dead letters have been read.
    pub fn dead_letters(&mut self, read: u64, total: u64) {
        self.tick(Some((read, total)), || {
            format!("{} of {} dead letters", HumanCount(read), HumanCount(total))
        });
    }

    /// Hides the bar while `print` writes to the terminal.
    pub fn suspend<T>(&self, print: impl FnOnce() -> T) -> T {
        let printed = self.bar.suspend(print);
        if self.is_visible() && self.last_draw.is_some() {
            park_cursor();
        }
        printed
    }

    /// Removes the bar permanently.
    pub fn clear(&mut self) {
        self.bar.finish_and_clear();
        self.bar = ProgressBar::hidden();
    }

    /// Redraws the bar if due. `progress` is the position and the total, if known.
    fn tick(&mut self, progress: Option<(u64, u64)>, text: impl FnOnce() -> String) {
        if !self.is_visible() || !is_due(&mut self.last_draw) {
            return;
        }
        let template = if let Some((position, length)) = progress {
            self.bar.set_length(length);
            self.bar.set_position(position);
            "[{bar:20.green}] {percent:>3} %{left}: {wide_msg}"
        } else {
            "{spinner:.green} {elapsed}: {wide_msg}"
        };
        self.bar
            .set_style(style(template).with_key("left", time_left));
        self.bar.set_message(text());
        self.bar.tick();
        park_cursor();
    }
}

/// Writes the estimated remaining time, once there is progress to extrapolate from.
fn time_left(state: &ProgressState, text: &mut dyn fmt::Write) {
    if state.pos() > 0 {
        let _ = write!(text, ", {:#} left", HumanDuration(state.eta()));
    }
}

/// Whether progress should be drawn.
fn is_drawn(quiet: bool) -> bool {
    !quiet && io::stderr().is_terminal()
}

/// Whether a redraw is due. If so, sets `last_draw` to the current time.
fn is_due(last_draw: &mut Option<Instant>) -> bool {
    let now = Instant::now();
    let is_due = last_draw.is_none_or(|at| now >= at + TICK);
    if is_due {
        *last_draw = Some(now);
    }
    is_due
}

/// Moves the cursor to the first column. indicatif leaves it after the last one, where the echo of
/// Ctrl+C would wrap into a row that is never cleared.
fn park_cursor() {
    let _ = io::stderr().write_all(b"\r");
}

/// The bytes that start a new line on `terminal`, unless its cursor is in the first column. They are a
/// full row of spaces, which wraps only in that case.
pub(super) fn fresh_line(terminal: &Term) -> Vec<u8> {
    let size = terminal.size_checked();
    let mut blanks = vec![b' '; size.map_or(0, |(_, columns)| columns.into())];
    blanks.extend_from_slice(b"\r\x1b[K");
    blanks
}

/// Builds a style from a constant template, falling back to a plain spinner if it is invalid.
fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template)
        .unwrap_or_else(|_| ProgressStyle::default_spinner())
        .progress_chars("=> ")
}
