//! Draws rows of text on stderr's terminal, and keeps them below all other output.

use super::foreground::ForegroundBar;
use super::style;
use console::Term;
use indicatif::ProgressBar;
use std::cell::Cell;
use std::io::{self, Write as _};

pub(super) struct Rows {
    bar: ForegroundBar,
    /// The width of each row on the screen.
    widths: Vec<usize>,
    /// The terminal's width at the last draw.
    columns: Cell<usize>,
}

impl Rows {
    pub(super) fn new() -> Self {
        Self {
            bar: ForegroundBar::new(),
            widths: Vec::new(),
            columns: Cell::new(0),
        }
    }

    /// Replaces the rows with the lines that `render` returns. `render` receives the terminal's height and width.
    pub(super) fn draw(&mut self, render: impl FnOnce((usize, usize)) -> Vec<String>) {
        if self.bar.on_screen().is_none() {
            self.widths.clear();
        }

        let Some(bar) = self.bar.for_drawing() else {
            return;
        };
        if self.widths.is_empty() {
            bar.set_style(style("{msg}"));
        }

        let rows = render(self.update_size(bar));
        let width = |row: &String| console::measure_text_width(row);
        self.widths = rows.iter().map(width).collect();

        bar.set_message(rows.join("\n"));
        bar.tick();
    }

    /// Hides the rows while `print` writes to the terminal.
    pub(super) fn suspend<T>(&self, print: impl FnOnce() -> T) -> T {
        let Some(bar) = self.bar.on_screen() else {
            return print();
        };

        self.update_size(bar);
        bar.suspend(print)
    }

    /// Removes the rows until the next draw.
    pub(super) fn clear(&self) {
        self.bar.clear();
    }

    /// Clears any rows that have wrapped because the terminal became narrower, and returns the terminal's height and
    /// width.
    fn update_size(&self, bar: &ProgressBar) -> (usize, usize) {
        // Assume the standard size if the terminal reports none.
        let (rows, columns) = Term::stderr().size_checked().unwrap_or((24, 80));
        let rows = usize::from(rows);
        let columns = usize::from(columns);

        if columns < self.columns.replace(columns) {
            self.clear_wrapped_rows(bar, columns);
        }
        (rows, columns)
    }

    /// Clears the extra rows that line wrapping created when the terminal became narrower.
    /// indicatif does not know about them.
    fn clear_wrapped_rows(&self, bar: &ProgressBar, columns: usize) {
        let extra: usize = (self.widths.iter())
            .map(|width| width.saturating_sub(1) / columns.max(1))
            .sum();
        if extra > 0 {
            bar.suspend(|| {
                let _ = write!(io::stderr(), "\r\x1b[{extra}A\x1b[J");
            });
        }
    }
}
