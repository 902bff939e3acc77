//! `new_task -n`: several lines per task.

use crate::env::{self, Admin, Ended, Kind, Running, Scratch};
use rustix::process::Signal;
use std::io::Write as _;

fn send(queue: &str, list: impl AsRef<[u8]>, options: &[&str]) -> Ended {
    let file = Scratch::file("list", list);
    env::new_task(
        env::shared(),
        queue,
        &[&["-f", file.as_str()], options].concat(),
    )
}

#[test]
fn every_line_of_a_group_is_terminated() {
    let admin = Admin::new(env::shared(), "groups");
    send(&admin.queue, "a\r\n\nb\nc", &["-n2"])
        .expect(0)
        .says("confirmed 2");
    send(&admin.queue, "a\nb\0c\0d", &["-0n2"]).expect(0);
    assert_eq!(
        admin.bodies(),
        ["a\nb\n", "c\n", "a\nb\0c\0", "d\0"].map(str::as_bytes)
    );
}

#[test]
#[ignore = "slow"]
fn a_group_ends_before_it_is_too_large() {
    let admin = Admin::new(env::shared(), "large-groups");
    let line = |mib: usize| "x".repeat((mib << 20) - 1) + "\n";
    send(&admin.queue, [4, 4, 1, 9, 1].map(line).concat(), &["-n100"]).expect(0);
    let sizes: Vec<usize> = admin.bodies().iter().map(Vec::len).collect();
    assert_eq!(sizes, [8, 1, 9, 1].map(|mib| mib << 20));
}

#[test]
fn a_silent_pipe_ends_a_group_even_within_a_line() {
    let broker = env::shared();
    let admin = Admin::with_queue(broker, "silent-pipe", Kind::Plain);
    let mut sending = env::piped(broker, &admin.queue, &["-f", "-", "-n100"]);
    let mut stdin = sending.stdin();
    stdin.write_all(b"a\nb\nc").unwrap();
    admin.wait_for_ready(1);
    stdin.write_all(b"d\n").unwrap();
    drop(stdin);
    sending.ended().expect(0);
    assert_eq!(admin.bodies(), ["a\nb\n", "cd\n"].map(str::as_bytes));
}

#[test]
fn groups_are_awaited_logged_and_resumed() {
    let broker = env::shared();
    let admin = Admin::new(broker, "logged-groups");
    let _worker = env::worker_with(broker, &admin.queue, &[], &env::words(&["paste", "-sd+"]));
    let log = Scratch::path("log");
    let run = |lines, size| {
        let options = [size, "-wk", "--resume", "--joblog", log.as_str()];
        send(&admin.queue, env::numbered(lines), &options)
    };
    assert_eq!(run(4, "-n2").expect(0).stdout, "1+2\n3+4\n");
    assert_eq!(run(5, "-n2").expect(0).says("skipped 2").stdout, "5\n");
    run(9, "-n3").expect(78).says("another list");
}

#[test]
fn the_lines_of_unsent_groups_are_saved() {
    let unsent = Scratch::path("unsent");
    let options = ["-n2", "--no-declare", "--unsent", unsent.as_str()];
    send(&env::unique("missing"), "a\nb\nc", &options).expect(75);
    assert_eq!(unsent.read(), b"a\nb\nc\n");
}

/// Interrupts a sender that holds the line `c`. Empty lines keep its pipe from falling silent.
fn interrupt_within_a_group(admin: &Admin, options: &[&str]) -> Running {
    let arguments = [&["-f", "-", "-n2"], options].concat();
    let mut sending = env::piped(env::shared(), &admin.queue, &arguments);
    let mut stdin = sending.stdin();
    stdin.write_all(b"a\nb\nc\n").unwrap();
    std::thread::spawn(move || while stdin.write_all(b"\n").is_ok() {});
    admin.wait_for_ready(1);
    sending.signal(Signal::TERM);
    sending
}

