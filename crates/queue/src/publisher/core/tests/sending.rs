//! Publishing messages and reporting their outcomes.

use super::*;

#[test]
fn sender_declares_without_waiting_and_publishes() {
    let mut harness = Harness::new(sender());
    harness.core.prepare(&Destination::Work);
    let steps = harness.run();
    assert_eq!(steps, [Connect(Duration::ZERO)]);
    let steps = harness.respond(steps);
    let before = [OpenChannel, declared("q", DeclareKind::NoWait)];
    assert_eq!(steps[1..], before, "before there is a task");
    assert!(harness.core.has_room(&Destination::Work, harness.now));
    let steps = harness.send(1, Destination::Work);
    assert_eq!(steps, [sent(1, "q")]);
    assert_eq!(harness.send(2, Destination::Work), [sent(2, "q")]);
    assert!(!harness.core.is_idle());
    let steps = harness.settle(2, true, Confirm::Ack);
    assert_eq!(steps, [confirmed(1, "q"), confirmed(2, "q")]);
    assert!(harness.core.is_idle());
    assert_eq!(harness.until, None);
}

#[test]
fn worker_connects_lazily_and_reuses_the_connection() {
    let mut harness = Harness::new(config());
    assert_eq!(harness.run(), []);
    let steps = harness.publish(1, dead());
    let first = [
        Connect(Duration::ZERO),
        declared("q.dead", DeclareKind::Passive),
        declared("q.dead", DeclareKind::Declare),
        OpenChannel,
        sent(1, "q.dead"),
    ];
    assert_eq!(steps, first);
    assert_eq!(harness.ack(1), [confirmed(1, "q.dead")]);
    assert_eq!(harness.publish(2, dead()), [sent(2, "q.dead")]);
    assert_eq!(harness.ack(2), [confirmed(2, "q.dead")]);
    assert_eq!(
        harness.handle(Input::ConnectionLost(lost())),
        [Notify("lost")]
    );
    let steps = harness.publish(3, dead());
    assert_eq!(published(&steps), [3]);
}

#[test]
fn republishes_in_order_after_a_connection_loss() {
    let mut harness = Harness::new(config());
    for number in 1..=3 {
        harness.publish(number, Destination::Work);
    }
    harness.ack(2);
    let steps = harness.handle(Input::ConnectionLost(lost()));
    assert!(matches!(steps[..], [Notify("lost"), Connect(pause)] if !pause.is_zero()));
    let steps = harness.respond(steps);
    assert_eq!(published(&steps), [1, 3]);
    assert_eq!(harness.settle(2, true, Confirm::Ack).len(), 2);
}

#[test]
fn large_messages_over_a_slow_link_are_sent_once() {
    let mut harness = Harness::new(config());
    let steps = harness.send_sized(1, DELAY_1S, 12_000_000, 100);
    let steps = harness.respond(steps);
    assert_eq!(published(&steps), [1]);
    // The link carries 200 kB/s, and the last megabytes remain in socket buffers after the write.
    for second in 1..=60 {
        harness.now += Duration::from_secs(1);
        let written = (4_000_000 + second * 200_000).min(12_000_300);
        let steps = harness.handle(Input::Written(written));
        assert_eq!(steps, [], "{second}");
    }
    assert_eq!(harness.ack(1), [confirmed(1, "q.delay.1000")]);
}

#[test]
fn without_permission_to_publish_each_message_is_refused() {
    let mut harness = Harness::new(config());
    let text = "ACCESS_REFUSED - write access to exchange 'amq.default' in vhost '/' refused";
    harness.publish(1, reply("a"));
    let steps = harness.handle(Input::ChannelClosed(closed(403, text)));
    assert_eq!(steps, [Refused(1, Scope::Destination)]);
    harness.publish(2, Destination::Work);
    harness.advance_at_most(Duration::from_secs(1));
    let steps = harness.handle(Input::ChannelClosed(closed(403, text)));
    assert_eq!(steps, [Refused(2, Scope::Destination)]);
}

#[test]
fn returned_message_is_republished_after_redeclaring() {
    let mut harness = Harness::new(config());
    harness.publish(1, dead());
    harness.publish(2, dead());
    harness.handle(Input::Event(PublishEvent::Returned {
        queue: "q.dead".to_owned(),
        id: Some("2".to_owned()),
        reason: "NO_ROUTE".to_owned(),
    }));
    let steps = harness.settle(2, true, Confirm::Ack);
    assert_eq!(steps, [confirmed(1, "q.dead"), Notify("refused")]);
    let steps = harness.advance();
    let passive = declared("q.dead", DeclareKind::Passive);
    let declare = declared("q.dead", DeclareKind::Declare);
    assert_eq!(steps, [passive, declare, sent(2, "q.dead")]);
    assert_eq!(harness.ack(3), [confirmed(2, "q.dead")]);
}

