//! A running process with captured output.

use super::DEADLINE;
use super::ended::Ended;
use super::evidence::{self, StderrReporter};
use super::lines::Lines;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::cell::Cell;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

/// Starts a command and captures its stdout and stderr.
pub fn spawn(mut command: Command) -> Running {
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let line = format!("{command:?}");
    let mut child = super::launch(&mut command);
    let stdout = child.stdout.take().unwrap();
    let stderr = child.stderr.take().unwrap();
    let mut reporter = StderrReporter::of(child.id());
    Running {
        line,
        stdout: Lines::read(stdout, |_| {}),
        stderr: Lines::read(stderr, move |line| reporter.add(line)),
        child,
        ended: false,
        signalled: Cell::new(false),
    }
}

/// A running process, killed on drop.
pub struct Running {
    line: String,
    child: Child,
    stdout: Lines,
    stderr: Lines,
    ended: bool,
    signalled: Cell<bool>,
}

impl Running {
    /// Waits for the next line on stdout.
    pub fn line(&mut self) -> String {
        match self.stdout.next() {
            Ok(line) => line,
            Err(why) => self.fail(&format!("no further line on stdout: {why:?}")),
        }
    }

    /// Waits for a line on stderr that holds `text`, and returns it.
    pub fn message(&mut self, text: &str) -> String {
        self.message_within(text, DEADLINE)
    }

    /// Like [`Self::message`], for a message that comes only after a long timeout.
    pub fn message_within(&mut self, text: &str, limit: Duration) -> String {
        let deadline = Instant::now() + limit;
        loop {
            match self.stderr.next_by(deadline) {
                Ok(line) if line.contains(text) => return line,
                Ok(_) => {}
                Err(why) => self.fail(&format!("nothing like {text:?} on stderr: {why:?}")),
            }
        }
    }

    /// Waits for an event of this name, skipping others.
    pub fn event(&mut self, name: &str) -> Value {
        self.any_event(&[name])
    }

    /// Waits for an event of one of these names, skipping others.
    pub fn any_event(&mut self, names: &[&str]) -> Value {
        self.event_where(names, |_| true)
    }

    /// Waits for an event about a body.
    pub fn event_of(&mut self, name: &str, body: &str) -> Value {
        self.event_where(&[name], |event| event["body"] == body)
    }

    /// Uses one overall deadline, so that a stream of other events cannot extend the wait.
    fn event_where(&mut self, names: &[&str], matches: impl Fn(&Value) -> bool) -> Value {
        let deadline = Instant::now() + DEADLINE;
        loop {
            let event = match self.stdout.next_by(deadline) {
                Ok(line) => serde_json::from_str::<Value>(&line)
                    .unwrap_or_else(|error| self.fail(&format!("{line}: {error}"))),
                Err(why) => self.fail(&format!("no event {names:?}: {why:?}")),
            };
            if names.iter().any(|name| event["event"] == *name) && matches(&event) {
                return event;
            }
        }
    }

    /// The process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Whether the process has exited.
    pub fn has_exited(&mut self) -> bool {
        self.child.try_wait().unwrap().is_some()
    }

    /// Takes the piped stdin. Dropping it sends EOF.
    pub fn stdin(&mut self) -> ChildStdin {
        self.child.stdin.take().unwrap()
    }

    /// Sends a signal, pausing first if one was sent before. The command merges signals that arrive soon after
    /// it handled the previous one, and it may handle that one late.
    pub fn signal(&self, signal: Signal) {
        const SIGNAL_GAP: Duration = Duration::from_millis(150);
        if self.signalled.replace(true) {
            thread::sleep(SIGNAL_GAP);
        }
        let pid = Pid::from_child(&self.child);
        kill_process(pid, signal).unwrap();
    }

    /// `kill -9`, as by hand or by the kernel when memory is short.
    pub fn kill(&mut self) {
        self.signal(Signal::KILL);
        self.child.wait().unwrap();
    }

    /// Waits for the process to exit.
    pub fn ended(self) -> Ended {
        self.ended_within(DEADLINE)
    }

    /// Like [`Self::ended`], for a process that may take longer than most.
    pub fn ended_within(self, limit: Duration) -> Ended {
        self.ended_while(limit, |_| {})
    }

    /// Waits for the process to exit, and also returns its peak memory in KiB. File-backed pages are excluded,
    /// because a debug binary is large.
    pub fn ended_with_peak(self) -> (Ended, u64) {
        let mut peak = 0;
        let ended = self.ended_while(DEADLINE, |pid| {
            // Until it calls exec, the child shares this process's memory.
            let name = std::fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
            if !["new_task", "worker"].contains(&name.trim_end()) {
                return;
            }
            let status = std::fs::read_to_string(format!("/proc/{pid}/status"));
            let status = status.unwrap_or_default();
            let field = |name| {
                let line = status.lines().find_map(|line| line.strip_prefix(name));
                line.and_then(|line| line.trim().strip_suffix(" kB")?.parse::<u64>().ok())
            };
            let most = field("VmHWM:").unwrap_or(0);
            peak = peak.max(most.saturating_sub(field("RssFile:").unwrap_or(0)));
        });
        (ended, peak)
    }

    fn ended_while(mut self, limit: Duration, mut sample: impl FnMut(u32)) -> Ended {
        let deadline = Instant::now() + limit;
        let status = loop {
            sample(self.child.id());
            match self.child.try_wait().unwrap() {
                Some(status) => break status,
                None if Instant::now() > deadline => self.fail("it does not end"),
                None => thread::sleep(Duration::from_millis(2)),
            }
        };
        self.ended = true;
        evidence::report(&format!("[{}] {status}", self.child.id()));

        Ended {
            line: std::mem::take(&mut self.line),
            status,
            stdout: self.stdout.rest(),
            stderr: self.stderr.rest(),
        }
    }

    /// Sends SIGTERM and waits for the process to exit.
    pub fn stopped(self) -> Ended {
        self.signal(Signal::TERM);
        self.ended()
    }

    fn fail(&mut self, why: &str) -> ! {
        let _ = self.child.kill();
        panic!(
            "{why}\ncommand: {}\n--- stdout\n{}--- stderr\n{}",
            self.line,
            self.stdout.rest(),
            self.stderr.rest()
        );
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if self.ended {
            return;
        }

        let _ = self.child.kill();
        let _ = self.child.wait();

        if thread::panicking() {
            // This waits for the last lines, which would otherwise be reported after the test has ended.
            self.stderr.rest();
            let title = format!("the stdout of [{}]", self.child.id());
            evidence::show_text(&title, &self.stdout.rest());
        }
    }
}
