//! `worker --log-dir`.

use crate::env::{self, Admin, Ended, Gate, Kind, shared};
use std::fs;
use std::path::Path;
use std::process::Command;

fn run(admin: &Admin, arguments: &[&str]) -> Ended {
    let mut worker = env::on("worker", &shared().url, &admin.queue);
    worker.args(arguments);
    env::spawn(worker).ended()
}

/// The contents of all files in `folder`, sorted.
fn contents(folder: &Path) -> Vec<String> {
    let files = fs::read_dir(folder).unwrap();
    let mut all: Vec<_> = files
        .map(|file| fs::read_to_string(file.unwrap().path()).unwrap())
        .collect();
    all.sort();
    all
}

#[test]
fn status_history_and_dead_letters_lead_to_a_file_that_grows() {
    let admin = Admin::with_queue(shared(), "log", Kind::Plain);
    let folder = tempfile::tempdir().unwrap();
    let logs = folder.path().join("new/logs");
    let gate = Gate::new();
    let mut command = gate.before("seq 2000 >&2; exit 3");
    command[2].insert_str(0, "echo begun; ");
    let options = [
        "--history",
        "--retries",
        "0",
        "--log-dir",
        logs.to_str().unwrap(),
    ];
    let mut worker = env::worker_with(shared(), &admin.queue, &options, &command);
    env::new_task(shared(), &admin.queue, &["--id", "../-a b", "x"]).expect(0);

    let file = logs.join("___-a_b.1.log");
    env::wait_for("the first line", || {
        (fs::read(&file).ok()? == b"begun\n").then_some(())
    });
    let mention = format!("log: {}", file.display());
    env::wait_until("the status", || {
        let text = run(&admin, &["status"]).expect(0).stdout;
        text.contains(&mention).then_some(()).ok_or(text)
    });
    gate.open();
    worker.event("dead_lettered");
    worker.stopped().expect(0).says("begun").says("1999");
    assert_eq!(contents(&logs), [format!("begun\n{}", env::numbered(2000))]);
    for subcommand in ["dead", "history"] {
        let text = run(&admin, &[subcommand, "list"]).expect(0).stdout;
        assert!(text.contains(&mention), "{text}");
    }
}

#[test]
fn tasks_with_one_id_have_a_file_each_also_with_a_persistent_command() {
    let admin = Admin::with_queue(shared(), "logs", Kind::Plain);
    let folder = tempfile::tempdir().unwrap();
    admin.publish(&["a", "b", "c"]);
    let script = "while read -r task; do echo \"reply to $task\"; done";
    let logs = folder.path().to_str().unwrap();
    let options = ["--quiet", "--exit-when-empty", "--lines", "--log-dir", logs];
    let ended = run(
        &admin,
        &[&options[..], &["--", "sh", "-c", script]].concat(),
    )
    .expect(0);
    assert_eq!(contents(folder.path()).concat(), ended.stdout);
    assert_eq!(
        contents(folder.path()),
        ["a", "b", "c"].map(|task| format!("reply to {task}\n"))
    );
}

#[test]
fn an_unusable_directory_stops_a_worker_only_before_its_first_task() {
    let admin = Admin::with_queue(shared(), "no-logs", Kind::Plain);
    admin.publish(&["a", "b", "c"]);
    run(&admin, &["--log-dir", "/dev/null/logs", "--", "true"])
        .expect(78)
        .says("--log-dir");
    assert_eq!(admin.ready(), 3);

    let folder = tempfile::tempdir().unwrap();
    let logs = folder.path().join("logs");
    let logs = logs.to_str().unwrap();
    let script = "rm -r \"$0\"; touch \"$0\"";
    let ended = run(
        &admin,
        &[
            "--exit-when-empty",
            "--log-dir",
            logs,
            "--",
            "sh",
            "-c",
            script,
            logs,
        ],
    );
    let ended = ended.expect(0).says("3 done");
    assert_eq!(
        ended.stderr.matches("cannot write a log").count(),
        1,
        "{ended}"
    );
}

#[test]
fn a_limit_on_the_file_size_costs_a_warning_and_not_the_task() {
    let admin = Admin::with_queue(shared(), "large-log", Kind::Plain);
    admin.publish(&["x"]);
    let folder = tempfile::tempdir().unwrap();
    let mut limited = Command::new("sh");
    limited
        .args([
            "-c",
            r#"ulimit -f 8; exec "$0" "$@""#,
            env!("CARGO_BIN_EXE_worker"),
        ])
        .args(["--url", &shared().url, "--queue", &admin.queue])
        .args(["--exit-when-empty", "--log-dir"])
        .arg(folder.path())
        .args(["--", "seq", "10000"]);
    let ended = env::spawn(limited).ended().expect(0);
    let ended = ended.says("cannot write a log").says("1 done");
    assert!(ended.stdout.contains(&env::numbered(10_000)));
}
