//! A retry and a dead letter with the headers for exchange and routing key, as 1.1.0 stored them.
//!
//! The fixtures were read from that release's queues; only the delay is shorter.

use super::{administer, stored};
use crate::env::{self, sh, worker_with};
use serde_json::{Value, json};

fn routed_tasks() -> Value {
    let delay = json!({
        "x-dead-letter-exchange": "",
        "x-dead-letter-routing-key": "Q",
        "x-dead-letter-strategy": "at-least-once",
        "x-message-ttl": 1000,
        "x-overflow": "reject-publish",
        "x-queue-type": "quorum",
    });
    let retry = json!({
        "task-attempts": "1",
        "task-exchange": "amq.topic",
        "task-failed-on": "a7e50bb288d4 @vm",
        "task-routing-key": "order.created",
    });
    let dead_letter = json!({
        "task-attempts": "1",
        "task-error": "exit code 3",
        "task-exchange": "amq.topic",
        "task-failed-at": "2027-01-05T13:45:03.949Z",
        "task-failure-id": "01a2e618-a2cd-7000-b24d-517484ebfc37",
        "task-host": "vm",
        "task-queue": "Q",
        "task-routing-key": "order.deleted",
        "task-stderr": "declined\n",
    });

    json!({
        "Q": [{}, []],
        "Q.dead": [{ "x-queue-type": "classic" }, [["refund", "order-8", dead_letter]]],
        "Q.delay.1000": [delay, [["ship", "order-7", retry, "1000"]]],
    })
}

#[test]
fn a_retry_and_a_dead_letter_keep_their_exchange_and_routing_key() {
    let admin = stored(&routed_tasks());

    let letters = administer(&admin, &["dead", "list"]).events("dead_letter");
    assert_eq!(letters.len(), 1);
    assert_eq!(letters[0]["task_exchange"], "amq.topic");
    assert_eq!(letters[0]["task_routing_key"], "order.deleted");

    administer(&admin, &["dead", "replay"]);
    let command = sh(r#"echo "$(cat) $TASK_ATTEMPT $TASK_EXCHANGE $TASK_ROUTING_KEY" >&2"#);
    let worker = worker_with(env::shared(), &admin.queue, &["--max-tasks", "2"], &command);

    let ended = worker.ended().expect(0);
    ended
        .says("ship 2 amq.topic order.created")
        .says("refund 1 amq.topic order.deleted");
    admin.delete_queue(&format!("{}.delay.1000", admin.queue));
}
