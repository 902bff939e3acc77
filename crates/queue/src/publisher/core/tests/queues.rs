//! Declaring queues before publishing.

use super::*;

#[test]
fn conflicting_delay_queue_is_replaced() {
    let mut harness = Harness::new(config());
    harness.send(1, DELAY_1S);
    harness.handle(Input::Connected {
        checks_queue: false,
        version: (3, 10),
    });
    harness.accepted("q.delay.1000");
    let text = "PRECONDITION_FAILED - inequivalent arg 'x-expires' for queue 'q.delay.1000' in \
                vhost '/': received none but current is the value '1000' of type 'signedint'";
    let steps = harness.refused("q.delay.1000", closed(406, text));
    assert_eq!(steps, [declared("q.delay.1001", DeclareKind::Passive)]);
    let steps = harness.respond(steps);
    assert_eq!(published(&steps), [1]);
    assert_eq!(harness.ack(1), [confirmed(1, "q.delay.1001")]);
}

#[test]
fn stalled_delay_queue_is_replaced() {
    let mut harness = Harness::new(config());
    harness.publish(1, DELAY_1S);
    harness.publish(2, dead());
    harness.ack(2);
    let steps = harness.advance_at_most(Duration::from_secs(12));
    assert_eq!(steps[..2], [Disconnect, Notify("lost")]);
    assert_eq!(steps.last(), Some(&sent(1, "q.delay.1001")));
    assert_eq!(harness.ack(1), [confirmed(1, "q.delay.1001")]);
}

#[test]
fn refused_declaration_fails_only_its_route() {
    let mut harness = Harness::new(config());
    harness.send(1, dead());
    harness.handle(Input::Connected {
        checks_queue: false,
        version: (3, 10),
    });
    let text = "ACCESS_REFUSED - access to queue 'q.dead' in vhost '/' refused for user 'u'";
    let steps = harness.refused("q.dead", closed(403, text));
    assert_eq!(steps, [Refused(1, Scope::Destination)]);
    assert_eq!(published(&harness.publish(2, reply("a"))), [2]);
    let steps = harness.send(3, dead());
    assert_eq!(
        steps,
        [declared("q.dead", DeclareKind::Passive)],
        "it may be granted"
    );
}

#[test]
fn unavailable_queue_is_retried() {
    let mut harness = Harness::new(config());
    harness.send(1, dead());
    harness.handle(Input::Connected {
        checks_queue: false,
        version: (3, 10),
    });
    for _ in 0..20 {
        harness.refused("q.dead", lost());
        harness.now = harness.until.unwrap();
        let steps = harness.run();
        assert_eq!(
            steps.last(),
            Some(&declared("q.dead", DeclareKind::Passive))
        );
    }
    assert_eq!(published(&harness.publish(2, reply("a"))), [2]);
    let steps = harness.accepted("q.dead");
    assert_eq!(published(&harness.respond(steps)), [1]);
}

#[test]
fn adopts_the_existing_queue_type_without_duplicates() {
    let mut harness = Harness::new(sender());
    harness.publish(1, Destination::Work);
    let steps = harness.handle(Input::ChannelClosed(quorum_mismatch()));
    assert_eq!(steps, [declared("q", DeclareKind::Declare)]);
    assert_eq!(harness.accepted("q"), []);
    let steps = harness.advance();
    assert_eq!(steps, [OpenChannel, sent(1, "q")]);
    assert_eq!(harness.ack(1), [confirmed(1, "q")]);
}

#[test]
fn conflicting_work_queue_refuses_messages() {
    let mut harness = Harness::new(sender());
    harness.core.prepare(&Destination::Work);
    let steps = harness.run();
    harness.respond(steps);
    harness.send(1, Destination::Work);
    let text = "PRECONDITION_FAILED - inequivalent arg 'durable' for queue 'q' in vhost '/': \
                received 'true' but current is 'false'";
    let steps = harness.handle(Input::ChannelClosed(closed(406, text)));
    assert_eq!(steps, [Refused(1, Scope::Destination)]);
}

#[test]
fn delayed_tasks_need_both_queues() {
    let mut harness = Harness::new(sender());
    harness.core.prepare(&DELAY_1S);
    let steps = harness.run();
    let steps = harness.respond(steps);
    assert_eq!(
        steps[1..],
        [
            declared("q.delay.1000", DeclareKind::Passive),
            OpenChannel,
            declared("q", DeclareKind::NoWait),
            declared("q.delay.1000", DeclareKind::NoWait),
        ]
    );
    assert!(harness.core.has_room(&DELAY_1S, harness.now));
    assert_eq!(harness.send(1, DELAY_1S), [sent(1, "q.delay.1000")]);
}

