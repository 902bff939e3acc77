//! Passwords must not appear in error output, in a running process's arguments, or in anything that
//! a worker's commands can read.

/// Passwords never appear in the commands' output.
mod messages;

/// Passwords are hidden from other processes.
mod processes;

use crate::env::{self, Broker, Ended, command, spawn};
use base64::Engine as _;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use std::path::PathBuf;
use std::process::Command;

/// The part of the password that survives every encoding.
const CORE: &str = "hunter2";

/// A password with the special characters of URLs, shells, JSON and Rust.
fn password() -> String {
    format!("p%4ss:w/ö@rd?#[]& \"'\\`$<>{CORE}")
}

fn encoded() -> String {
    utf8_percent_encode(&password(), NON_ALPHANUMERIC).to_string()
}

/// A broker user with the test password and a password file.
struct User {
    name: String,
    file: PathBuf,
    /// The broker on which the user exists, if any.
    broker: Option<&'static Broker>,
}

impl User {
    /// Creates a user with full permissions on `broker`.
    fn new(broker: &'static Broker) -> Self {
        let mut user = Self::unknown();
        broker.add_users([(user.name.as_str(), password().as_str(), [".*"; 3])]);
        user.broker = Some(broker);
        user
    }

    /// Describes a user that exists on no broker.
    fn unknown() -> Self {
        let name = env::unique("user");
        let file = std::env::temp_dir().join(&name);
        std::fs::write(&file, password() + "\n").unwrap();
        let broker = None;
        Self { name, file, broker }
    }

    /// Builds both commands for `address`, once for each way of passing the password.
    fn commands(&self, address: &str) -> Vec<Command> {
        let with = format!("amqp://{}:{}@{address}", self.name, encoded());
        let without = format!("amqp://{}@{address}", self.name);
        let file = self.file.to_str().unwrap();
        let mut commands = Vec::new();
        for name in ["new_task", "worker"] {
            for way in ["--url", "-u", "AMQP_URL", "--password-file"] {
                let mut command = command(name);
                match way {
                    "--url" => command.arg(format!("--url={with}")),
                    "-u" => command.args(["-u", &with]),
                    "AMQP_URL" => command.env("AMQP_URL", &with),
                    _ => command.args(["-u", &without, "--password-file", file]),
                };
                commands.push(command);
            }
        }
        commands
    }

    /// Runs the commands verbosely in both log formats, expecting `code` and no password.
    fn expect_failure(&self, address: &str, arguments: &[&str], code: i32) {
        // The timeout also gives 69, so it must not expire while a busy broker prepares its refusal.
        let timeout = if code == 69 { "2s" } else { "30s" };
        for format in ["text", "json"] {
            let mut running = Vec::new();
            for mut command in self.commands(address) {
                command.args(["-vv", "--log-format", format, "--connect-timeout", timeout]);
                command.args(["--retry-for", "0s"]).args(arguments);
                running.push(spawn(command));
            }
            for command in running {
                let ended = command.ended();
                assert_silent(&ended);
                ended.expect(code);
            }
        }
    }
}

impl Drop for User {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.file);
        if let Some(broker) = self.broker {
            broker.delete_users([self.name.as_str()]);
        }
    }
}

/// Fails the test if `text` contains the password in any encoding.
fn expect_no_secret(what: &str, text: &str, user: &str) {
    let base64 = |text: &str| base64::engine::general_purpose::STANDARD.encode(text);
    let log_in = base64(&format!("\0{user}\0{}", password()));
    for form in [CORE, &base64(&password()), &base64(&encoded()), &log_in] {
        assert!(!text.contains(form), "{what} holds {form}:\n{text}");
    }
}

fn assert_silent(ended: &Ended) {
    for text in [&ended.stdout, &ended.stderr] {
        // Check only the output, not the command line that the test supplied.
        expect_no_secret(&format!("{}", ended.status), text, "");
    }
}

fn address(broker: &Broker) -> String {
    let (_, address) = broker.url.rsplit_once('@').unwrap();
    address.trim_end_matches('/').to_owned()
}
