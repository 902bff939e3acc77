//! A task that has used half of its redeliveries.

use super::super::testing::task;
use super::*;

fn returned(body: &str, times: u64) -> Task {
    messages::with_redeliveries(&task(body), times)
}

fn worker() -> Script {
    Script::new(Settings {
        max_redeliveries: 20,
        ..slots(4)
    })
}

#[test]
fn it_starts_when_the_worker_holds_no_other_and_then_all_slots_are_used_again() {
    let mut script = worker();
    assert_eq!(script.deliver(&returned("a", 9)), ["start a in 0"]);
    assert_eq!(script.deliver(&returned("b", 10)), ["cancel"]);
    assert_eq!(script.deliver(&returned("c", 10)), [""; 0]);
    assert_eq!(script.on(Input::ConsumerStopped), ["publish 1 c to work"]);
    assert_eq!(script.confirmed(1), ["returned c", "ack 3"]);
    assert_eq!(script.finish(0, 0), ["done a", "ack 1"]);
    let (waited, actions) = script.wait_for_timer();
    assert_eq!(waited, Duration::from_secs(1));
    assert_eq!(actions, ["warning: running a task alone", "start b in 0"]);
    assert_eq!(script.wait(60.0), [""; 0]);
    assert_eq!(script.finish(0, 0), ["done b", "ack 2", "consume"]);

    // The next one costs no wait, and nothing has to be released for it.
    assert_eq!(script.worker.prefetch(), prefetch(1));
    script.on(Input::Consuming);
    assert_eq!(script.deliver(&returned("c", 10)), ["cancel"]);
    let actions = script.on(Input::ConsumerStopped);
    assert_eq!(actions, ["warning: running a task alone", "start c in 0"]);
    assert_eq!(script.finish(0, 0), ["done c", "ack 4", "consume"]);

    script.on(Input::Consuming);
    assert_eq!(script.deliver(&task("d")), ["start d in 0", "cancel"]);
    assert_eq!(script.on(Input::ConsumerStopped), ["consume"]);
    assert_eq!(script.worker.prefetch(), prefetch(4));
}

#[test]
fn the_worker_consumes_again_if_it_is_cancelled() {
    let mut script = worker();
    let task = returned("a", 10);
    script.deliver(&task);
    script.on(cancelling::cancelled(&[&task]));
    script.on(Input::ConsumerStopped);
    assert_eq!(
        script.wait_for_timer().1,
        ["cancelled a", "ack 1", "consume"]
    );
}
