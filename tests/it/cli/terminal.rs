//! Terminal output: slot rows, progress bars and notes.

use crate::env::{self, Admin, Broker, Kind, Terminal, command};
use std::process::Command;

const CTRL_D: &str = "\x04";

fn on(broker: &Broker, name: &str, queue: &str, arguments: &[&str]) -> Command {
    let mut command = env::on(name, &broker.url, queue);
    command.args(arguments);
    command
}

fn worker(queue: &str, arguments: &[&str], columns: u16, rows: u16) -> Terminal {
    let command = on(env::shared(), "worker", queue, arguments);
    Terminal::run(&command, columns, rows)
}

#[test]
fn each_slot_has_a_row_and_ctrl_c_leaves_none() {
    let admin = Admin::with_queue(env::shared(), "rows", Kind::Plain);
    // A thousand dots keep the task running for the whole test.
    let long = "one ".to_owned() + &".".repeat(1000);
    // This task's bar stays in its first cell for twenty seconds.
    let second = "two ".to_owned() + &".".repeat(400);
    admin.publish(&[&long, &second, "three ..................."]);
    let mut terminal = worker(&admin.queue, &["--dot=1s", "-j", "2", "-p", "3"], 80, 24);
    let screen = terminal.shows("running 2 · prefetched 1 · in queue 0");
    let rows: Vec<_> = screen.lines().collect();
    let at = rows
        .iter()
        .position(|row| row.starts_with("   1 ["))
        .unwrap();
    assert!(rows[at].ends_with('…'), "{screen}");
    assert!(rows[at + 1].starts_with("   2 [>"), "{screen}");
    let status = "done 0 · running 2 · prefetched 1 · in queue 0";
    assert_eq!(rows[at + 2], status, "{screen}");
    terminal.interrupt();
    terminal.shows("stopping after 2 running tasks; Ctrl+C again terminates and requeues them");
    env::wait_for("the prefetched task to be requeued", || {
        let screen = terminal.screen();
        (screen.contains("running 2") && !screen.contains("prefetched")).then_some(())
    });
    // Two signals in quick succession would count as one, so let the first task's clock tick twice.
    let clock = || {
        let screen = terminal.screen();
        let (before, _) = screen.rsplit_once("s one .")?;
        before.rsplit(' ').next()?.parse::<u32>().ok()
    };
    let first = env::wait_for("the clock", clock);
    env::wait_for("two ticks", || clock().filter(|&now| now >= first + 2));
    terminal.interrupt();
    let (code, screen) = terminal.ended();
    assert_eq!(code, 130, "{screen}");
    let last = screen.lines().last().unwrap();
    assert_eq!(last, "stopped: 0 done, 3 returned", "{screen}");
    for torn in ["   1 ", "   2 ", "held"] {
        assert!(!screen.contains(torn), "{screen}");
    }
}

#[test]
fn a_disconnected_worker_shows_its_connection_attempts() {
    let mut command = command("worker");
    command.args(["-u", "amqp://localhost:1", "--", "true"]);
    let mut terminal = Terminal::run(&command, 80, 24);
    // Each number is shown for only a second, so a stalled process may skip any of them.
    env::wait_for("the seconds without a broker", || {
        let screen = terminal.screen();
        let (_, rest) = screen.split_once("trying to reach the broker for ")?;
        let seconds = rest.split_once('s')?.0.parse::<u32>().ok()?;
        (seconds >= 1).then_some(())
    });
    terminal.interrupt();
    let (code, screen) = terminal.ended();
    assert_eq!(code, 0, "{screen}");
    assert!(!screen.contains("trying to reach"), "{screen}");
}

#[test]
fn output_without_a_final_newline_gets_one() {
    let admin = Admin::with_queue(env::shared(), "open-line", Kind::Plain);
    admin.publish(&["x"]);
    let arguments = ["--exit-when-empty", "--", "cat"];
    let (code, screen) = worker(&admin.queue, &arguments, 80, 24).ended();
    assert_eq!(code, 0, "{screen}");
    assert!(screen.contains("Received x\nx\n [x] Done\n"), "{screen}");
    // The newline is also added when stdout is a pipe.
    admin.publish(&["x"]);
    let command = on(env::shared(), "worker", &admin.queue, &arguments);
    let ended = env::spawn(command).ended().expect(0);
    assert!(
        ended.stdout.contains("Received x\nx\n [x] Done\n"),
        "{ended}"
    );
}

#[test]
fn waiting_without_a_worker_shows_progress_and_a_note() {
    let admin = Admin::new(env::shared(), "nobody");
    let waiting = on(env::shared(), "new_task", &admin.queue, &["--wait", "x"]);
    let terminal = Terminal::run(&waiting, 80, 24);
    terminal.shows("s: waiting for the result");
    terminal.shows(&format!(
        "note: no worker is consuming from queue `{}`; waiting",
        admin.queue
    ));
    let done = env::worker(
        env::shared(),
        &admin.queue,
        &["--max-tasks", "1", "--dot", "0s"],
    );
    done.ended().expect(0);
    let (code, screen) = terminal.ended();
    assert_eq!(code, 0, "{screen}");
    assert!(!screen.contains("waiting for the result"), "{screen}");
}

