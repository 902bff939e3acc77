//! The live progress display of a whole job. One thread draws it, while other threads print above it.

use super::rows::Rows;
use super::{
    AfterMeter, ERASE_LINE, erase_line, fresh_line, is_drawn, is_dumb, is_in_background, may_erase,
};
use crate::output::is_stdout_piped;
use crate::{lock, stdio};
use console::Term;
use std::io::{self, Write as _};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard};

/// Whether another program may be drawing its own progress display on the terminal's current line. That is assumed if
/// stderr is a terminal and stdout is piped to another program.
static SHARES_TERMINAL: LazyLock<bool> = LazyLock::new(|| is_stdout_piped() && is_drawn(false));

/// A shared handle to the progress display of a whole job. The display is hidden until it is enabled.
#[derive(Clone, Default)]
pub struct JobBar(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    rows: Option<Rows>,
    /// Whether the progress display is disabled permanently. That happens when stdout is piped to another program,
    /// because the display cannot be cleared before that program writes to the terminal.
    is_ruled_out: bool,
    /// Whether the terminal's current line holds the progress meter of a task's command, which that command redraws
    /// itself.
    has_meter: bool,
    /// A line that is drawn below the others.
    footer: Option<String>,
}

impl JobBar {
    /// Makes the progress display visible, unless `quiet` is set, stderr is not a capable terminal, or `rule_out` has
    /// disabled the display permanently. Returns whether the display is visible.
    pub fn enable(&self, quiet: bool) -> bool {
        let mut state = self.state();
        let is_visible = is_drawn(quiet) && !is_dumb() && !state.is_ruled_out;
        state.rows = if is_visible { Some(Rows::new()) } else { None };
        is_visible
    }

    /// Draws the lines that `render` returns. `render` receives the terminal's height and width.
    pub fn draw(&self, render: impl FnOnce((usize, usize)) -> Vec<String>) {
        let state = &mut *self.state();
        let (Some(rows), false) = (&mut state.rows, state.has_meter) else {
            return;
        };

        let footer = state.footer.as_deref();
        rows.draw(|(height, width)| {
            let Some(footer) = footer else {
                return render((height, width));
            };

            let mut lines = render((height.saturating_sub(1), width));
            lines.push(console::truncate_str(footer, width.saturating_sub(1), "").into_owned());
            lines
        });
    }

    /// Sets a line that is drawn below the others from now on.
    pub fn set_footer(&self, line: String) {
        self.state().footer = Some(line);
    }

    /// Hides the display while `print` writes to the terminal, and first erases any progress meter of a command.
    /// `print` must not use this display.
    pub fn suspend<T>(&self, print: impl FnOnce() -> T) -> T {
        self.make_way(|has_meter| {
            if has_meter || *SHARES_TERMINAL {
                erase_line();
            }
            print()
        })
    }

    /// Writes `text` to stderr, as [`Self::suspend`] would. The erasure of the current line is part of the same write,
    /// because the next program of a pipeline could redraw its display between two writes.
    pub(crate) fn write_to_stderr(&self, text: &str) -> io::Result<()> {
        self.make_way(|has_meter| {
            let erases = (has_meter || *SHARES_TERMINAL) && may_erase();
            let erasure = if erases { ERASE_LINE } else { "" };
            stdio::stderr().write_all([erasure, text].concat().as_bytes())
        })
    }

    /// Hides the job's progress display while `print` writes a command's output to `to`. `is_meter` says that the
    /// output is the command's own progress meter (a line that ends with a carriage return). After a meter, the job's
    /// display stays hidden until other text is printed, so that it does not overwrite the meter.
    pub fn print_output<W, T>(
        &self,
        to: W,
        is_meter: bool,
        print: impl FnOnce(&mut AfterMeter<W>) -> T,
    ) -> T {
        let print = |has_meter| print(&mut AfterMeter { to, has_meter });
        if is_meter {
            print(self.hide_during(|state| std::mem::replace(&mut state.has_meter, true)))
        } else {
            self.make_way(|has_meter| {
                if *SHARES_TERMINAL && !has_meter {
                    erase_line();
                }
                print(has_meter)
            })
        }
    }

    /// Hides the progress display while `print` runs. `print` is told whether the terminal's current line holds a
    /// command's own progress meter.
    fn make_way<T>(&self, print: impl FnOnce(bool) -> T) -> T {
        let mut state = self.state();
        let has_meter = std::mem::take(&mut state.has_meter);

        let rows = match &state.rows {
            Some(rows) if !is_in_background(io::stderr()) => rows,
            _ => {
                drop(state);
                return print(has_meter);
            }
        };

        rows.suspend(|| {
            let result = print(has_meter);
            // Move to a new line before the display is redrawn, because a command's last line may lack a newline.
            let _ = io::stderr().write_all(&fresh_line(&Term::stderr()));
            result
        })
    }

    /// Erases the progress display, and keeps it from being redrawn until `action` has returned.
    pub fn hide<T>(&self, action: impl FnOnce() -> T) -> T {
        self.hide_during(|_| action())
    }

    fn hide_during<T>(&self, action: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state();
        if let Some(rows) = &state.rows {
            rows.clear();
        }
        action(&mut state)
    }

    /// Erases the progress display, and stops drawing it until it is enabled again.
    pub fn clear(&self) {
        self.hide_during(|state| state.rows = None);
    }

    /// Erases the progress display and disables it permanently.
    pub fn rule_out(&self) {
        self.hide_during(|state| {
            state.rows = None;
            state.is_ruled_out = true;
        });
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.0)
    }
}
