//! Ctrl+C, SIGTERM and `--grace`.

use crate::env::{self, Admin, Gate};
use rustix::process::{Pid, Signal, kill_process};

/// Starts a worker and waits until it runs a one-dot task, with a second task queued.
fn in_mid_task(name: &str, options: &[&str]) -> (Admin, env::Running) {
    let broker = env::shared();
    let admin = Admin::new(broker, name);
    env::new_task(broker, &admin.queue, &["running."]).expect(0);
    env::new_task(broker, &admin.queue, &["waiting."]).expect(0);
    let mut worker = env::worker(broker, &admin.queue, options);
    worker.event("received");
    (admin, worker)
}

#[test]
fn lesson_7_the_first_ctrl_c_lets_a_command_finish() {
    for (signal, name) in [(Signal::INT, "SIGINT"), (Signal::TERM, "SIGTERM")] {
        let gate = Gate::new();
        let [shell, flag, script, path] = gate.before("true");
        let (admin, mut worker) = in_mid_task("gated", &["--", &shell, &flag, &script, &path]);

        worker.signal(signal);
        worker.message(&format!("{name} again terminates and requeues it"));
        gate.open();

        assert_eq!(worker.ended().expect(0).bodies("done"), ["running."]);
        admin.wait_for_ready(1);
    }
}

