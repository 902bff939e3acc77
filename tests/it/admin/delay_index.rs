//! Delay queues are found without the workers' options.

use super::{new_queue, run, send, start, status_when};
use crate::env::{self, Shell, replay};
use amiquip::Connection;

#[test]
#[ignore = "slow"]
fn pending_retries_are_counted_by_concurrent_readers() {
    let admin = new_queue("pending");
    send(&admin, "--each a b");
    run(
        &admin,
        "--max-tasks 2 --backoff 777s --backoff-max 1h -- false",
    )
    .expect(0);
    send(&admin, "--delay 888s c");
    let readers: Vec<_> = (0..4).map(|_| start(&admin, "status")).collect();
    for reader in readers {
        let line = reader.ended().expect(0).stdout;
        assert!(line.contains("delayed 3, dead 0\n"), "{line}");
    }
    status_when(&admin, |status| status["delayed"] == 3);
    run(&admin, "delete --yes").expect(0);
}

#[test]
fn without_an_index_common_delays_and_those_of_workers_are_found() {
    let admin = new_queue("unindexed");
    let queues = [60_000, 120_000, 77_000].map(|ms| format!("{}.delay.{ms}", admin.queue));
    for queue in &queues {
        admin.declare_named(queue);
        admin.publish_to(queue, &["retry"]);
    }
    status_when(&admin, |status| status["delayed"] == 2);
    let _worker = env::worker(
        env::shared(),
        &admin.queue,
        &["--backoff", "77s", "--", "true"],
    );
    status_when(&admin, |status| status["delayed"] == 3);
    for queue in &queues {
        admin.delete_queue(queue);
    }
}

/// Runs each command line in a new vhost with this `max-queues`, and returns which of them warned
/// that delayed tasks may be overlooked.
fn warnings_under_limit<const N: usize>(max_queues: u32, lines: [&str; N]) -> [bool; N] {
    let broker = env::shared();
    let vhost = env::unique("tight");
    broker.add_limited_vhost(&vhost, "guest", max_queues);
    let url = broker.url_with("guest:guest", &format!("/{vhost}"));
    let warnings = lines.map(|line| {
        let (name, arguments) = line.split_once(' ').unwrap();
        let mut command = env::on(name, &url, "q");
        command.args(arguments.split(' '));
        let makes_dead_letter = line.ends_with("-- false");
        let ended = env::spawn(command).ended();
        let ended = ended.expect(i32::from(makes_dead_letter));
        ended.stderr.contains("may overlook")
    });
    broker.delete_vhost(&vhost);
    warnings
}

#[test]
#[ignore = "slow"]
fn the_index_gives_way_under_max_queues() {
    // The work queue, one delay queue and the dead-letter queue fill the vhost.
    let lines = [
        "new_task --delay 17ms a",
        "worker --max-tasks 2 --retries 1 --backoff 17ms -- false",
        "worker dead list --exit-code 1",
    ];
    assert_eq!(warnings_under_limit(3, lines), [false, true, false]);
}

#[test]
#[ignore = "slow"]
fn deleting_the_index_causes_a_warning_only_if_that_hides_tasks() {
    let (common, unusual) = ("new_task --delay 5m a", "new_task --delay 7m a");
    assert_eq!(warnings_under_limit(2, [common]), [false]);
    assert_eq!(warnings_under_limit(2, [unusual]), [true]);
    assert_eq!(
        warnings_under_limit(3, [unusual, "worker pause"]),
        [false, true]
    );
}

#[test]
#[ignore = "slow"]
fn a_delay_gets_the_last_queue_beside_a_paused_worker_with_few_permissions() {
    let broker = env::shared();
    let name = env::unique("tight");
    let script = format!(
        r#"N = <<"{name}">>, Users = rabbit_auth_backend_internal, All = <<".*">>,
           Queues = <<"^q([.](dead|delay[.][0-9]+|cancelled))?$">>,
           rabbit_vhost:add(N, N), Users:add_user(N, N, N),
           Users:set_permissions(<<"guest">>, N, All, All, All, N),
           Users:set_permissions(N, N, Queues, <<"^amq[.]default$">>, Queues, N),
           ok = rabbit_vhost_limit:parse_set(N, <<"{{\"max-queues\":3}}">>, N)."#
    );
    broker.ctl(&["eval", &script]);
    let url = |login: &str| broker.url_with(login, &format!("/{name}"));
    let (guest, restricted) = (url("guest:guest"), url(&format!("{name}:{name}")));
    let mut shell = Shell::new();
    shell.run(&format!("export TASK_QUEUE=q AMQP_URL={restricted}"));
    let paused = format!(
        "\
$ new_task a && worker pause --url {guest}
$ worker --log-format json -- true > log 2>&1 &
$ until grep -qs '\"paused\"' log; do sleep 0.05; done"
    );
    replay(&mut shell, &paused);
    env::wait_for("the worker to take the last queue", || {
        let mut connection = Connection::insecure_open(&guest).unwrap();
        let channel = connection.open_channel(None).unwrap();
        channel.queue_declare_passive("q.delay.0").ok().map(drop)
    });
    let sent = shell.run("new_task --delay 1m b");
    assert_eq!(sent.code, 0, "{sent:#?}");
    assert!(sent.stderr.contains("may overlook a paused"), "{sent:#?}");
    drop(shell);
    let script = format!(
        r#"N = <<"{name}">>, rabbit_vhost:delete(N, N), rabbit_auth_backend_internal:delete_user(N, N)."#
    );
    broker.ctl(&["eval", &script]);
}
