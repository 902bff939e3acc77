//! Messages that make the broker close a channel or connection.

use super::*;

#[test]
fn refuses_only_oversized_bodies() {
    let mut harness = Harness::new(config());
    harness.publish(1, dead());
    harness.send_sized(2, dead(), 2_000_000, 100);
    harness.send(3, reply("a"));
    let text = "PRECONDITION_FAILED - message size 2000000 is larger than configured max size \
                1000000";
    let steps = harness.handle(Input::ChannelClosed(closed(406, text)));
    assert_eq!(steps, [Refused(2, Scope::Message)]);
    let steps = harness.advance();
    assert_eq!(published(&steps), [1, 3]);
    // The next oversized message is refused without being published.
    let steps = harness.send_sized(4, dead(), 1_000_001, 100);
    assert_eq!(steps, [Refused(4, Scope::Message)]);
    let steps = harness.send_sized(5, dead(), 1_000_000, 100);
    assert_eq!(published(&steps), [5]);
    harness.settle(0, true, Confirm::Ack);
    // The broker may have restarted with a different limit.
    harness.handle(Input::ConnectionLost(lost()));
    let steps = harness.send_sized(6, dead(), 2_000_000, 100);
    assert_eq!(published(&harness.respond(steps)), [6]);
}

/// A suspect is withdrawn while in flight, and then the connection is lost.
#[test]
fn withdrawn_suspect_does_not_block_other_messages() {
    let mut harness = Harness::new(config());
    harness.publish(1, dead());
    harness.send(2, dead());
    let steps = harness.handle(Input::ConnectionLost(connection_closed(541)));
    let steps = harness.respond(steps);
    assert_eq!(published(&steps), [1]);
    let steps = harness.ack(1);
    assert_eq!(published(&steps), [2]);
    harness.handle(Input::Withdraw(2));
    let steps = harness.handle(Input::ConnectionLost(lost()));
    assert!(steps.contains(&Withdrawn(2, Sent::Perhaps)), "{steps:?}");
    harness.respond(steps);
    assert_eq!(published(&harness.publish(3, dead())), [3]);
}

#[test]
fn oversized_headers_are_not_published() {
    let mut harness = Harness::new(config());
    let steps = harness.send_sized(1, dead(), 10, 131_073);
    assert_eq!(steps, [Refused(1, Scope::Message)]);
    let steps = harness.send_sized(2, dead(), 10, 131_072);
    let steps = harness.respond(steps);
    assert_eq!(published(&steps), [2]);
}

#[test]
fn isolation_finds_an_oversized_frame() {
    let mut harness = Harness::new(config());
    for number in 1..=3 {
        harness.publish(number, dead());
    }
    let steps = harness.handle(Input::ConnectionLost(connection_closed(501)));
    let steps = harness.respond(steps);
    assert_eq!(published(&steps), [1], "alone");
    assert_eq!(harness.publish(4, reply("a")), []);
    assert_eq!(published(&harness.ack(1)), [2]);
    let steps = harness.handle(Input::ConnectionLost(connection_closed(501)));
    let steps = harness.respond(steps);
    assert!(steps.contains(&Refused(2, Scope::Message)));
    let mut numbers = published(&steps);
    numbers.sort_unstable();
    assert_eq!(numbers, [3, 4]);
}

#[test]
fn reply_that_closes_the_connection_counts_as_confirmed() {
    let mut harness = Harness::new(config());
    harness.publish(1, DELAY_1S);
    harness.publish(2, reply("!.x"));
    harness.publish(3, dead());
    let steps = harness.handle(Input::ConnectionLost(connection_closed(541)));
    let steps = harness.respond(steps);
    assert_eq!(published(&steps), [1]);
    assert_eq!(published(&harness.ack(1)), [2]);
    let steps = harness.handle(Input::ConnectionLost(connection_closed(541)));
    let steps = harness.respond(steps);
    assert!(steps.contains(&confirmed(2, "")));
    assert_eq!(published(&steps), [3]);
    assert_eq!(harness.publish(4, reply("!.x")), [confirmed(4, "")]);
    assert_eq!(published(&harness.publish(5, reply("b"))), [5]);
}

#[test]
fn unexplained_losses_isolate_the_offending_message() {
    let mut harness = Harness::new(config());
    harness.publish(1, dead());
    harness.publish(2, dead());
    harness.publish(3, dead());
    let mut confirmed = Vec::new();
    // Number 2 breaks every connection on which it is published.
    for _ in 0..200 {
        let in_flight = harness.in_flight();
        let steps = if in_flight.contains(&2) {
            let steps = harness.handle(Input::ConnectionLost(lost()));
            harness.respond(steps)
        } else if in_flight.is_empty() {
            if confirmed.len() == 2 {
                break;
            }
            harness.advance()
        } else {
            let steps = harness.settle(0, true, Confirm::Ack);
            harness.respond(steps)
        };
        confirmed.extend(steps.iter().filter_map(|steps| match steps {
            Confirmed(number, _) => Some(*number),
            _ => None,
        }));
    }
    confirmed.sort_unstable();
    assert_eq!(confirmed, [1, 3]);
    assert_eq!(harness.core.unfinished(), 1);
    assert_eq!(published(&harness.publish(4, Destination::Work)), [4]);
}

