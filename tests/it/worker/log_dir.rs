//! `worker --log-dir`.

#[cfg(target_os = "linux")]
use crate::env::Running;
use crate::env::{self, Admin, Ended, Gate, Kind, shared};
#[cfg(target_os = "linux")]
use rustix::process::Signal;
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

#[test]
fn a_line_that_was_written_earlier_comes_first() {
    let admin = Admin::with_queue(shared(), "log-order", Kind::Plain);
    admin.publish(&["1", "2", "3"]);
    let folder = tempfile::tempdir().unwrap();
    let logs = folder.path().to_str().unwrap();
    // Two pipes keep no order between lines that are both unread. So task N continues only when its
    // line is in N files.
    let script = r#"task=$(cat)
        logged() { until [ $(cat "$0"/* | grep -c $1) = $task ]; do sleep 0.02; done; }
        echo error >&2; logged error; echo step; logged step; echo late >&2"#;
    let options = ["--exit-when-empty", "--log-dir", logs, "--", "sh", "-c"];
    run(&admin, &[&options[..], &[script, logs]].concat()).expect(0);
    assert_eq!(contents(folder.path()), ["error\nstep\nlate\n"; 3]);
}

/// A directory on which calls hang or fail, as on NFS, while a file with the fault's name exists.
#[cfg(target_os = "linux")]
struct FaultyDisk(tempfile::TempDir);

#[cfg(target_os = "linux")]
impl FaultyDisk {
    fn with(fault: &str) -> Self {
        let disk = Self(tempfile::tempdir().unwrap());
        let mut compile = Command::new("cc");
        compile
            .args(["-shared", "-fPIC", "-o", "disk.so"])
            .arg(env::root().join("tests/it/worker/faulty_disk.c"))
            .current_dir(disk.0.path());
        env::spawn(compile).ended().expect(0);
        fs::write(disk.0.path().join(fault), "").unwrap();
        disk
    }

    fn worker(&self, admin: &Admin, options: &str, script: &str) -> Running {
        let mut worker = env::on("worker", &shared().url, &admin.queue);
        worker
            .current_dir(self.0.path())
            .env("LD_PRELOAD", self.0.path().join("disk.so"))
            .args(["--log-format", "json", "--log-dir", "logs"])
            .args(options.split(' '))
            .args(["--", "sh", "-c", script]);
        env::spawn(worker)
    }
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "real time"]
fn timeouts_cancellations_and_stopping_do_not_wait_for_a_hanging_disk() {
    let admin = Admin::with_queue(shared(), "log-hangs", Kind::Plain);
    let disk = FaultyDisk::with("write-hangs");
    let script = "echo begun; : >begun; head -c 2000000 /dev/zero; exec sleep 600";
    let options = "--exit-when-empty --retries 0 --timeout 500ms";
    // On a busy machine the timeout may precede the first output, and then no write hangs.
    let ended = env::with_set_up("a write before the timeout", || {
        admin.publish(&["a"]);
        let ended = disk.worker(&admin, options, script).ended().expect(1);
        disk.0.path().join("begun").exists().then_some(ended)
    });
    let failed = ended.says("does not respond").events("failed").remove(0);
    assert_eq!(failed["error"], "took longer than 500ms (--timeout)");

    let mut worker = disk.worker(&admin, "--grace 0s", script);
    for body in ["b", "c"] {
        env::new_task(shared(), &admin.queue, &["--id", body, body]).expect(0);
    }
    worker.event_of("received", "b");
    run(&admin, &["cancel", "b"]).expect(0);
    worker.event_of("cancelled", "b");
    worker.event_of("received", "c");
    worker.signal(Signal::TERM);
    worker.ended().expect(130);
    admin.wait_for_ready(1);
}

#[cfg(target_os = "linux")]
#[test]
fn logs_are_written_when_the_disk_is_back_unless_they_were_too_large() {
    let admin = Admin::with_queue(shared(), "log-returns", Kind::Plain);
    let disk = FaultyDisk::with("write-hangs");
    admin.publish(&["10", "20", "9000000"]);
    let mut worker = disk.worker(&admin, "-j 1", "head -c $(cat) /dev/zero");
    worker.event_of("done", "9000000");
    fs::remove_file(disk.0.path().join("write-hangs")).unwrap();
    env::wait_for("the buffered logs to be written", || {
        let logs = contents(&disk.0.path().join("logs"));
        logs.iter().any(|log| log.len() > 8_000_000).then_some(())
    });
    admin.publish(&["30"]);
    worker.event_of("done", "30");
    worker.stopped().expect(0).says("does not respond");
    let logs = contents(&disk.0.path().join("logs"));
    let sizes: Vec<_> = logs.iter().map(String::len).collect();
    assert!(matches!(sizes[..], [10, 20, 30, 1..9_000_000]), "{sizes:?}");
}

#[cfg(target_os = "linux")]
#[test]
fn an_error_at_close_is_reported() {
    let admin = Admin::with_queue(shared(), "log-close", Kind::Plain);
    admin.publish(&["a"]);
    let disk = FaultyDisk::with("close-fails");
    let worker = disk.worker(&admin, "--exit-when-empty", "echo output");
    worker.ended().expect(0).says("quota exceeded");
}
