//! The promises of docs/reference/application-queue.md. The owner's objects stay as the owner has declared them, and
//! each task runs on its own queue with its routing key.

/// Queues with a length limit.
mod bounded;

/// The main path, which needs no Python.
mod main_path;

/// Deleted queues, and exchanges with a reserved name.
mod ownership;

/// Routing keys, and shared dead-letter queues.
mod routing;

use crate::env::{self, Shell, replay};

/// Returns a shell with the queue `$Q`, the command `app` for the application, and `await TEXT FILE`. A pipeline fails
/// if any of its commands does.
fn shell() -> Shell {
    let mut shell = Shell::new();
    shell.run(&format!(
        r#"set -o pipefail
        Q=$TASK_QUEUE ROOT='{}'
        app() {{ "$ROOT/target/venv/bin/python3" -W ignore "$ROOT/tests/interop/pika/application.py" "$@"; }}
        await() {{ until grep -qs -- "$1" "$2"; do sleep 0.02; done; }}"#,
        env::root().display()
    ));
    shell
}

/// Replays `transcript` for both types of queue. `$TYPE` is the argument for `app queue`.
fn replay_for_both_types(transcript: &str) {
    std::thread::scope(|scope| {
        for queue_type in ["classic", "quorum"] {
            scope.spawn(move || {
                let mut shell = shell();
                shell.run(&format!("TYPE=x-queue-type={queue_type}"));
                replay(&mut shell, transcript);
            });
        }
    });
}

#[test]
#[ignore = "needs pika"]
fn an_application_goes_through_failures_a_stop_a_replay_and_a_changed_argument() {
    replay_for_both_types(include_str!("story.txt"));
}

#[test]
#[ignore = "needs pika"]
fn one_slot_keeps_the_order_of_a_queue_with_a_dead_letter_exchange() {
    replay_for_both_types("
$ app queue $Q $TYPE x-dead-letter-exchange=amq.fanout && seq 600 | new_task --quiet -f -
$ worker --quiet --exit-when-empty -- sh -c 'echo $0 $TASK_REDELIVERED; [ $0 != 300 ] || sleep 2' {} > ran
$ seq -f '%g 0' 600 | diff - ran
");
}

#[test]
#[ignore = "needs pika"]
fn a_timestamp_in_milliseconds_is_cancelled_and_passed_on() {
    replay(&mut shell(), "
$ app queue $Q && app publish '' $Q a b && worker cancel a && worker cancel --body b 2>&1
…without a timestamp
$ app publish '' $Q a && worker --exit-when-empty -- sh -c 'echo $0 ${#TASK_TIMESTAMP} >> ran' {} && xargs < ran
a 13
");
}

#[test]
#[ignore = "needs pika"]
fn mistakes_get_harmless_advice() {
    replay(
        &mut shell(),
        "
$ app queue $Q x-queue-type=quorum && worker --ack never --exit-when-empty -- true 2>&1
…discards a task…delivery limit…
$ app queue $Q-b && worker -q $Q-b --no-declare --quiet --ack never --exit-when-empty 2> said && ! grep . said
$ worker delete --yes -q $Q-b
$ worker run -q $Q true ::: a 2> said
[exit 73]
$ grep 'is in use' said && ! grep -E 'delete|discard' said
$ new_task --exchange events x 2>&1 | tee said
…tip: …application-queue.md)
[exit 2]
$ worker --routing-key=a 2>&1 | tee -a said
…tip: …application-queue.md)
[exit 2]
$ ! grep -e --each said
$ new_task --url $AMQP_URL/%2f/messages x 2>&1
…drop the last part…
[exit 78]
",
    );
}
