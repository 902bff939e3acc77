//! A consumer that subscribes to a stream at `last` during the stream's first write can miss that write. The broker
//! finds no last chunk, and then starts the consumer at `next`. Whoever reads a stream must still get the record.

use crate::env::{self, Admin, Ended};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

const BASIC_CONSUME: [u8; 4] = [0, 60, 0, 20];

/// Passes to `run` a `worker` with these arguments, whose first subscription at `last` starts at `next`.
fn with_missed_write(admin: &Admin, arguments: &[&str], run: fn(Command) -> Ended) -> Ended {
    let has_missed = Arc::new(AtomicBool::new(false));
    let in_relay = Arc::clone(&has_missed);
    let url = env::relay(&env::shared().url, move |mut method| {
        let is_at_last = method.starts_with(&BASIC_CONSUME) && method.ends_with(b"last");
        if is_at_last && !in_relay.swap(true, Ordering::SeqCst) {
            method.truncate(method.len() - "last".len());
            method.extend(b"next");
        }
        method
    });

    let mut command = env::on("worker", &url, &admin.queue);
    command.args(["--log-format", "json"]).args(arguments);
    let ended = run(command).expect(0);

    assert!(has_missed.load(Ordering::SeqCst), "{ended}");
    assert!(!ended.stderr.contains("in time"), "{ended}");
    ended
}

/// Waits until the broker counts the records of this stream, which it does every few seconds.
fn await_count(admin: &Admin, suffix: &str) {
    let stream = format!("{}.{suffix}", admin.queue);
    env::wait_for("the stream's count", || {
        (admin.ready_in(&stream) > 0).then_some(())
    });
}

#[test]
fn a_subscription_that_misses_the_first_write_delays_no_reader() {
    let admin = Admin::new(env::shared(), "missed-write");
    env::new_task(env::shared(), &admin.queue, &["--history", "a"]).expect(0);
    let mut pause = env::on("worker", &env::shared().url, &admin.queue);
    pause.arg("pause");
    env::spawn(pause).ended().expect(0);
    await_count(&admin, "cancelled");
    await_count(&admin, "history");

    with_missed_write(&admin, &["--", "true"], |command| {
        let mut worker = env::spawn(command);
        worker.event("paused");
        worker.stopped()
    });

    let summary = with_missed_write(&admin, &["history"], |command| env::spawn(command).ended());
    assert_eq!(summary.events("history")[0]["sent"], 1, "{summary}");
}
