//! Persistent commands (`--lines`, `--json-lines`).

/// `--json-lines`.
mod json;

/// Correct programs lose no task to the worker's checks, and doubtful results are reported.
mod guarantees;

/// A program that breaks the protocol of `--lines` fails the affected task and no other.
mod protocol_errors;

/// A restart of the program never passes for success.
mod restarts;

use crate::env::{self, Admin, Ended, Running, Scratch, send_and_wait, words, worker_with};
use rustix::process::Signal;

/// Starts a worker whose persistent command is the Python source `program`.
fn python(admin: &Admin, options: &[&str], program: &str) -> Running {
    let words = words(&["python3", "-uc", program]);
    let options = [&["--lines"], options].concat();
    worker_with(env::shared(), &admin.queue, &options, &words)
}

fn send(admin: &Admin, tasks: &[&str]) {
    let all = [&["--each"], tasks].concat();
    env::new_task(env::shared(), &admin.queue, &all).expect(0);
}

/// The tasks that became dead letters, and why.
fn dead(ended: &Ended) -> Vec<[String; 2]> {
    let events = ended.events("dead_lettered").into_iter();
    let text = |value: &serde_json::Value| value.as_str().unwrap().to_owned();
    events
        .map(|event| [text(&event["body"]), text(&event["error"])])
        .collect()
}

#[test]
#[ignore = "needs Python"]
fn one_command_per_slot_handles_all_tasks() {
    let broker = env::shared();
    let admin = Admin::new(broker, "lines");
    let program = "import os, sys
for line in sys.stdin: print(os.getpid(), line.upper(), end='')";
    let _worker = python(&admin, &["-j", "2"], program);
    let list = Scratch::file("list", env::numbered(2000));
    let asked = send_and_wait(broker, &admin.queue, &["-k", "-f", list.as_str()]);
    let answers = asked.ended().expect(0).stdout;
    let answers: Vec<(&str, &str)> = answers
        .lines()
        .map(|line| line.split_once(' ').unwrap())
        .collect();
    let numbers: Vec<String> = (1..=2000).map(|number| number.to_string()).collect();
    assert!(answers.iter().map(|(_, number)| *number).eq(&numbers));
    let commands: std::collections::BTreeSet<&str> = answers.iter().map(|(id, _)| *id).collect();
    assert!((1..=2).contains(&commands.len()), "{commands:?}");
}

#[test]
fn a_shell_loop_keeps_its_state_and_refuses_a_task() {
    let script = r#"while read -r task; do
        count=$((count + 1))
        if [ "$task" = bad ]; then printf '\025no such film\n'; else echo "$count $task"; fi
    done"#;

    let (ended, dead) = run_quietly(&["a", "bad", "c"], &["--lines"], &["sh", "-c", script]);
    assert_eq!(ended.expect(1).stdout, "1 a\n3 c\n");
    assert_eq!(dead, [["bad", "COMMAND refused it: no such film"]]);
}

#[test]
#[ignore = "needs Python"]
fn a_reply_can_report_a_failure() {
    let admin = Admin::new(env::shared(), "lines-refused");
    send(&admin, &["good", "bad", "better"]);
    let program = "import os, sys
for line in sys.stdin: print('\\x15no such film' if 'bad' in line else os.getpid())";
    let worker = python(&admin, &["--retries", "0", "--exit-when-empty"], program);
    let ended = worker.ended().expect(1);
    assert_eq!(ended.bodies("done"), ["good", "better"]);
    let why = "COMMAND refused it: no such film";
    assert_eq!(dead(&ended), [["bad", why]]);
    let ids: std::collections::BTreeSet<&str> = ended.stderr.lines().collect();
    assert_eq!(
        ids.iter().filter(|id| id.parse::<u32>().is_ok()).count(),
        1,
        "{ended}"
    );
}

