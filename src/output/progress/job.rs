//! The progress of a whole job. One thread draws it, while others print above it.

use super::rows::Rows;
use super::{fresh_line, is_drawn};
use console::Term;
use rustix::process::getpgrp;
use rustix::termios::tcgetpgrp;
use std::io::{self, Write as _};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A handle to the display. The default is hidden.
#[derive(Clone, Default)]
pub struct JobBar(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    rows: Option<Rows>,
    /// Another program prints the job's output, and the rows cannot be cleared for that.
    is_ruled_out: bool,
    /// A command's meter has the line, and redraws it.
    has_meter: bool,
}

impl JobBar {
    /// Makes the display visible, unless `quiet` is set or stderr is not a terminal. Returns whether it is.
    pub fn enable(&self, quiet: bool) -> bool {
        let mut state = self.state();
        let is_dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
        let is_visible = is_drawn(quiet) && !is_dumb && !state.is_ruled_out;
        state.rows = is_visible.then(Rows::new);
        is_visible
    }

    /// Shows what `render` returns for the terminal's rows and columns.
    pub fn draw(&self, render: impl FnOnce((usize, usize)) -> Vec<String>) {
        let mut state = self.state();
        let has_meter = state.has_meter;
        if let Some(rows) = state.visible_rows().filter(|_| !has_meter) {
            rows.draw(render);
        }
    }

    /// Hides the display while `print` writes to the terminal. `print` must not use this display.
    pub fn suspend<T>(&self, print: impl FnOnce() -> T) -> T {
        let mut state = self.state();
        state.has_meter = false;
        let Some(rows) = state.visible_rows() else {
            drop(state);
            return print();
        };
        rows.suspend(|| {
            let result = print();
            // A command's last line may lack a newline.
            let _ = io::stderr().write_all(&fresh_line(&Term::stderr()));
            result
        })
    }

    /// Like [`Self::suspend`], for text that ends with a carriage return. The display stays hidden until other text
    /// follows.
    pub fn yield_line<T>(&self, print: impl FnOnce() -> T) -> T {
        self.hide_during(|state| state.has_meter = true);
        print()
    }

    /// Removes the rows, and draws none until `action` has returned.
    pub fn hide<T>(&self, action: impl FnOnce() -> T) -> T {
        self.hide_during(|_| action())
    }

    fn hide_during<T>(&self, action: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state();
        if let Some(rows) = state.visible_rows() {
            std::mem::replace(rows, Rows::new()).clear();
        }
        action(&mut state)
    }

    /// Removes the display.
    pub fn clear(&self) {
        self.hide_during(|state| state.rows = None);
    }

    /// Removes the display, and keeps it from being enabled.
    pub fn rule_out(&self) {
        self.hide_during(|state| (state.rows, state.is_ruled_out) = (None, true));
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// In the background, the terminal's lines are another program's.
    fn visible_rows(&mut self) -> Option<&mut Rows> {
        let rows = self.rows.as_mut()?;
        if tcgetpgrp(io::stderr()).is_ok_and(|foreground| foreground != getpgrp()) {
            std::mem::replace(rows, Rows::new()).abandon();
            return None;
        }
        Some(rows)
    }
}
