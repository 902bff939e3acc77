//! Assertions on a finished process.

use serde_json::Value;
use std::fmt;
use std::process::ExitStatus;

/// The exit status and output of a finished process.
pub struct Ended {
    pub(super) line: String,
    pub status: ExitStatus,
    pub stdout: String,
    pub stderr: String,
}

impl Ended {
    /// Fails the test unless the exit code is `code`.
    #[track_caller]
    pub fn expect(self, code: i32) -> Self {
        assert_eq!(self.status.code(), Some(code), "{self}");
        self
    }

    /// Fails the test unless the exit code is 1 if the JSON events report a dead letter, and 0 otherwise.
    #[track_caller]
    pub fn expect_by_dead_letters(self) -> Self {
        let has_dead_letter = !self.events("dead_lettered").is_empty();
        self.expect(i32::from(has_dead_letter))
    }

    /// Fails the test unless stderr contains `text`.
    #[track_caller]
    pub fn says(self, text: &str) -> Self {
        assert!(self.stderr.contains(text), "stderr lacks {text:?}\n{self}");
        self
    }

    /// Fails the test unless the summary counts this many successes, in this call and in earlier calls together.
    #[track_caller]
    pub fn has_done_in_all(self, total: u64) -> Self {
        let has_split = |earlier| {
            self.stderr.contains(&match earlier {
                0 => format!(": {total} done, after"),
                _ => format!(": {} done, {earlier} done earlier", total - earlier),
            })
        };
        assert!((0..=total).any(has_split), "not {total} done\n{self}");
        self
    }

    /// The events of this name on stdout.
    pub fn events(&self, name: &str) -> Vec<Value> {
        let events = self.stdout.lines().map(|line| {
            serde_json::from_str::<Value>(line).unwrap_or_else(|error| panic!("{line}: {error}"))
        });
        events.filter(|event| event["event"] == name).collect()
    }

    /// The bodies of the events of this name.
    pub fn bodies(&self, name: &str) -> Vec<String> {
        let events = self.events(name).into_iter();
        events
            .map(|event| event["body"].as_str().unwrap_or_default().to_owned())
            .collect()
    }
}

impl fmt::Display for Ended {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "command: {}\n{}\n--- stdout\n{}--- stderr\n{}",
            self.line, self.status, self.stdout, self.stderr
        )
    }
}
