//! Workers whose stdout or stderr is closed, or that cannot buffer their commands' output.

use crate::env::{self, Admin, Gate};

/// Starts an idle worker whose stdout is a broken pipe.
fn unread_worker(admin: &Admin, options: &str) -> env::Running {
    let gate = Gate::new();
    let worker = env!("CARGO_BIN_EXE_worker");
    let broker = env::shared();
    let first = if options.starts_with("--quiet") {
        format!("while [ ! -e '{}' ]; do sleep 0.02; done", gate.path())
    } else {
        "read -r waiting".to_owned()
    };
    let script = format!(
        "('{worker}' -u {} -q {} {options}; echo code $? >&2) |
         ({first}; exec <&-; echo nobody reads it >&2)",
        broker.url, admin.queue
    );
    let mut shell = std::process::Command::new("sh");
    shell.args(["-c", &script]);
    let mut shell = env::spawn(shell);
    admin.wait_for_consumers(1);
    gate.open();
    shell.message("nobody reads it");
    shell
}

#[test]
fn a_worker_with_a_broken_stdout_stops_and_requeues_its_tasks() {
    let keeps = |options: &str| {
        let admin = Admin::new(env::shared(), "unread");
        admin.declare();
        let shell = unread_worker(&admin, options);
        admin.publish(&["1", "2", "3"]);
        shell.ended().says("code 74");
        // Tasks that could not be reported are neither acknowledged nor dead-lettered.
        admin.wait_for_ready(3);
        assert_eq!(admin.bodies(), [b"1", b"2", b"3"], "{options}");
        assert_eq!(admin.ready_in(&format!("{}.dead", admin.queue)), 0);
    };
    std::thread::scope(|scope| {
        for options in [
            "--dot 1s",
            "-- true",
            "-- echo",
            "-p 100 -- true",
            "-j 2 -- echo",
            "-j 2 -p 100 -- echo",
            "-- false",
            "-j 2 --retries 0 -- false",
            // With `--quiet`, only the commands write to stdout.
            "--quiet -- echo",
            "--quiet --retries 0 -- cat",
            "--quiet -j 2 -- echo",
            "--quiet -j 2 -p 100 -- echo",
        ] {
            scope.spawn(move || keeps(options));
        }
    });
}

#[test]
fn tasks_complete_even_if_stderr_is_unwritable() {
    let admin = Admin::new(env::shared(), "stderr");
    admin.declare();
    admin.publish(&["1", "2", "3"]);
    admin.wait_for_ready(3);
    let worker = env!("CARGO_BIN_EXE_worker");
    let script = "exec \"$0\" \"$@\" --exit-when-empty -- echo x 2>/dev/full";
    let mut shell = std::process::Command::new("sh");
    shell.args(["-c", script, worker, "-u", &env::shared().url]);
    shell.args(["-q", &admin.queue, "--log-format", "json", "-j", "2"]);
    let ended = env::spawn(shell).ended().expect(0);
    assert_eq!(ended.events("done").len(), 3);
    admin.expect_empty(&admin.queue);
}

#[test]
fn running_tasks_are_finished_and_acknowledged_after_a_hangup() {
    let admin = Admin::new(env::shared(), "hang-up");
    admin.declare();
    admin.publish(&["1", "2", "waiting"]);
    let gate = Gate::new();
    let started = |slot| format!("{}.{slot}", gate.path());
    let wait = "touch \"$0.$WORKER_SLOT\"; while [ ! -e \"$0\" ]; do sleep 0.02; done; echo x";
    let mut command = env::on("worker", &env::shared().url, &admin.queue);
    command.args(["-j", "2", "--"]);
    command.args(["sh", "-c", wait, gate.path()]);
    let (terminal, mut worker) = env::in_terminal(&command, 80, 24);
    for slot in [1, 2] {
        env::wait_for("both slots to be busy", || {
            std::fs::remove_file(started(slot)).ok()
        });
    }
    drop(terminal);
    // The worker stops consuming and waits for its two running tasks.
    admin.wait_for_consumers(0);
    gate.open();
    assert_eq!(worker.wait().unwrap().exit_code(), 0);
    assert_eq!(admin.bodies(), [b"waiting"]);
}

#[test]
fn a_task_is_not_blamed_for_writing_to_a_closed_terminal() {
    let admin = Admin::new(env::shared(), "closed-terminal");
    admin.declare();
    admin.publish(&["good"]);
    let gate = Gate::new();
    let script = "touch \"$0.started\"; while [ ! -e \"$0\" ]; do sleep 0.02; done; echo x";
    let mut command = env::on("worker", &env::shared().url, &admin.queue);
    command.args(["--retries", "0", "--", "sh", "-c", script, gate.path()]);
    let (terminal, mut worker) = env::in_terminal(&command, 80, 24);
    env::wait_for("the command to start", || {
        std::fs::remove_file(format!("{}.started", gate.path())).ok()
    });
    drop(terminal);
    admin.wait_for_consumers(0);
    gate.open();
    assert_eq!(worker.wait().unwrap().exit_code(), 0);
    assert_eq!(admin.bodies(), [b"good"]);
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "slow"]
fn a_command_waits_until_there_is_room_for_its_output() {
    use rustix::process::{Pid, Resource, getrlimit, prlimit};

    let admin = Admin::new(env::shared(), "no-room");
    admin.declare();
    admin.publish(&["x"]);
    // The file size limit simulates a full disk.
    let limited = "trap '' XFSZ; ulimit -S -f 4000; exec \"$0\" \"$@\"";
    let mut shell = std::process::Command::new("sh");
    shell.args(["-c", limited, env!("CARGO_BIN_EXE_worker")]);
    shell.args(["-u", &env::shared().url, "-q", &admin.queue]);
    let script = "head -c 40000000 /dev/zero | tr '\\0' z";
    shell.args(["-j", "2", "--exit-when-empty", "--", "sh", "-c", script]);
    let mut worker = env::spawn(shell);
    worker.message("the command is blocked until there is room");
    let pid = Pid::from_raw(i32::try_from(worker.id()).unwrap());
    prlimit(pid, Resource::Fsize, getrlimit(Resource::Fsize)).unwrap();
    let ended = worker.ended().expect(0);
    assert_eq!(ended.stdout.matches('z').count(), 40_000_000);
}
