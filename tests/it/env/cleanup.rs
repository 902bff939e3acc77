//! Stops what a test has started, even if the tests are interrupted or killed.

use super::commands::wrapped;
use super::launch::launch_unmarked;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::sync::LazyLock;
use uuid::Uuid;

/// Waits for EOF on stdin, and then runs its arguments. The shell keeps the tests' stderr open, so whoever reads that
/// stream to its end has also waited for the cleanup.
const WATCHDOG: &str = r#"read -r _; "$@" 3>&2 > /dev/null 2>&1"#;

/// Kills each process that has the entry `$0` in its environment. Only Linux shows the environments.
const KILL_MARKED: &str = r#"kill -9 $(grep -lsxz "$0" /proc/[0-9]*/environ | cut -d / -f 3)"#;

/// A command that runs when this value is dropped, or when this process ends in any way.
pub struct Cleanup(Child);

impl Cleanup {
    pub fn new(command: &Command) -> Self {
        let mut watchdog = wrapped(&["sh", "-c", WATCHDOG, "sh"], command);
        // A process group of its own shields the watchdog from Ctrl+C.
        watchdog.process_group(0).stdin(Stdio::piped());
        Self(launch_unmarked(&mut watchdog))
    }
}

impl Drop for Cleanup {
    fn drop(&mut self) {
        drop(self.0.stdin.take());
        let _ = self.0.wait();
    }
}

/// The name and value of a variable that marks the processes of this run, which are killed when the run ends. After
/// Ctrl+C, a task would otherwise wait for its gate for ever, and its worker for the task.
pub(super) fn run_marker() -> (&'static str, &'static str) {
    const NAME: &str = "IT_RUN_ID";
    static RUN: LazyLock<(String, Cleanup)> = LazyLock::new(|| {
        let id = Uuid::now_v7().to_string();
        let entry = format!("{NAME}={id}");
        (
            id,
            Cleanup::new(Command::new("sh").args(["-c", KILL_MARKED, &entry])),
        )
    });
    (NAME, &RUN.0)
}
