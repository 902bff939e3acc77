//! Keeps live displays from drawing or erasing while this process is in the background, because the terminal's last
//! lines then belong to another program.

use super::screen;
use indicatif::{ProgressBar, ProgressDrawTarget};
use rustix::process::getpgrp;
use rustix::termios::tcgetpgrp;
use std::cell::Cell;
use std::io;
use std::os::fd::AsFd;

/// Whether another process group has the foreground of `terminal`.
pub fn is_in_background(terminal: impl AsFd) -> bool {
    tcgetpgrp(terminal).is_ok_and(|foreground| foreground != getpgrp())
}

/// A progress bar that is drawn on stderr only while this process is in the foreground.
pub(super) struct ForegroundBar {
    bar: ProgressBar,
    is_on_screen: Cell<bool>,
}

impl ForegroundBar {
    pub(super) fn new() -> Self {
        Self {
            bar: ProgressBar::hidden(),
            is_on_screen: Cell::new(false),
        }
    }

    /// Returns the progress bar so that the caller can draw it, or `None` if this process is in the background and must
    /// not draw.
    pub(super) fn for_drawing(&self) -> Option<&ProgressBar> {
        if self.on_screen().is_none() {
            if is_in_background(io::stderr()) {
                return None;
            }
            self.bar.set_draw_target(screen::draw_target());
            self.is_on_screen.set(true);
        }

        Some(&self.bar)
    }

    /// Returns the progress bar if it currently has lines on the screen. If this process has moved to the background,
    /// forgets those lines and returns `None`, because erasing them could erase another program's output.
    pub(super) fn on_screen(&self) -> Option<&ProgressBar> {
        if self.is_on_screen.get() && is_in_background(io::stderr()) {
            self.forget();
        }
        if self.is_on_screen.get() {
            Some(&self.bar)
        } else {
            None
        }
    }

    /// Erases the bar until the next redraw.
    pub(super) fn clear(&self) {
        if let Some(bar) = self.on_screen() {
            bar.finish_and_clear();
            self.forget();
            bar.reset();
        }
    }

    fn forget(&self) {
        self.bar.set_draw_target(ProgressDrawTarget::hidden());
        self.is_on_screen.set(false);
    }
}

impl Drop for ForegroundBar {
    fn drop(&mut self) {
        // Clear the bar here, because indicatif's own drop would erase its lines even if this process is in the
        // background.
        self.clear();
    }
}
