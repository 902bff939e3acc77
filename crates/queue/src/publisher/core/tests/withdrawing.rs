//! Withdrawn and returned messages, combined with other failures.

use super::*;

fn returned(queue: &str, number: u64) -> Input<FakePayload> {
    Input::Event(PublishEvent::Returned {
        queue: queue.to_owned(),
        id: Some(number.to_string()),
        reason: "NO_ROUTE".to_owned(),
    })
}

/// The broker may have stored the first copy before the connection broke, even if it refuses the
/// second.
#[test]
fn refused_message_may_have_arrived_earlier() {
    let mut harness = Harness::new(config());
    harness.publish(1, Destination::Work);
    let steps = harness.handle(Input::ConnectionLost(lost()));
    assert_eq!(published(&harness.respond(steps)), [1]);
    assert_eq!(harness.handle(Input::Withdraw(1)), []);
    assert_eq!(harness.nack(1), [Withdrawn(1, Sent::Perhaps)]);

    harness.publish(2, Destination::Work);
    let steps = harness.handle(Input::ConnectionLost(lost()));
    assert_eq!(published(&harness.respond(steps)), [2]);
    harness.handle(Input::Withdraw(2));
    let steps = harness.handle(returned("q", 2));
    assert!(steps.contains(&Withdrawn(2, Sent::Perhaps)), "{steps:?}");
    assert_eq!(harness.ack(1), []);
    assert!(harness.core.is_idle());
}

#[test]
fn withdrawn_message_is_not_republished_after_a_stall() {
    let mut harness = Harness::new(config());
    harness.publish(1, DELAY_1S);
    harness.publish(2, dead());
    harness.ack(2);
    assert_eq!(harness.handle(Input::Withdraw(1)), []);
    let steps = harness.advance_at_most(Duration::from_secs(12));
    assert_eq!(
        steps,
        [Disconnect, Withdrawn(1, Sent::Perhaps), Notify("lost")]
    );
    assert!(harness.core.is_idle());
}

#[test]
fn withdrawal_while_blocked_yields_one_outcome() {
    let mut harness = Harness::new(config());
    harness.publish(1, DELAY_1S);
    let blocked = PublishEvent::Blocked("low on memory".to_owned());
    harness.handle(Input::Event(blocked));
    let steps = harness.handle(Input::Withdraw(1));
    assert_eq!(steps, [Withdrawn(1, Sent::Perhaps)]);
    harness.handle(Input::Event(PublishEvent::Unblocked));
    harness.publish(2, dead());
    harness.ack(2);
    let steps = harness.advance_at_most(Duration::from_secs(12));
    assert_eq!(steps, [Disconnect, Notify("lost")]);
    assert!(harness.core.take_unfinished().is_empty());
}

#[test]
fn returned_message_is_not_confirmed() {
    let mut harness = Harness::new(config());
    harness.publish(1, Destination::Work);
    harness.handle(returned("q", 1));
    let steps = harness.handle(Input::Withdraw(1));
    assert_eq!(steps, [Withdrawn(1, Sent::No)]);
    assert_eq!(harness.ack(1), []);
    assert!(harness.core.is_idle());
}

#[test]
fn returned_message_can_succeed_on_retry() {
    let mut harness = Harness::new(config());
    harness.publish(1, Destination::Work);
    harness.handle(returned("q", 1));
    let steps = harness.advance_at_most(Duration::from_secs(12));
    assert_eq!(published(&steps), [1], "the confirm was too late");
    assert_eq!(harness.ack(1), [confirmed(1, "q")]);
}

#[test]
fn withdrawal_does_not_wait_for_a_new_queue() {
    let mut harness = Harness::new(config());
    harness.send(1, DELAY_1S);
    harness.handle(Input::Connected {
        checks_queue: false,
        version: (3, 10),
    });
    let steps = harness.refused("q.delay.1000", missing("q.delay.1000"));
    assert!(published(&harness.respond(steps)).is_empty());
    assert_eq!(harness.handle(Input::Withdraw(1)), [Withdrawn(1, Sent::No)]);
    assert!(harness.core.is_idle());
}

/// Both delays use the same queue because the shorter one was lengthened.
#[test]
fn matches_a_return_when_two_delays_share_a_queue() {
    let millis = |count| Destination::Delay(Duration::from_millis(count));
    let mut harness = Harness::new(config());
    harness.publish(1, millis(1));
    harness.publish(2, dead());
    harness.ack(2);
    let steps = harness.advance_at_most(Duration::from_secs(12));
    assert_eq!(steps.last(), Some(&sent(1, "q.delay.2")));
    assert_eq!(harness.ack(1), [confirmed(1, "q.delay.2")]);
    let steps = harness.publish(3, millis(2));
    assert_eq!(steps.last(), Some(&sent(3, "q.delay.2")));
    harness.handle(returned("q.delay.2", 3));
    let steps = harness.ack(2);
    let mut steps = harness.respond(steps);
    while published(&steps).is_empty() {
        assert!(!steps.contains(&confirmed(3, "q.delay.2")));
        steps = harness.advance();
    }
    assert_eq!(published(&steps), [3]);
}

/// Handling one stalled queue must not postpone the other's timeout indefinitely.
#[test]
fn detects_two_stalled_queues() {
    let mut config = config();
    config.work = work_queue(None, Declare::No);
    let mut harness = Harness::new(config);
    harness.publish(1, DELAY_1S);
    harness.now += Duration::from_millis(300);
    harness.publish(2, Destination::Delay(Duration::from_secs(2)));
    let mut republished = Vec::new();
    while republished.len() < 2 {
        let steps = harness.advance();
        republished.extend(published(&steps));
    }
    republished.sort_unstable();
    assert_eq!(republished, [1, 2]);
    assert!(harness.until.is_some());
}
