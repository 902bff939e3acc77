//! Saving unconfirmed tasks with `--unsent`.

use crate::env::{self, Admin, Kind, Running, Scratch, wait_for};
use rustix::process::Signal;
use std::io::Write as _;
use std::process::ChildStdin;

/// Starts sending `lines` from stdin to a queue limited to `room` messages. Stdin stays open.
fn stuck(what: &str, room: i64, lines: &str) -> (Admin, Scratch, Running, ChildStdin) {
    let broker = env::shared();
    let admin = Admin::with_queue(broker, what, Kind::Full(room));
    let unsent = Scratch::path("unsent");
    let arguments = ["-f", "-", "--unsent", unsent.as_str(), "--no-declare"];
    let mut sending = env::piped(broker, &admin.queue, &arguments);
    let mut stdin = sending.stdin();
    stdin.write_all(lines.as_bytes()).unwrap();
    sending.message("is full or unavailable");
    (admin, unsent, sending, stdin)
}

#[test]
#[ignore = "real time"]
fn unconfirmed_tasks_are_saved_for_a_later_send() {
    let broker = env::shared();
    let file = Scratch::file("list", b"1\n2\r\n3\n4\r\n\n5 \xff\n  6 ");
    let unsent = Scratch::path("unsent");
    let arguments = [
        "-f",
        file.as_str(),
        "--unsent",
        unsent.as_str(),
        "--no-declare",
        "--confirm-timeout",
        "5s",
    ];
    let admin = Admin::with_queue(broker, "unsent", Kind::Full(3));
    env::new_task(broker, &admin.queue, &arguments)
        .expect(75)
        .says("is full or unavailable; gave up after 5s")
        .says("sent 6, confirmed 3, failed 3; the 3 unconfirmed are in ");
    assert_eq!(unsent.read(), b"4\r\n5 \xff\n  6 \n");
    assert_eq!(admin.bodies(), [b"1", b"2", b"3"]);
    let rest = Scratch::path("rest");
    let resume = [
        "-f",
        unsent.as_str(),
        "--unsent",
        rest.as_str(),
        "--no-declare",
        "--window=1",
    ];
    env::new_task(broker, &admin.queue, &resume).expect(0);
    assert!(rest.read().is_empty());
    let expected: [&[u8]; 3] = [b"4", b"5 \xff", b"  6 "];
    assert_eq!(admin.bodies(), expected);
}

#[test]
fn ctrl_c_also_saves_the_remaining_input() {
    let (_admin, unsent, sending, mut stdin) = stuck("interrupted", 2, "1\n2\n3\n4\n");
    sending.signal(Signal::INT);
    // Tasks in flight are saved before the remaining input is read.
    wait_for("the tasks under way in the file", || {
        (unsent.read() == b"3\n4\n").then_some(())
    });
    stdin.write_all(b"5\n6").unwrap();
    drop(stdin);
    sending
        .ended()
        .expect(130)
        .says("interrupted")
        .says("sent 4, confirmed 2, failed 2, not sent 2; the 4 unconfirmed are in ");
    assert_eq!(unsent.read(), b"3\n4\n5\n6\n");
}

#[test]
fn on_a_full_disk_whole_records_are_kept_and_counted() {
    let broker = env::shared();
    let admin = Admin::with_queue(broker, "full-disk", Kind::Full(1));
    admin.publish(&["fills the queue"]);
    let file = Scratch::file("list", format!("{}\n", "x".repeat(99)).repeat(100));
    let unsent = Scratch::path("unsent");
    let limited = "trap '' XFSZ; ulimit -f 1; exec \"$0\" \"$@\" --no-declare";
    let mut command = std::process::Command::new("sh");
    command.args(["-c", limited, env!("CARGO_BIN_EXE_new_task")]);
    command.args(["-u", &broker.url, "-q", &admin.queue, "-f", file.as_str()]);
    command.args(["--unsent", unsent.as_str(), "--confirm-timeout", "200ms"]);
    let ended = env::spawn(command).ended().expect(75);
    let kept = unsent.read();
    assert!(
        kept.len() >= 500 && kept.len().is_multiple_of(100),
        "{}",
        kept.len()
    );
    let kept = kept.len() / 100;
    ended
        .says(&format!("; {kept} of the 100 unconfirmed are in "))
        .says(&format!(
            "{} unconfirmed tasks could not be written",
            100 - kept
        ));
}

#[test]
#[ignore = "real time"]
fn two_simultaneous_signals_count_as_one() {
    let (_admin, unsent, mut sending, mut stdin) = stuck("timeout", 1, "1\n2\n");
    // `timeout` signals twice: first the child, then its process group.
    let pid = rustix::process::Pid::from_raw(i32::try_from(sending.id()).unwrap()).unwrap();
    for _ in 0..2 {
        rustix::process::kill_process(pid, Signal::TERM).unwrap();
    }
    sending.message("copying the rest of the input to");
    stdin.write_all(b"3\n").unwrap();
    drop(stdin);
    sending.ended().expect(130).says("not sent 1");
    assert_eq!(unsent.read(), b"2\n3\n");
}

#[test]
fn the_second_ctrl_c_skips_the_remaining_input() {
    let (_admin, unsent, mut sending, _stdin) = stuck("leave", 1, "1\n2\n");
    sending.signal(Signal::INT);
    sending.message(" skips this");
    sending.signal(Signal::INT);
    sending
        .ended()
        .expect(130)
        .says("the rest of the input is not in")
        .says("sent 2, confirmed 1, failed 1");
    assert_eq!(unsent.read(), b"2\n");
}

#[test]
fn all_tasks_are_saved_if_the_queue_is_missing() {
    let broker = env::shared();
    let queue = env::unique("missing");
    let file = Scratch::file("list", "1\n2\n");
    let unsent = Scratch::path("unsent");
    let arguments = [
        "-f",
        file.as_str(),
        "--unsent",
        unsent.as_str(),
        "--no-declare",
    ];
    env::new_task(broker, &queue, &arguments)
        .expect(75)
        .says("there is no queue");
    assert_eq!(unsent.read(), b"1\n2\n");
}
