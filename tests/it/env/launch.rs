//! Starts processes so that they inherit no terminal of another test.
//!
//! `openpty` returns descriptors that become close-on-exec only afterwards. A process that starts in between keeps the
//! terminal open, and the terminal's test waits for that process. If that process is a broker, the test never ends.

use super::cleanup::run_marker;
use portable_pty::{PtyPair, PtySize, native_pty_system};
use std::process::{Child, Command, Output, Stdio};
use std::sync::RwLock;

/// Locked for writing while a descriptor may be inherited.
static DESCRIPTORS: RwLock<()> = RwLock::new(());

pub(super) fn open_terminal(size: PtySize) -> PtyPair {
    let _exclusive = DESCRIPTORS.write();
    native_pty_system().openpty(size).unwrap()
}

/// Replaces [`Command::spawn`]. The process and its children end with the tests.
pub fn launch(command: &mut Command) -> Child {
    launch_unmarked(command.envs([run_marker()]))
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
    launch(command).wait_with_output().unwrap()
}
