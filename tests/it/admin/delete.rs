//! `worker purge` and `worker delete`.

use super::stalled::Stalled;
use super::{new_queue, run, send, status_when};
use crate::env::{self, Admin, Terminal};
use amiquip::{Connection, ExchangeDeclareOptions, ExchangeType};

#[test]
fn emptying_a_queue_requires_confirmation() {
    let broker = env::shared();
    let admin = Admin::new(broker, "empty");
    let queue = &admin.queue;
    run(&admin, "purge --yes")
        .expect(73)
        .says("there is no queue");
    for body in ["a", "b"] {
        env::new_task(broker, queue, &[body]).expect(0);
    }
    run(&admin, "purge")
        .expect(1)
        .says("2 tasks in queue")
        .says("add --yes");
    assert_eq!(admin.ready(), 2);
    run(&admin, "purge --yes")
        .expect(0)
        .says("2 tasks discarded");
    admin.expect_empty(queue);
}

#[test]
fn purge_warns_that_senders_keep_waiting() {
    let admin = new_queue("purged");
    send(&admin, "--each a b");
    run(&admin, "purge").expect(1).says("2 tasks in queue");
    assert_eq!(admin.ready(), 2);
    let purged = run(&admin, "purge --yes").expect(0);
    purged.says("`new_task --wait` and `--collect` will keep waiting");
    assert_eq!(admin.ready(), 0);
}

#[test]
#[ignore = "slow"]
fn delete_leaves_nothing_on_the_broker() {
    let admin = new_queue("deleted");
    let queue = &admin.queue;
    send(&admin, "--results night a");
    run(
        &admin,
        "--exit-when-empty --rate 100/s --retries 1 --backoff 17ms -- false",
    )
    .expect(1);
    run(&admin, "pause").expect(0);
    let worker = super::start(&admin, "-- true");
    status_when(&admin, |status| status["workers"][0]["state"] == "paused");
    run(&admin, "delete --yes")
        .expect(1)
        .says("1 connected worker");
    worker.stopped().expect(0);
    status_when(&admin, |status| {
        status["silent"] == 0 && status["paused"] == true
    });
    let preview = run(&admin, "delete").expect(1).says("add --yes").stdout;
    for line in [
        ".dead (1 dead letter)",
        ".results.night (1 result)",
        ".delay.17 (0 tasks)",
    ] {
        assert!(
            preview.contains(&format!("Would delete queue {queue}{line}")),
            "{preview}"
        );
    }
    let deleted = run(&admin, "delete --yes").expect(0).stdout;
    assert_eq!(deleted, preview.replace("Would delete", "Deleted"));
    let names = r#"unicode:characters_to_list([[Name, " "] || {resource, _, _, Name}
        <- rabbit_amqqueue:list_names() ++ rabbit_exchange:list_names(),
        re:run(Name, "^(amq.direct|QUEUE)") /= nomatch])."#;
    let left = env::shared().ctl(&["eval", &names.replace("QUEUE", queue)]);
    assert!(
        left.contains("amq.direct") && !left.contains(queue),
        "{left}"
    );
    run(&admin, "delete --yes").expect(73);
}

#[test]
fn delete_lists_exchanges_for_scripts_but_not_on_a_terminal() {
    let admin = new_queue("plain");
    send(&admin, "a");
    run(&admin, "--exit-when-empty -- true").expect(0);
    let piped = run(&admin, "delete").expect(1).stdout;
    assert!(piped.contains("Would delete exchange"), "{piped}");

    for (options, is_listed) in [(&[][..], false), (&["--verbose"], true)] {
        let mut command = env::on("worker", &env::shared().url, &admin.queue);
        command.arg("delete").args(options);
        let (_, screen) = Terminal::run(&command, 200, 24).ended();
        assert!(screen.contains("Would delete queue"), "{screen}");
        assert_eq!(screen.contains("exchange"), is_listed, "{screen}");
    }
}

/// Starts `delete --yes`, and stalls it after its first deletion.
fn half_deleted(admin: &Admin) -> Stalled {
    let delayed = format!("{}.delay.3600000", admin.queue);
    send(admin, "--delay 1h old");
    admin.wait_for_ready_in(&delayed, 1);
    let delete = Stalled::start(admin, "delete --yes");
    admin.wait_for_ready_in(&delayed, 0);
    delete
}

#[test]
#[ignore = "slow"]
fn delete_stops_for_a_task_that_arrives_meanwhile_and_keeps_the_pause() {
    for line in ["new", "--delay 77m new"] {
        let admin = new_queue("sender");
        run(&admin, "pause").expect(0);
        let delete = half_deleted(&admin);
        send(&admin, line);
        let (code, stderr) = delete.release();
        assert_eq!(code, Some(1), "{stderr}");
        assert!(stderr.contains("messages are arriving"), "{stderr}");
        status_when(&admin, |status| {
            status["paused"] == true && (status["waiting"] == 1 || status["delayed"] == 1)
        });
    }
}

#[test]
fn delete_stops_for_a_worker_that_connects_meanwhile() {
    let admin = new_queue("joined");
    let delete = half_deleted(&admin);
    let _worker = super::start(&admin, "-- true");
    admin.wait_for_consumers(1);
    let (code, stderr) = delete.release();
    assert_eq!(code, Some(1), "{stderr}");
    assert!(stderr.contains("1 connected worker"), "{stderr}");
}

#[test]
fn delete_keeps_work_queues_with_similar_names() {
    let admin = new_queue("similar");
    send(&admin, "--results night a");
    let suffixes = [
        "2",
        ".urgent",
        ".dead",
        ".rate",
        ".paused",
        ".cancelled",
        ".delay.1000",
        ".results.night",
    ];
    let others = suffixes.map(|suffix| format!("{}{suffix}", admin.queue));
    for other in &others {
        admin.delete_queue(other);
        env::new_task(env::shared(), other, &["task"]).expect(0);
    }
    run(&admin, "delete --yes").expect(0).says("keeping queue");
    run(&admin, "status").expect(73);
    for other in &others {
        admin.wait_for_ready_in(other, 1);
        admin.delete_queue(other);
    }
}

#[test]
fn delete_keeps_a_dead_letter_queue_that_another_queue_shares() {
    let admin = new_queue("owner");
    let other = new_queue("sharer");
    let dead = format!("{}.dead", admin.queue);
    let fail = format!("--exit-when-empty --retries 0 --dead-letter-queue {dead} -- false");
    for queue in [&admin, &other] {
        send(queue, "a");
        run(queue, &fail).expect(1);
    }
    let preview = run(&admin, "dead drop").expect(1);
    preview.says("1 dead letter from work queues other than");
    run(&admin, "delete --yes").expect(0).says("keeping queue");
    admin.wait_for_ready_in(&dead, 2);
}

#[test]
fn delete_skips_exchanges_that_are_foreign_or_missing() {
    let admin = new_queue("orders");
    let name = format!("{}.cancelled", admin.queue);
    let mut connection = Connection::insecure_open(&env::shared().url).unwrap();
    let channel = connection.open_channel(None).unwrap();
    let foreign = channel
        .exchange_declare(
            ExchangeType::Topic,
            &name,
            ExchangeDeclareOptions::default(),
        )
        .unwrap();
    let ended = run(&admin, "delete --yes").expect(0);
    channel.exchange_declare_passive(&name).unwrap();
    assert!(!ended.stdout.contains("exchange"), "{ended}");
    ended.says("keeping exchange");
    foreign.delete(false).unwrap();
}
