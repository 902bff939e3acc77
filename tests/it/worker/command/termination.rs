//! A command does not outlive its attempt.

use super::{run, with_tasks};
use crate::env::{self, Gate, Running, Scratch, sh, worker_with};
use rustix::process::Signal;
use std::fs;

/// Starts a grandchild that ignores TERM and has its own process group, and prints its ID.
const NESTED: &str =
    r#"read -r _; timeout 100 sh -c 'trap "" TERM; echo pid $$ >&2; exec sleep 90'; true"#;

fn printed_pid(worker: &mut Running) -> String {
    worker
        .message("pid ")
        .rsplit(' ')
        .next()
        .unwrap()
        .to_owned()
}

fn wait_for_exit(pid: &str) {
    env::wait_for("the process to exit", || {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok();
        stat.is_none_or(|stat| stat.contains(") Z ")).then_some(())
    });
}

#[test]
fn commands_die_with_a_killed_worker() {
    for options in [&[][..], &["--lines"]] {
        let admin = with_tasks("watchdog", &["x"]);
        let mut worker = worker_with(env::shared(), &admin.queue, options, &sh(NESTED));
        let pid = printed_pid(&mut worker);
        worker.kill();
        wait_for_exit(&pid);
    }
}

#[test]
fn a_command_that_kills_its_worker_at_once_dies_too() {
    let admin = with_tasks("watchdog-early", &["x"]);
    let pid = Scratch::path("pid");
    let script = "echo $$ >$0; kill -9 $PPID; exec sleep 90";
    run(&admin, &[], &["sh", "-c", script, pid.as_str()]);
    wait_for_exit(String::from_utf8(pid.read()).unwrap().trim());
}

#[test]
#[ignore = "real time"]
fn a_timeout_reaches_the_whole_session_and_fails_despite_exit_code_0() {
    let admin = with_tasks("session-timeout", &["x"]);
    let script = format!("trap 'exit 0' TERM; ({NESTED}) & wait");
    let options = ["--timeout", "3s", "--retries", "0"];
    let mut worker = worker_with(env::shared(), &admin.queue, &options, &sh(&script));
    wait_for_exit(&printed_pid(&mut worker));
    assert_eq!(
        worker.event("dead_lettered")["error"],
        "took longer than 3s (--timeout)"
    );
}

#[test]
fn a_forced_stop_reaches_the_whole_session_and_requeues_despite_exit_code_0() {
    let admin = with_tasks("session-stop", &["x"]);
    let script = format!("trap 'exit 0' TERM; ({NESTED}) & wait");
    let mut worker = worker_with(env::shared(), &admin.queue, &[], &sh(&script));
    let pid = printed_pid(&mut worker);
    worker.signal(Signal::TERM);
    worker.event("draining");
    assert!(worker.stopped().expect(130).events("done").is_empty());
    wait_for_exit(&pid);
    admin.wait_for_ready(1);
}

#[test]
fn the_watchdog_holds_no_secrets_and_spares_what_a_finished_task_left() {
    let admin = with_tasks("watchdog-spares", &["x"]);
    let gate = Gate::new();
    let survived = Scratch::path("survived");
    let script = format!(
        "(until [ -e {} ]; do sleep 0.02; done; : >{}) &",
        gate.path(),
        survived.as_str()
    );
    let mut worker = worker_with(env::shared(), &admin.queue, &[], &sh(&script));
    worker.event("done");
    let children = fs::read_to_string(format!("/proc/{0}/task/{0}/children", worker.id())).unwrap();
    let watchdog = children.trim();
    let read = |name| fs::read_to_string(format!("/proc/{watchdog}/{name}")).unwrap();
    assert_eq!(read("cmdline"), "wq-watchdog\0");
    assert!(
        read("environ")
            .split_terminator('\0')
            .all(|variable| variable.starts_with("LD_LIBRARY_PATH="))
    );
    worker.kill();
    wait_for_exit(watchdog);
    gate.open();
    env::wait_for("the background process", || {
        fs::metadata(survived.as_str()).ok()
    });
}

#[test]
fn children_die_with_a_killed_command() {
    let script = "read -r _; sleep 90 & echo pid $! >&2; kill -9 $$";
    for options in [&["--retries=0"][..], &["--retries=0", "--lines"]] {
        let admin = with_tasks("killed-command", &["x"]);
        let mut worker = worker_with(env::shared(), &admin.queue, options, &sh(script));
        wait_for_exit(&printed_pid(&mut worker));
    }
}