#[test]
fn an_interrupt_saves_the_incomplete_group_while_the_pipe_is_open() {
    let admin = Admin::with_queue(env::shared(), "interrupted-group", Kind::Plain);
    let unsent = Scratch::path("unsent");
    let mut sending = interrupt_within_a_group(&admin, &["--unsent", unsent.as_str()]);
    // The first group is saved too if the signal overtakes its confirm.
    env::wait_until("the saved line", || match unsent.read().as_slice() {
        b"c\n" | b"a\nb\nc\n" => Ok(()),
        other => Err(other.escape_ascii().to_string()),
    });
    sending.kill();
}

#[test]
fn an_interrupt_counts_the_incomplete_group() {
    let admin = Admin::with_queue(env::shared(), "dropped-group", Kind::Plain);
    interrupt_within_a_group(&admin, &[])
        .ended()
        .expect(130)
        .says("neither sent nor saved (lines: 1)")
        .says("not sent 1");
}

#[test]
fn a_group_in_a_placeholder_fails_unless_it_has_one_line() {
    let broker = env::shared();
    for (list, code, printed) in [("a,1\nb,2\n", 1, ""), ("a,1\n", 0, "a\n")] {
        let admin = Admin::new(broker, "group-placeholder");
        send(&admin.queue, list, &["-n2"]).expect(0);
        let mut worker = env::on("worker", &broker.url, &admin.queue);
        worker.args([
            "--quiet",
            "--exit-when-empty",
            "--colsep=,",
            "--",
            "echo",
            "{1}",
        ]);
        let ended = env::spawn(worker).ended().expect(code);
        assert_eq!(ended.stdout, printed);
    }
}

/// Runs the waiting tasks with `--quiet`. `line` is split at spaces.
fn drain(admin: &Admin, line: &str) -> Ended {
    let mut worker = env::on("worker", &env::shared().url, &admin.queue);
    worker.args(["--quiet", "--exit-when-empty", "--fail"]);
    worker.args(line.split(' '));
    env::spawn(worker).ended().expect(0)
}

#[test]
fn a_group_of_one_is_its_item_except_on_stdin() {
    let admin = Admin::new(env::shared(), "group-of-one");
    for (list, options, line, output) in [
        ("a.x\r\nb", "-n1", "-- echo {} {.}", "a.x a\nb b\n"),
        ("a,1\n", "-n9", "--colsep=, -- echo <{2}>", "<1>\n"),
        ("a\nb\0", "-0n1", "-I@ -- echo <@>", "<a\nb>\n"),
        ("{\"a\":1}", "-0n1", "--fields -- echo <{a}>", "<1>\n"),
        ("a\nb\n", "-n1", "--lines -- sed -u s/$/!/", "a!\nb!\n"),
        ("a\0", "-0n1", "--lines -0 -- sed -uz s/$/!\\n/", "a!\n"),
        ("a", "-n1", "--stdin -- env A={} wc -c", "2\n"),
    ] {
        send(&admin.queue, list, &[options]).expect(0);
        let ended = drain(&admin, line);
        assert_eq!([&ended.stdout, &ended.stderr], [output, ""], "{ended}");
    }
}

#[test]
fn any_other_body_keeps_its_newline_with_a_warning() {
    let admin = Admin::new(env::shared(), "final-newline");
    env::new_task(env::shared(), &admin.queue, &["a\n"]).expect(0);
    let ended = drain(&admin, "-- echo <{}>").says("ends with a newline");
    assert_eq!(ended.stdout, "<a\n>\n");
}

#[test]
fn a_group_of_one_is_cancelled_by_its_item() {
    let admin = Admin::new(env::shared(), "cancelled-group");
    send(&admin.queue, "a\nb\n", &["-n1"]).expect(0);
    let mut cancel = env::on("worker", &env::shared().url, &admin.queue);
    cancel.args(["cancel", "--body", "a"]);
    env::spawn(cancel).ended().expect(0);
    assert_eq!(drain(&admin, "-- echo {}").stdout, "b\n");
}

#[test]
fn options_for_single_lines_are_refused() {
    for line in [
        "-n2",
        "-n2 word",
        "-n0 -f x",
        "-n2 --csv x",
        "-n2 -f x --skip-sent y",
        "-n2 -f x -w --tag",
    ] {
        let arguments: Vec<&str> = line.split(' ').collect();
        env::new_task(env::shared(), "unused", &arguments).expect(2);
    }
}
