//! Dead letters, retries and results that the broker accepts slowly or refuses.

use crate::env::{self, Admin, Proxy, Scratch};

#[test]
#[ignore = "slow"]
fn a_large_dead_letter_on_a_slow_link_is_sent_once_and_blocks_nothing() {
    let broker = env::shared();
    let admin = Admin::new(broker, "slow-link");
    // The upload takes 12 seconds, and the stall timeout for a confirm is 10.
    let body = Scratch::file("body", vec![b'x'; 4_000_000]);
    env::new_task(broker, &admin.queue, &["--body-file", body.as_str()]).expect(0);
    for task in ["a", "b", "c"] {
        env::new_task(broker, &admin.queue, &[task]).expect(0);
    }
    let proxy = Proxy::crawl(&broker.url);
    let mut worker = env::on("worker", &proxy.url, &admin.queue);
    worker.args(["--log-format", "json", "--retries", "0"]);
    worker.args(["--prefetch", "2", "--", "false"]);
    let mut worker = env::spawn(worker);
    for _ in 0..4 {
        worker.event("dead_lettered");
    }
    let ended = worker.stopped();
    assert_eq!(ended.expect(0).events("received").len(), 4);
    let dead = format!("{}.dead", admin.queue);
    assert_eq!(admin.dead_letters(&dead).len(), 4);
    admin.expect_empty(&admin.queue);
}

/// The broker adds headers to a retry, and the worker adds headers to a dead letter.
#[test]
fn headers_that_nearly_fill_a_frame_block_nothing() {
    let broker = env::shared();
    let admin = Admin::new(broker, "full-frame");
    // The frame has room for a retry's headers, but not for a dead letter's failure details.
    let header = format!("big={}", "x".repeat(130_900));
    env::new_task(broker, &admin.queue, &["-H", &header, "large"]).expect(0);
    env::new_task(broker, &admin.queue, &["sound"]).expect(0);
    let options = ["--backoff", "100ms", "--retries", "1", "--exit-when-empty"];
    let words = [&options[..], &["--", "false"]].concat();
    let ended = env::worker(broker, &admin.queue, &words).ended().expect(1);
    for letter in ended.events("dead_lettered") {
        assert_eq!(letter["attempt"], 2, "{letter}");
    }
    let dead = format!("{}.dead", admin.queue);
    assert_eq!(admin.dead_letters(&dead).len(), 2);
    admin.expect_empty(&admin.queue);
    admin.delete_queue(&format!("{}.delay.100", admin.queue));
}

/// RabbitMQ 3.10 closes the connection on a malformed reply address. Later versions drop the
/// result.
#[test]
fn an_undeliverable_result_does_not_block_other_tasks() {
    let broker = env::shared();
    let admin = Admin::new(broker, "nowhere");
    admin.declare();
    for number in 0..3 {
        let body = format!("task {number}");
        admin.publish_with_reply_to(&body, "amq.rabbitmq.reply-to.!.x");
    }
    admin.publish_with_reply_to("last", "amq.rabbitmq.reply-to.g2dkAA==.x");
    admin.publish(&["no result"]);
    let mut worker = env::worker(broker, &admin.queue, &["--exit-when-empty", "--", "cat"]);
    for _ in 0..5 {
        worker.event("done");
    }
    worker.ended().expect(0);
    admin.expect_empty(&admin.queue);
}
