//! Listing, replaying and dropping dead letters.

use crate::env::{self, Admin, Ended, Kind, Scratch, Version, assert_same, numbered};
use amiquip::AmqpValue;
use rustix::process::Signal;

fn worker(admin: &Admin, arguments: &[&str]) -> Ended {
    let mut worker = env::on("worker", &env::shared().url, &admin.queue);
    worker.args(arguments);
    env::spawn(worker).ended()
}

/// Creates a dead letter for each `(id, body)` pair.
fn with_dead_letters(what: &str, tasks: &[(&str, &str)]) -> Admin {
    let admin = Admin::with_queue(env::shared(), what, Kind::Plain);
    for (id, body) in tasks {
        env::new_task(env::shared(), &admin.queue, &["--id", id, body]).expect(0);
    }
    let failing = ["--exit-when-empty", "--retries", "0", "--", "false"];
    worker(&admin, &failing).expect(1);
    admin
}

#[test]
fn only_copies_of_one_letter_are_listed_and_replayed_once() {
    // A user may give one id to several tasks.
    let tasks = [("same", "a"), ("same", "a"), ("same", "b"), ("other", "c")];
    let admin = with_dead_letters("twice", &tasks);
    let dead = format!("{}.dead", admin.queue);
    // A worker has resent the first letter.
    let letters: Vec<_> = std::iter::from_fn(|| admin.get_from(&dead)).collect();
    let resent = [0, 0, 1, 2, 3].map(|index| &letters[index]).into_iter();
    admin.publish_all(
        &dead,
        resent.map(|(body, properties)| (std::str::from_utf8(body).unwrap(), properties.clone())),
    );
    // Equal letters without an ID are different tasks.
    admin.publish_to(&dead, &["d"; 2]);
    let listed = worker(&admin, &["dead", "list"]).expect(0);
    let listed = listed.says("note: 7 dead letters in queue");
    for (line, times) in [
        (" same (×2) after 1 attempt", 1),
        (" same after 1 attempt", 2),
        ("\n    d\n", 2),
    ] {
        assert_eq!(listed.stdout.matches(line).count(), times, "{listed}");
    }
    let json = worker(&admin, &["dead", "list", "--log-format", "json"]);
    let json = json.expect(0);
    let repeated: Vec<_> = json
        .events("dead_letter")
        .iter()
        .map(|letter| letter["repeated"].clone())
        .collect();
    assert_eq!(repeated, [false, true, false, false, false, false, false]);
    let replayed = worker(&admin, &["dead", "replay"]).expect(0);
    replayed
        .says("6 of 7 dead letters sent")
        .says("1 removed as duplicates");
    assert_eq!(admin.bodies(), [b"a", b"a", b"b", b"c", b"d", b"d"]);
    admin.expect_empty(&dead);
}

#[test]
fn tasks_that_differ_only_in_a_header_are_all_replayed() {
    let admin = Admin::with_queue(env::shared(), "headers", Kind::Plain);
    for header in ["customer=1", "customer=2"] {
        let arguments = ["--id", "report", "-H", header, "monthly"];
        env::new_task(env::shared(), &admin.queue, &arguments).expect(0);
    }
    worker(
        &admin,
        &["--exit-when-empty", "--retries", "0", "--", "false"],
    )
    .expect(1);
    worker(&admin, &["dead", "replay"]).expect(0);
    let print = [
        "--exit-when-empty",
        "--quiet",
        "--",
        "printenv",
        "TASK_HEADER_CUSTOMER",
    ];
    assert_eq!(worker(&admin, &print).expect(0).stdout, "1\n2\n");
}

#[test]
fn a_replay_needs_none_of_the_work_queues_arguments() {
    let stream = AmqpValue::LongString("stream".into());
    for (name, value, options, code) in [
        ("x-max-priority", AmqpValue::LongInt(5), &[][..], 0),
        ("x-max-length", AmqpValue::LongInt(5), &[], 0),
        (
            "x-max-priority",
            AmqpValue::LongInt(5),
            &["--max-priority", "3"],
            73,
        ),
        ("x-queue-type", stream, &[], 73),
    ] {
        let admin = Admin::new(env::shared(), "arguments");
        admin.declare_with(&admin.queue, [(name.to_owned(), value)].into());
        let dead = format!("{}.dead", admin.queue);
        admin.declare_named(&dead);
        admin.publish_to(&dead, &["a"]);
        worker(&admin, &[&["dead", "replay"], options].concat()).expect(code);
        admin.wait_for_ready_in(if code == 0 { &admin.queue } else { &dead }, 1);
    }
}

