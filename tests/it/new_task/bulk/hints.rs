//! The sender's hints and warnings on stderr.

use crate::env::{self, Admin, Kind};
use std::io::Write as _;

#[test]
fn the_batch_id_comes_first_and_the_summary_last() {
    let broker = env::shared();
    let admin = Admin::new(broker, "batch-first");
    let mut sending = env::piped(broker, &admin.queue, &["-f", "-"]);
    let mut stdin = sending.stdin();
    stdin.write_all(b"a\n").unwrap();
    sending.message("to cancel these tasks: ");
    drop(stdin);
    let ended = sending.ended().expect(0);
    assert_eq!(
        ended.stderr.lines().last(),
        Some("sent 1, confirmed 1, failed 0")
    );
}

#[test]
fn parallels_separator_is_refused() {
    let broker = env::shared();
    let admin = Admin::new(broker, "colons");
    admin.declare();
    for words in [&["--each", "a", ":::", "b"][..], &[":::", "a", "b"]] {
        env::new_task(broker, &admin.queue, words)
            .expect(2)
            .says("--each a b c");
    }
    assert_eq!(admin.ready(), 0);
}

#[test]
fn simulated_results_are_reported_once() {
    let broker = env::shared();
    for (command, warnings) in [(&[][..], 1), (&["--", "true"], 0)] {
        let admin = Admin::new(broker, "simulated");
        let _worker = env::worker(broker, &admin.queue, command);
        let ended = env::new_task(broker, &admin.queue, &["--wait", "--each", "a", "b"]).expect(0);
        assert_eq!(
            ended.stderr.matches("only simulated").count(),
            warnings,
            "{ended}"
        );
    }
}

#[test]
fn waiting_for_discarded_tasks_is_explained() {
    let broker = env::shared();
    let admin = Admin::with_queue(broker, "expired", Kind::Plain);
    env::new_task(
        broker,
        &admin.queue,
        &["--results=r", "--results-expire=5m", "--ttl=1ms", "x"],
    )
    .expect(0)
    .says("--collect would wait for ever");
    let mut collecting = env::piped(broker, &admin.queue, &["--collect=r"]);
    let mut waiting = env::send_and_wait(
        broker,
        &admin.queue,
        &["--results-expire=5m", "--ttl=1ms", "x"],
    );
    waiting.message("--wait would wait for ever");
    waiting.message("have expired (--ttl) or were purged");
    collecting.message("have expired (--ttl) or were purged");
}

#[test]
fn a_list_for_a_queue_with_leftovers_gets_a_note() {
    const NOTE: &str = "already has 2 waiting tasks, and no worker";
    let admin = Admin::new(env::shared(), "leftovers");
    let log = env::Scratch::path("sent");
    let send = |words: &[&str]| env::new_task(env::shared(), &admin.queue, words).expect(0);
    let refill = || {
        admin.delete();
        assert!(!send(&["--each", "a", "b"]).stderr.contains("already"));
    };
    for words in [
        &["c"][..],
        &["--quiet", "--each", "c"],
        &["--skip-sent", log.as_str(), "--each", "c"],
    ] {
        refill();
        assert!(!send(words).stderr.contains("already"), "{words:?}");
    }
    refill();
    send(&["--each", "c"])
        .says(NOTE)
        .says(&format!("worker -q {} purge --yes", admin.queue));

    let gate = env::Gate::new();
    let mut worker = env::worker_with(env::shared(), &admin.queue, &[], &gate.before("true"));
    worker.event("received");
    assert!(!send(&["--each", "d"]).stderr.contains("already"));
}
