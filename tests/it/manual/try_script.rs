//! `scripts/try`, with the README's first job.

use crate::env::{self, Cleanup, Ended, broker_script};
use std::path::Path;
use std::process::{Command, Stdio};

/// A private broker, which is deleted on drop.
struct TryBroker {
    name: String,
    _stop: Cleanup,
}

impl TryBroker {
    fn new() -> Self {
        env::require_rabbitmq();
        let name = format!("test-try-{}", std::process::id());
        Self {
            _stop: Cleanup::new(broker_script(Some(&name)).arg("stop")),
            name,
        }
    }

    fn run(&self, directory: &Path, line: &str) -> Ended {
        let state = tempfile::tempdir().unwrap();
        let mut command = Command::new(env::root().join("scripts/try"));
        command
            .arg(line)
            .current_dir(directory)
            .env("BIN_DIR", env::bin_dir())
            .env("TRY_BROKER", &self.name)
            .env("CHECKOUT", env::root())
            .env("XDG_STATE_HOME", state.path())
            .env("AMQP_URL", "to be replaced")
            .stdin(Stdio::null());
        let mut running = env::spawn(command);
        running.message("is ready");
        running.ended()
    }

    fn is_running(&self) -> bool {
        let output = broker_script(Some(&self.name)).arg("status").output();
        output.unwrap().status.success()
    }
}

fn job_in_readme() -> String {
    let readme = std::fs::read_to_string(env::root().join("README.md")).unwrap();
    let mut first_screen = readme.lines().take(40);
    let job = first_screen.find_map(|line| line.strip_prefix("scripts/try '")?.strip_suffix('\''));
    job.unwrap().to_owned()
}

#[test]
#[ignore = "starts a broker"]
fn a_line_runs_on_a_private_broker_that_keeps_its_tasks() {
    let broker = TryBroker::new();
    // The inner call shares the broker, and must leave it running.
    let line = r#""$CHECKOUT/scripts/try" new_task -q kept 'a b' && new_task -q kept c && exit 7"#;
    let first = broker.run(env::root(), &format!("{} && {line}", job_in_readme()));
    let first = first.expect(7);
    assert!(
        first.stdout.contains(" [x] Received Hello...\n [x] Done\n"),
        "{first}"
    );
    assert!(!broker.is_running(), "the broker is still running");

    let directory = tempfile::tempdir().unwrap();
    let line = "worker -q kept --quiet --exit-when-empty -- touch {} && ls";
    let second = broker.run(directory.path(), line).expect(0);
    assert_eq!(second.stdout, "a b\nc\n");
}
