//! A program that breaks the protocol of `--lines` fails the affected task and no other.

use super::{python, run_quietly, send};
use crate::env::{self, Admin, Ended, Gate, send_and_wait, sh, words, worker_with};

/// Runs a shell loop that echoes its tasks but first runs `mistake` for the task `bad`, and checks that only
/// this task fails, with `reason`.
#[track_caller]
fn fails_alone(mistake: &str, reason: &str) -> Ended {
    let script =
        format!("while read -r task; do if [ $task = bad ]; then {mistake}; fi; echo $task; done");
    let tasks = ["1", "2", "3", "bad", "4", "5", "6"];
    let (ended, dead) = run_quietly(&tasks, &["--lines", "-p", "20"], &["sh", "-c", &script]);
    assert_eq!(ended.stdout, "1\n2\n3\n4\n5\n6\n", "{ended}");
    assert!(
        matches!(&dead[..], [[body, error]] if body == "bad" && error.contains(reason)),
        "{dead:?}"
    );
    ended.expect(1)
}

#[test]
#[cfg(target_os = "linux")]
fn a_crash_message_is_not_a_reply() {
    fails_alone("echo Fatal; exit 1", "exit code 1").says("Fatal");
    fails_alone("echo Fatal; echo trace; echo main; exit 1", "exit code 1").says("trace");
}

#[test]
#[cfg(target_os = "linux")]
fn a_stray_line_shifts_no_result() {
    fails_alone("echo stray", "more than one line").says("suspect");
}

#[test]
#[cfg(target_os = "linux")]
fn a_skipped_reply_fails_its_task() {
    fails_alone("continue", "without having replied");
    fails_alone("cat >/dev/null", "without having replied");
}

/// Node sleeps while it joins its threads on the way out, which must not pass for waiting for a task.
#[test]
#[cfg(target_os = "linux")]
#[ignore = "needs Node.js"]
fn a_crash_message_of_a_threaded_runtime_is_not_a_reply() {
    env::require_program("node");
    let program = "require('readline').createInterface({ input: process.stdin })
        .on('line', (line) => { console.log(line); if (line == 'bad') process.exit(1) })";
    let (ended, _) = run_quietly(
        &["1", "bad", "bad", "2"],
        &["--lines"],
        &["node", "-e", program],
    );
    assert_eq!(ended.stdout, "1\n2\n", "{ended}");
}

#[test]
fn an_endless_reply_is_cut_off() {
    fails_alone("head -c 70000000 /dev/zero", "more than 64 MiB");
}

#[test]
fn a_refusal_keeps_its_reason_if_the_program_then_exits() {
    fails_alone("printf '\\025no such film\\n'; exit 1", "no such film");
}

#[test]
#[ignore = "needs Python"]
fn a_line_for_an_unread_task_fails_it_and_casts_doubt_on_earlier_results() {
    let program = "import select, sys, time
for line in sys.stdin:
    print(line, end='')
    if line == '2\\n': select.select([0], [], []); print('late'); time.sleep(600)";
    let options = ["--lines", "--kill-after", "2s"];
    let (ended, dead) = run_quietly(
        &["1", "2", "3", "4"],
        &options,
        &["python3", "-uc", program],
    );
    assert_eq!(
        dead,
        [["3", "COMMAND wrote a line before it had read the task"]]
    );
    assert_eq!(ended.says("(2) are suspect").stdout, "1\n2\n4\n");
}

#[test]
#[ignore = "needs Python"]
fn a_crash_before_reading_a_task_does_not_fail_it() {
    let program = "import select, sys
for line in sys.stdin:
    print(line, end='')
    if line == '1\\n': select.select([0], [], []); sys.exit(3)";
    let (ended, _) = run_quietly(&["1", "2"], &["--lines"], &["python3", "-uc", program]);
    assert_eq!(ended.says("exit code 3").stdout, "1\n2\n");
}