/// A sender that prepares a quorum queue, and has no connection yet.
fn preparing_a_quorum_queue() -> Harness {
    let mut harness = Harness::new(Config {
        work: work_queue(Some(QueueType::Quorum), Declare::Yes),
        ..sender()
    });
    harness.core.prepare(&Destination::Work);
    harness.run();
    harness
}

#[test]
fn creates_a_missing_quorum_queue() {
    let mut harness = preparing_a_quorum_queue();
    let steps = harness.handle(Input::Connected {
        checks_queue: false,
        version: (3, 10),
    });
    assert_eq!(steps, [declared("q", DeclareKind::Passive)]);
    let steps = harness.refused("q", missing("q"));
    assert_eq!(steps, [declared("q", DeclareKind::Declare)]);
    let steps = harness.respond(steps);
    assert_eq!(steps[1..], [OpenChannel]);
    assert_eq!(harness.send(1, Destination::Work), []);
    assert_eq!(harness.advance(), [sent(1, "q")]);
    assert_eq!(harness.ack(1), [confirmed(1, "q")]);
}

#[test]
fn creates_the_work_queue_after_the_first_channel_fails() {
    let mut harness = Harness::new(sender());
    harness.core.prepare(&Destination::Work);
    let steps = harness.run();
    assert!(harness.checks_queue);
    let steps = harness.respond(steps);
    assert_eq!(
        steps[1..],
        [OpenChannel, declared("q", DeclareKind::NoWait)]
    );
    harness.send(1, Destination::Work);
    let steps = harness.handle(Input::ChannelClosed(missing("q")));
    assert_eq!(steps, [declared("q", DeclareKind::Create)]);
    harness.accepted("q");
    harness.refused("q", quorum_mismatch());
    assert_eq!(harness.advance(), [OpenChannel]);
    assert_eq!(harness.advance(), [sent(1, "q")]);
    assert_eq!(harness.ack(1), [confirmed(1, "q")]);
}

/// A frozen broker can reply after the queue was replaced.
#[test]
fn ignores_a_reply_about_a_replaced_queue() {
    let mut harness = Harness::new(config());
    harness.send(1, DELAY_1S);
    harness.handle(Input::Connected {
        checks_queue: false,
        version: (3, 10),
    });
    let index = harness.core.routes.position(&DELAY_1S).unwrap();
    assert!(harness.core.routes.lengthen_delay(index, &config()));
    assert_eq!(
        harness.run(),
        [declared("q.delay.1001", DeclareKind::Passive)]
    );
    assert_eq!(harness.accepted("q.delay.1000"), []);
}

#[test]
fn delay_queue_request_detects_a_missing_work_queue() {
    let mut harness = Harness::new(sender());
    harness.core.prepare(&DELAY_1S);
    harness.run();
    harness.handle(Input::Connected {
        checks_queue: true,
        version: (3, 10),
    });
    let steps = harness.refused("q.delay.1000", missing("q"));
    assert_eq!(steps, [declared("q", DeclareKind::Create)]);
}

/// Without a new request, a sender with more tasks would wait forever.
#[test]
fn refused_queue_is_declared_again_for_new_messages() {
    let mut harness = preparing_a_quorum_queue();
    harness.handle(Input::Connected {
        checks_queue: false,
        version: (3, 10),
    });
    harness.send(1, Destination::Work);
    let refused = || closed(403, "ACCESS_REFUSED - access to queue 'q' refused");
    harness.refused("q", refused());
    assert_eq!(harness.core.unfinished(), 0);
    assert!(!harness.core.has_room(&Destination::Work, harness.now));
    assert_eq!(harness.run(), [declared("q", DeclareKind::Passive)]);
    assert!(matches!(harness.refused("q", refused())[..], [GiveUp]));
}

/// A connection's first channel passively declares the work queue and may also publish.
#[test]
fn unavailable_node_is_not_blamed_on_a_task() {
    for queue in ["q", "q.delay.1000"] {
        let mut harness = Harness::new(sender());
        for (number, to) in [(1, Destination::Work), (2, DELAY_1S)] {
            harness.publish(number, to);
            harness.ack(number);
        }
        assert_eq!(published(&harness.publish(3, DELAY_1S)), [3]);
        let text = format!(
            "NOT_FOUND - home node 'rabbit@other' of durable queue '{queue}' in vhost '/' is down \
             or inaccessible"
        );
        let steps = harness.handle(Input::ChannelClosed(closed(404, &text)));
        assert!(!steps.contains(&Refused(3, Scope::Message)), "{steps:?}");
        let mut steps = harness.respond(steps);
        while published(&steps).is_empty() {
            steps = harness.advance();
        }
        assert_eq!(published(&steps), [3], "{queue}");
    }
}
