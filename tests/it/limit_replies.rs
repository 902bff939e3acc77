//! The classification of a real broker's connection, channel and queue limits.

use crate::env::{self, spawn};
use clap::Parser;
use std::time::Duration;
use work_queue::amqp::connector::RetryFor;
use work_queue::base::{Limit, cancellation};
use work_queue::cli::Common;

#[derive(Parser)]
struct Options {
    #[command(flatten)]
    common: Common,
}

/// Opens a connection and a channel, and returns the limit that prevents it.
fn limit_at(url: &str) -> Option<Limit> {
    let (_cancellation, when_cancelled) = cancellation();
    let common = Options::parse_from(["test", "--url", url]).common;
    let no_retry = RetryFor::AtMost(Duration::ZERO);
    let connector = common
        .connector("test".to_owned(), no_retry, when_cancelled, None)
        .unwrap();
    let opened = connector.begin(
        None,
        |mut connection| connection.channel().map(drop),
        |_| {},
    );
    opened.unwrap_err().limit()
}

#[test]
fn recognizes_each_limit() {
    let broker = env::shared();
    let name = env::unique("limited");
    broker.add_users([(name.as_str(), "secret", [".*"; 3])]);
    broker.ctl(&["add_vhost", &name]);
    broker.ctl(&["set_permissions", "-p", &name, &name, ".*", ".*", ".*"]);
    let url = broker.url_with(&format!("{name}:secret"), &format!("/{name}"));

    broker.ctl(&["set_vhost_limits", "-p", &name, r#"{"max-queues":0}"#]);
    let mut new_task = env::on("new_task", &url, "q");
    new_task.arg("x");
    spawn(new_task)
        .ended()
        .expect(73)
        .says("raise `max-queues`");

    broker.ctl(&["set_user_limits", &name, r#"{"max-channels":0}"#]);
    assert_eq!(limit_at(&url), Some(Limit::Channels));
    broker.ctl(&["set_vhost_limits", "-p", &name, r#"{"max-connections":0}"#]);
    assert_eq!(limit_at(&url), Some(Limit::Connections));
    broker.ctl(&["set_user_limits", &name, r#"{"max-connections":0}"#]);
    let default_vhost = broker.url_with(&format!("{name}:secret"), "");
    assert_eq!(limit_at(&default_vhost), Some(Limit::Connections));

    broker.ctl(&["delete_vhost", &name]);
    broker.delete_users([name.as_str()]);
}

#[test]
fn missing_vhost_is_not_a_limit_whatever_its_name() {
    let url = env::shared().url_with("guest:guest", "/rate-limiter");
    spawn(env::on("worker", &url, "q"))
        .ended()
        .expect(77)
        .says("has no vhost `rate-limiter`");
}
