//! A worker's progress display: one row per slot, followed by a status row.

use super::layout::{StartedTask, rows};
use super::{is_drawn, is_due, park_cursor, style};
use crate::base::escape;
use console::Term;
use indicatif::{ProgressBar, ProgressDrawTarget};
use std::cell::Cell;
use std::io::{self, Write as _};
use std::time::{Duration, Instant};

/// The most bytes of a body that even a very wide terminal can display.
const MAX_PREVIEW_BYTES: usize = 4096;

/// Draws a worker's slots if stderr is a terminal.
pub struct TaskBars {
    is_visible: bool,
    bar: ProgressBar,
    slots: Vec<Option<StartedTask>>,
    /// The time of the last redraw, or `None` to force the next one.
    last_draw: Option<Instant>,
    /// The width of each row on the screen.
    widths: Vec<usize>,
    /// The terminal's width at the last draw.
    columns: Cell<usize>,
}

impl TaskBars {
    /// Creates the display, which is hidden if `quiet` is set or stderr is not a terminal.
    pub fn new(slots: usize, quiet: bool) -> Self {
        Self {
            is_visible: is_drawn(quiet),
            // The first draw makes the bar visible.
            bar: ProgressBar::hidden().with_style(style("{msg}")),
            slots: (0..slots).map(|_| None).collect(),
            last_draw: None,
            widths: Vec::new(),
            columns: Cell::new(0),
        }
    }

    /// Whether anything is drawn.
    pub fn is_visible(&self) -> bool {
        self.is_visible
    }

    /// Records that a task started in `slot`, with its `expected` duration if known.
    pub fn started(&mut self, slot: usize, body: &[u8], expected: Option<Duration>) {
        if self.is_visible {
            // The concurrency can be raised while the worker runs.
            if slot >= self.slots.len() {
                self.slots.resize_with(slot + 1, || None);
            }
            self.slots[slot] = Some(StartedTask {
                started_at: Instant::now(),
                body: body_preview(body),
                expected,
            });
        }
    }

    /// Records that the task in `slot` finished.
    pub fn ended(&mut self, slot: usize) {
        if let Some(task) = self.slots.get_mut(slot) {
            *task = None;
            self.last_draw = None;
        }
    }

    /// Redraws the rows if due, calling `text` for the status row.
    pub fn tick(&mut self, text: impl FnOnce() -> String) {
        if self.is_visible && is_due(&mut self.last_draw) {
            self.draw(Instant::now(), &text());
        }
    }

    /// Hides the rows while `print` writes to the terminal.
    pub fn suspend<T>(&self, print: impl FnOnce() -> T) -> T {
        if self.is_visible {
            self.update_size();
        }
        self.bar.suspend(print)
    }

    /// Removes the rows permanently.
    pub fn clear(&mut self) {
        if std::mem::take(&mut self.is_visible) {
            self.bar.finish_and_clear();
            self.bar.set_draw_target(ProgressDrawTarget::hidden());
        }
    }

    fn draw(&mut self, now: Instant, status: &str) {
        let size = self.update_size();
        let rows = rows(size, &self.slots, now, status);
        let width = |row: &String| console::measure_text_width(row);
        self.widths = rows.iter().map(width).collect();
        self.bar.set_message(rows.join("\n"));
        self.bar.tick();
        park_cursor();
    }

    /// Adapts to a resized terminal and returns its rows and columns.
    fn update_size(&self) -> (usize, usize) {
        // Assume the standard size if the terminal reports none.
        let (rows, columns) = Term::stderr().size_checked().unwrap_or((24, 80));
        let rows = usize::from(rows);
        let columns = usize::from(columns);
        let previous = self.columns.replace(columns);
        if previous == 0 {
            self.bar.set_draw_target(ProgressDrawTarget::stderr());
        } else if columns < previous {
            self.clear_wrapped_rows(columns);
        }
        (rows, columns)
    }

    /// Clears the extra rows that line wrapping created when the terminal became narrower.
    /// indicatif does not know about them.
    fn clear_wrapped_rows(&self, columns: usize) {
        let extra: usize = (self.widths.iter())
            .map(|width| width.saturating_sub(1) / columns.max(1))
            .sum();
        if extra > 0 {
            self.bar.suspend(|| {
                let _ = write!(io::stderr(), "\r\x1b[{extra}A\x1b[J");
            });
        }
    }
}

/// Truncates and escapes a body for display, keeping the end if it looks like a path.
fn body_preview(body: &[u8]) -> String {
    let excess = body.len().saturating_sub(MAX_PREVIEW_BYTES);
    let part = if body.contains(&b'/') {
        &body[excess..]
    } else {
        &body[..body.len() - excess]
    };
    escape(part).chars().filter(|c| !is_joiner(*c)).collect()
}

/// Whether `c` merges adjacent characters into one glyph in only some terminals, which makes the
/// row's width unpredictable.
fn is_joiner(c: char) -> bool {
    // The zero-width joiner, variation selectors and skin tone modifiers.
    matches!(c, '\u{200d}' | '\u{fe00}'..='\u{fe0f}' | '\u{1f3fb}'..='\u{1f3ff}')
}
