//! No command replaces an object of the application.

use super::{replay_for_both_types, shell};
use crate::env::replay;

#[test]
#[ignore = "needs pika"]
fn a_sender_waits_for_the_owner_and_loses_nothing() {
    replay_for_both_types(
        "
$ app queue $Q $TYPE x-dead-letter-exchange=old
$ { echo first; await go gate; seq 50; } | new_task -f - > log 2>&1 & app holds $Q 1
$ app delete $Q && echo go > gate && await 'waiting for its owner' log
$ app queue $Q $TYPE x-dead-letter-exchange=new && wait $! && app holds $Q 50
",
    );
}

#[test]
#[ignore = "needs pika"]
fn a_sender_gives_up_without_creating_the_queue() {
    replay(&mut shell(), "
$ app queue $Q x-queue-type=quorum
$ { echo first; await go gate; echo kept; } | new_task -f - --confirm-timeout 3s --retry-for 1s --unsent rest &
$ app holds $Q 1 && app delete $Q && echo go > gate && wait $!
[exit 75]
$ app queue $Q x-queue-type=quorum && cat rest
kept
");
}

#[test]
#[ignore = "needs pika"]
fn a_worker_still_exits_while_its_queue_is_missing() {
    replay_for_both_types("
$ own() { app queue $Q $TYPE x-dead-letter-exchange=old; }
$ start() { rm -f log; own && new_task a; worker $1 -- sh -c 'until grep -q owner log; do sleep 0.02; done' &> log & }
$ remove() { await Received log && app delete $Q && await 'waiting for its owner' log; }
$ start --exit-when-empty && remove && wait $! && own
$ start --idle-timeout=1s && remove && wait $! && own
$ start --until-done && remove && wait $! && own
$ start && remove && worker wait --quiet 2>&1 && worker stop && wait $! && own
…is gone, and counts as empty…
");
}

#[test]
#[ignore = "needs pika"]
fn a_queue_that_the_options_describe_is_created_again() {
    replay(&mut shell(), "
$ app queue $Q x-queue-type=quorum
$ worker --queue-type quorum --max-tasks 1 -- true &> log & await Waiting log
$ app delete $Q && await 'created queue' log && app publish '' $Q a && wait $! && app queue $Q x-queue-type=quorum
");
}

#[test]
#[ignore = "needs pika"]
fn a_topic_exchange_with_a_reserved_name_stays() {
    replay(
        &mut shell(),
        "
$ app queue $Q && app bind $Q $Q.cancelled topic '#' && worker pause 2>&1
…another program uses an exchange of that name…
[exit 73]
$ app publish $Q.cancelled key a b && worker cancel a
$ worker --exit-when-empty -- sh -c 'cat >> ran' && cat ran
b
",
    );
}

#[test]
#[ignore = "needs pika"]
fn bound_exchanges_that_look_like_our_own_stay() {
    replay(&mut shell(), "
$ app queue $Q && app queue $Q-b && app bind $Q-b $Q.cancelled direct key && app bind $Q-b $Q.control fanout ''
$ worker pause; echo $?; worker cancel a; echo $?
73
73
$ worker delete --yes 2>&1 | grep -c 'keeping exchange'
2
$ app publish $Q.cancelled key a && app publish $Q.control '' b && app holds $Q-b 2 && app delete $Q-b
");
}

#[test]
#[ignore = "needs pika"]
fn a_dead_letter_waits_for_the_owner_of_its_queue() {
    replay_for_both_types("
$ app queue $Q-failed $TYPE x-message-ttl=3600000 && new_task a
$ worker --retries 0 --max-tasks 2 --dead-letter-queue $Q-failed -- false &> log & await 'dead letter' log
$ app holds $Q-failed 1 && app delete $Q-failed && new_task b && await 'waiting for its owner' log
$ app queue $Q-failed $TYPE x-message-ttl=7200000 && wait $!
[exit 1]
$ app holds $Q-failed 1 && app delete $Q-failed
");
}

#[test]
#[ignore = "needs pika"]
fn a_restart_ends_the_wait_for_the_owner_as_the_worker_says() {
    replay_for_both_types("
$ app queue $Q $TYPE x-max-length=9; worker -- true &> log & await Waiting log
$ app delete $Q && await 'declare the queue, or restart the worker' log && kill $! && wait $!
$ worker --exit-when-empty -- true && app holds $Q 0
## The same holds for a dead-letter queue.
$ app queue $Q-failed $TYPE x-max-length=9 && new_task a && failing=\"--retries 0 --dead-letter-queue $Q-failed -- false\"
$ worker $failing &> log2 & app holds $Q-failed 1
$ app delete $Q-failed && new_task b && await 'declare the queue, or restart the worker' log2 && kill -9 $!; wait
$ worker --max-tasks 1 $failing
[exit 1]
$ app holds $Q-failed 1 && app delete $Q-failed
");
}