#[test]
fn finds_a_task_that_closes_the_channel_after_a_declaration() {
    let mut harness = Harness::new(sender());
    harness.publish(1, Destination::Work);
    let text = "PRECONDITION_FAILED - invalid expiration 'x'";
    let mut steps = Vec::new();
    for _ in 0..4 {
        steps = harness.handle(Input::ChannelClosed(closed(406, text)));
        steps = harness.respond(steps);
        if steps.contains(&Refused(1, Scope::Message)) {
            break;
        }
        harness.advance_at_most(Duration::from_secs(1));
    }
    assert!(steps.contains(&Refused(1, Scope::Message)), "{steps:?}");
}

/// Closes the connection whenever message 2 is in flight, until the core is idle or 200 rounds have
/// passed. Returns all steps.
fn run_with_poison(harness: &mut Harness, code: u16) -> Vec<Step> {
    let mut history = Vec::new();
    for _ in 0..200 {
        let in_flight = harness.in_flight();
        let steps = if in_flight.contains(&2) {
            let steps = harness.handle(Input::ConnectionLost(connection_closed(code)));
            harness.respond(steps)
        } else if in_flight.is_empty() {
            if harness.core.is_idle() {
                break;
            }
            harness.advance()
        } else {
            let steps = harness.settle(0, true, Confirm::Ack);
            harness.respond(steps)
        };
        history.extend(steps);
    }
    history
}

/// Each connection declares the work queue again.
#[test]
fn finds_a_task_that_closes_the_connection_after_a_declaration() {
    for (code, body) in [(501, 10), (541, 10), (501, 200_000)] {
        let mut harness = Harness::new(sender());
        harness.publish(1, Destination::Work);
        harness.ack(1);
        let steps = harness.send_sized(2, Destination::Work, body, 100);
        assert_eq!(published(&harness.respond(steps)), [2]);
        harness.publish(3, Destination::Work);
        harness.publish(4, DELAY_1S);
        let history = run_with_poison(&mut harness, code);
        assert!(
            history.contains(&Refused(2, Scope::Message)),
            "{code}: {history:?}"
        );
        assert!(history.contains(&confirmed(3, "q")), "{code}: {history:?}");
        assert!(
            history.contains(&confirmed(4, "q.delay.1000")),
            "{code}: {history:?}"
        );
        assert!(harness.core.is_idle(), "{code}");
        let count = published(&history)
            .iter()
            .filter(|&&number| number == 3)
            .count();
        assert!(count <= 2, "{code}: published {count} times again");
    }
}

/// Each connection creates a newly declared queue again.
#[test]
fn finds_an_offending_task_for_a_new_queue() {
    for code in [501, 541] {
        let mut harness = Harness::new(config());
        harness.send(1, DELAY_1S);
        harness.handle(Input::Connected {
            checks_queue: false,
            version: (3, 10),
        });
        let steps = harness.refused("q.delay.1000", missing("q.delay.1000"));
        harness.respond(steps);
        harness.publish(2, DELAY_1S);
        harness.publish(3, dead());
        let history = run_with_poison(&mut harness, code);
        assert!(
            history.contains(&Refused(2, Scope::Message)),
            "{code}: {history:?}"
        );
        assert!(
            history.contains(&confirmed(1, "q.delay.1000")),
            "{code}: {history:?}"
        );
        assert!(
            history.contains(&confirmed(3, "q.dead")),
            "{code}: {history:?}"
        );
    }
}

#[test]
fn refuses_after_five_ambiguous_failures() {
    let mut harness = Harness::new(config());
    harness.publish(1, dead());
    harness.publish(2, dead());
    let steps = harness.handle(Input::ConnectionLost(connection_closed(541)));
    let steps = harness.respond(steps);
    assert_eq!(published(&steps), [1]);
    assert_eq!(
        harness.handle(Input::ResultReceived(1)),
        [],
        "until it is settled"
    );
    assert_eq!(harness.ack(1), [confirmed(1, "q.dead"), sent(2, "q.dead")]);
    for attempts in 1..=5 {
        let steps = harness.handle(Input::ConnectionLost(connection_closed(541)));
        if attempts == 5 {
            assert!(steps.contains(&Refused(2, Scope::Message)), "{steps:?}");
            break;
        }
        harness.respond(steps);
        // Other messages are published during the backoff.
        harness.publish(10 + attempts, dead());
        harness.ack(1);
        let steps = harness.advance_at_most(Duration::from_secs(60));
        assert_eq!(steps, [sent(2, "q.dead")]);
    }
}

/// Errors during a broker restart must not cause a message to be refused.
#[test]
fn unexplained_losses_never_refuse_a_message() {
    let mut harness = Harness::new(config());
    harness.publish(1, dead());
    for _ in 0..10 {
        let steps = harness.handle(Input::ConnectionLost(lost()));
        let steps = harness.respond(steps);
        if published(&steps).is_empty() {
            harness.advance();
        }
    }
    let steps = harness.handle(Input::ConnectionLost(connection_closed(541)));
    assert!(!steps.contains(&Refused(1, Scope::Message)), "{steps:?}");
    harness.respond(steps);
    assert_eq!(published(&harness.advance()), [1]);
    assert_eq!(harness.ack(1), [confirmed(1, "q.dead")]);
}

#[test]
fn channel_limit_is_not_blamed_on_a_message() {
    let text = "NOT_ALLOWED - number of channels opened for user 'u' has reached the maximum \
                allowed user limit of 2";
    let mut harness = Harness::new(config());
    harness.publish(1, dead());
    for _ in 0..3 {
        let steps = harness.handle(Input::ConnectionLost(closed(530, text)));
        assert_eq!(published(&harness.respond(steps)), [1]);
    }
    assert_eq!(harness.ack(1), [confirmed(1, "q.dead")]);
}
