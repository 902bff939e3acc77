//! Brokers and queues that refuse messages or stall.

use super::*;

#[test]
fn full_dead_letter_queue_delays_only_dead_letters() {
    let mut harness = Harness::new(config());
    harness.publish(1, dead());
    harness.nack(1);
    for number in 2..50 {
        let to = if number % 2 == 0 {
            DELAY_1S
        } else {
            reply("a")
        };
        assert_eq!(published(&harness.publish(number, to)), [number]);
    }
}

#[test]
fn refusals_are_reported_periodically_until_a_confirm() {
    let mut harness = Harness::new(config());
    harness.publish(1, dead());
    assert_eq!(harness.nack(1), [Notify("refused")]);
    // The retry uses a new channel, which helps if the queue's leader has died.
    assert_eq!(harness.advance(), [OpenChannel, sent(1, "q.dead")]);
    let started = harness.now;
    let mut attempts = 0;
    loop {
        // Tag 0 covers all messages.
        let steps = harness.settle(0, true, Confirm::Nack);
        let mut steps = harness.respond(steps);
        while published(&steps).is_empty() {
            steps.extend(harness.advance());
        }
        if steps.contains(&Notify("refused")) {
            break;
        }
        attempts += 1;
    }
    let elapsed = (harness.now - started).as_secs();
    assert!((9..12).contains(&elapsed), "{elapsed}");
    assert!((10..20).contains(&attempts), "{attempts}");
    assert_eq!(
        harness.settle(0, true, Confirm::Ack),
        [confirmed(1, "q.dead")]
    );
}

#[test]
fn stall_timeout_doubles() {
    let mut harness = Harness::new(config());
    harness.publish(1, dead());
    harness.handle(Input::Written(1000));
    let mut attempts = Vec::new();
    for _ in 0..4 {
        let started = harness.now;
        let steps = loop {
            let steps = harness.advance();
            if !steps.is_empty() {
                break steps;
            }
        };
        assert!(steps.contains(&Disconnect));
        assert_eq!(published(&steps), [1]);
        attempts.push((harness.now - started).as_secs());
    }
    assert_eq!(attempts, [10, 20, 40, 80]);
}

/// With a fixed timeout, a slow broker would receive every message twice.
#[test]
fn stall_timeout_resets_after_a_healthy_period() {
    let late = Duration::from_secs(15);
    let mut harness = Harness::new(config());
    harness.publish(1, dead());
    assert!(harness.advance_at_most(late).contains(&Disconnect));
    harness.handle(Input::Written(1000));
    assert_eq!(harness.advance_at_most(late), []);
    assert_eq!(harness.ack(1), [confirmed(1, "q.dead")]);
    harness.publish(2, dead());
    assert_eq!(harness.advance_at_most(late), []);
    assert_eq!(harness.ack(2), [confirmed(2, "q.dead")]);
    assert_eq!(harness.advance_at_most(Duration::from_secs(3600)), []);
    harness.publish(3, dead());
    assert!(harness.advance_at_most(late).contains(&Disconnect));
}

#[test]
fn blocked_connection_does_not_stall() {
    let mut harness = Harness::new(config());
    harness.publish(1, dead());
    assert_eq!(
        harness.handle(Input::Event(PublishEvent::Blocked(
            "low on memory".to_owned()
        ))),
        [Notify("blocked")]
    );
    assert_eq!(harness.publish(2, reply("a")), []);
    assert_eq!(harness.advance_at_most(Duration::from_secs(1000)), []);
    let steps = harness.handle(Input::Event(PublishEvent::Unblocked));
    assert_eq!(published(&steps), [2]);
    assert_eq!(harness.settle(2, true, Confirm::Ack).len(), 2);
}

#[test]
fn missing_queue_fails_immediately_with_no_declare() {
    let mut harness = Harness::new(Config {
        work: work_queue(None, Declare::No),
        ..sender()
    });
    harness.publish(1, Destination::Work);
    harness.handle(Input::Event(PublishEvent::Returned {
        queue: "q".to_owned(),
        id: Some("1".to_owned()),
        reason: "NO_ROUTE".to_owned(),
    }));
    assert_eq!(harness.ack(1), [Refused(1, Scope::Destination)]);
}

#[test]
fn confirm_timeout_expires() {
    let mut harness = Harness::new(Config {
        confirm_timeout: Some(Duration::from_secs(5)),
        ..sender()
    });
    harness.publish(1, Destination::Work);
    assert_eq!(harness.advance(), [], "the grace period");
    assert_eq!(harness.advance(), [GiveUp]);
    let unfinished = harness.core.take_unfinished();
    assert_eq!(
        (unfinished.len(), unfinished[0].0, unfinished[0].2),
        (1, 1, Sent::Perhaps)
    );
    assert!(harness.core.is_idle());
}

/// The messages are suspects, and their queue cannot be declared.
#[test]
fn confirm_timeout_covers_suspects() {
    let mut harness = Harness::new(sender());
    harness.publish(1, Destination::Work);
    harness.publish(2, Destination::Work);
    harness.handle(Input::ConnectionLost(connection_closed(541)));
    harness.handle(Input::Connected {
        checks_queue: false,
        version: (3, 10),
    });
    let mut history = Vec::new();
    for _ in 0..100 {
        history.extend(harness.refused("q", lost()));
        if history.contains(&GiveUp) {
            break;
        }
        harness.now = harness.until.unwrap();
        history.extend(harness.run());
    }
    assert!(
        history.contains(&Notify("refused")) && history.contains(&GiveUp),
        "{history:?}"
    );
}

#[test]
fn retry_for_expires() {
    let mut harness = Harness::new(sender());
    harness.publish(1, Destination::Work);
    let mut losses = 0;
    loop {
        losses += 1;
        let steps = harness.handle(Input::ConnectionLost(lost()));
        if steps.contains(&GiveUp) {
            break;
        }
        harness.now += Duration::from_secs(1);
        harness.respond(steps);
    }
    assert_eq!(losses, 12);
}

#[test]
fn nack_moves_all_messages_to_a_new_channel() {
    let mut harness = Harness::new(sender());
    for number in 1..=3 {
        harness.publish(number, Destination::Work);
    }
    harness.nack(1);
    // The other messages are never confirmed.
    let mut history = Vec::new();
    while !history.contains(&OpenChannel) {
        history.extend(harness.advance());
    }
    let mut numbers = published(&history);
    numbers.sort_unstable();
    numbers.dedup();
    assert_eq!(numbers, [1, 2, 3], "{history:?}");
}

#[test]
fn draining_does_not_block_other_routes_for_long() {
    let mut harness = Harness::new(config());
    harness.publish(1, DELAY_1S);
    harness.publish(2, dead());
    harness.nack(2);
    // The delay queue stalls while the dead-letter route waits for a new channel.
    harness.advance();
    assert_eq!(harness.publish(3, reply("a")), []);
    let steps = harness.advance_at_most(Duration::from_secs(4));
    assert!(published(&steps).contains(&3), "{steps:?}");
}