/// Makes `count` dead letters at once, in a queue of this type.
fn with_many_dead_letters(queue_type: &str, count: u32) -> Admin {
    let admin = Admin::new(env::shared(), queue_type);
    let dead = format!("{}.dead", admin.queue);
    let bodies = Scratch::file("dead", numbered(count));
    let options = ["--queue-type", queue_type, "--file", bodies.as_str()];
    env::new_task(env::shared(), &dead, &options).expect(0);
    admin
}

/// The letters span several batches, and a quorum queue requeues in the order of the requests.
#[test]
#[ignore = "slow"]
fn a_listing_requeues_many_letters_in_order() {
    for queue_type in ["classic", "quorum"] {
        let admin = with_many_dead_letters(queue_type, 3_500);
        for _ in 0..2 {
            let listed = worker(&admin, &["dead", "list"]).expect(0);
            let lines = listed.stdout.lines();
            let bodies: Vec<&str> = lines.filter_map(|line| line.strip_prefix("    ")).collect();
            assert_same(bodies.join("\n").as_bytes(), numbered(3_500).trim_end());
            listed.says("3500 dead letters in queue");
        }
        // An interrupted listing requeues the letters too.
        let interrupted = env::wait_for("a signal before the listing ends", || {
            let mut listing = env::on("worker", &env::shared().url, &admin.queue);
            listing.args(["dead", "list", "--log-format", "json"]);
            let mut listing = env::spawn(listing);
            listing.event("dead_letter");
            listing.signal(Signal::INT);
            Some(listing.ended()).filter(|ended| !ended.status.success())
        });
        interrupted.expect(130);
        admin.wait_for_ready_in(&format!("{}.dead", admin.queue), 3_500);
    }
}

/// One acknowledgement may cover many letters, but must not cover those that stay.
#[test]
#[ignore = "slow"]
fn a_selective_replay_keeps_the_other_letters_in_order() {
    for queue_type in ["classic", "quorum"] {
        let admin = with_many_dead_letters(queue_type, 1_500);
        let list = || worker(&admin, &["dead", "list", "--log-format", "json"]).expect(0);
        let letters = list().events("dead_letter");
        let is_selected = |(position, _): &(usize, _)| *position < 50 || position % 3 == 2;
        let (selected, kept): (Vec<_>, Vec<_>) = letters.iter().enumerate().partition(is_selected);
        let ids = selected
            .iter()
            .flat_map(|(_, letter)| ["--id", letter["id"].as_str().unwrap()]);
        let replay: Vec<_> = ["dead", "replay"].into_iter().chain(ids).collect();
        worker(&admin, &replay).expect(0).says("534 of 1500");
        admin.wait_for_ready(534);
        let kept: Vec<_> = kept
            .iter()
            .map(|(_, letter)| letter["body"].as_str().unwrap())
            .collect();
        assert_eq!(list().bodies("dead_letter"), kept);
    }
}

#[test]
#[ignore = "slow"]
fn an_interrupted_replay_neither_loses_nor_repeats_a_task() {
    let admin = with_many_dead_letters("classic", 20_000);
    let mut replay = env::on("worker", &env::shared().url, &admin.queue);
    replay.args(["dead", "replay"]);
    let mut replay = env::spawn(replay);
    replay.line();
    replay.signal(Signal::INT);
    let ended = replay.ended().expect(130);
    let dead = format!("{}.dead", admin.queue);
    // On a busy machine, the broker may need too long for the last confirms.
    let may_repeat = ended.stderr.contains("run twice");
    env::wait_for("each task in one queue", || {
        let total = admin.ready() + admin.ready_in(&dead);
        (total == 20_000 || (may_repeat && total > 20_000)).then_some(())
    });
}

