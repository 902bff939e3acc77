//! Nothing is published to a newly declared quorum queue until it would survive a broker kill.

use super::*;

#[test]
fn waits_only_for_a_newly_declared_queue() {
    let mut existing = Harness::new(config());
    let steps = existing.publish(1, DELAY_1S);
    let passive = declared("q.delay.1000", DeclareKind::Passive);
    let declare = declared("q.delay.1000", DeclareKind::Declare);
    let publish = sent(1, "q.delay.1000");
    assert_eq!(steps[1..], [passive, declare, OpenChannel, publish]);
    assert_eq!(existing.ack(1), [confirmed(1, "q.delay.1000")]);

    let mut created = Harness::new(config());
    created.send(1, DELAY_1S);
    created.handle(Input::Connected {
        checks_queue: false,
        version: (3, 10),
    });
    let steps = created.refused("q.delay.1000", missing("q.delay.1000"));
    let started = created.now;
    let steps = created.respond(steps);
    assert_eq!(
        steps,
        [declared("q.delay.1000", DeclareKind::Declare), OpenChannel]
    );
    // Other destinations are not delayed.
    assert_eq!(published(&created.publish(2, reply("a"))), [2]);
    created.ack(1);
    // A reconnect does not shorten the wait.
    let steps = created.handle(Input::ConnectionLost(lost()));
    created.respond(steps);
    let steps = created.advance();
    assert_eq!(
        (published(&steps), created.now),
        (vec![1], started + NEW_QUEUE_SYNC_TIME)
    );
    assert_eq!(created.ack(1), [confirmed(1, "q.delay.1000")]);
}

/// An expired message is dropped if the work queue has been lost.
#[test]
fn a_delayed_task_waits_for_a_new_work_queue() {
    let mut harness = Harness::new(sender());
    harness.core.prepare(&DELAY_1S);
    harness.run();
    harness.handle(Input::Connected {
        checks_queue: false,
        version: (3, 10),
    });
    let steps = harness.refused("q", missing("q"));
    assert_eq!(steps, [declared("q", DeclareKind::Create)]);
    let steps = harness.accepted("q");
    assert_eq!(steps, [declared("q", DeclareKind::Declare)]);
    let steps = harness.refused("q", quorum_mismatch());
    harness.respond(steps);
    assert!(published(&harness.publish(1, DELAY_1S)).is_empty());
    let started = harness.now;
    let steps = harness.advance();
    assert_eq!(
        (published(&steps), harness.now),
        (vec![1], started + NEW_QUEUE_SYNC_TIME)
    );
}

/// The broker may have created the queue although its reply was lost.
#[test]
fn interrupted_declaration_counts_as_new() {
    let mut harness = Harness::new(config());
    harness.send(1, DELAY_1S);
    harness.handle(Input::Connected {
        checks_queue: false,
        version: (3, 10),
    });
    harness.refused("q.delay.1000", missing("q.delay.1000"));
    let steps = harness.handle(Input::ConnectionLost(lost()));
    let steps = harness.respond(steps);
    assert!(steps.contains(&declared("q.delay.1000", DeclareKind::Declare)));
    assert!(published(&steps).is_empty(), "{steps:?}");
}
