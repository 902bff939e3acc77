//! Stops a subcommand at its first write to stdout, so that a test can act in the middle of it.

use crate::env::{self, Admin};
use std::io::{self, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Child, Stdio};
use std::sync::mpsc::IntoIter;

/// A subcommand whose stdout is full. It is killed on drop.
pub struct Stalled {
    child: Child,
    stdout: UnixStream,
    messages: IntoIter<String>,
}

impl Stalled {
    pub fn start(admin: &Admin, line: &str) -> Self {
        let (stdout, mut full) = UnixStream::pair().unwrap();
        full.set_nonblocking(true).unwrap();
        while full.write(&[b'\n'; 1024]).is_ok() {}
        full.set_nonblocking(false).unwrap();
        let mut command = env::on("worker", &env::shared().url, &admin.queue);
        command.args(line.split(' '));
        command.stdout(OwnedFd::from(full)).stderr(Stdio::piped());
        let mut child = env::launch(&mut command);
        Self {
            messages: env::messages_of(&mut child),
            child,
            stdout,
        }
    }

    /// Lets the command finish, and returns its exit code and stderr.
    pub fn release(mut self) -> (Option<i32>, String) {
        self.stdout.set_read_timeout(Some(env::DEADLINE)).unwrap();
        io::copy(&mut self.stdout, &mut io::sink()).unwrap();
        let stderr = self.messages.by_ref().map(|line| line + "\n").collect();
        (self.child.wait().unwrap().code(), stderr)
    }
}

impl Drop for Stalled {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
