//! Limits of the input and of the broker produce a message, not a crash or a hang.

use crate::env::{self, Admin, Broker, Ended, Kind, Scratch};
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::process::Command;
use std::time::Duration;

/// The time to read hundreds of megabytes into new memory, which is slow in a busy virtual machine.
const HUGE_INPUT_DEADLINE: Duration = Duration::from_secs(240);

/// Runs `new_task` under a `ulimit`.
fn limited(limit: &str, admin: &Admin, arguments: &[&str]) -> Ended {
    let mut command = Command::new("sh");
    command.args([
        "-c",
        &format!("trap '' XFSZ; ulimit {limit}; exec \"$0\" \"$@\""),
    ]);
    command.args([
        env!("CARGO_BIN_EXE_new_task"),
        "-u",
        &env::shared().url,
        "-q",
        &admin.queue,
    ]);
    command.args(arguments);
    // glibc reserves 64 MiB of address space for each concurrent thread, which would count towards `ulimit -v`.
    command.env("MALLOC_ARENA_MAX", "1");
    env::spawn(command).ended_within(HUGE_INPUT_DEADLINE)
}

/// A sparse file with a line of about 600 MiB between `first` and `last`.
fn with_huge_line(first: &str, last: &str) -> Scratch {
    let scratch = Scratch::file("huge", first);
    let file = File::options().write(true).open(scratch.as_str()).unwrap();
    file.write_all_at(last.as_bytes(), 600 << 20).unwrap();
    scratch
}

#[test]
#[ignore = "slow"]
fn huge_lines_are_refused_within_a_gigabyte() {
    const MEMORY: &str = "-v 1000000";
    let admin = Admin::with_queue(env::shared(), "huge", Kind::Plain);
    let list = with_huge_line("a\n", "\nb\n");
    limited(MEMORY, &admin, &["-f", list.as_str()])
        .expect(75)
        .says("task 2 of the list is larger than 512 MiB");
    let header = "Seq\tHost\tStarttime\tJobRuntime\tSend\tReceive\tExitval\tSignal\tCommand\n";
    let log = with_huge_line(header, "\n");
    limited(
        MEMORY,
        &admin,
        &["--each=x", "-w", "--resume", "--joblog", log.as_str()],
    )
    .expect(78)
    .says("line 2 is longer than 512 MiB");
    assert_eq!(admin.bodies(), [b"a", b"b"]);
}

#[test]
#[ignore = "slow"]
fn endless_input_is_refused() {
    let broker = env::shared();
    let admin = Admin::new(broker, "endless");
    for (option, message) in [
        ("-f", "does not end within 4 GiB"),
        ("-0f", "NUL bytes in a row"),
        ("--csv", "line 1: a NUL byte"),
    ] {
        let mut command = env::on("new_task", &broker.url, &admin.queue);
        command.args([option, "/dev/zero"]);
        env::spawn(command)
            .ended_within(HUGE_INPUT_DEADLINE)
            .expect(74)
            .says(message);
    }
}

#[test]
#[ignore = "slow"]
fn a_full_disk_stops_skip_sent_and_skips_nothing() {
    let broker = env::shared();
    let admin = Admin::new(broker, "skip-full");
    let list = Scratch::file("list", env::numbered(400));
    let sent = Scratch::path("sent");
    let arguments = ["-f", list.as_str(), "--skip-sent", sent.as_str()];
    limited("-f 1", &admin, &arguments)
        .expect(74)
        .says("(--skip-sent)");
    env::new_task(broker, &admin.queue, &arguments)
        .expect(0)
        .says("skipped");
    let mut bodies = admin.bodies();
    bodies.sort();
    bodies.dedup();
    assert_eq!(bodies.len(), 400);
}

#[test]
#[ignore = "real time"]
fn queue_and_channel_limits_are_named() {
    let broker = env::shared();
    let name = env::unique("sender-limits");
    broker.add_users([(name.as_str(), "secret", [".*"; 3])]);
    broker.add_limited_vhost(&name, &name, 1);
    let url = broker.url_with(&format!("{name}:secret"), &format!("/{name}"));
    let start = |program, arguments: &[&str]| {
        let mut command = env::on(program, &url, "q");
        command.args(arguments);
        env::spawn(command)
    };

    let mut waiting = start("new_task", &["--wait", "x"]);
    waiting.message("max-queues");
    start("worker", &["--max-tasks=1", "--", "cat"])
        .ended()
        .expect(0);
    assert_eq!(waiting.ended().expect(0).stdout.trim_end(), "x");

    broker.set_user_limits(&name, r#"{"max-channels":1}"#);
    start("new_task", &["--each", "a", "b"]).ended().expect(0);

    // Polling the backlog needs a second channel. The broker counts channels with a delay, and may therefore allow that
    // channel. Only a poll that has succeeded lets the task pass.
    let refused = env::with_set_up("a refusal of the second channel", || {
        let ended = start("new_task", &["--max-backlog=99", "--retry-for=0s", "x"]).ended();
        (!ended.stdout.contains("Sent")).then_some(ended)
    });
    refused.expect(69).says("number of channels");
    broker.delete_vhost(&name);
    broker.delete_users([name.as_str()]);
}

#[test]
#[ignore = "starts a broker"]
fn an_alarm_does_not_block_declaring_the_queue() {
    let broker = Broker::private("", "");
    let missing = Admin::new(&broker, "alarm-new");
    // The first declaration of a quorum queue is refused, like that of a missing one.
    let quorum = Admin::with_queue(&broker, "alarm-quorum", Kind::Quorum);
    broker.ctl(&["eval", "rabbit_disk_monitor:set_disk_free_limit(1 bsl 50)."]);
    env::wait_for("the alarm", || {
        broker
            .ctl(&["eval", "rabbit_alarm:get_alarms()."])
            .contains("disk")
            .then_some(())
    });
    let runs = [&missing, &quorum]
        .map(|admin| env::new_task(&broker, &admin.queue, &["--confirm-timeout=2s", "x"]));
    broker.ctl(&["eval", "rabbit_disk_monitor:set_disk_free_limit(50000000)."]);
    for ended in runs {
        let ended = ended
            .expect(75)
            .says("stopped accepting tasks: low on disk");
        // A request that times out on the blocked connection would add an unrelated warning.
        let is_about_alarm = |line: &str| line.contains("low on disk") || line.contains("blocked");
        assert!(ended.stderr.lines().all(is_about_alarm), "{ended}");
    }
}