#[test]
fn a_terminal_shows_the_progress() {
    let admin = with_many_dead_letters("classic", 200);
    let mut command = env::on("worker", &env::shared().url, &admin.queue);
    // The replay waits for room, so the bar stays.
    let full = [
        ("x-max-length", AmqpValue::LongInt(0)),
        ("x-overflow", AmqpValue::LongString("reject-publish".into())),
    ];
    admin.declare_with(
        &admin.queue,
        full.map(|(name, value)| (name.to_owned(), value)).into(),
    );
    command.args(["dead", "replay", "--no-declare"]);
    let mut terminal = env::Terminal::run(&command, 80, 24);
    terminal.shows("unavailable; retrying");
    terminal.shows("of 200 dead letters");
    terminal.interrupt();
    let (code, screen) = terminal.ended();
    assert_eq!(code, 130, "{screen}");
    assert!(!screen.contains('%'), "{screen}");
}

#[test]
fn listing_counts_towards_no_delivery_limit() {
    let version = env::shared().version();
    if version < Version(4, 3, 0) {
        env::report_skipped(version, "every requeue counts before 4.3");
        return;
    }
    let admin = with_many_dead_letters("quorum", 2);
    // One more than the limit that the queue has by default.
    for _ in 0..21 {
        worker(&admin, &["dead", "list", "--id", "none"]).expect(1);
    }
    admin.wait_for_ready_in(&format!("{}.dead", admin.queue), 2);
}

#[test]
fn dropping_requires_confirmation() {
    let admin = with_dead_letters("dropped", &[("1", "a"), ("2", "b"), ("3", "c")]);
    let dead = format!("{}.dead", admin.queue);
    let asked = worker(&admin, &["dead", "drop"]).expect(1);
    asked.says(&format!(
        "3 dead letters in queue `{dead}` would be discarded; to confirm, add --yes"
    ));
    admin.wait_for_ready_in(&dead, 3);
    worker(&admin, &["dead", "drop", "--yes", "--id", "none"])
        .expect(1)
        .says("has the ID `none`");
    let one = worker(&admin, &["dead", "drop", "--yes", "--id", "2"]).expect(0);
    assert_eq!(one.stdout, " [x] Discarded b\n");
    admin.wait_for_ready_in(&dead, 2);
    let rest = worker(&admin, &["dead", "drop", "--yes", "--log-format", "json"]).expect(0);
    assert_eq!(rest.bodies("discarded"), ["a", "c"]);
    admin.expect_empty(&dead);
}

#[test]
fn a_replay_waits_for_room_until_ctrl_c() {
    let admin = Admin::with_queue(env::shared(), "no-room", Kind::Full(1));
    let dead = format!("{}.dead", admin.queue);
    admin.declare_named(&dead);
    admin.publish(&["first"]);
    admin.publish_to(&dead, &["second"]);
    let replay = || {
        let mut worker = env::on("worker", &env::shared().url, &admin.queue);
        worker.args(["--no-declare", "dead", "replay"]);
        let mut worker = env::spawn(worker);
        worker.message("full");
        worker
    };
    let interrupted = replay();
    interrupted.signal(Signal::INT);
    interrupted.ended().expect(130);
    let replaying = replay();
    let one = ["--no-declare", "--max-tasks", "1", "--", "true"];
    worker(&admin, &one).expect(0);
    replaying.ended().expect(0);
    assert_eq!(admin.bodies(), [b"second"]);
    admin.expect_empty(&dead);
}

#[test]
fn a_missing_queue_is_not_reported_as_empty() {
    let admin = Admin::new(env::shared(), "nosuch");
    for option in [
        &["dead", "list"][..],
        &["dead", "replay"],
        &["dead", "drop", "--yes"],
    ] {
        let expected = format!(
            "there is neither a queue `{0}` nor a queue `{0}.dead`",
            admin.queue
        );
        worker(&admin, option).expect(73).says(&expected);
    }
    worker(&admin, &["status"])
        .expect(73)
        .says("does not exist");
    admin.declare();
    worker(&admin, &["dead", "list"])
        .expect(0)
        .says("0 dead letters");
}
