//! The terminal on which indicatif draws, with the cursor in the first column between two frames.
//!
//! indicatif leaves the cursor after the last column, where the echo of Ctrl+C or Ctrl+Z would wrap into a row that is
//! never cleared. The carriage return is part of the frame's write, so that no key press can come before it.

use console::Term;
use indicatif::{ProgressDrawTarget, TermLike};
use std::io;

/// The limit for the frames per second, which is indicatif's default.
const MAX_FRAME_RATE: u8 = 20;

/// Returns a target that draws on stderr, or a hidden one if stderr is no capable terminal.
pub(super) fn draw_target() -> ProgressDrawTarget {
    if ProgressDrawTarget::stderr().is_hidden() {
        return ProgressDrawTarget::hidden();
    }
    let screen = Screen(Term::buffered_stderr());
    ProgressDrawTarget::term_like_with_hz(Box::new(screen), MAX_FRAME_RATE)
}

#[derive(Debug)]
struct Screen(Term);

impl TermLike for Screen {
    fn flush(&self) -> io::Result<()> {
        self.0.write_str("\r")?;
        self.0.flush()
    }

    fn width(&self) -> u16 {
        self.0.width()
    }

    fn height(&self) -> u16 {
        self.0.height()
    }

    fn move_cursor_up(&self, count: usize) -> io::Result<()> {
        self.0.move_cursor_up(count)
    }

    fn move_cursor_down(&self, count: usize) -> io::Result<()> {
        self.0.move_cursor_down(count)
    }

    fn move_cursor_right(&self, count: usize) -> io::Result<()> {
        self.0.move_cursor_right(count)
    }

    fn move_cursor_left(&self, count: usize) -> io::Result<()> {
        self.0.move_cursor_left(count)
    }

    fn write_line(&self, line: &str) -> io::Result<()> {
        self.0.write_line(line)
    }

    fn write_str(&self, text: &str) -> io::Result<()> {
        self.0.write_str(text)
    }

    fn clear_line(&self) -> io::Result<()> {
        self.0.clear_line()
    }
}
