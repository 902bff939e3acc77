//! A task from an application's exchange fails, is retried and replayed, while the owner replaces its queue.

use crate::env::{self, Admin, Ended, Scratch};
use amiquip::{AmqpValue, FieldTable};

/// The exchange that every broker has.
const EXCHANGE: &str = "amq.topic";

/// Declares and binds the queue as its owner does. The broker refuses that if the queue exists with other arguments.
fn declare(application: &Admin, queue_type: &str, message_ttl: i64) {
    let arguments = [
        ("x-queue-type", AmqpValue::LongString(queue_type.to_owned())),
        ("x-message-ttl", AmqpValue::LongLongInt(message_ttl)),
    ];
    let arguments = FieldTable::from(arguments.map(|(name, value)| (name.to_owned(), value)));

    application.declare_with(&application.queue, arguments);
    application.bind(EXCHANGE, &format!("{}.*", application.queue));
}

fn replay_dead_letters(application: &Admin) -> Ended {
    let mut command = env::on("worker", &env::shared().url, &application.queue);
    command.args(["dead", "replay"]);
    env::spawn(command).ended()
}

fn go_through_the_main_path(queue_type: &str) {
    let application = Admin::new(env::shared(), "application");
    let queue = &application.queue;
    let attempts = Scratch::file("attempts", "");
    declare(&application, queue_type, 3_600_000);

    // The task fails in its first two attempts, and so becomes a dead letter.
    let script =
        r#"echo "$(cat) $TASK_EXCHANGE $TASK_ROUTING_KEY" >> "$0"; [ $(wc -l < "$0") -gt 2 ]"#;
    let command = env::words(&["sh", "-c", script, attempts.as_str()]);
    let options = ["--retries", "1", "--backoff", "50ms"];
    let mut worker = env::worker_with(env::shared(), queue, &options, &command);
    application.publish_through(EXCHANGE, &format!("{queue}.created"), "first");
    application.wait_for_ready_in(&format!("{queue}.dead"), 1);
    application.wait_for_unsettled(env::shared(), 0);

    // The owner changes an argument, and the worker must not create the queue meanwhile.
    application.delete();
    worker.message("waiting for its owner");
    declare(&application, queue_type, 7_200_000);
    application.publish_through(EXCHANGE, &format!("{queue}.paid"), "second");
    worker.event_of("done", "second");

    replay_dead_letters(&application).expect(0);
    worker.event_of("done", "first");
    worker.stopped().expect(0);

    let first = format!("first {EXCHANGE} {queue}.created\n");
    let second = format!("second {EXCHANGE} {queue}.paid\n");
    let expected = [&*first, &first, &second, &first].concat();
    assert_eq!(String::from_utf8(attempts.read()).unwrap(), expected);
    declare(&application, queue_type, 7_200_000);
}

#[test]
fn a_classic_queue_stays_the_owners_and_its_tasks_keep_their_keys() {
    go_through_the_main_path("classic");
}

#[test]
fn a_quorum_queue_stays_the_owners_and_its_tasks_keep_their_keys() {
    go_through_the_main_path("quorum");
}