#[test]
fn a_bulk_wait_shows_its_total_and_counts_outstanding_results_on_ctrl_c() {
    let admin = Admin::new(env::shared(), "goal");
    let list = env::Scratch::file("goal", env::numbered(20));
    let arguments = ["--wait", "-f", list.as_str()];
    let waiting = on(env::shared(), "new_task", &admin.queue, &arguments);
    let mut terminal = Terminal::run(&waiting, 80, 24);
    let screen = terminal.shows("0 of 20 results");
    assert!(screen.contains("   0 %: "), "{screen}");
    let some = [
        "--max-tasks",
        "5",
        "--retries",
        "0",
        "--",
        "sh",
        "-c",
        "test $(cat) -ne 3",
    ];
    env::worker(env::shared(), &admin.queue, &some)
        .ended()
        .expect(1);
    let screen = terminal.shows("5 of 20 results, 1 failed");
    assert!(screen.contains(" 25 %, "), "{screen}");
    assert!(screen.contains(" left: "), "{screen}");
    terminal.interrupt();
    let (_, screen) = terminal.ended();
    let expected = "warning: 15 results are still to be collected:\nnew_task -q ";
    assert!(screen.contains(expected), "{screen}");
    assert!(!screen.contains(" of 20 results"), "{screen}");
}

#[test]
fn no_progress_is_drawn_while_tasks_are_typed() {
    let admin = Admin::new(env::shared(), "typed");
    let sending = on(env::shared(), "new_task", &admin.queue, &["-f", "-"]);
    let mut terminal = Terminal::run(&sending, 80, 24);
    terminal.shows("note: reading tasks from the terminal, one per line; Ctrl+D ends the input");
    terminal.press("one\rtwo\r");
    admin.wait_for_ready(2);
    terminal.press(CTRL_D);
    let (code, screen) = terminal.ended();
    assert_eq!(code, 0, "{screen}");
    let typed = "Ctrl+D ends the input\none\ntwo\n";
    assert!(screen.contains(typed), "{screen}");
}

#[test]
fn failures_are_highlighted_and_reported_once() {
    let admin = Admin::with_queue(env::shared(), "stands-out", Kind::Plain);
    admin.publish(&["x"]);
    let arguments = [
        "--exit-when-empty",
        "--retries",
        "0",
        "--color",
        "always",
        "--",
        "false",
    ];
    let command = on(env::shared(), "worker", &admin.queue, &arguments);
    let ended = env::spawn(command).ended().expect(1);
    let red = "\x1b[1m\x1b[31m [!] Failed\x1b[0m (attempt 1: exit code 1; dead letter) x\n";
    assert!(ended.stdout.contains(red), "{ended}");
    assert!(!ended.stdout.contains("Dead letter"), "{ended}");
    ended.says("stopped: 0 done, 1 failed attempt, 1 dead-lettered");
}

#[test]
fn the_bar_counts_the_attempts_of_a_bad_task_as_attempts() {
    let admin = Admin::with_queue(env::shared(), "attempts", Kind::Plain);
    admin.publish(&["x"]);

    let arguments = ["-j", "2", "--retries", "1", "--", "false"];
    let mut terminal = worker(&admin.queue, &arguments, 80, 24);
    terminal.shows("done 0 · failed attempts 2 · running 0");

    terminal.interrupt();
    terminal.ended();
}

/// Checks that `command` prints more than a line of a terminal holds, and that a terminal shows the same words as a file.
fn assert_words_stay_whole(command: Command) {
    let (_, screen) = Terminal::run(&command, 60, 100).ended();
    let ended = env::spawn(command).ended();
    let printed = ended.stdout + &ended.stderr;

    assert!(printed.lines().any(|line| line.len() > 60), "{printed}");
    let words = |text: &str| text.replace(" | ", " ").replace("stderr:", "");
    assert!(
        words(&screen)
            .split_whitespace()
            .eq(words(&printed).split_whitespace()),
        "{screen}\n{printed}"
    );
}

#[test]
fn usage_errors_break_between_words() {
    // The second line has a password, and so takes another way to stderr.
    for url in ["amqp://localhost:1", "amqp://me:secret@localhost:1"] {
        for mistake in ["retry", "--exchange", "--timeout=tomorrow"] {
            let mut command = command("worker");
            command.args(["-u", url, mistake]);
            assert_words_stay_whole(command);
        }
    }
}

#[test]
fn lists_of_failures_break_between_words() {
    let admin = Admin::with_queue(env::shared(), "words", Kind::Plain);
    admin.publish(&["x"]);
    let script =
        "echo conversion impossible because of unsupported characteristics somewhere >&2; exit 3";
    let arguments = ["--exit-when-empty", "--history", "--retries", "0", "--"];
    let mut failing = on(env::shared(), "worker", &admin.queue, &arguments);
    failing.args(["sh", "-c", script]);
    env::spawn(failing).ended().expect(1);

    for arguments in [
        &["dead", "list"][..],
        &["history", "list"],
        &["history", "list", "--body", "x"],
    ] {
        assert_words_stay_whole(on(env::shared(), "worker", &admin.queue, arguments));
    }
}
