//! A task keeps its routing key, and stays with its queue.

use super::shell;
use crate::env::{self, Version, replay};

#[test]
#[ignore = "needs pika"]
fn the_recipe_binds_a_queue_and_chooses_the_work_by_key() {
    let mut shell = shell();
    let page = include_str!("../../../../docs/reference/application-queue.md");
    let (_, section) = page.split_once("## Exchanges and routing keys").unwrap();
    let section = section
        .replace("orders", &shell.admin().queue)
        .replace("/tmp/", "");
    let mut blocks = section
        .split("```sh\n")
        .skip(1)
        .map(|rest| rest.split("```").next().unwrap().trim());

    // The broker's programs may run in a chroot, which lacks the test's files. In a session of its own, rabbitmqctl
    // does not wait behind the other tests.
    shell.run(
        r#"app queue $Q
        rabbitmqctl() { setsid --wait "$ROOT/scripts/broker" ctl "$1" /dev/stdin < "$2"; }
        printf '#!/bin/sh\necho $0 $(cat) >> ran\n' | tee ship > refund; chmod +x ship refund"#,
    );
    if let Some(name) = env::shared().name() {
        shell.run(&format!("export BROKER_NAME={name}"));
    }

    let bound = shell.run(blocks.next().unwrap());
    assert_eq!(bound.code, 0, "{bound:?}");
    shell.run(&format!("{} > /dev/null &", blocks.next().unwrap()));

    // The broker imports definitions in the background.
    replay(
        &mut shell,
        "
$ until app publish amq.topic order.created 7; do sleep 0.02; done
$ app publish amq.topic order.deleted 8 && await refund ran && cat ran
./ship 7
./refund 8
",
    );
}

#[test]
#[ignore = "needs pika"]
fn only_a_task_from_a_named_exchange_has_a_key() {
    replay(
        &mut shell(),
        r#"
$ app queue $Q && app bind $Q $Q-all fanout ''
$ send() { app publish $Q-all 'a $b' keyed && app publish $Q-all '' empty && new_task plain; }
$ export TASK_EXCHANGE=own TASK_ROUTING_KEY=own
$ send && worker --exit-when-empty -- sh -c 'echo $0 $(env | grep -E "^TASK_(EXCHANGE|ROUTING_KEY)=" | sort)' {}
keyed TASK_EXCHANGE=task_queue-all TASK_ROUTING_KEY=a $b
empty TASK_EXCHANGE=task_queue-all TASK_ROUTING_KEY=
plain TASK_EXCHANGE=own TASK_ROUTING_KEY=own
$ export TASK_ID=parent TASK_EXCHANGE=parent TASK_ROUTING_KEY=parent
$ send && worker --ack auto --exit-when-empty -- sh -c 'echo "$0:${TASK_EXCHANGE-none}:${TASK_ROUTING_KEY-none}"' {}
keyed:task_queue-all:a $b
empty:task_queue-all:
plain:none:none
$ send && worker --json-lines --retries 0 --exit-when-empty -- sed -u -e 'w requests' -e 's/"body"/"error"/'
[exit 1]
$ cat requests
…"body":"keyed","attempt":1,"headers":{},"exchange":"task_queue-all","routing_key":"a $b"}
…"body":"plain","attempt":1,"headers":{}}
$ worker dead list --log-format json | grep -c task_exchange
2
"#,
    );
}

