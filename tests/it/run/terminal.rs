use super::User;
use crate::env::{self, Terminal};
use std::fs;

const TASK: &str =
    "#!/bin/sh\necho $$ > pid; until [ -e go ]; do (sleep 0.02); done; echo result $1\n";

/// An interactive shell in which `line` is typed, once its task runs. Also returns the task's process ID.
fn typed(user: &User, line: &str) -> (Terminal, String) {
    user.write("task", TASK);
    let setup = r"chmod +x task; PATH=${0%/*}:$PATH PS1='prompt> ' exec bash --norc";
    let mut terminal = Terminal::run(
        &user.wrapped(&["bash", "-c", setup], &user.command("")),
        80,
        24,
    );
    terminal.shows("prompt>");
    terminal.press(&format!("{line}\n"));
    let pid = env::wait_for("the task", || {
        let text = fs::read_to_string(user.path("pid")).ok()?;
        text.strip_suffix('\n').map(str::to_owned)
    });
    (terminal, pid)
}

fn wait_until_stopped(pid: &str, is_stopped: bool) {
    env::wait_for("the task's state", || {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
        (stat.contains(") T ") == is_stopped).then_some(())
    });
}

#[test]
fn the_bar_gives_way_to_output_in_a_pipe() {
    let user = User::new();
    let (terminal, _) = typed(
        &user,
        "worker run -j 1 './task {}; sleep 0.6' ::: a b c | cat; echo $?-ended",
    );
    terminal.shows("0 done");
    user.write("go", "");
    let screen = terminal.shows("0-ended");
    assert!(
        screen.contains("\nresult a\nresult b\nresult c\n"),
        "{screen}"
    );
    assert!(!screen.contains("so far"), "{screen}");
}

#[test]
fn a_run_in_the_background_draws_no_bar() {
    let user = User::new();
    let (mut terminal, pid) = typed(&user, "worker run ./task ::: a");
    terminal.shows("so far");
    terminal.press("\x1a");
    terminal.shows("Stopped");
    terminal.press("bg; sleep 2; echo $?-slept\n");
    let screen = terminal.shows("0-slept");
    assert!(!screen.contains("so far"), "{screen}");
    wait_until_stopped(&pid, false);
    terminal.press("fg\n");
    terminal.shows("so far");
    user.write("go", "");
    terminal.shows("1 done, after");
}

#[test]
fn ctrl_z_does_nothing_where_nobody_could_continue_the_run() {
    for line in [
        "x=$(worker run ./task ::: a)",
        "exec worker run ./task ::: a",
        "bash -c \"trap '' TSTP; worker run ./task ::: a; true\"",
    ] {
        let user = User::new();
        let (mut terminal, _) = typed(&user, line);
        terminal.press("\x1a");
        terminal.shows("2s so far");
        user.write("go", "");
        terminal.shows("1 done, after");
    }
}

#[test]
fn a_quick_fg_continues_a_script_with_hosts() {
    let user = User::new();
    let (mut terminal, _) = typed(&user, "bash -c 'worker run -S : ./task ::: a; true'");
    terminal.press("\x1a");
    terminal.shows("Stopped");
    terminal.press("fg\n");
    terminal.shows("3s so far");
    user.write("go", "");
    terminal.shows("1 done, after");
}

#[test]
fn ctrl_z_reaches_a_run_inside_a_task() {
    let user = User::new();
    let (mut terminal, pid) = typed(
        &user,
        "worker run --pass-url 'worker run --quiet ./task ::: {}' ::: a",
    );
    terminal.press("\x1a");
    terminal.shows("Stopped");
    wait_until_stopped(&pid, true);
    user.write("go", "");
    terminal.press("fg\n");
    terminal.shows("1 done, after");
}
