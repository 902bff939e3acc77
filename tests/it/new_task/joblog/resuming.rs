//! `--resume` and `--resume-failed`.

use super::{HEADER, numbers};
use crate::env::{self, Admin, Gate, Scratch, send_and_wait, wait_for, words, worker_with};
use rustix::process::Signal;
use std::io::Write as _;
use std::process::Command;

#[test]
fn resuming_after_a_kill_sends_only_unlogged_tasks() {
    let broker = env::shared();
    let admin = Admin::new(broker, "joblog-kill");
    let gate = Gate::new();
    let command = gate.before("true");
    let script = format!(
        "read n; test $n -le 3 || {{ {}; }}; echo $n; test $n != 2",
        command[2]
    );
    let words = words(&["sh", "-c", &script, gate.path()]);
    let options = ["-j", "2", "--on-failure", "drop"];
    let _worker = worker_with(broker, &admin.queue, &options, &words);
    let file = Scratch::file("list", "1\n\n2\n3\n4\n5\n6\n");
    let log = Scratch::path("log");
    let arguments = ["-f", file.as_str(), "--joblog", log.as_str(), "-k"];
    let mut first = send_and_wait(broker, &admin.queue, &arguments);
    wait_for("three lines", || {
        let exists = std::fs::exists(log.as_str()).unwrap();
        (exists && log.read().ends_with(b"\t3\n")).then_some(())
    });
    first.kill();
    // Simulates a kill during a write. The partial row must be ignored.
    let mut end = std::fs::OpenOptions::new()
        .append(true)
        .open(log.as_str())
        .unwrap();
    end.write_all(b"4\thost\t17").unwrap();
    gate.open();
    let arguments = [&arguments[..], &["--resume"]].concat();
    let ended = send_and_wait(broker, &admin.queue, &arguments)
        .ended()
        .expect(1);
    let ended = ended
        .says("the job log shows 1 failed task")
        .says("is incomplete and is ignored")
        .says("sent 3, confirmed 3, failed 0, skipped 3; outcomes: done 3, failed 0");
    assert_eq!(ended.stdout, "4\n5\n6\n");
    assert_eq!(numbers(&log), [1, 2, 3, 4, 5, 6]);
    // `--resume` skips every logged task, including the failed one.
    let ended = send_and_wait(broker, &admin.queue, &arguments)
        .ended()
        .expect(1);
    ended.says("sent 0, confirmed 0, failed 0, skipped 6");
    // `--resume-failed` accepts a longer list from a pipe.
    let arguments = ["--wait", "-f", "-", "--joblog", log.as_str(), "-k"];
    let arguments = [&arguments[..], &["--resume-failed"]].concat();
    let mut last = env::piped(broker, &admin.queue, &arguments);
    last.stdin().write_all(b"1\n2\n3\n4\n5\n6\n7\n8\n").unwrap();
    let ended = last.ended().expect(1);
    let ended = ended.says("sent 3, confirmed 3, failed 0, skipped 5");
    assert_eq!(ended.stdout, "2\n7\n8\n");
    assert_eq!(numbers(&log), [1, 2, 3, 4, 5, 6, 2, 7, 8]);
}

