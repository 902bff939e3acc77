//! Verifies that the permissions in docs/permissions.md are sufficient and minimal. Without any one
//! of them, the command explains the refusal and exits with 77. The exception is a result that a
//! worker may not publish: its task still completes.

/// The three roles cover every feature.
mod roles;

/// Permissions for sending tasks.
mod sending;

/// Users who steer workers, and workers that can be steered.
mod steering;

/// Workers and senders that lack the permission to be seen.
mod visibility;

/// Permissions for workers and administration.
mod working;

use crate::env::{self, Broker, Ended, command, spawn};
use std::collections::BTreeMap;

/// The broker's regular expressions for what a user may configure, write and read.
#[derive(Clone)]
struct Permissions {
    configure: String,
    write: String,
    read: String,
}

impl Permissions {
    /// The permissions that docs/permissions.md lists for `command` on `queue`.
    fn of(command: &str, queue: &str) -> Self {
        let page = std::fs::read_to_string(env::root().join("docs/permissions.md")).unwrap();
        let (_, table) = page.split_once("## What each command needs").unwrap();
        let prefix = format!("| `{command}`");
        let row = table
            .lines()
            .find(|line| line.starts_with(&prefix))
            .unwrap();
        // Markdown tables escape `|`. Test queue names contain no dots, so they need no escaping.
        let row = row.replace("\\|", "\0").replace('Q', queue);
        let cells =
            row.split('|')
                .skip(2)
                .take(3)
                .map(|cell| match cell.trim().trim_matches('`') {
                    "" => "^$".to_owned(),
                    pattern => pattern.replace('\0', "|"),
                });
        let [configure, write, read] = cells.collect::<Vec<_>>().try_into().unwrap();
        Self {
            configure,
            write,
            read,
        }
    }

    /// Every variant of these permissions that lacks exactly one.
    fn each_missing_one(&self) -> Vec<Self> {
        let mut less = vec![self.clone(), self.clone(), self.clone()];
        let nothing = "^$";
        nothing.clone_into(&mut less[0].configure);
        nothing.clone_into(&mut less[1].write);
        nothing.clone_into(&mut less[2].read);
        less.retain(|less| less.key() != self.key());
        less
    }

    fn key(&self) -> (String, String, String) {
        let Self {
            configure,
            write,
            read,
        } = self.clone();
        (configure, write, read)
    }
}

/// Temporary broker users, keyed by their permissions.
struct Users<'a> {
    broker: &'a Broker,
    names: BTreeMap<(String, String, String), String>,
}

impl<'a> Users<'a> {
    fn new(broker: &'a Broker, all: &[Permissions]) -> Self {
        let mut names: BTreeMap<(String, String, String), String> = BTreeMap::new();
        for permissions in all {
            for user in permissions.each_missing_one().iter().chain([permissions]) {
                names.insert(user.key(), env::unique("user"));
            }
        }
        broker.add_users(names.iter().map(|((configure, write, read), name)| {
            (name.as_str(), "pw", [configure.as_str(), write, read])
        }));
        Self { broker, names }
    }

    /// Runs a command as the user with these permissions.
    fn run(&self, permissions: &Permissions, queue: &str, words: &[&str]) -> Ended {
        let name = &self.names[&permissions.key()];
        let url = self.broker.url_with(&format!("{name}:pw"), "");
        let mut command = command(words[0]);
        command.args(["-u", &url, "-q", queue]).args(&words[1..]);
        spawn(command).ended()
    }

    /// Asserts that the command succeeds with `permissions` and fails without any one of them.
    fn expect_minimal(&self, permissions: &Permissions, queue: &str, words: &[&str]) -> Ended {
        for less in permissions.each_missing_one() {
            let refused = self.run(&less, queue, words);
            refused
                .expect(77)
                .says("refused access")
                .says("set_permissions");
        }

        let makes_dead_letter = words.ends_with(&["--", "false"]);
        self.run(permissions, queue, words)
            .expect(i32::from(makes_dead_letter))
    }
}

impl Drop for Users<'_> {
    fn drop(&mut self) {
        self.broker
            .delete_users(self.names.values().map(String::as_str));
    }
}