#[test]
fn return_republishes_all_messages_with_the_same_id() {
    let mut harness = Harness::new(config());
    for number in 1..=2 {
        let payload = FakePayload {
            id: "same".to_owned(),
            body: 1,
            header: 1,
        };
        let to = dead();
        let steps = harness.handle(Input::Message(Message {
            number,
            to,
            payload,
        }));
        harness.respond(steps);
    }
    harness.handle(Input::Event(PublishEvent::Returned {
        queue: "q.dead".to_owned(),
        id: Some("same".to_owned()),
        reason: "NO_ROUTE".to_owned(),
    }));
    harness.settle(2, true, Confirm::Ack);
    assert_eq!(published(&harness.advance()), [1, 2]);
}

#[test]
fn unroutable_reply_counts_as_confirmed() {
    let mut harness = Harness::new(config());
    for (tag, address) in [(1, "amq.rabbitmq.reply-to.gone"), (2, "amq.gen-gone")] {
        harness.publish(tag, Destination::Reply(address.to_owned()));
        harness.handle(returned(address, tag));
        assert_eq!(harness.ack(tag), [confirmed(tag, "")]);
    }
    assert_eq!(published(&harness.publish(3, Destination::Work)), [3]);
}

#[test]
fn result_is_dropped_for_a_deleted_queue_and_retried_for_a_full_one() {
    let mut harness = Harness::new(config());
    let results = |name: &str| Destination::Results(name.to_owned());
    harness.publish(1, results("gone"));
    harness.handle(returned("gone", 1));
    let passive = declared("gone", DeclareKind::Passive);
    assert_eq!(harness.ack(1), [passive]);
    let steps = harness.refused("gone", missing("gone"));
    assert_eq!(steps, [confirmed(1, "gone")]);
    harness.publish(2, results("full"));
    assert_eq!(harness.nack(2), [Notify("refused")]);
    // The full queue does not delay other results.
    let other = harness.publish(3, results("other"));
    assert_eq!(published(&other), [3]);
    assert_eq!(harness.ack(3), [confirmed(3, "other")]);
    // The retry uses a new channel.
    assert_eq!(published(&harness.advance()), [2]);
    assert_eq!(harness.ack(1), [confirmed(2, "full")]);
}

#[test]
fn idle_results_routes_are_reused() {
    let mut harness = Harness::new(config());
    for number in 1..=1000 {
        let to = Destination::Results(format!("results {number}"));
        assert_eq!(published(&harness.publish(number, to)), [number]);
        assert_eq!(
            harness.ack(number),
            [confirmed(number, &format!("results {number}"))]
        );
    }
    assert_eq!(harness.core.routes.list.len(), 2);
}

fn returned(queue: &str, number: u64) -> Input<FakePayload> {
    Input::Event(PublishEvent::Returned {
        queue: queue.to_owned(),
        id: Some(number.to_string()),
        reason: "NO_ROUTE".to_owned(),
    })
}

#[test]
fn withdrawal_reports_whether_the_message_may_have_arrived() {
    let mut harness = Harness::new(config());
    harness.publish(1, dead());
    harness.nack(1);
    let steps = harness.handle(Input::Withdraw(1));
    assert_eq!(steps, [Withdrawn(1, Sent::No)]);
    assert_eq!(harness.handle(Input::Withdraw(1)), []);
    assert!(harness.core.is_idle());

    harness.publish(2, Destination::Work);
    assert_eq!(harness.handle(Input::Withdraw(2)), [], "it may still leave");
    assert_eq!(harness.ack(2), [confirmed(2, "q")]);

    harness.publish(3, Destination::Work);
    harness.handle(Input::Withdraw(3));
    let steps = harness.settle(0, true, Confirm::Nack);
    assert_eq!(steps, [Withdrawn(3, Sent::No)]);
    harness.publish(3, DELAY_1S);
    harness.handle(Input::Withdraw(3));
    let steps = harness.handle(Input::ConnectionLost(lost()));
    assert_eq!(steps[0], Withdrawn(3, Sent::Perhaps));

    harness.publish(3, DELAY_1S);
    harness.handle(Input::Event(PublishEvent::Blocked(
        "low on memory".to_owned(),
    )));
    assert!(harness.core.is_blocked());
    let steps = harness.handle(Input::Withdraw(3));
    assert_eq!(steps, [Withdrawn(3, Sent::Perhaps)]);
    harness.handle(Input::ConnectionLost(lost()));
    assert!(!harness.core.is_blocked());
    assert!(harness.core.is_idle(), "it is not sent again");
}

#[test]
fn result_counts_as_a_confirm() {
    let mut harness = Harness::new(sender());
    harness.publish(1, Destination::Work);
    harness.publish(2, Destination::Work);
    harness.publish(3, Destination::Work);
    assert_eq!(harness.handle(Input::ResultReceived(2)), []);
    assert_eq!(harness.nack(2), [confirmed(2, "q")]);
    harness.handle(Input::ResultReceived(1));
    let steps = harness.handle(Input::ConnectionLost(lost()));
    assert_eq!(steps[0], confirmed(1, "q"));
    assert_eq!(
        published(&harness.respond(steps)),
        [3],
        "it is not sent again"
    );
}
