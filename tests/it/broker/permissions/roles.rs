//! The three roles cover every feature.

use crate::env::{self, Admin, Ended, Running, relay, shared};
use std::process::Command;
use std::sync::{Arc, Mutex};

const PAGE: &str = include_str!("../../../../docs/permissions.md");

/// `channel.close` with the code 403.
const ACCESS_REFUSED: [u8; 6] = [0, 20, 0, 40, 1, 147];

/// A user with one of the page's roles.
struct Role {
    user: String,
    url: String,
    queue: String,
    /// All refusals of the broker, including those that a command does not report.
    refusals: Arc<Mutex<Vec<String>>>,
}

impl Role {
    fn new(role: &str, admin: &Admin) -> Self {
        let user = env::unique(role);
        let patterns = patterns(role);
        let patterns: Vec<&str> = patterns.lines().collect();
        shared().add_users([(user.as_str(), "pw", patterns.try_into().unwrap())]);
        let refusals = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&refusals);
        let url = relay(
            &shared().url_with(&format!("{user}:pw"), ""),
            move |method| {
                if let Some(text) = method.strip_prefix(&ACCESS_REFUSED) {
                    seen.lock()
                        .unwrap()
                        .push(String::from_utf8_lossy(text).into_owned());
                }
                method
            },
        );
        let queue = admin.queue.clone();
        Self {
            user,
            url,
            queue,
            refusals,
        }
    }

    /// Starts a command line, split at spaces.
    fn start(&self, line: &str) -> Running {
        let (program, arguments) = line.split_once(' ').unwrap();
        let mut command = env::on(program, &self.url, &self.queue);
        command.env("TASK_HISTORY", "1").args(arguments.split(' '));
        env::spawn(command)
    }

    #[track_caller]
    fn succeeds(&self, line: &str) -> Ended {
        let ended = self.start(line).ended().expect(0);
        self.expect_no_refusal();
        ended
    }

    #[track_caller]
    fn expect_no_refusal(&self) {
        assert_eq!(self.refusals.lock().unwrap().clone(), [""; 0]);
    }
}

impl Drop for Role {
    fn drop(&mut self) {
        shared().delete_users([self.user.as_str()]);
    }
}

/// The role's three patterns, one per line, as a shell reads them from the page.
fn patterns(role: &str) -> String {
    let (_, block) = PAGE.split_once("```sh\n").unwrap();
    let (block, _) = block.split_once("```").unwrap();
    let print = r#"rabbitmqctl() { if [ "$4" = "$0" ]; then printf '%s\n' "$5" "$6" "$7"; fi; }"#;
    let mut shell = Command::new("bash");
    shell.args(["-c", &format!("{print}\n{block}"), role]);
    env::spawn(shell).ended().expect(0).stdout
}

#[test]
#[ignore = "slow"]
fn a_job_with_every_feature_meets_no_refusal() {
    let admin = Admin::new(shared(), "roles");
    let [sender, worker, operator] =
        ["sender", "worker", "operator"].map(|role| Role::new(role, &admin));
    sender.succeeds("new_task --max-backlog 100 --each good bad");
    sender.succeeds("new_task --delay 30ms --id unwanted x");
    sender.succeeds("new_task --results r stored");
    for line in ["cancel unwanted", "cancel --body other", "pause"] {
        operator.succeeds(&format!("worker {line}"));
    }
    let options = "--until-done --rate 100/s --circuit-breaker 1m --max-load 10000 --retries 1 --backoff 20ms";
    let mut running = worker.start(&format!("worker {options} -- test {{}} != bad"));
    running.message("paused");
    let mut waiting = sender.start("new_task --wait awaited");
    waiting.message("resume");
    env::wait_for("the worker to reply", || {
        operator
            .succeeds("worker status")
            .stdout
            .contains("1 worker")
            .then_some(())
    });
    operator.succeeds("worker concurrency 2");
    operator.succeeds("worker resume");
    waiting.ended().expect(0);
    running.ended().expect(1).says("3 done");
    worker.expect_no_refusal();
    sender.succeeds("new_task --collect r");

    for line in [
        "status",
        "history",
        "history list",
        "dead",
        "dead list",
        "dead replay",
        "purge --yes",
        "dead drop --yes",
        "wait",
        "stop",
        "delete --yes",
    ] {
        operator.succeeds(&format!("worker {line}"));
    }
}

#[test]
#[ignore = "slow"]
fn senders_and_workers_cannot_do_what_the_page_denies_them() {
    let admin = Admin::new(shared(), "roles");
    let [sender, worker, operator] =
        ["sender", "worker", "operator"].map(|role| Role::new(role, &admin));
    operator.succeeds("new_task --results r a");
    let failing = operator.start("worker --exit-when-empty --retries 0 -- false");
    failing.ended().expect(1).says("1 dead-lettered");
    for line in ["worker dead list", "worker pause"] {
        sender.start(line).ended().expect(77);
        worker.start(line).ended().expect(77);
    }
    for line in [
        "worker history",
        "worker stop",
        "worker --exit-when-empty -- true",
    ] {
        sender.start(line).ended().expect(77);
    }
    worker.start("new_task --collect r").ended().expect(77);
    operator.succeeds("worker delete --yes");
}
