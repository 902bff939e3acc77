//! Output order and acknowledgements when slots start their next task by themselves.

use crate::env::{self, Admin, Gate, spawn};

const BOTH: &str = "echo out $0; echo err $0 >&2";

/// Runs 60 tasks and returns the lines of the worker's combined stdout and stderr.
fn output_lines(options: &[&str], script: &str) -> Vec<String> {
    let admin = Admin::new(env::shared(), "next");
    admin.declare();
    let bodies: Vec<String> = (1..=60).map(|number| number.to_string()).collect();
    admin.publish(&bodies.iter().map(String::as_str).collect::<Vec<_>>());
    let worker = env!("CARGO_BIN_EXE_worker");
    let mut shell = std::process::Command::new("sh");
    let both = format!("exec '{worker}' \"$@\" 2>&1");
    shell.args(["-c", &both, "sh", "-u", &env::shared().url]);
    shell.args(["-q", &admin.queue, "-p", "100", "--max-tasks", "60"]);
    shell.args(options).args(["--", "sh", "-c", script, "{}"]);
    let ended = spawn(shell).ended().expect(0);
    ended.stdout.lines().map(str::to_owned).collect()
}

/// If the worker relays both streams of a command, it reads them from two pipes, which do not show what came first.
fn put_stdout_first(lines: &mut [String]) {
    for second in 1..lines.len() {
        let task = lines[second].strip_prefix("out ");
        if task.is_some() && lines[second - 1].strip_prefix("err ") == task {
            lines.swap(second - 1, second);
        }
    }
}

#[test]
fn command_output_and_status_lines_stay_in_order() {
    for (options, has_lines) in [
        (&[][..], true),
        (&["--quiet"], false),
        (&["--log-format", "json"], false),
    ] {
        let mut expected = Vec::new();
        for number in 1..=60 {
            expected.push(format!(" [x] Received {number}"));
            expected.push(format!("out {number}"));
            expected.push(format!("err {number}"));
            expected.push(" [x] Done".to_owned());
        }
        expected.retain(|line| has_lines || !line.starts_with(' '));
        let mut output_lines = output_lines(options, BOTH);
        let others = [" [*] Waiting for", "stopped: ", "{"];
        output_lines.retain(|line| !others.iter().any(|prefix| line.starts_with(prefix)));
        if has_lines {
            put_stdout_first(&mut output_lines);
        }
        assert_eq!(output_lines, expected, "{options:?}");
    }
}

#[test]
fn concurrent_output_directly_precedes_its_done_line() {
    let output_lines = output_lines(&["-j", "4"], BOTH);
    let ends: Vec<usize> = (0..output_lines.len())
        .filter(|at| output_lines[*at].starts_with(" [x] Done"))
        .collect();
    assert_eq!(ends.len(), 60);
    for end in ends {
        let number = output_lines[end].rsplit(' ').next().unwrap();
        let before = [format!("out {number}"), format!("err {number}")];
        assert_eq!(output_lines[end - 2..end], before);
    }
}

#[test]
fn a_task_is_reported_and_acknowledged_while_the_next_one_runs() {
    let broker = env::shared();
    let admin = Admin::new(broker, "while");
    admin.declare();
    admin.publish(&["1", "2", "3", "long", "4"]);
    let gate = Gate::new();
    let script = format!(
        "test $0 != long || until [ -e {} ]; do sleep 0.02; done",
        gate.path()
    );
    let words = ["sh", "-c", &script, "{}"].map(str::to_owned);
    let mut worker = env::worker_with(broker, &admin.queue, &["-p", "100"], &words);
    for body in ["1", "2", "3"] {
        assert_eq!(worker.event("done")["body"], body);
    }
    worker.event("received");
    admin.wait_for_unsettled(broker, 2);
    gate.open();
    for body in ["long", "4"] {
        assert_eq!(worker.event("done")["body"], body);
    }
    admin.wait_for_unsettled(broker, 0);
}

#[test]
fn a_partial_line_is_terminated_even_if_the_next_command_prints_nothing() {
    for slots in ["1", "4"] {
        let output_lines = output_lines(&["-j", slots], "[ $(($0 % 2)) = 0 ] || printf open");
        let whole = output_lines.iter().filter(|line| *line == "open");
        assert_eq!(whole.count(), 30, "{output_lines:?}");
    }
}
