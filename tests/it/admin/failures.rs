//! Failures while a job runs: `worker status`, an empty `worker dead`, and a task that hangs.

use super::{new_queue, run, send, start, status_when};
use crate::env::{self, Shell, Terminal};
use serde_json::json;

const FAILS: &str = r"printf '1%%\r2%%\r%s: no moov atom\n' $1 >&2; exit 3";

#[test]
#[ignore = "slow"]
fn errors_are_shown_while_their_tasks_wait_for_a_retry() {
    for history in [&[][..], &["--history"]] {
        let admin = new_queue("errors");
        let options = [history, &["--backoff", "1h", "--backoff-max", "1h"]].concat();
        let command = env::words(&["sh", "-c", FAILS, "sh", "{}"]);
        let mut worker = env::worker_with(env::shared(), &admin.queue, &options, &command);
        let mut log = start(&admin, "status --watch");
        send(&admin, "--each a.mov b.mov");
        worker.event_of("retried", "b.mov");

        let status = status_when(&admin, |status| status["delayed"] == 2);
        assert_eq!((&status["failed"], &status["dead"]), (&json!(2), &json!(0)));
        let errors = status["errors"].as_array().unwrap().iter();
        let errors: Vec<_> = errors.map(|it| &it["error"]).collect();
        let latest = "exit code 3: b.mov: no moov atom";
        assert_eq!(errors, [latest, "exit code 3: a.mov: no moov atom"]);
        let dead = run(&admin, "dead").expect(0);
        dead.says("2 failed attempts").says("status` shows");
        env::wait_until("the line of the failures", || {
            let line = log.line();
            let is_it = line.starts_with("failed attempts 2; ") && line.ends_with(latest);
            is_it.then_some(()).ok_or(line)
        });
        let mut watch = env::on("worker", &env::shared().url, &admin.queue);
        watch.args(["status", "--watch"]);
        let mut terminal = Terminal::run(&watch, 80, 24);
        terminal.shows(&format!("b.mov (#1)\n    {latest}\n"));
        terminal.interrupt();

        // Only a history outlasts the worker.
        worker.stopped().expect(0);
        let text = run(&admin, "status").expect(0).stdout;
        let is_shown = text.contains("\nfailed attempts 2\n") && text.contains(latest);
        assert_eq!(is_shown, !history.is_empty(), "{text}");
        let note = if history.is_empty() {
            "after its last retry"
        } else {
            "2 tasks have failed and wait for a retry"
        };
        run(&admin, "dead").expect(0).says(note);
        run(&admin, "delete --yes").expect(0);
    }
}

#[test]
fn every_report_shows_the_error_instead_of_a_closing_remark() {
    let admin = new_queue("remarks");
    send(&admin, "--history --each tar-missing tar-garbled java");
    // The stack trace is longer than what a letter or the history keeps of stderr.
    let script = r"case $1 in
        tar-missing) tar -cf /dev/null no-such-file;;
        tar-garbled) echo text | tar -tzf -;;
        *) { echo 'Exception: no licence'; seq -f '  at Job.step(Job.java:%g)' 600; } >&2; exit 1;;
    esac";
    let options = ["--history", "--exit-when-empty", "--retries", "0"];
    let command = env::words(&["env", "LC_ALL=C", "sh", "-c", script, "sh", "{}"]);
    env::worker_with(env::shared(), &admin.queue, &options, &command)
        .ended()
        .expect(1);
    for report in ["dead", "status", "history list"] {
        let text = run(&admin, report).expect(0).stdout;
        for cause in ["Cannot stat", "not in gzip format", "no licence"] {
            assert!(text.contains(cause), "{report}: {text}");
        }
    }
    run(&admin, "delete --yes").expect(0);
}

#[test]
fn an_idle_queue_has_no_retries_to_point_to() {
    let admin = new_queue("no-errors");
    let dead = run(&admin, "dead").expect(0);
    assert!(!dead.stderr.contains("status"), "{dead}");
}

#[test]
#[ignore = "slow"]
fn the_manual_moves_a_hanging_task_to_another_worker() {
    let page =
        std::fs::read_to_string(env::root().join("docs/reference/troubleshooting.md")).unwrap();
    let (_, section) = page.split_once("## A task hangs").unwrap();
    let (_, block) = section.split_once("```sh\n").unwrap();
    let (steps, _) = block.split_once("```").unwrap();

    let mut shell = Shell::new();
    shell.run("new_task in/stuck.mov");
    shell.run("worker --until-done -- sh -c 'exec sleep 600' sh {} >/dev/null 2>&1 &");
    let status = status_when(shell.admin(), |status| status["running"] == 1);
    let task = &status["tasks"][0];
    shell.run("worker --quiet --until-done -- echo {} >ran 2>&1 & healthy=$!");
    let worker = format!("{}:{}", task["host"].as_str().unwrap(), task["pid"]);
    let steps = steps
        .replace("HOST:PID", &worker)
        .replace("cancel ID", &format!("cancel {}", task["id"]))
        .replace("10s", "2s");
    let ended = shell.run(&format!(
        "(set -e\n{steps}) && worker wait && wait $healthy"
    ));
    assert_eq!(ended.code, 0, "{ended:#?}");
    assert_eq!(shell.read("ran"), "in/stuck.mov\n");
}
