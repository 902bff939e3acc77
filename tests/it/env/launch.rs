//! Starts processes so that they inherit no terminal of another test.
//!
//! `openpty` returns descriptors that become close-on-exec only afterwards. A process that starts in between keeps the
//! terminal open, and the terminal's test waits for that process. If that process is a broker, the test never ends.

use super::cleanup::run_marker;
use super::evidence::{self, StderrReporter};
use portable_pty::{PtyPair, PtySize, native_pty_system};
use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Output, Stdio};
use std::sync::{RwLock, mpsc};
use std::thread;

/// Locked for writing while a descriptor may be inherited.
static DESCRIPTORS: RwLock<()> = RwLock::new(());

pub(super) fn open_terminal(size: PtySize) -> PtyPair {
    let _exclusive = DESCRIPTORS.write();
    native_pty_system().openpty(size).unwrap()
}

/// Replaces [`Command::spawn`]. The process and its children end with the tests.
pub fn launch(command: &mut Command) -> Child {
    let child = launch_unmarked(command.envs([run_marker()]));
    evidence::note_process(child.id(), command);
    child
}

/// Like [`launch`], for a test that has no use for the process's stderr unless it fails.
pub fn launch_reporting_stderr(command: &mut Command) -> Child {
    let mut child = launch(command.stderr(Stdio::piped()));
    drop(messages_of(&mut child));
    child
}

/// Takes the piped stderr of `child`, and returns its lines. All of them are reported, even if the test reads no more.
pub fn messages_of(child: &mut Child) -> mpsc::IntoIter<String> {
    let stderr = BufReader::new(child.stderr.take().unwrap());
    let mut reporter = StderrReporter::of(child.id());
    let (sender, receiver) = mpsc::channel();

    thread::spawn(move || {
        for line in stderr.split(b'\n').map_while(Result::ok) {
            reporter.add(&line);
            let _ = sender.send(String::from_utf8_lossy(&line).into_owned());
        }
    });
    receiver.into_iter()
}

pub(super) fn launch_unmarked(command: &mut Command) -> Child {
    let _shared = DESCRIPTORS.read();
    let child = command.spawn();
    child.unwrap_or_else(|error| panic!("{command:?}: {error}"))
}

/// Replaces [`Command::output`] for a command that may leave a process behind.
pub(super) fn output_of(command: &mut Command) -> Output {
    command.stdin(Stdio::null());
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let child = launch(command);
    let mut reporter = StderrReporter::of(child.id());

    let output = child.wait_with_output().unwrap();
    let lines = output.stderr.split_inclusive(|byte| *byte == b'\n');
    lines.for_each(|line| reporter.add(line));
    output
}
