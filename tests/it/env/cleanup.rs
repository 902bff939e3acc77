//! Stops what a test has started, even if the tests are interrupted or killed.

use super::commands::wrapped;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};

/// Waits for EOF on stdin, and then runs its arguments. The shell keeps the tests' stderr open, so whoever reads that
/// stream to its end has also waited for the cleanup.
const WATCHDOG: &str = r#"read -r _; "$@" 3>&2 > /dev/null 2>&1"#;

/// A command that runs when this value is dropped, or when this process ends in any way.
pub struct Cleanup(Child);

impl Cleanup {
    pub fn new(command: &Command) -> Self {
        let mut watchdog = wrapped(&["sh", "-c", WATCHDOG, "sh"], command);
        // A process group of its own shields the watchdog from Ctrl+C.
        watchdog.process_group(0).stdin(Stdio::piped());
        Self(super::launch(&mut watchdog))
    }
}

impl Drop for Cleanup {
    fn drop(&mut self) {
        drop(self.0.stdin.take());
        let _ = self.0.wait();
    }
}
