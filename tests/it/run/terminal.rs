use super::User;
use crate::env::{self, Terminal};
use std::fs;
use std::time::Duration;

const TASK: &str =
    "#!/bin/sh\necho $$ > pid; until [ -e go ]; do (sleep 0.02); done; echo result $1\n";

/// An interactive shell in which `line` is typed, once its task runs. Also returns the task's process ID.
fn typed(user: &User, line: &str) -> (Terminal, String) {
    user.write("task", TASK);
    // Bash would cut the user's history file to 500 lines.
    let setup = r"chmod +x task; HISTFILE= INPUTRC=/dev/null PATH=${0%/*}:$PATH PS1='prompt> ' exec bash --norc";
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

/// Waits until the bar shows at least this many `seconds`. On a busy machine, the bar skips some.
fn wait_until_bar_shows(terminal: &Terminal, seconds: u32) {
    env::wait_for("the time in the bar", || {
        let screen = terminal.screen();
        let (before, _) = screen.rsplit_once("s so far")?;
        let shown: u32 = before.rsplit(' ').next()?.parse().ok()?;
        (shown >= seconds).then_some(())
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
#[ignore = "slow"]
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
#[ignore = "slow"]
fn ctrl_z_does_nothing_where_nobody_could_continue_the_run() {
    for line in [
        "x=$(worker run ./task ::: a)",
        "exec worker run ./task ::: a",
        "bash -c \"trap '' TSTP; worker run ./task ::: a; true\"",
    ] {
        let user = User::new();
        let (mut terminal, _) = typed(&user, line);
        terminal.press("\x1a");
        wait_until_bar_shows(&terminal, 2);
        user.write("go", "");
        terminal.shows("1 done, after");
    }
}

#[test]
#[ignore = "slow"]
fn a_quick_fg_continues_a_script_with_hosts() {
    let user = User::new();
    let (mut terminal, _) = typed(&user, "bash -c 'worker run -S : ./task ::: a; true'");
    terminal.press("\x1a");
    terminal.shows("Stopped");
    terminal.press("fg\n");
    wait_until_bar_shows(&terminal, 3);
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

#[test]
#[ignore = "real time"]
fn no_display_redraws_from_the_background() {
    let user = User::new();
    let queue = env::unique("background");
    let (mut terminal, _) = typed(
        &user,
        &format!(
            "export TASK_QUEUE={queue}; new_task --wait --each a >out & \
             worker -j 4 -- ./task {{}} & sleep 1; worker status --watch & echo $?-started"
        ),
    );
    terminal.shows("0-started");
    // Background commands still print lines, which may come after the prompt. An empty line gives a new prompt.
    terminal.shows("to cancel these tasks");
    terminal.shows("[x] Received a");
    terminal.press("\necho half-typed");
    // Nothing can be awaited where nothing is to happen.
    std::thread::sleep(Duration::from_millis(2500));
    let screen = terminal.screen();
    assert!(screen.ends_with("prompt> echo half-typed"), "{screen}");
    for display in ["running 1", "results", "waiting 0"] {
        assert!(!screen.contains(display), "{screen}");
    }
    terminal.press("\nkill %3; fg %2\n");
    terminal.shows("running 1");
    user.write("go", "");
    terminal.shows("done 1");
    terminal.interrupt();
    terminal.shows("stopped");
    terminal.press("worker delete --yes >out; echo $?-deleted\n");
    terminal.shows("0-deleted");
}

#[test]
fn a_worker_in_the_background_does_not_suggest_ctrl_c() {
    for (ending, expected) in [
        ("& wait", " [*] Waiting for messages.\n"),
        ("", " [*] Waiting for messages. To exit press CTRL+C\n"),
        (
            "> out & wait; cat out",
            " [*] Waiting for messages. To exit press CTRL+C\n",
        ),
    ] {
        let (user, admin) = (User::new(), env::Admin::new(env::shared(), "hint"));
        env::new_task(env::shared(), &admin.queue, &["a"]).expect(0);
        user.write("go", "");

        let worker = format!("worker -q {} --max-tasks 1 -- ./task {{}}", admin.queue);
        let (terminal, _) = typed(&user, &format!("{worker} {ending}"));
        let screen = terminal.shows("result a");
        assert!(screen.contains(expected), "{screen}");
    }
}

#[test]
fn a_meter_is_erased_before_other_text_and_kept_by_its_own_line_feed() {
    let user = User::new();
    user.write(
        "fetch",
        r"await() { until [ -e $1 ]; do sleep 0.02; done; }
        case $1 in
        slow) printf 'got 52000 bytes so far\r' >&2; await second; printf 'got all bytes\r' >&2
            await end; echo >&2 ;;
        quick) await first; echo size=7 ;;
        esac",
    );
    let command = user.command("run -j 2 --line-buffer sh fetch ::: slow quick");
    let terminal = Terminal::run(&command, 80, 24);
    for (text, next) in [
        ("got 52", "first"),
        ("size=7", "second"),
        ("got all", "end"),
    ] {
        terminal.shows(text);
        user.write(next, "");
    }
    let (_, screen) = terminal.ended();
    assert!(
        screen.starts_with("size=7\ngot all bytes\njob "),
        "{screen}"
    );
}

#[test]
#[ignore = "slow"]
fn two_runs_in_a_pipeline_keep_their_summaries_whole() {
    let user = User::new();
    let names = ["one", "two"].map(env::unique);
    let [one, two] = &names;
    let line = format!("worker run -q {one} ./task ::: a | worker run -q {two} echo >out");
    let (terminal, _) = typed(&user, &line);
    wait_until_bar_shows(&terminal, 2);
    user.write("go", "");
    let screen = terminal.shows(&format!("job {two}: 1 done"));
    for name in names {
        let start = format!("job {name}: 1 done, after ");
        let rest = screen.lines().find_map(|line| line.strip_prefix(&start));
        assert!(rest.is_some_and(|it| !it.contains(' ')), "{screen}");
    }
}

#[test]
#[ignore = "slow"]
fn no_redraw_of_the_next_program_comes_between_an_erasure_and_its_message() {
    let user = User::new();
    user.write(
        "redraw",
        r"bar=$(printf '%78s' | tr ' ' '#')
        until [ -e go ]; do sleep 0.02; done
        until [ -e ended ]; do printf '\r\033[2K%s\r' $bar >&2; done
        printf '\033[2K' >&2",
    );

    let run = "worker run --verbose --backoff 100ms './task {}; false' ::: a b c";
    let line = format!("({run}; touch ended) | sh redraw; echo $?-ended");
    let (terminal, _) = typed(&user, &line);
    user.write("go", "");

    let screen = terminal.shows("0-ended");
    assert!(screen.contains("3 failed"), "{screen}");
    assert!(!screen.contains('#'), "{screen}");
}
