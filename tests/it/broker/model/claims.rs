//! Request builders, and scripts for declarations, routing, length limits and prefetch.

use super::Comparison;
use crate::env::{shared, unique};
use wq_broker_model::declaration::{Arguments, Declaration, DeclareKind, ReplyMode};
use wq_broker_model::method::{AckMode, ChannelId, Publish, Request, Settle};

pub fn durable(queue: &str, arguments: &Arguments) -> Request {
    declare(queue, DeclareKind::Durable(arguments.clone()))
}

pub fn passive(queue: &str) -> Request {
    declare(queue, DeclareKind::Passive)
}

fn declare(queue: &str, declare_kind: DeclareKind) -> Request {
    Request::Declare(Declaration {
        queue: queue.to_owned(),
        declare_kind,
        reply_mode: ReplyMode::Wanted,
    })
}

pub fn publish(to: &str, body: &str) -> Request {
    Request::Publish(Publish::plain(to, body))
}

pub fn consume(queue: &str, consumer: u32) -> Request {
    Request::Consume {
        queue: queue.to_owned(),
        consumer,
        ack_mode: AckMode::Manual,
    }
}

pub fn settle(tag: u64, multiple: bool, how: Settle) -> Request {
    Request::Settle { tag, multiple, how }
}

pub fn confirms() -> Request {
    Request::Confirms(ReplyMode::Wanted)
}

pub fn quorum() -> Arguments {
    Arguments::default().with_text("x-queue-type", "quorum")
}

/// Runs `(client, request)` steps and then deletes `queues`.
fn run(queues: &[&str], steps: impl IntoIterator<Item = (ChannelId, Request)>) {
    let mut comparison = Comparison::new(shared());
    comparison.run(steps);
    comparison.run(delete(queues));
}

/// Deletes queues, as the last steps of a script.
pub fn delete(queues: &[&str]) -> impl Iterator<Item = (ChannelId, Request)> {
    let deleted = queues
        .iter()
        .map(|queue| Request::Delete((*queue).to_owned()));
    deleted.map(|request| (90, request))
}

#[test]
fn conflicting_declarations_are_refused_with_the_same_text() {
    let plain = unique("model");
    let replicated = unique("model");
    let classic = Arguments::default().with_text("x-queue-type", "classic");
    let none = Arguments::default();
    let priorities = none.clone().with_number("x-max-priority", 5);
    let ttl = none.clone().with_number("x-message-ttl", 500);
    let other_ttl = none.clone().with_number("x-message-ttl", 600);
    let limit = quorum().with_number("x-delivery-limit", 5);
    let timed = unique("model");
    let mut client = 0;
    let mut each = |queue: &str, arguments: &Arguments| {
        client += 1;
        (client, durable(queue, arguments))
    };
    run(
        &[&plain, &replicated, &timed],
        [
            each(&plain, &none),
            each(&plain, &none),
            each(&plain, &classic),
            each(&plain, &quorum()),
            each(&plain, &priorities),
            each(&plain, &ttl),
            each(&replicated, &quorum()),
            each(&replicated, &none),
            each(&replicated, &classic),
            each(&replicated, &limit),
            each(&timed, &ttl),
            each(&timed, &other_ttl),
            each(&timed, &none),
            (40, declare(&plain, DeclareKind::Transient)),
            (41, passive(&plain)),
            (42, passive(&unique("missing"))),
            (43, consume(&unique("missing"), 1)),
            (44, Request::Get(unique("missing"))),
            (45, Request::Delete(unique("missing"))),
        ],
    );
}

#[test]
fn unroutable_messages_are_returned_and_still_confirmed() {
    let queue = unique("model");
    run(
        &[&queue],
        [
            (1, durable(&queue, &Arguments::default())),
            (1, confirms()),
            (1, publish(&queue, "a")),
            (1, publish(&unique("missing"), "b")),
            (1, publish(&queue, "c")),
            (1, passive(&queue)),
        ],
    );
}

#[test]
fn full_queues_refuse_beyond_their_limit() {
    let classic = unique("model");
    let replicated = unique("model");
    let full = |arguments: Arguments| {
        arguments
            .with_number("x-max-length", 2)
            .with_text("x-overflow", "reject-publish")
    };
    let fill_up = |client: u16, queue: &str| {
        let publishes = (0..5).map(move |body: u32| body.to_string());
        let queue = queue.to_owned();
        publishes.map(move |body| (client, publish(&queue, &body)))
    };
    let take = |client: u16, queue: &str| (client, Request::Get(queue.to_owned()));
    run(
        &[&classic, &replicated],
        [
            (1, durable(&classic, &full(Arguments::default()))),
            (1, durable(&replicated, &full(quorum()))),
            (1, confirms()),
        ]
        .into_iter()
        .chain(fill_up(1, &classic))
        .chain([take(2, &classic)])
        .chain(fill_up(1, &classic))
        .chain(fill_up(1, &replicated)),
    );
}

#[test]
fn prefetch_limits_deliveries_and_requeued_messages_keep_their_position() {
    for arguments in [Arguments::default(), quorum()] {
        let queue = unique("model");
        let publishes = (0..6).map(|body: u32| (1, publish(&queue, &body.to_string())));
        run(
            &[&queue],
            [(1, durable(&queue, &arguments)), (1, confirms())]
                .into_iter()
                .chain(publishes)
                .chain([
                    (2, Request::Prefetch(3)),
                    (2, consume(&queue, 1)),
                    (2, settle(2, false, Settle::Nack)),
                    (2, settle(1, false, Settle::Ack)),
                    (2, settle(3, false, Settle::Reject)),
                    (2, settle(4, true, Settle::Nack)),
                    (1, passive(&queue)),
                    (2, Request::Cancel(1)),
                    (1, passive(&queue)),
                    (2, settle(4, true, Settle::Ack)),
                ]),
        );
    }
}
