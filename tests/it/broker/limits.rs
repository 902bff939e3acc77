//! The classification of a real broker's connection, channel and queue limits.

use crate::env::{self, spawn};
use clap::Parser;
use std::time::Duration;
use work_queue::cli::Common;
use wq_amqp::connector::RetryFor;
use wq_base::{Limit, interrupt_handle};

#[derive(Parser)]
struct Options {
    #[command(flatten)]
    common: Common,
}

/// Opens a connection and a channel, and returns the limit that prevents it.
fn limit_at(url: &str) -> Option<Limit> {
    let (_interrupt_handle, when_interrupted) = interrupt_handle();
    let common = Options::parse_from(["test", "--url", url]).common;
    let no_retry = RetryFor::AtMost(Duration::ZERO);
    let connector = common
        .connector("test".to_owned(), no_retry, when_interrupted, None)
        .unwrap();
    let opened = connector.connect_with(
        None,
        |mut connection| connection.channel().map(drop),
        |_| {},
    );
    opened.unwrap_err().limit()
}

#[test]
fn recognizes_each_limit() {
    let broker = env::shared();
    // Each limit gets a user and a vhost of the same name. One `eval` creates them all, because
    // starting `rabbitmqctl` is slow.
    let prefix = env::unique("limited");
    let for_each_limit = |body: &str| {
        let script = format!(
            r#"[begin Name = <<"{prefix}-", Scope/binary, "-", Key/binary>>, By = <<"tests">>,
               Users = rabbit_auth_backend_internal, {body} end
             || {{Scope, Key}} <- [{{<<"vhost">>, <<"queues">>}}, {{<<"vhost">>, <<"connections">>}},
                                 {{<<"user">>, <<"channels">>}}, {{<<"user">>, <<"connections">>}}]]."#
        );
        broker.ctl(&["eval", &script]);
    };
    for_each_limit(
        r#"rabbit_vhost:add(Name, By), Users:add_user(Name, <<"secret">>, By),
           Users:set_permissions(Name, Name, <<".*">>, <<".*">>, <<".*">>, By),
           Limit = <<"{\"max-", Key/binary, "\":0}">>,
           ok = case Scope of
               <<"vhost">> -> rabbit_vhost_limit:parse_set(Name, Limit, By);
               <<"user">> -> Users:set_user_limits(Name, Limit, By)
           end"#,
    );
    let url = |limit| {
        broker.url_with(
            &format!("{prefix}-{limit}:secret"),
            &format!("/{prefix}-{limit}"),
        )
    };

    let mut new_task = env::on("new_task", &url("vhost-queues"), "q");
    new_task.arg("x");
    spawn(new_task)
        .ended()
        .expect(73)
        .says("raise `max-queues`");
    assert_eq!(limit_at(&url("user-channels")), Some(Limit::Channels));
    assert_eq!(limit_at(&url("user-connections")), Some(Limit::Connections));
    assert_eq!(
        limit_at(&url("vhost-connections")),
        Some(Limit::Connections)
    );

    for_each_limit("rabbit_vhost:delete(Name, By), Users:delete_user(Name, By)");
}

#[test]
fn missing_vhost_is_not_a_limit_whatever_its_name() {
    let url = env::shared().url_with("guest:guest", "/rate-limiter");
    spawn(env::on("worker", &url, "task_queue"))
        .ended()
        .expect(77)
        .says("has no vhost `rate-limiter`");
}
