//! Runs a command in a pseudo-terminal and reads the screen.

use super::launch::open_terminal;
use super::{DEADLINE, evidence};
use portable_pty::{Child, CommandBuilder, MasterPty, PtySize};
use std::ffi::OsString;
use std::fs;
use std::io::{Read as _, Write};
use std::os::unix::fs::MetadataExt as _;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use vt100::Parser;

/// An emulated terminal with a running command.
pub struct Terminal {
    parser: Arc<Mutex<Parser>>,
    _last_screen: LastScreen,
    master: Box<dyn MasterPty + Send>,
    keys: Box<dyn Write + Send>,
    child: Box<dyn Child + Send + Sync>,
    reader: JoinHandle<()>,
}

/// Reports the screen when it is dropped. The screen has the stderr of the terminal's processes.
struct LastScreen(Arc<Mutex<Parser>>);

impl Drop for LastScreen {
    fn drop(&mut self) {
        if !self.0.is_poisoned() {
            evidence::show_text("the last screen of a terminal", &text(&self.0));
        }
    }
}

impl Terminal {
    /// Runs `command` in a terminal with this many `columns` and `rows`.
    pub fn run(command: &Command, columns: u16, rows: u16) -> Self {
        let (master, child) = in_terminal(command, columns, rows);
        let parser = Parser::new(rows.try_into().unwrap(), columns.try_into().unwrap(), 0);
        let parser = Arc::new(Mutex::new(parser));
        let mut output = master.try_clone_reader().unwrap();
        let shown = Arc::clone(&parser);
        let reader = thread::spawn(move || {
            let mut chunk = [0; 4096];
            // On Linux, reading a closed terminal returns an error instead of EOF.
            while let Ok(count @ 1..) = output.read(&mut chunk) {
                shown.lock().unwrap().process(&chunk[..count]);
            }
        });
        Self {
            _last_screen: LastScreen(Arc::clone(&parser)),
            parser,
            keys: master.take_writer().unwrap(),
            master,
            child,
            reader,
        }
    }

    /// The screen's text, one line per row.
    pub fn screen(&self) -> String {
        text(&self.parser)
    }

    /// Waits until the screen contains `text`, and returns the whole screen.
    pub fn shows(&self, text: &str) -> String {
        let mut screen = String::new();
        let shown = wait_until(|| {
            screen = self.screen();
            screen.contains(text)
        });
        assert!(shown, "no `{text}` on the screen:\n{screen}");
        screen
    }

    /// Types `keys`.
    pub fn press(&mut self, keys: &str) {
        self.keys.write_all(keys.as_bytes()).unwrap();
        self.keys.flush().unwrap();
    }

    /// Presses Ctrl+C between two redraws, because the terminal then discards unread output.
    pub fn interrupt(&mut self) {
        let is_drawn = || self.parser.lock().unwrap().screen().cursor_position().1 == 0;
        assert!(wait_until(is_drawn), "the cursor does not rest");
        self.press("\x03");
    }

    /// Waits for the command to exit, and returns its exit code and the final screen.
    pub fn ended(mut self) -> (u32, String) {
        let mut code = None;
        let is_over = wait_until(|| {
            code = self.child.try_wait().unwrap();
            code.is_some()
        });
        if !is_over {
            let _ = self.child.kill();
            panic!("it did not end:\n{}", self.screen());
        }
        drop(self.master);
        self.reader.join().unwrap();
        let screen = text(&self.parser);
        (code.map_or(u32::MAX, |code| code.exit_code()), screen)
    }
}

/// Runs `command` in a terminal whose output is not read. [`close_terminal`] closes it.
pub fn in_terminal(
    command: &Command,
    columns: u16,
    rows: u16,
) -> (Box<dyn MasterPty + Send>, Box<dyn Child + Send + Sync>) {
    let pair = open_terminal(size(columns, rows));
    let mut builder = CommandBuilder::new(command.get_program());
    builder.args(command.get_args());
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => builder.env(name, value),
            None => builder.env_remove(name),
        }
    }

    let (name, value) = super::cleanup::run_marker();
    builder.env(name, value);
    builder.env("TERM", "xterm-256color");
    let folder: Option<OsString> = command.get_current_dir().map(Into::into);
    builder.cwd(folder.unwrap_or_else(|| super::root().into()));
    let child = pair.slave.spawn_command(builder).unwrap();
    evidence::note_process(child.process_id().unwrap(), command);
    (pair.master, child)
}

/// Closes the terminal of `child`, and waits until it is gone: a process that another test is spawning has a copy of
/// `master` until its `exec`.
pub fn close_terminal(master: Box<dyn MasterPty + Send>, child: &dyn Child) {
    let stdout = format!("/proc/{}/fd/1", child.process_id().unwrap());
    drop(master);
    let is_open = || fs::metadata(&stdout).is_ok_and(|terminal| terminal.nlink() > 0);
    assert!(wait_until(|| !is_open()), "the terminal stays open");
}

/// Reads the screen row by row, so that wrapped rows stay separate.
fn text(parser: &Mutex<Parser>) -> String {
    let parser = parser.lock().unwrap();
    let (_, columns) = parser.screen().size();
    let rows = parser.screen().rows(0, columns.get());
    let rows: Vec<_> = rows.map(|row| row.trim_end().to_owned()).collect();
    rows.join("\n").trim_end().to_owned()
}

/// Polls a condition, and returns whether it held before the deadline.
fn wait_until(mut condition: impl FnMut() -> bool) -> bool {
    let deadline = Instant::now() + DEADLINE;
    while !condition() {
        if Instant::now() >= deadline {
            return false;
        }
        thread::sleep(Duration::from_millis(10));
    }
    true
}

fn size(columns: u16, rows: u16) -> PtySize {
    PtySize {
        rows,
        cols: columns,
        ..PtySize::default()
    }
}
