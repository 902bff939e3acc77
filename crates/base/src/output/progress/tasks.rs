//! A worker's progress display: one row per slot, followed by a status row.

use super::layout::{StartedTask, rows};
use super::rows::Rows;
use super::{is_drawn, is_due};
use crate::escape;
use std::time::{Duration, Instant};

/// The maximum number of bytes of a task's body that are kept for its progress row. Even a very wide terminal cannot
/// show more.
const MAX_PREVIEW_BYTES: usize = 4096;

/// Draws a worker's progress display, with a row for each task that the worker can run in parallel, if stderr is a
/// terminal.
pub struct TaskBars {
    is_visible: bool,
    rows: Rows,
    slots: Vec<Option<StartedTask>>,
    /// The time of the last redraw, or `None` to force the next one.
    last_draw: Option<Instant>,
}

impl TaskBars {
    /// Creates the display, which is hidden if `quiet` is set or stderr is not a terminal.
    pub fn new(slots: usize, quiet: bool) -> Self {
        Self {
            is_visible: is_drawn(quiet),
            rows: Rows::new(),
            slots: (0..slots).map(|_| None).collect(),
            last_draw: None,
        }
    }

    /// Whether the progress display is shown.
    pub fn is_visible(&self) -> bool {
        self.is_visible
    }

    /// Records that a task started in `slot`, with its `expected` duration if known.
    pub fn started(&mut self, slot: usize, body: &[u8], expected: Option<Duration>) {
        if self.is_visible {
            // Add rows if needed, because the worker's concurrency can be raised while it runs.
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

    /// Redraws the progress display if a redraw is due. `text` supplies the status row at the bottom.
    pub fn tick(&mut self, text: impl FnOnce() -> String) {
        if self.is_visible && is_due(&mut self.last_draw) {
            let now = Instant::now();
            self.rows.draw(|size| rows(size, &self.slots, now, &text()));
        }
    }

    /// Hides the rows while `print` writes to the terminal.
    pub fn suspend<T>(&self, print: impl FnOnce() -> T) -> T {
        self.rows.suspend(print)
    }

    /// Removes the rows permanently.
    pub fn clear(&mut self) {
        if std::mem::take(&mut self.is_visible) {
            self.rows.clear();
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