#[test]
#[ignore = "real time"]
fn lesson_7_the_first_ctrl_c_finishes_the_task() {
    for signal in [Signal::INT, Signal::TERM] {
        // No gate holds a simulated task, so a run in which the signal came too late is repeated.
        let (admin, ended) = env::with_set_up("a signal during the first task", || {
            let (admin, worker) = in_mid_task("first", &["--dot", "300ms"]);
            worker.signal(signal);
            let ended = worker.ended().expect(0);
            let is_late = ended
                .stdout
                .lines()
                .take_while(|line| !line.contains(r#""event":"draining""#))
                .any(|line| line.contains(r#""event":"done""#));
            if is_late { None } else { Some((admin, ended)) }
        });
        let ended = ended.says(" again terminates and requeues it");
        assert_eq!(ended.bodies("done"), ["running."]);
        assert_eq!(ended.events("stopped")[0]["reason"], "signal");
        admin.wait_for_ready(1);
    }
}

#[test]
fn a_worker_under_nohup_ignores_sighup() {
    let broker = env::shared();
    let admin = Admin::new(broker, "nohup");
    env::new_task(broker, &admin.queue, &["first"]).expect(0);
    let mut command = std::process::Command::new("sh");
    command.args(["-c", "trap '' HUP; exec \"$@\"", "sh"]);
    command.args([
        env!("CARGO_BIN_EXE_worker"),
        "-u",
        &broker.url,
        "-q",
        &admin.queue,
    ]);
    command.args(["--log-format", "json", "--dot", "0s"]);
    let mut worker = env::spawn(command);
    worker.event_of("done", "first");
    worker.signal(Signal::HUP);
    env::new_task(broker, &admin.queue, &["second"]).expect(0);
    worker.event_of("done", "second");
    worker.signal(Signal::TERM);
    let ended = worker.ended().expect(0);
    assert_eq!(ended.events("stopped")[0]["reason"], "signal");
    // Without nohup, SIGHUP stops the worker.
    let worker = env::worker(broker, &admin.queue, &[]);
    worker.signal(Signal::HUP);
    worker.ended().expect(0);
}

#[test]
fn lesson_7_the_second_ctrl_c_requeues_the_task() {
    let (admin, mut worker) = in_mid_task("second", &["--dot", "60s"]);
    worker.signal(Signal::INT);
    worker.message("SIGINT again");
    worker.signal(Signal::INT);
    let ended = worker.ended().expect(130);
    assert_eq!(ended.bodies("returned"), ["running."]);
    assert_eq!(ended.bodies("done"), [""; 0]);
    admin.wait_for_ready(2);
    let again = env::worker(
        env::shared(),
        &admin.queue,
        &["--exit-when-empty", "--dot", "1ms"],
    );
    assert_eq!(
        again.ended().expect(0).bodies("done"),
        ["running.", "waiting."]
    );
}

#[test]
fn grace_bounds_the_wait_for_running_tasks() {
    let (admin, worker) = in_mid_task("grace", &["--dot", "60s", "--grace", "50ms"]);
    worker.signal(Signal::TERM);
    worker.ended().expect(130);
    admin.wait_for_ready(2);
}

#[test]
fn grace_does_not_change_the_exit_code_of_a_worker_that_has_finished() {
    let admin = Admin::new(env::shared(), "grace");
    admin.declare();
    for end in ["--exit-when-empty", "--until-done", "--max-tasks=1"] {
        admin.publish(&["task"]);
        let worker = env::worker(
            env::shared(),
            &admin.queue,
            &[end, "--grace", "0s", "--", "true"],
        );
        assert_eq!(worker.ended().expect(0).bodies("done"), ["task"], "{end}");
    }
}

#[test]
fn max_tasks_consumes_no_extra_tasks() {
    let broker = env::shared();
    for options in [["-j", "1"], ["-j", "2"], ["-p", "0"]] {
        let admin = Admin::new(broker, "max");
        admin.declare();
        admin.publish(&["1", "2", "3", "4", "5", "6", "7"]);
        let mut done = Vec::new();
        for _ in 0..2 {
            let mut worker = vec!["--max-tasks", "3"];
            worker.extend(options);
            worker.extend(["--", "true"]);
            let ended = env::worker(broker, &admin.queue, &worker).ended();
            let ended = ended.expect(0);
            assert_eq!(ended.events("stopped")[0]["reason"], "max-tasks");
            assert_eq!(ended.bodies("returned"), [""; 0], "{options:?}");
            done.extend(ended.bodies("received"));
        }
        assert_eq!(done, ["1", "2", "3", "4", "5", "6"], "{options:?}");
        let last = env::worker(broker, &admin.queue, &["--exit-when-empty"]).ended();
        assert_eq!(last.expect(0).events("received")[0]["redelivered"], false);
    }
}

/// Ctrl+C on `worker … | tee log` signals both processes.
#[test]
fn a_reader_that_exits_with_the_worker_requeues_no_finished_task() {
    let broker = env::shared();
    for (slots, left) in [(1, &["2"][..]), (2, &[])] {
        let admin = Admin::new(broker, "reader");
        admin.declare();
        admin.publish(&["1", "2"]);
        let gate = Gate::new();
        let worker = env!("CARGO_BIN_EXE_worker");
        // The PID is printed before the worker starts, so it precedes the reader's message.
        let with_pid = r#"sh -c 'echo pid $$ >&2; exec "$@"' sh"#;
        // The reader exits first, because it has no tasks to finish.
        let script = format!(
            "({with_pid} '{worker}' -u {} -q {} -j {slots} -- \"$@\" & wait $!) |
             (read -r waiting; {} exec <&-; echo nobody reads it >&2)",
            broker.url,
            admin.queue,
            "read -r received; ".repeat(slots)
        );
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", &script, "sh"]).args(gate.before("true"));
        let mut shell = env::spawn(shell);
        let pid = shell.message("pid ").replace("pid ", "");
        let pid = Pid::from_raw(pid.trim().parse().unwrap()).unwrap();
        shell.message("nobody reads it");
        kill_process(pid, Signal::INT).unwrap();
        admin.wait_for_consumers(0);
        gate.open();
        shell.ended().says("stdout was no longer writable");
        let rest = env::worker(broker, &admin.queue, &["--exit-when-empty"]).ended();
        assert_eq!(rest.expect(0).bodies("done"), left);
    }
}

#[test]
fn admin_commands_can_be_interrupted_while_connecting() {
    for what in ["status", "dead list", "dead replay"] {
        let mut command = env::command("worker");
        command
            .args(["-u", "amqp://localhost:1"])
            .args(what.split(' '));
        let mut looking = env::spawn(command);
        looking.message("retrying");
        looking.stopped().expect(130);
    }
}
