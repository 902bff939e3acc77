//! Direct reply-to, including replies to requesters that have disconnected.

use super::claims::{confirms, consume, delete, durable, publish, settle};
use super::{Comparison, Step};
use crate::env::{shared, unique};
use std::rc::Rc;
use wq_amqp::Properties;
use wq_broker_model::method::{AckMode, Publish, Request, Settle};
use wq_broker_model::{DIRECT_REPLY_PREFIX, DIRECT_REPLY_TO};
use wq_queue::task::Task;

/// A task that requests a direct reply.
fn rpc_request(to: &str) -> Request {
    let properties = Properties::persistent()
        .with_reply_to(DIRECT_REPLY_TO.to_owned())
        .with_correlation_id("1".to_owned());
    let body = b"question".to_vec().into();
    Request::Publish(Publish {
        to: to.to_owned(),
        mandatory: true,
        task: Rc::new(Task { body, properties }),
    })
}

fn listen() -> Request {
    Request::Consume {
        queue: DIRECT_REPLY_TO.to_owned(),
        consumer: 7,
        ack_mode: AckMode::Auto,
    }
}

#[test]
fn direct_replies_reach_the_requester_while_it_is_connected() {
    let queue = unique("model");
    let mut comparison = Comparison::new(shared());
    comparison.run([
        (1, durable(&queue, &super::claims::quorum())),
        (1, confirms()),
        (1, listen()),
        (1, rpc_request(&queue)),
        (2, confirms()),
        (2, consume(&queue, 1)),
    ]);
    comparison.step(&Step::Reply(2, 1));
    comparison.step(&Step::Disconnect(1));
    comparison.step(&Step::Reply(2, 1));
    // The responder's channel stays usable after an undeliverable reply.
    comparison.run([
        (2, settle(1, false, Settle::Ack)),
        (2, publish(&queue, "x")),
    ]);
    comparison.run(delete(&[&queue]));
}

#[test]
fn direct_reply_to_without_a_reply_consumer_is_refused() {
    let queue = unique("model");
    let mut comparison = Comparison::new(shared());
    comparison.run([
        (1, durable(&queue, &super::claims::quorum())),
        (1, confirms()),
        (1, rpc_request(&queue)),
    ]);
    comparison.run(delete(&[&queue]));
}

#[test]
fn malformed_direct_reply_addresses() {
    let mut comparison = Comparison::new(shared());
    for (client, end) in [(1, "nonsense"), (2, "g1h2AA.key"), (3, "")] {
        let to = format!("{DIRECT_REPLY_PREFIX}{end}");
        comparison.run([(client, confirms()), (client, publish(&to, "answer"))]);
    }
}