#[test]
#[ignore = "needs pika"]
fn a_copy_that_the_broker_dead_letters_keeps_its_key() {
    replay(&mut shell(), "
$ app queue $Q.dead && app bind $Q.dead $Q-dlx fanout ''
$ app queue $Q x-dead-letter-exchange=$Q-dlx && app bind $Q $Q-all fanout '' && app publish $Q-all key a
$ worker --max-tasks 1 --backoff 50ms -- false && app holds $Q 1 && new_task plain
$ app reject $Q && app reject $Q && app holds $Q.dead 2 && worker dead replay
$ worker --max-tasks 2 -- sh -c 'echo $0:$TASK_EXCHANGE:$TASK_ROUTING_KEY' {}
a:task_queue-all:key
plain::
");
}

#[test]
#[ignore = "needs pika"]
fn letters_move_to_another_queue_only_on_purpose() {
    replay(&mut shell(), "
$ fail() { new_task -q $Q-b --id $1 $1 && worker -q $Q-b --retries 0 --max-tasks 1 $2 -- false; [ $? = 1 ]; }
$ fail own && worker dead replay --dead-letter-queue $Q-b.dead && app holds $Q 1
$ fail shared --dead-letter-queue=$Q.dead && worker dead replay --quiet --exit-code 1 2>&1 && app holds $Q 1
…: worker -q task_queue-b dead replay --exit-code 1 --dead-letter-queue task_queue.dead
$ app publish '' $Q.dead nameless && worker dead replay && app holds $Q 2
$ worker dead replay --id shared && app holds $Q 3 && worker delete --yes -q $Q-b
");
}

#[test]
#[ignore = "needs pika"]
fn an_auxiliary_queue_is_not_another_work_queue() {
    replay(&mut shell(), "
$ new_task -q $Q-b --delay 50ms a && app holds $Q-b 1 && worker dead replay --dead-letter-queue $Q-b && app holds $Q 1
$ worker --retries 0 --max-tasks 1 -- false
[exit 1]
$ worker -q $Q.dead --dead-letter-queue $Q-b --retries 0 --max-tasks 1 -- false
[exit 1]
$ worker dead replay --dead-letter-queue $Q-b && app holds $Q 1 && worker delete --yes -q $Q-b
");
}

#[test]
#[ignore = "needs pika"]
fn an_id_that_several_queues_share_selects_the_own_letter() {
    replay(&mut shell(), "
$ fail() { new_task -q $1 --id $2 $2 && worker -q $1 --dead-letter-queue $Q-failed --retries 0 --max-tasks 1 -- false; [ $? = 1 ]; }
$ fail $Q-b shared && fail $Q-b moved && fail $Q shared && fail $Q-c shared && fail $Q-b other
$ worker dead replay --dead-letter-queue $Q-failed --id shared --id moved 2> said
 [x] Replayed shared
 [x] Replayed moved
$ app holds $Q 2 && grep '^  worker' said | tee lines
  worker -q task_queue-b dead replay --id=shared --dead-letter-queue task_queue-failed
  worker -q task_queue-c dead replay --id=shared --dead-letter-queue task_queue-failed
$ . ./lines && app holds $Q-b 1 && app holds $Q-c 1 && app holds $Q-failed 1
$ worker delete --yes -q $Q-b && worker delete --yes -q $Q-c && app delete $Q-failed
");
}

#[test]
#[ignore = "needs pika"]
fn letters_in_a_quorum_queue_outlive_its_delivery_limit_in_order() {
    replay(&mut shell(), "
$ app queue $Q-failed x-queue-type=quorum x-delivery-limit=3 && app queue $Q && seq 30 | new_task --quiet -f -
$ worker --quiet --retries 0 --exit-when-empty --dead-letter-queue $Q-failed -- false
[exit 1]
$ for _ in $(seq 25); do worker dead list --bodies --dead-letter-queue $Q-failed 2>&1 | diff - <(seq 30) || break; done > diff
$ ! grep . diff && worker dead replay --quiet --dead-letter-queue $Q-failed && app holds $Q 30 && app delete $Q-failed
");
}

#[test]
#[ignore = "needs pika"]
fn letters_that_cannot_be_copied_cause_a_warning_before_the_default_limit() {
    if env::shared().version() >= Version(4, 3, 0) {
        return env::report_skipped(env::shared().version(), "a reading is no delivery");
    }

    let user = env::unique("reader");
    env::shared().add_users([(&*user, "pw", [".*", "^$", ".*"])]);
    let url = env::shared().url_with(&format!("{user}:pw"), "");

    replay(&mut shell(), &format!("
$ app queue $Q-failed x-queue-type=quorum && app queue $Q && app publish '' $Q-failed a
$ warnings() {{ for _ in $(seq $1); do worker dead list -u {url} --dead-letter-queue $Q-failed; done 2>&1 | grep -c 'may soon discard'; }}
$ warnings 10
0
[exit 1]
$ warnings 2
2
$ app holds $Q-failed 1 && app delete $Q-failed
"));
    env::shared().delete_users([&*user]);
}
