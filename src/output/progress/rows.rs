//! Rows of text that stay below all other output on stderr's terminal.

use super::{park_cursor, style};
use console::Term;
use indicatif::{ProgressBar, ProgressDrawTarget};
use std::cell::Cell;
use std::io::{self, Write as _};

pub(super) struct Rows {
    bar: ProgressBar,
    /// The width of each row on the screen.
    widths: Vec<usize>,
    /// The terminal's width at the last draw, or 0 before the first.
    columns: Cell<usize>,
}

impl Rows {
    pub fn new() -> Self {
        Self {
            // The first draw makes the bar visible.
            bar: ProgressBar::hidden().with_style(style("{msg}")),
            widths: Vec::new(),
            columns: Cell::new(0),
        }
    }

    /// Replaces the rows by those that `render` returns for the terminal's rows and columns.
    pub fn draw(&mut self, render: impl FnOnce((usize, usize)) -> Vec<String>) {
        let rows = render(self.update_size());
        let width = |row: &String| console::measure_text_width(row);
        self.widths = rows.iter().map(width).collect();
        self.bar.set_message(rows.join("\n"));
        self.bar.tick();
        park_cursor();
    }

    /// Hides the rows while `print` writes to the terminal.
    pub fn suspend<T>(&self, print: impl FnOnce() -> T) -> T {
        if self.widths.is_empty() {
            return print();
        }
        self.update_size();
        let result = self.bar.suspend(print);
        park_cursor();
        result
    }

    /// Removes the rows permanently.
    pub fn clear(&mut self) {
        self.widths.clear();
        self.bar.finish_and_clear();
        self.bar.set_draw_target(ProgressDrawTarget::hidden());
    }

    /// Leaves the screen as it is.
    pub fn abandon(self) {
        self.bar.set_draw_target(ProgressDrawTarget::hidden());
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
