//! Correct programs lose no task to the worker's checks, and doubtful results are reported.

use super::run_quietly;
use crate::env::Ended;

/// Runs the Python source `program` over `tasks` with `--fail`.
fn run(tasks: &[&str], options: &[&str], program: &str) -> (Ended, Vec<[String; 2]>) {
    let options = [options, &["--fail"]].concat();
    run_quietly(tasks, &options, &["python3", "-uc", program])
}

#[test]
#[ignore = "needs Python"]
fn a_reply_from_a_timer_is_not_a_skipped_reply() {
    let program = "import signal, sys
signal.signal(signal.SIGALRM, lambda *_: print(line, end=''))
for line in sys.stdin: signal.setitimer(signal.ITIMER_REAL, float(line))";
    let (ended, _) = run(&["0.01", "2"], &["--lines"], program);
    assert_eq!(ended.expect(0).stdout, "0.01\n2\n");
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "needs Python"]
fn threads_cause_one_warning_with_plain_lines() {
    let warnings = |setup: &str| {
        let program = format!(
            "import sys, threading, time\n{setup}\nfor line in sys.stdin: print(line, end='')"
        );
        let (ended, _) = run(&["1", "2", "3", "4"], &["--lines", "-j", "2"], &program);
        ended.expect(0).stderr.matches("use --json-lines").count()
    };
    let thread = "threading.Thread(target=time.sleep, args=[600], daemon=True).start()";
    assert_eq!([warnings(thread), warnings("")], [1, 0]);
}

#[test]
#[ignore = "needs Python"]
fn a_failing_exit_after_a_plain_reply_is_a_failure_whether_or_not_a_task_follows() {
    let program = "import select, sys
print(input()); select.select([0], [], []); sys.exit(3)";
    for tasks in [&["1"][..], &["1", "2"]] {
        let (ended, _) = run(tasks, &["--lines"], program);
        ended.expect(1).says("suspect");
    }
}

#[test]
#[ignore = "needs Python"]
fn a_second_reply_is_a_failure_whenever_it_comes() {
    // The second reply comes with the first, during the next task, or after the last.
    for (tasks, between) in [
        (&["1"][..], "pass"),
        (&["1", "2"], "select.select([0], [], [])"),
        (&["1"], "sys.stdin.read()"),
    ] {
        let program = format!(
            "import json, select, sys
for line in sys.stdin:
    task = json.loads(line)
    print(json.dumps(dict(id=task['id'], output='')))
    if task['body'] == '1': {between}; print(json.dumps(dict(id=task['id'], error='disk full')))"
        );
        let (ended, _) = run(tasks, &["--json-lines"], &program);
        ended.expect(1).says("replied twice");
    }
}

#[test]
#[ignore = "needs Python"]
fn a_task_that_was_read_is_not_resent_after_a_clean_exit() {
    let program = "import sys
for line in sys.stdin:
    print('working on', line, file=sys.stderr)
    if line == 'bad\\n': break
    print(line, end='')";
    let (ended, dead) = run(&["1", "bad", "2"], &["--lines"], program);
    assert_eq!(dead, [["bad", "COMMAND ended before it had answered"]]);
    assert_eq!(ended.stderr.matches("working on bad").count(), 1, "{ended}");
    assert_eq!(ended.stdout, "1\n2\n");
}

/// Replies with the body, and sleeps for that many seconds once the next task is waiting.
const PAUSING: &str = "import json, select, sys, time
for line in sys.stdin:
    task = json.loads(line)
    print(json.dumps(dict(id=task['id'], output=task['body'] + '\\n')))
    select.select([0], [], []); time.sleep(float(task['body']))";

#[test]
#[ignore = "real time, needs Python"]
fn a_pause_between_tasks_does_not_count_towards_the_timeout() {
    let options = ["--json-lines", "--timeout", "1s", "--kill-after", "1m"];
    let ended = run(&["2", "0"], &options, PAUSING).0.expect(0);
    assert_eq!((&*ended.stdout, &*ended.stderr), ("2\n0\n", ""));
}

#[test]
#[ignore = "real time, needs Python"]
fn a_program_that_stops_reading_is_replaced_at_no_cost_to_the_task() {
    let options = ["--json-lines", "--timeout", "1s", "--kill-after", "2s"];
    let ended = run(&["600", "0"], &options, PAUSING).0.expect(1);
    assert_eq!(ended.says("is restarted").stdout, "600\n0\n");
}
