//! Commands terminated by a timeout or by signals to their worker.

use super::run;
use crate::env::{self, Admin};
use rustix::process::{Pid, Signal, kill_process};

#[test]
fn a_command_that_hangs_fails_at_its_timeout() {
    let broker = env::shared();
    let admin = Admin::new(broker, "hangs");
    env::new_task(broker, &admin.queue, &["600"]).expect(0);

    let options = ["--timeout", "200ms", "--retries", "0"];
    let ended = run(broker, &admin.queue, &options, &["sleep", "{}"]).expect(1);
    let error = ended.events("dead_lettered")[0]["error"].to_string();
    assert!(error.contains("--timeout"), "{ended}");
}

#[test]
#[ignore = "real time"]
fn a_timeout_terminates_the_whole_process_group() {
    let broker = env::shared();
    let admin = Admin::new(broker, "timeout");
    // The shell and its child ignore SIGTERM, so only SIGKILL stops them.
    let script = "trap '' TERM; sleep 4242 & echo $! > \"$0\"; wait; sleep 4242";
    let file = std::env::temp_dir().join(env::unique("pid"));
    let options = [
        "--timeout",
        "200ms",
        "--kill-after",
        "200ms",
        "--on-failure",
        "drop",
    ];
    let words = ["sh", "-c", script, file.to_str().unwrap()];
    // On a busy machine the timeout may precede the trap. The file proves that it has not.
    let (ended, grandchild) = env::with_set_up("a start before the timeout", || {
        env::new_task(broker, &admin.queue, &["x"]).expect(0);
        let ended = run(broker, &admin.queue, &options, &words).expect(0);
        let grandchild = std::fs::read_to_string(&file).ok()?;
        grandchild.ends_with('\n').then_some((ended, grandchild))
    });
    let failed = &ended.events("failed")[0];
    assert!(
        failed["error"].as_str().unwrap().contains("--timeout"),
        "{failed}"
    );
    let took = failed["duration_ms"].as_u64().unwrap();
    assert!(took >= 400, "{took} ms");
    std::fs::remove_file(&file).unwrap();
    wait_for_exit(grandchild.trim());
}

/// Waits until the process is gone or is a zombie.
fn wait_for_exit(pid: &str) {
    env::wait_for("the process to end", || {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        (stat.is_empty() || stat.contains(") Z ")).then_some(())
    });
}

/// By default systemd signals every process of a service, so a command may get the signal first.
#[test]
#[ignore = "real time"]
fn a_command_that_is_stopped_with_its_worker_has_not_failed() {
    let broker = env::shared();
    let admin = Admin::new(broker, "stopped-too");
    env::new_task(broker, &admin.queue, &["film"]).expect(0);
    let by_signal = "echo $$ >\"$0\"; exec sleep 60";
    let by_exit_code = "sleep 60 & echo $! >\"$0\"; wait $!";
    let as_ffmpeg = "trap 'kill $!; exit 255' TERM; sleep 60 & echo $$ >\"$0\"; wait $!";
    for script in [by_signal, by_exit_code, as_ffmpeg] {
        for command_is_first in [true, false] {
            let file = env::Scratch::path("pid");
            let words = ["--retries", "0", "--", "sh", "-c", script, file.as_str()];
            let mut worker = env::worker(broker, &admin.queue, &words);
            worker.event("received");
            let pid = env::wait_for("the command", || {
                let pid = std::fs::read_to_string(file.as_str()).ok()?;
                Pid::from_raw(pid.strip_suffix('\n')?.parse().ok()?)
            });
            if command_is_first {
                kill_process(pid, Signal::TERM).unwrap();
            }
            worker.signal(Signal::TERM);
            if !command_is_first {
                worker.event("draining");
                kill_process(pid, Signal::TERM).unwrap();
            }
            let ended = worker.ended().expect(0);
            assert_eq!(ended.bodies("returned"), ["film"], "{ended}");
            assert_eq!(ended.bodies("failed"), [""; 0], "{ended}");
        }
    }
    let last = run(broker, &admin.queue, &[], &["true"]).expect(0);
    assert_eq!(last.bodies("done"), ["film"]);
}

#[test]
fn the_second_signal_terminates_commands_and_the_third_kills_them() {
    let broker = env::shared();
    let admin = Admin::new(broker, "stubborn");
    env::new_task(broker, &admin.queue, &["x"]).expect(0);
    let file = env::Scratch::file("told", "");
    let script = "trap 'echo told >> \"$0\"' TERM; echo $$ > \"$0\"
                  while :; do sleep 60 & wait; done";
    let words = [
        "--kill-after",
        "1h",
        "--",
        "sh",
        "-c",
        script,
        file.as_str(),
    ];
    let mut worker = env::worker(broker, &admin.queue, &words);
    let written = |end: &str| {
        env::wait_for("the command", || {
            let text = String::from_utf8(file.read()).unwrap();
            text.strip_suffix(end).map(str::to_owned)
        })
    };
    let child = written("\n");
    worker.signal(Signal::TERM);
    worker.message("SIGTERM again");
    worker.signal(Signal::TERM);
    worker.message("SIGTERM again kills");
    written("\ntold\n");
    worker.signal(Signal::TERM);
    let ended = worker.ended().expect(130);
    assert_eq!(ended.bodies("returned"), ["x"]);
    assert!(ended.events("failed").is_empty(), "{ended}");
    wait_for_exit(&child);
    admin.wait_for_ready(1);
}