#[test]
#[ignore = "needs Python"]
fn a_command_that_exits_fails_its_unanswered_task() {
    let admin = Admin::new(env::shared(), "lines-ended");
    let all: Vec<String> = (0..200).map(|number| number.to_string()).collect();
    let all: Vec<&str> = all.iter().map(String::as_str).collect();
    send(&admin, &all);
    // After replying to task 100, the program exits cleanly.
    let program = "import os, sys
for line in sys.stdin:
    if line == '50\\n': sys.exit(3)
    if line == '150\\n': os.abort()
    print(line, end='')
    if line == '100\\n': sys.exit()";
    let worker = python(&admin, &["--retries", "0", "--exit-when-empty"], program);
    let ended = worker.ended().expect(1);
    assert_eq!(ended.events("done").len(), 198, "{ended}");
    let expected = [["50", "exit code 3"], ["150", "ended by signal 6 (ABRT)"]];
    assert_eq!(dead(&ended), expected);
}

#[test]
#[ignore = "needs Python"]
fn null_delimiters_allow_newlines_in_bodies_and_replies() {
    let broker = env::shared();
    let admin = Admin::new(broker, "lines-null");
    let body = Scratch::file("body", b"one\ntwo");
    let program = "import sys
while True:
    body = b''
    while (byte := sys.stdin.buffer.read(1)) != b'\\0':
        if not byte: sys.exit()
        body += byte
    sys.stdout.buffer.write(body[::-1] + b'\\0')
    sys.stdout.buffer.flush()";
    let worker = python(&admin, &["-0"], program);
    let asked = send_and_wait(broker, &admin.queue, &["--body-file", body.as_str()]);
    assert_eq!(asked.ended().expect(0).stdout, "owt\neno\n");
    worker.stopped().expect(0);
    // Without -0, a body of several lines is a dead letter.
    env::new_task(broker, &admin.queue, &["--body-file", body.as_str()]).expect(0);
    send(&admin, &["one"]);
    let ended = python(
        &admin,
        &["--exit-when-empty"],
        "import sys
for line in sys.stdin: print(line, end='')",
    );
    let ended = ended.ended();
    let [[_, why]] = &dead(&ended)[..] else {
        panic!("{ended}");
    };
    assert!(why.contains("several lines") && why.contains("-0"), "{why}");
}

#[test]
#[ignore = "needs Python"]
fn a_command_that_always_writes_stray_lines_stops_the_worker() {
    let admin = Admin::new(env::shared(), "lines-more");
    send(&admin, &["first", "second"]);
    let twice = "import sys
for line in sys.stdin: print('got', line, sep='\\n', end='')";
    let before_it_reads = "import sys, time
print('model loaded'); time.sleep(0.5)
for line in sys.stdin: print(line, end='')";
    // This banner may be detected only when the program exits.
    let as_it_reads = "import sys, time
print('ready')
for line in sys.stdin: time.sleep(0.3); print(line, end='')";
    for (options, program, is_seen_at_once) in [
        (&["-p", "2"][..], twice, true),
        (&["--exit-when-empty"], before_it_reads, true),
        (&["--exit-when-empty"], as_it_reads, false),
    ] {
        let ended = python(&admin, options, program).ended().expect(78);
        let ended = ended.says("COMMAND writes more than one line for a task");
        assert!(!is_seen_at_once || admin.ready() == 2, "{ended}");
    }
}

#[test]
#[ignore = "real time, needs Python"]
fn a_reply_after_its_timeout_fails_no_other_task() {
    let admin = Admin::new(env::shared(), "lines-late");
    send(&admin, &["late", "end", "0", "1.1", "1.2", "1.3"]);
    let program = "import signal, sys, time
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
for line in sys.stdin:
    if line == 'end\\n': sys.exit(3)
    if line == 'late\\n': signal.sigwait([signal.SIGTERM])
    else: time.sleep(float(line))
    print(line, end='')";
    let limits = ["--timeout", "3s", "--kill-after", "2s", "--retries", "0"];
    let options = [&limits[..], &["--exit-when-empty"]].concat();
    let ended = python(&admin, &options, program).ended().expect(1);
    // The timeout applies to each task separately.
    assert_eq!(ended.bodies("done"), ["0", "1.1", "1.2", "1.3"]);
    let late = "took longer than 3s (--timeout)";
    assert_eq!(dead(&ended), [["late", late], ["end", "exit code 3"]]);
}

