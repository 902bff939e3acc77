//! Scripts that worked with release a530c8f, and need more than a transcript.

use crate::env::indexes;
use crate::env::{self, Shell, replay};
use amiquip::{AmqpProperties, AmqpValue, Connection};
use std::time::{Duration, SystemTime};

#[test]
fn replay_and_drop_take_the_letters_of_a_worker_whose_clock_is_ahead() {
    for command in ["dead replay", "dead drop --yes"] {
        let mut shell = Shell::new();
        let dead = indexes::name(shell.admin(), ".dead");
        shell.admin().declare();
        shell.admin().declare_named(&dead);
        // These times span the start of the command, however late that is.
        let letters = (0..240).map(|step| {
            let at = SystemTime::now() + Duration::from_millis(250 * step);
            let at = AmqpValue::LongString(humantime::format_rfc3339_millis(at).to_string());
            let headers = [("task-failed-at".to_owned(), at)];
            let properties = AmqpProperties::default().with_message_id(step.to_string());
            ("x", properties.with_headers(headers.into()))
        });
        shell.admin().publish_all(&dead, letters);
        replay(&mut shell, &format!("$ worker {command}"));
        assert_eq!(shell.admin().ready_in(&dead), 0, "{command}");
    }
}

/// Deletes the queue, and uses the name `night` for another job.
const NEXT_JOB: &str = "\
$ worker delete --yes
Deleted queue task_queue.results.night (…)
$ new_task --results night fresh
$ worker --exit-when-empty -- echo {}
$ new_task --collect night | paste -s
fresh";

#[test]
#[ignore = "real time"]
fn delete_removes_results_that_have_outlived_earlier_ones() {
    let mut shell = Shell::new();
    let job = "\
$ new_task --results probe --results-expire 5s x
$ new_task --results night stale
$ worker --exit-when-empty -- echo {}";
    replay(&mut shell, job);
    indexes::wait_for_expiry(shell.admin(), &[".results.probe"]);
    replay(&mut shell, NEXT_JOB);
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
    shell.run(super::AWAIT);
    shell.run(&format!("export TASK_QUEUE=q AMQP_URL={restricted}"));
    let paused = format!(
        "\
$ new_task a && worker pause --url {guest}
$ worker --log-format json -- true > log 2>&1 &
$ await grep '\"paused\"' log"
    );
    replay(&mut shell, &paused);
    let is_current = std::env::var_os("SHELL_BIN_DIR").is_none();
    if is_current {
        env::wait_for("the worker to take the last queue", || {
            let mut connection = Connection::insecure_open(&guest).unwrap();
            let channel = connection.open_channel(None).unwrap();
            channel.queue_declare_passive("q.delay.0").ok().map(drop)
        });
    }
    let sent = shell.run("new_task --delay 1m b");
    assert_eq!(sent.code, 0, "{sent:#?}");
    let has_warned = sent.stderr.contains("may overlook a paused");
    assert!(has_warned || !is_current, "{sent:#?}");
    drop(shell);
    let script = format!(
        r#"N = <<"{name}">>, rabbit_vhost:delete(N, N), rabbit_auth_backend_internal:delete_user(N, N)."#
    );
    broker.ctl(&["eval", &script]);
}