#[test]
#[ignore = "needs Python"]
fn an_asynchronous_program_gets_one_task_at_a_time_with_its_own_stderr() {
    let broker = env::shared();
    let admin = Admin::new(broker, "lines-async");
    let program = "import os, sys, threading
def work(line): os.write(2, line); os.write(1, line)
for line in sys.stdin.buffer: threading.Timer(int(line) % 3 / 1000, work, [line]).start()";
    let _worker = python(&admin, &[], program);
    let list = env::Scratch::file("list", env::numbered(300));
    let ended = send_and_wait(broker, &admin.queue, &["--tag", "-f", list.as_str()])
        .ended()
        .expect(0);
    for stream in [&ended.stdout, &ended.stderr] {
        let tagged = stream.lines().filter_map(|line| line.split_once('\t'));
        assert_eq!(
            tagged.filter(|(tag, text)| tag == text).count(),
            300,
            "{ended}"
        );
    }
}

/// With backoff, twenty crashes in a row would exceed the tests' deadline.
#[test]
fn a_program_that_has_replied_restarts_without_backoff() {
    let tasks = [&["good"][..], &["bad"; 20]].concat();
    let script = "while read -r task; do [ $task = good ] || exit 1; echo; done";
    let (_, dead) = run_quietly(&tasks, &["--lines"], &["sh", "-c", script]);
    assert_eq!(dead.len(), 20);
}

#[test]
fn cancelling_a_task_does_not_fail_the_next() {
    let broker = env::shared();
    let admin = Admin::new(broker, "lines-cancel");
    let cancel = |id| {
        let mut command = env::on("worker", &broker.url, &admin.queue);
        command.args(["cancel", id]);
        env::spawn(command).ended().expect(0);
    };
    env::new_task(broker, &admin.queue, &["--id", "long", "long"]).expect(0);
    send(&admin, &["next"]);
    let script = "trap 'echo interrupted; read -r _; exit 1' TERM
        while read -r task; do [ $task = next ] || { sleep 600 & echo working >&2; wait; }; echo; done";
    let options = ["--lines", "--retries", "0", "--exit-when-empty"];
    let mut worker = worker_with(broker, &admin.queue, &options, &sh(script));
    worker.message("working");
    cancel("long");
    let ended = worker.ended().expect(0);
    assert_eq!(ended.bodies("cancelled"), ["long"], "{ended}");
    assert_eq!(ended.bodies("done"), ["next"], "{ended}");
}

#[test]
#[ignore = "slow"]
fn a_program_that_never_reads_causes_a_warning() {
    let admin = Admin::new(env::shared(), "lines-unread");
    send(&admin, &["x"]);
    let mut worker = worker_with(
        env::shared(),
        &admin.queue,
        &["--lines"],
        &words(&["sleep", "90"]),
    );
    worker.message("has not read its first task");
}

#[test]
fn being_killed_while_saving_names_the_option() {
    let command = ["sh", "-c", "cat; sleep 600"];
    let options = ["--lines", "--kill-after", "100ms", "--fail"];
    run_quietly(&["x"], &options, &command)
        .0
        .expect(1)
        .says("raise --kill-after");
    run_quietly(&["x"], &options[..3], &command).0.expect(0);
}

#[test]
fn a_removed_slot_closes_its_program() {
    let admin = Admin::new(env::shared(), "lines-retire");
    send(&admin, &["1", "2"]);
    let gate = Gate::new();
    let command = gate.before("cat; echo saved $WORKER_SLOT >&2");
    let mut worker = worker_with(
        env::shared(),
        &admin.queue,
        &["--lines", "-j", "2"],
        &command,
    );
    worker.event_of("received", "2");
    worker.signal(rustix::process::Signal::USR2);
    gate.open();
    worker.message("saved 2");
    assert_eq!(worker.stopped().expect(0).events("done").len(), 2);
}

#[test]
#[cfg(target_os = "linux")]
fn work_in_another_session_is_not_a_skipped_reply() {
    env::require_program("setsid");
    let script = "cat | setsid sh -c 'while read -r x; do sleep $x; echo $x; done'";
    let (ended, _) = run_quietly(&["0", "2"], &["--lines"], &["sh", "-c", script]);
    assert_eq!(ended.expect(0).stdout, "0\n2\n");
}
