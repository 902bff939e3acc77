//! Broker crashes, restarts and memory alarms.

use super::claims::{confirms, consume, durable, passive, publish, quorum, settle};
use super::{Comparison, Fault, Step};
use crate::env::{Broker, unique, with_set_up};
use std::time::Duration;
use wq_broker_model::declaration::Arguments;
use wq_broker_model::method::{ChannelId, Request, Settle};

/// Flushes queue metadata, which the broker otherwise writes to disk after a delay.
fn sync_queues(broker: &Broker) {
    broker.ctl(&["eval", "[dets:sync(T) || T <- dets:all()]."]);
}

/// Steps that publish three messages and leave two of them unacknowledged.
fn fill(client: ChannelId, queue: &str, arguments: &Arguments) -> Vec<(ChannelId, Request)> {
    let holder = client + 1;
    vec![
        (client, durable(queue, arguments)),
        (client, confirms()),
        (client, publish(queue, "a")),
        (client, publish(queue, "b")),
        (client, publish(queue, "c")),
        (holder, Request::Prefetch(2)),
        (holder, consume(queue, 1)),
    ]
}

/// Steps that fetch the three messages and verify that there is no fourth.
fn fetch(client: ChannelId, queue: &str) -> Vec<(ChannelId, Request)> {
    let mut all = vec![(client, passive(queue))];
    all.extend((0..4).map(|_| (client, Request::Get(queue.to_owned()))));
    all
}

#[test]
#[ignore = "starts a broker"]
fn confirmed_messages_survive_a_restart_and_a_kill() {
    let broker = Broker::private("", "");
    let queues = [
        (10, unique("model"), Arguments::default()),
        (20, unique("model"), quorum()),
        (
            30,
            unique("model"),
            quorum().with_number("x-delivery-limit", 3),
        ),
    ];
    let mut comparison = Comparison::new(&broker);
    for (client, queue, arguments) in &queues {
        comparison.run(fill(*client, queue, arguments));
    }
    sync_queues(&broker);
    for fault in [Fault::Restarted, Fault::Killed] {
        comparison.step(&Step::Fault(fault));
        for (client, queue, _) in &queues {
            comparison.run(fetch(*client, queue));
            comparison.step(&Step::Disconnect(*client));
            comparison.run([
                (*client + 1, passive(queue)),
                (*client + 1, Request::Prefetch(2)),
                (*client + 1, consume(queue, 1)),
            ]);
        }
    }
}

/// The broker persists a new quorum queue after a delay, which our publisher waits out.
#[test]
#[ignore = "real time, starts a broker"]
fn a_newly_declared_quorum_queue_may_lose_confirmed_messages() {
    let broker = Broker::private("", "");
    with_set_up("a kill before the queue has reached the disk", || {
        let queue = unique("model");
        let mut comparison = Comparison::new(&broker);
        comparison.model.quiet = Duration::from_millis(50);
        comparison.run([
            (1, durable(&queue, &quorum())),
            (1, confirms()),
            (1, publish(&queue, "a")),
        ]);
        comparison.step(&Step::Fault(Fault::Killed));

        let admin = crate::env::Admin::new(&broker, "model");
        if admin.ready_in(&queue) > 0 {
            return None;
        }
        comparison.run([(2, passive(&queue))]);
        Some(())
    });
}

#[test]
#[ignore = "starts a broker"]
fn a_memory_alarm_blocks_only_publishers() {
    let broker = Broker::private("", "");
    let queue = unique("model");
    let mut comparison = Comparison::new(&broker);
    comparison.run([
        (1, durable(&queue, &Arguments::default())),
        (1, confirms()),
        (1, publish(&queue, "a")),
        (1, publish(&queue, "b")),
        (2, confirms()),
        (3, Request::Prefetch(1)),
    ]);
    comparison.step(&Step::Fault(Fault::Alarm));
    comparison.run([
        (1, publish(&queue, "c")),
        (1, publish(&queue, "d")),
        // A message without a body is complete once its header is read.
        (2, publish(&queue, "")),
        (2, publish(&queue, "e")),
        (3, consume(&queue, 1)),
        (3, settle(1, false, Settle::Ack)),
        (3, settle(2, false, Settle::Ack)),
        (4, passive(&queue)),
    ]);
    comparison.step(&Step::Fault(Fault::AlarmOver));
}
