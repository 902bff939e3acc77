//! A full queue loses no task through a replay, and hides none without a warning.

use super::{replay_for_both_types, shell};
use crate::env::{self, Version, replay};

#[test]
#[ignore = "needs pika"]
fn a_replay_stays_within_a_limit_in_bytes() {
    replay_for_both_types(
        "
$ app queue $Q $TYPE x-max-length-bytes=1000 && app queue $Q.dead
$ app publish '' $Q.dead $(printf %01001d 0) $(printf '%0330d ' 1 2 3 4 5 6) && worker dead replay
[exit 75]
$ worker --max-tasks 6 -- sh -c 'expr $0 + 0 >> ran' {} > /dev/null & app holds $Q 0
$ worker dead replay 2>&1 | tee said
…larger than the queue's `x-max-length-bytes`…
[exit 75]
$ wait $! && app holds $Q.dead 1 && sort ran | xargs
1 2 3 4 5 6
$ eval $(grep OTHER said | sed s/'<OTHER>'/$Q-large/) && worker -q $Q-large --quiet --max-tasks 1 -- wc -c
1001
$ app holds $Q.dead 0 && worker delete --yes -q $Q-large
$ app publish_bare $Q.dead $(printf %01002d 0) && worker dead replay 2> said
[exit 75]
$ eval $(tail -n 1 said) | wc -L
1002
",
    );
}

#[test]
#[ignore = "needs pika"]
fn a_replay_counts_properties_only_if_the_broker_does() {
    let mut shell = shell();
    replay(
        &mut shell,
        "
$ app queue $Q x-queue-type=quorum x-max-length-bytes=1000 && app queue $Q.dead
$ app publish '' $Q.dead $(printf '%010d ' $(seq 100))
",
    );

    // Every letter is either replayed or kept, so the queue has dropped none.
    let before_4_3 = "
$ worker dead replay && app holds $Q 100
";
    let since_4_3 = "
$ worker dead replay > replayed
[exit 75]
$ sent=$(wc -l < replayed); [ $sent -gt 0 ] && app holds $Q $sent && app holds $Q.dead $((100 - sent))
";
    let counts_properties = env::shared().version() >= Version(4, 3, 0);
    replay(
        &mut shell,
        if counts_properties {
            since_4_3
        } else {
            before_4_3
        },
    );
}

#[test]
#[ignore = "needs pika"]
fn a_replay_goes_on_while_a_worker_makes_room() {
    replay_for_both_types(
        "
$ app queue $Q $TYPE x-max-length=2 && app queue $Q.dead && app publish '' $Q.dead $(seq 8)
$ worker --max-tasks 8 -- sh -c 'sleep 0.1; echo $0 >> ran' {} > log & await Waiting log
$ worker dead replay && wait $! && xargs < ran
1 2 3 4 5 6 7 8
",
    );
}

#[test]
#[ignore = "needs pika"]
fn wait_and_delete_warn_once_a_refusing_queue_has_had_delays() {
    replay_for_both_types("
$ app queue $Q $TYPE x-max-length=4 x-overflow=reject-publish && worker wait 2> said && ! grep warning said
$ new_task --delay 50ms a && worker --max-tasks 1 -- true && worker wait --quiet 2>&1 | tee said
…may still hold that task…`new_task --max-backlog 2 --backlog-timeout 1h`
$ worker --max-tasks 10 -- sleep 0.1 > /dev/null & $(grep -o 'new_task[^`]*' said) --each $(seq 10) && wait $!
$ worker delete --yes 2>&1
…may still hold that task…
");
}

#[test]
#[ignore = "needs pika"]
fn refusals_with_copies_get_advice_and_a_replay_avoids_them() {
    replay(&mut shell(), "
$ app queue $Q.dead && app bind $Q.dead $Q-dlx fanout '' && app publish '' $Q.dead $(seq 8)
$ app queue $Q x-max-length=2 x-overflow=reject-publish-dlx x-dead-letter-exchange=$Q-dlx
$ worker --max-tasks 8 -- sleep 0.1 > /dev/null & worker dead replay && wait $! && app holds $Q.dead 0
$ new_task --confirm-timeout 3s --each a b c 2>&1 | grep -c 'copy.*--max-backlog 1 --backlog-timeout 1h'
1
[exit 75]
");
}

#[test]
#[ignore = "needs pika"]
fn a_replay_leaves_room_for_the_retries_of_its_tasks() {
    replay_for_both_types(
        r"
$ app queue $Q $TYPE x-max-length=6 x-dead-letter-exchange=it\'s && app queue $Q.dead && app publish '' $Q.dead $(seq 18)
$ worker --circuit-breaker off -- sh -c '[ $TASK_ATTEMPT = 2 ] && sleep 0.1 && echo >> ran' &> log & await Waiting log
$ worker dead replay && worker wait && wc -l < ran
18
",
    );
}

#[test]
#[ignore = "needs pika"]
fn scheduled_tasks_do_not_count_towards_a_limit_in_bytes() {
    replay_for_both_types(
        "
$ app queue $Q $TYPE x-max-length-bytes=1000 && app queue $Q.dead && app publish '' $Q.dead $(printf '%0330d ' $(seq 8))
$ new_task --delay 1h --each a b c d
$ worker --max-tasks 8 -- sh -c 'expr $0 + 0 >> ran' {} > log & await Waiting log
$ worker dead replay && wait $! && xargs < ran
1 2 3 4 5 6 7 8
",
    );
}

#[test]
#[ignore = "needs pika"]
fn scheduled_tasks_keep_their_places_in_a_queue_of_limited_length() {
    replay(
        &mut shell(),
        "
$ app queue $Q x-max-length=4 && app queue $Q.dead && app publish '' $Q.dead $(seq 8)
$ new_task --delay 1h --each a b c d
$ worker -- true &> log & await Waiting log
$ worker dead replay
[exit 75]
$ app holds $Q.dead 4
",
    );
}

#[test]
#[ignore = "needs pika"]
fn a_waiting_replay_stops_if_the_owner_lowers_the_limit() {
    replay(
        &mut shell(),
        "
$ app queue $Q x-max-length=8 && app queue $Q.dead && app publish '' $Q.dead $(seq 30)
$ worker -- sleep 600 &> log & await Waiting log
$ worker dead replay &> said & await 'make room' said
$ kill -STOP $! && app delete $Q && app queue $Q x-max-length=1 && kill -CONT $! && wait $!
[exit 75]
$ app holds $Q.dead 22
",
    );
}

#[test]
#[ignore = "needs pika"]
fn a_replay_does_not_take_expiry_for_the_progress_of_workers() {
    replay_for_both_types(
        "
$ app queue $Q $TYPE x-max-length=6 x-message-ttl=1000 && app queue $Q.dead && app publish '' $Q.dead $(seq 30)
$ worker -- sleep 600 &> log & await Waiting log
$ worker dead replay 2>&1
…`x-message-ttl`…
[exit 75]
$ app holds $Q.dead 24
",
    );
}
