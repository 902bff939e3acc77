//! SIGINT, SIGTERM and SIGHUP while `new_task` sends a task or either command blocks on input.

use crate::env::fake::{Step, fake_broker};
use crate::env::{self, Running, command};
use crossbeam_channel::{Receiver, bounded};
use rustix::process::Signal;
use std::time::Duration;
#[cfg(target_os = "linux")]
use std::{path::Path, process::Command};

/// Starts `new_task` against a fake broker that runs `turn` at `step` and then stops responding.
/// The returned channel signals that point.
fn silent_at(
    step: Step,
    turn: impl FnOnce(&mut env::fake::Peer) -> std::io::Result<()> + Send + 'static,
) -> (Running, Receiver<()>) {
    let (sender, is_silent) = bounded(1);
    let url = fake_broker(step, move |peer| {
        turn(peer)?;
        let _ = sender.send(());
        peer.silence()
    });
    let mut new_task = command("new_task");
    new_task.args(["-u", &url, "--log-format", "json", "x"]);
    (env::spawn(new_task), is_silent)
}

#[test]
fn a_signal_before_the_confirm_exits_with_130() {
    for signal in [Signal::INT, Signal::TERM, Signal::HUP] {
        for step in [Step::Accepted, Step::Confirm] {
            let (sending, is_silent) = silent_at(step, |_| Ok(()));
            is_silent.recv_timeout(Duration::from_secs(60)).unwrap();
            sending.signal(signal);
            sending.ended().expect(130);
        }
    }
}

#[test]
fn interrupting_the_wait_for_a_confirm_warns_that_the_task_may_be_queued() {
    for (step, expected) in [
        (Step::Accepted, "interrupted"),
        (Step::Confirm, "may or may not be in the queue"),
    ] {
        let (sending, is_silent) = silent_at(step, |_| Ok(()));
        is_silent.recv_timeout(Duration::from_secs(60)).unwrap();
        sending.signal(Signal::INT);
        sending.ended().expect(130).says(expected);
    }
}

#[test]
#[cfg(target_os = "linux")]
fn the_first_signal_stops_either_command_while_it_blocks_on_input() {
    let folder = tempfile::tempdir().unwrap();
    let pipe = folder.path().join("pipe");
    assert!(
        Command::new("mkfifo")
            .arg(&pipe)
            .status()
            .unwrap()
            .success()
    );
    for (name, option, input) in [
        ("new_task", "--body-file", Path::new("-")),
        ("new_task", "--file", &pipe),
        ("worker", "cancel", Path::new("-")),
    ] {
        let (stdin, _writer) = rustix::pipe::pipe().unwrap();
        let mut reading = command(name);
        reading
            .args(["-u", "amqp://127.0.0.1:1", option])
            .arg(input);
        reading.stdin(stdin);
        let reading = env::spawn(reading);
        env::wait_for("the handlers", || {
            let threads = std::fs::read_dir(format!("/proc/{}/task", reading.id())).ok()?;
            let mut names = threads.flatten().map(|thread| {
                std::fs::read_to_string(thread.path().join("comm")).unwrap_or_default()
            });
            names.any(|name| name.trim() == "ctrl-c").then_some(())
        });
        reading.signal(Signal::TERM);
        reading.ended().expect(130);
    }
}

/// The broker confirms the task but never replies to the close request.
#[test]
fn a_signal_after_the_confirm_exits_with_0() {
    let (mut sending, _) = silent_at(Step::Confirm, |peer| {
        peer.reply(1, [60, 80], &[0, 0, 0, 0, 0, 0, 0, 1, 0])
    });
    sending.event("sent");
    sending.signal(Signal::INT);
    sending.ended().expect(0);
}
