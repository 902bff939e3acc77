//! A worker does not exit on a count that may hide tasks.

use super::super::testing::task;
use super::*;

/// An empty quorum queue with this many consumers.
fn empty(consumers: u32) -> Input {
    Input::Counts(Counts {
        ready: 0,
        delayed: 0,
        consumers,
        includes_cancelled: true,
    })
}

fn exiting_when_empty() -> Script {
    let mut settings = settings();
    settings.exit.exit_when_empty = true;
    Script::new(settings)
}

/// Loses the connection while `lost` is prefetched, and finishes the running task.
fn lose_delivery(script: &mut Script, lost: &Task) {
    script.deliver(&task("x"));
    script.deliver(lost);
    script.disconnect();
    script.on(Input::Connected);
    script.on(Input::Opened {
        allows_prefetching: true,
        kind: QueueKind::Other,
        requeue_is_free: true,
    });
    script.on(Input::Consuming);
    script.finish(0, 0);
}

/// Answers both counts. `others` is the number of consumers that are not this worker's.
fn check(script: &mut Script, others: u32) -> Vec<String> {
    assert_eq!(script.on(empty(1 + others)), ["cancel"]);
    assert_eq!(script.on(Input::ConsumerStopped), ["count"]);
    script.on(empty(others))
}

#[test]
fn unknown_counts_and_counts_without_the_own_consumer_are_repeated() {
    for reply in [Input::CountsUnknown, empty(0)] {
        let mut script = exiting_when_empty();
        assert_eq!(script.on(reply), [""; 0]);
        assert_eq!(script.wait(0.1), ["count"]);
        assert_eq!(check(&mut script, 0), ["end empty"]);
    }
}

#[test]
fn a_worker_that_is_paused_during_the_last_task_waits_out_an_election_and_exits() {
    let mut script = exiting_when_empty();
    script.deliver(&task("x"));
    script.on(empty(1));
    script.on(Input::Hold(HoldCause::Paused, "p".to_owned()));
    script.on(Input::ConsumerStopped);
    script.advance_clock(1.0);
    assert_eq!(script.finish(0, 0), ["done x", "ack 1", "count"]);
    assert_eq!(script.on(empty(0)), [""; 0]);
    let (waited, actions) = script.wait_for_timer();
    assert_eq!(
        (waited, actions),
        (wq_amqp::ELECTION_TIME, vec!["count".to_owned()])
    );
    assert_eq!(script.on(empty(0)), ["end empty"]);
}

/// A worker that has lost `lost` and found the queue empty, with the lost connection's consumer.
fn waiting_for(lost: &Task) -> Script {
    let mut script = exiting_when_empty();
    lose_delivery(&mut script, lost);
    assert_eq!(script.wait(0.1), ["count"]);
    assert_eq!(check(&mut script, 1), [""; 0]);
    assert_eq!(script.wait(1.0), ["count"]);
    script
}

#[test]
fn lost_deliveries_are_awaited_until_one_is_back() {
    let lost = task("y");
    let mut script = waiting_for(&lost);
    assert_eq!(script.on(ready(1)), ["consume"]);
    script.on(Input::Consuming);
    script.deliver(&lost);
    script.on(empty(2));
    script.advance_clock(1.0);
    assert_eq!(script.finish(0, 0), ["done y", "ack 1", "count"]);
    assert_eq!(check(&mut script, 1), ["end empty"]);
}

#[test]
fn lost_deliveries_are_not_awaited_without_another_consumer_or_for_ever() {
    assert_eq!(waiting_for(&task("y")).on(empty(0)), ["end empty"]);
    let mut script = waiting_for(&task("y"));
    script.advance_clock(150.0);
    assert_eq!(script.on(empty(1)), ["end empty"]);
}

#[test]
fn the_idle_timeout_waits_for_lost_deliveries() {
    let mut settings = settings();
    settings.exit.idle_timeout = Some(Duration::from_secs(1));
    let mut script = Script::new(settings);
    lose_delivery(&mut script, &task("y"));
    assert_eq!(script.wait(149.0), [""; 0]);
    assert_eq!(script.wait(1.0), ["draining 0", "cancel"]);
}
