//! Progress display when stderr is a terminal: for `new_task`, for the slots of a worker, and for a job.

mod foreground;
mod job;
mod layout;
mod meter;
mod rows;
mod screen;
mod tasks;

pub use foreground::is_in_background;
pub use job::JobBar;
pub use meter::AfterMeter;
pub use tasks::TaskBars;

use console::Term;
use foreground::ForegroundBar;
use indicatif::{HumanCount, HumanDuration, ProgressDrawTarget, ProgressState, ProgressStyle};
use std::fmt;
use std::io::{self, IsTerminal as _, Write as _};
use std::time::{Duration, Instant};

/// The redraw interval. Ten frames per second look smooth at negligible cost.
pub const TICK: Duration = Duration::from_millis(100);

/// The control sequence that erases the cursor's line from the cursor on.
const ERASE_LINE: &str = "\x1b[K";

/// The progress bar of `new_task`, `worker dead` and `worker jobs`.
pub struct SendBar {
    bar: ForegroundBar,
    is_visible: bool,
    started: Instant,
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
        Self {
            bar: ForegroundBar::new(),
            is_visible: is_drawn(quiet) && !ProgressDrawTarget::stderr().is_hidden(),
            started: Instant::now(),
            last_draw: None,
        }
    }

    /// Whether the progress bar is shown.
    pub fn is_visible(&self) -> bool {
        self.is_visible
    }

    /// Shows a spinner while the program waits for the result of a single task.
    pub fn one_result(&mut self) {
        self.tick(None, || "waiting for the result".to_owned());
    }

    /// Shows publishing progress. `bytes` is the input position and the input size, if known.
    pub fn sending(&mut self, bytes: Option<(u64, u64)>, sent: u64, confirmed: u64) {
        let rate = confirmed as f64 / self.started.elapsed().as_secs_f64();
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

    /// Shows that `done` of `total` items have been processed. `what` is the plural noun for the items.
    pub fn count(&mut self, done: u64, total: u64, what: &str) {
        self.tick(Some((done, total)), || {
            format!("{} of {} {what}", HumanCount(done), HumanCount(total))
        });
    }

    /// Hides the bar while `print` writes to the terminal.
    pub fn suspend<T>(&self, print: impl FnOnce() -> T) -> T {
        let Some(bar) = self.bar.on_screen() else {
            return print();
        };
        bar.suspend(print)
    }

    /// Removes the bar permanently.
    pub fn clear(&mut self) {
        self.bar.clear();
        self.is_visible = false;
    }

    /// Redraws the bar, unless it was drawn less than `TICK` ago. `progress` is the position and the total, if known.
    fn tick(&mut self, progress: Option<(u64, u64)>, text: impl FnOnce() -> String) {
        if !self.is_visible() || !is_due(&mut self.last_draw) {
            return;
        }
        let Some(bar) = self.bar.for_drawing() else {
            return;
        };

        let template = if progress.is_some() {
            "[{bar:20.green}] {percent:>3} %{left}: {wide_msg}"
        } else {
            "{spinner:.green} {elapsed}: {wide_msg}"
        };
        bar.set_style(style(template).with_key("left", time_left));

        if let Some((position, length)) = progress {
            bar.set_length(length);
            bar.set_position(position);
        }

        bar.set_message(text());
        bar.tick();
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

/// Whether the terminal cannot move its cursor.
fn is_dumb() -> bool {
    std::env::var_os("TERM").is_some_and(|term| term == "dumb")
}

/// Erases the cursor's line from the cursor on, if stderr is a terminal and this process is in its foreground.
fn erase_line() {
    if may_erase() {
        let _ = io::stderr().write_all(ERASE_LINE.as_bytes());
    }
}

/// Whether stderr is a capable terminal, and this process is in its foreground.
fn may_erase() -> bool {
    is_drawn(false) && !is_dumb() && !is_in_background(io::stderr())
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

/// Returns bytes that move the cursor of `terminal` to the start of an empty line, without leaving a blank line if it
/// is there already. The bytes are a full row of spaces, which wraps to the next line only if the cursor was past the
/// first column, followed by a carriage return and an erase of the line.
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
