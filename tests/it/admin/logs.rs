//! `worker logs`.

use super::{new_queue, run, send};
use crate::env::{self, Admin, Gate};
use serde_json::json;

/// Prints the task and its attempt, and fails for `bad.mov`.
const SCRIPT: &str = "task=$(cat); echo $task $TASK_ATTEMPT; test $task != bad.mov";

fn work_off(admin: &Admin, options: &str) {
    let options = format!("--history --exit-when-empty --retries 1 --backoff 50ms {options}");
    let options: Vec<_> = options.split(' ').collect();
    env::worker_with(env::shared(), &admin.queue, &options, &env::sh(SCRIPT))
        .ended()
        .expect_by_dead_letters();
}

#[test]
#[ignore = "slow"]
fn a_task_is_found_by_its_id_or_a_part_of_its_body() {
    let admin = new_queue("logs");
    let folder = tempfile::tempdir().unwrap();
    let logs = folder.path().to_str().unwrap();
    run(&admin, "logs a")
        .expect(73)
        .says("--history")
        .says("--log-dir");
    send(&admin, "unlogged");
    work_off(&admin, "-j 1");
    run(&admin, "logs unlogged").expect(1).says("--log-dir");

    send(&admin, "--each 1.mov 11.mov bad.mov");
    send(&admin, "--id named x");
    work_off(&admin, &format!("--log-dir {logs}"));
    for (text, log) in [
        ("bad", "bad.mov 2\n"),
        ("1.mov", "1.mov 1\n"),
        ("named", "x 1\n"),
    ] {
        let printed = run(&admin, &format!("logs --quiet {text}")).expect(0);
        assert_eq!(printed.stdout, log);
    }
    let several = run(&admin, "logs .mov").expect(1).says("3 tasks match");
    let row = several.stdout.lines().find(|row| row.contains("bad.mov"));
    let id = row.unwrap().rsplit(' ').next().unwrap();
    let found = run(&admin, &format!("logs {id} --log-format json")).expect(0);
    assert_eq!(found.events("log")[0]["log"], format!("{logs}/{id}.2.log"));
    run(&admin, "logs other").expect(1).says("no task");

    // A running attempt has no record yet.
    let gate = Gate::new();
    let mut command = gate.before("true");
    command[2].insert_str(0, "echo again; ");
    let options = ["--history", "--log-dir", logs];
    let _worker = env::worker_with(env::shared(), &admin.queue, &options, &command);
    run(&admin, "dead replay").expect(0);
    env::wait_until("the running attempt", || {
        let printed = run(&admin, "logs bad");
        (printed.stdout == "again\n").then_some(()).ok_or(printed)
    });
}

#[test]
fn without_a_log_file_the_stored_end_of_stderr_is_printed() {
    let admin = new_queue("stderr-logs");
    send(&admin, "bad.mov");
    let options = ["--history", "--exit-when-empty", "--retries", "0"];
    let script = env::sh(r"echo out; printf 'first\n\033[2Jlast\n' >&2; exit 3");
    let worker = env::worker_with(env::shared(), &admin.queue, &options, &script);
    worker.ended().expect(1);
    let printed = run(&admin, "logs bad").expect(1).says("end of its stderr");
    assert_eq!(printed.stdout, "first\n\\x1b[2Jlast\n");
    let found = run(&admin, "logs bad --log-format json").expect(1);
    assert_eq!(found.events("log")[0]["stderr"], "first\n\x1b[2Jlast");
}

#[test]
fn a_group_of_one_is_found_by_its_item() {
    let admin = new_queue("group-logs");
    let folder = tempfile::tempdir().unwrap();
    let long = "x".repeat(300);
    send(&admin, &format!("-n 1 --each 1.mov 11.mov {long}"));
    work_off(&admin, &format!("--log-dir {}", folder.path().display()));
    for item in ["1.mov", &long] {
        let printed = run(&admin, &format!("logs --quiet {item}")).expect(0);
        assert_eq!(printed.stdout, format!("{item} 1\n"));
        let listed = run(
            &admin,
            &format!("history list --log-format json --body {item}"),
        );
        assert_eq!(listed.expect(0).events("attempt").len(), 1);
    }
}

#[test]
fn a_file_that_is_not_here_or_is_no_log_is_only_named() {
    let admin = new_queue("far-logs");
    send(&admin, "--history a");
    let header = json!({ "version": 1, "writer": "w", "host": "node2", "pid": 1, "time_ms": 1, "first": 0, "last": true });
    let other = env::Scratch::file("other", "not for the terminal");
    let attempt = |id: &str, log: &str| json!({ "id": id, "body": "", "attempt": 1, "outcome": "done", "start_ms": 1, "duration_us": 1, "log": log });
    let (far, odd) = (
        attempt("far", "/missing/far.1.log"),
        attempt("odd", other.as_str()),
    );
    let stream = format!("{}.history", admin.queue);
    admin.publish_to(&stream, &[&format!("{header}\n{far}\n{odd}\n")]);
    let named = run(&admin, "logs --quiet far").expect(74);
    named.says("/missing/far.1.log on host node2");
    let refused = run(&admin, "logs odd").expect(74).says("not a log file");
    assert_eq!(refused.stdout, "");
}