/// The commands printed after Ctrl+C complete the job without running any task twice.
#[test]
fn after_ctrl_c_the_rest_is_collected_and_then_sent() {
    let broker = env::shared();
    let admin = Admin::new(broker, "joblog-rest");
    let gate = Gate::new();
    let ran = Scratch::file("ran", "");
    let script =
        "read n; echo $n >>\"$1\"; while [ $n -gt 2 ] && [ ! -e \"$0\" ]; do sleep 0.02; done";
    let words = words(&["sh", "-c", script, gate.path(), ran.as_str()]);
    let _worker = worker_with(broker, &admin.queue, &[], &words);
    let file = Scratch::file("list", "1\n2\n3\n4\n5\n6\n");
    let log = Scratch::path("log");
    let arguments = [
        "-f",
        file.as_str(),
        "--joblog",
        log.as_str(),
        "--ahead",
        "3",
    ];
    let first = send_and_wait(broker, &admin.queue, &arguments);
    wait_for("two lines", || {
        let exists = std::fs::exists(log.as_str()).unwrap();
        (exists && log.read().ends_with(b"\t2\n")).then_some(())
    });
    first.signal(Signal::INT);
    let ended = first.ended().expect(130).says("--resume sends the rest");
    let (_, collect) = ended
        .stderr
        .split_once(&format!("new_task -q {} ", admin.queue))
        .unwrap();
    let collect: Vec<_> = collect.lines().next().unwrap().split(' ').collect();
    gate.open();
    env::new_task(broker, &admin.queue, &collect).expect(0);
    let arguments = [&arguments[..], &["--resume"]].concat();
    send_and_wait(broker, &admin.queue, &arguments)
        .ended()
        .expect(0);
    assert_eq!(numbers(&log), [1, 2, 3, 4, 5, 6]);
    assert_eq!(ran.read(), file.read());
}

#[test]
fn resuming_with_the_log_of_another_list_sends_nothing() {
    let broker = env::shared();
    let admin = Admin::new(broker, "joblog-other");
    admin.declare();
    let line =
        |number, command| format!("{number}\thost\t1.000\t     0.003\t1\t1\t0\t0\t{command}\n");
    let content = format!("{HEADER}\n{}{}", line(3, "three"), line(1, "one"));
    for (list, why) in [
        (
            "one\ntwo\nother\nfour\n",
            "task 3 differs between the log and the list, which has `other`",
        ),
        (
            "one\ntwo\n",
            "the log has task 3, but the list ends at task 2",
        ),
    ] {
        let file = Scratch::file("list", list);
        let log = Scratch::file("log", &content);
        for path in [file.as_str(), "-"] {
            let arguments = ["--wait", "-f", path, "--joblog", log.as_str(), "--resume"];
            let mut running = env::piped(broker, &admin.queue, &arguments);
            // The sender may exit before it reads stdin.
            let _ = running.stdin().write_all(list.as_bytes());
            running.ended().expect(78).says(why);
            assert_eq!(log.read(), content.as_bytes());
        }
    }
    assert_eq!(admin.ready(), 0);
}

#[test]
fn a_full_disk_stops_the_run_and_leaves_a_resumable_log() {
    let broker = env::shared();
    let admin = Admin::new(broker, "joblog-full");
    let _worker = worker_with(broker, &admin.queue, &[], &words(&["cat"]));
    let bodies: Vec<String> = (1..=20).map(|n| format!("{n:0>200}")).collect();
    let list = bodies.join("\n") + "\n";
    let file = Scratch::file("list", &list);
    let log = Scratch::path("log");
    let script = "trap '' XFSZ; ulimit -f 4; exec \"$0\" \"$@\"";
    let mut command = Command::new("sh");
    command.args(["-c", script, env!("CARGO_BIN_EXE_new_task")]);
    command.args(["-u", &broker.url, "-q", &admin.queue, "--wait", "-k"]);
    command.args(["-f", file.as_str(), "--joblog", log.as_str()]);
    let ended = env::spawn(command).ended().expect(74);
    let errors = ended.stderr.matches("cannot write to the log").count();
    assert_eq!(errors, 1, "{ended}");
    let written = String::from_utf8_lossy(&log.read()).matches('\n').count() - 1;
    assert!((1..20).contains(&written), "{written} lines");
    let arguments = [
        "-f",
        file.as_str(),
        "--joblog",
        log.as_str(),
        "--resume",
        "-k",
    ];
    send_and_wait(broker, &admin.queue, &arguments)
        .ended()
        .expect(0)
        .says(&format!("skipped {written};"));
    assert_eq!(numbers(&log), (1..=20).collect::<Vec<_>>());
}