#[test]
#[ignore = "needs Python"]
fn a_terminated_command_that_exits_with_0_is_not_restarted() {
    let admin = Admin::new(env::shared(), "lines-stopped");
    let started = Scratch::path("begun");
    let program = format!(
        "import signal, sys, time
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
for line in sys.stdin:
    open('{}', 'a').write(line)
    time.sleep(float(line)); print(line, end='')",
        started.as_str()
    );
    send(&admin, &["0", "60"]);
    let mut worker = python(&admin, &[], &program);
    worker.event_of("received", "60");
    env::wait_for("the second task to begin", || {
        (started.read() == b"0\n60\n").then_some(())
    });
    worker.signal(Signal::INT);
    worker.event("draining");
    worker.signal(Signal::INT);
    worker.ended().expect(130);
    assert_eq!(started.read(), b"0\n60\n");
    admin.wait_for_ready(1);
}

#[test]
#[ignore = "needs Python"]
fn a_command_that_takes_long_to_finish_can_be_stopped() {
    let admin = Admin::new(env::shared(), "lines-long");
    send(&admin, &["x"]);
    let program = "import sys, time
for line in sys.stdin: print(line, end='')
print('finishing', file=sys.stderr); time.sleep(600)";
    let options = ["--exit-when-empty", "--kill-after", "10m"];
    let mut worker = python(&admin, &options, program);
    worker.message("finishing");
    worker.signal(Signal::INT);
    worker.ended().expect(0);
}

#[test]
#[ignore = "needs Python"]
fn a_command_may_save_its_state_at_the_end() {
    let admin = Admin::new(env::shared(), "lines-finish");
    let sums = Scratch::path("sum");
    send(&admin, &["1", "2", "3"]);
    let program = format!(
        "import sys, time
sum = 0
for line in sys.stdin: sum += int(line); print('ok')
time.sleep(0.5); open('{}', 'w').write(str(sum)); sys.exit(4)",
        sums.as_str()
    );
    let ended = python(&admin, &["--exit-when-empty"], &program).ended();
    let ended = ended.expect(0);
    ended.says("COMMAND failed after its last task: exit code 4");
    assert_eq!(sums.read(), b"6");
}

#[test]
#[ignore = "needs Python"]
fn another_worker_finishes_the_tasks_of_a_killed_one() {
    let broker = env::shared();
    let admin = Admin::new(broker, "lines-killed");
    let list = Scratch::file("list", env::numbered(3000));
    let done = Scratch::path("done");
    env::new_task(broker, &admin.queue, &["-f", list.as_str()]).expect(0);
    let program = format!(
        "import os, sys
done = os.open('{}', os.O_WRONLY | os.O_APPEND | os.O_CREAT)
for line in sys.stdin: os.write(done, line.encode()); print()",
        done.as_str()
    );
    let mut first = python(&admin, &["-j", "2"], &program);
    first.event_of("done", "1000");
    first.kill();
    // The broker requeues the killed worker's tasks when it removes its consumer.
    admin.wait_for_consumers(0);
    let second = python(&admin, &["-j", "2", "--exit-when-empty"], &program);
    second.ended().expect(0);
    let done = String::from_utf8(done.read()).unwrap();
    let mut done: Vec<u32> = done.lines().map(|line| line.parse().unwrap()).collect();
    done.sort_unstable();
    done.dedup();
    assert!(done.iter().copied().eq(1..=3000), "{} tasks", done.len());
}

/// Runs `command` over `tasks` without retries, printing only the results to stdout.
fn run_quietly(tasks: &[&str], options: &[&str], command: &[&str]) -> (Ended, Vec<[String; 2]>) {
    let admin = Admin::new(env::shared(), "persistent");
    let dead_queue = format!("{}.dead", admin.queue);
    admin.declare();
    admin.declare_named(&dead_queue);
    admin.publish(tasks);
    let mut worker = env::on("worker", &env::shared().url, &admin.queue);
    worker.args(["--quiet", "--exit-when-empty", "--retries", "0"]);
    worker.args(options).arg("--").args(command);
    let ended = env::spawn(worker).ended();
    let dead = admin.dead_letters(&dead_queue).into_iter();
    (
        ended,
        dead.map(|(body, reason)| [body, reason.unwrap()]).collect(),
    )
}
