//! Starts processes so that they inherit no terminal of another test.
//!
//! `openpty` returns descriptors that become close-on-exec only afterwards. A process that starts in between keeps the
//! terminal open, and the terminal's test waits for that process. If that process is a broker, the test never ends.

use super::cleanup::run_marker;
use super::evidence;
use portable_pty::{PtyPair, PtySize, native_pty_system};
use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Output, Stdio};
use std::sync::RwLock;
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
    let messages = messages_of(&mut child);
    thread::spawn(move || messages.for_each(drop));
    child
}

/// Takes the piped stderr of `child`, and returns its lines. A test that fails shows those that it has read.
pub fn messages_of(child: &mut Child) -> impl Iterator<Item = String> + use<> {
    let stderr = BufReader::new(child.stderr.take().unwrap());
    let mut report = evidence::stderr_reporter(child.id());

    stderr.split(b'\n').map_while(Result::ok).map(move |line| {
        report(&line);
        String::from_utf8_lossy(&line).into_owned()
    })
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
    let report = evidence::stderr_reporter(child.id());

    let output = child.wait_with_output().unwrap();
    let lines = output.stderr.split_inclusive(|byte| *byte == b'\n');
    lines.for_each(report);
    output
}
