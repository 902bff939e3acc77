//! At a broker limit, optional features give way to the work.

use super::Job;
use crate::env::{self, Admin};

/// A vhost with a user of the same name. Both are deleted on drop.
struct Tenant(String);

impl Tenant {
    fn new() -> (Self, Job) {
        let name = env::unique("tenant");
        let script = format!(
            r#"N = <<"{name}">>, All = <<".*">>, rabbit_vhost:add(N, N),
               rabbit_auth_backend_internal:add_user(N, N, N),
               rabbit_auth_backend_internal:set_permissions(N, N, All, All, All, N)."#
        );
        env::shared().ctl(&["eval", &script]);
        let url = env::shared().url_with(&format!("{name}:{name}"), &format!("/{name}"));
        (
            Self(name),
            Job {
                url,
                queue: "q".to_owned(),
            },
        )
    }

    fn limit_user(&self, limits: &str) {
        env::shared().set_user_limits(&self.0, limits);
    }
}

impl Drop for Tenant {
    fn drop(&mut self) {
        let script = format!(
            r#"N = <<"{}">>, rabbit_vhost:delete(N, N), rabbit_auth_backend_internal:delete_user(N, N)."#,
            self.0
        );
        env::shared().ctl(&["eval", &script]);
    }
}

/// Under `limits`, a cancelled task is skipped and a failing one is stored as a dead letter.
fn expect_cancellation_and_dead_letter(limits: &str) {
    let (tenant, job) = Tenant::new();
    job.send(&["--id", "j", "unwanted"]);
    job.send(&["bad"]);
    job.run(&["cancel", "j"]).expect(0);
    tenant.limit_user(limits);
    let ended = job
        .run(&["--exit-when-empty", "--retries", "0", "--", "false"])
        .expect(1);
    assert!(
        !ended.bodies("received").contains(&"unwanted".to_owned()),
        "{ended}"
    );
    assert!(
        job.run(&["dead", "list"])
            .expect(0)
            .stdout
            .contains(r#""bad""#)
    );
}

#[test]
fn two_channels_are_enough() {
    expect_cancellation_and_dead_letter(r#"{"max-channels":2}"#);
}

#[test]
fn a_worker_waits_for_a_free_channel_to_read_the_cancellations() {
    let (tenant, job) = Tenant::new();
    job.send(&["--id", "j", "unwanted"]);
    job.send(&["wanted"]);
    job.run(&["cancel", "j"]).expect(0);
    tenant.limit_user(r#"{"max-channels":2}"#);
    let mut other_client = amiquip::Connection::insecure_open(&job.url).unwrap();
    let _channel = other_client.open_channel(None).unwrap();
    let mut worker = job.start(&["--exit-when-empty", "--", "sh", "-c", "echo has read >&2"]);
    // Wait for the warning "cannot read which tasks are cancelled". The broker counts channels with a delay, and may
    // therefore refuse no channel. In that case, the command's own line ends the wait.
    worker.message(" read");
    other_client.close().unwrap();
    let ended = worker.ended().expect(0);
    assert_eq!(ended.bodies("done"), ["wanted"], "{ended}");
    assert_eq!(ended.bodies("cancelled"), ["unwanted"], "{ended}");
}

#[test]
#[ignore = "real time"]
fn a_worker_with_a_single_channel_warns_and_works() {
    // The broker counts channels with a delay, so it may allow a second channel, and the worker then has no reason to
    // warn. A worker that never warns fails the test, because the number of repeats is limited.
    env::with_set_up("a refusal of every second channel", || {
        let (tenant, job) = Tenant::new();
        job.send(&["wanted"]);
        tenant.limit_user(r#"{"max-channels":1}"#);
        let ended = job.run(&["--exit-when-empty", "--", "true"]).expect(0);
        assert_eq!(ended.bodies("done"), ["wanted"], "{ended}");
        ended
            .stderr
            .contains("cancelled tasks may run")
            .then_some(())
    });
}

#[test]
#[ignore = "slow"]
fn a_worker_with_a_single_channel_exits_from_an_empty_quorum_queue() {
    let (tenant, job) = Tenant::new();
    let arguments = ["--queue-type", "quorum", "--exit-when-empty", "--", "true"];
    job.run(&arguments).expect(0);
    tenant.limit_user(r#"{"max-channels":1}"#);
    job.run(&arguments).expect(0);
}

#[test]
fn two_connections_are_enough() {
    expect_cancellation_and_dead_letter(r#"{"max-connections":2}"#);
}

#[test]
fn cancellations_are_read_with_a_single_connection() {
    let (tenant, job) = Tenant::new();
    job.send(&["--id", "j", "unwanted"]);
    job.send(&["wanted"]);
    job.run(&["cancel", "j"]).expect(0);
    tenant.limit_user(r#"{"max-connections":1}"#);
    assert_eq!(job.drain(), [["wanted"], ["unwanted"]]);
}

#[test]
#[ignore = "slow"]
fn all_workers_give_up_their_control_queues_for_retries_and_dead_letters() {
    let (tenant, job) = Tenant::new();
    let mut failing = job.consumer(&["--retries", "1", "--backoff", "10ms", "--", "false"]);
    // This worker takes no task, so only its peer can tell it about the limit.
    let _idle = job.start(&["--min-memory", "900T", "--", "false"]);
    job.await_workers(2);
    env::shared().ctl(&["set_vhost_limits", "-p", &tenant.0, r#"{"max-queues":3}"#]);
    job.send(&["bad"]);
    failing.message("queue limit is reached");
    env::wait_for("the dead letter", || {
        job.run(&["dead", "list"])
            .stdout
            .contains(r#""bad""#)
            .then_some(())
    });
    failing.stopped().expect(0);
}

#[test]
fn a_long_queue_name_is_refused_only_where_a_derived_name_is_needed() {
    let broker = env::shared();
    let admin = Admin::new(broker, "long");
    let job = Job {
        url: broker.url.clone(),
        queue: format!("{:x<255}", admin.queue),
    };
    let send_and_wait = env::send_and_wait(broker, &job.queue, &["x"]);
    job.run(&["--max-tasks", "1", "--", "cat"]).expect(0);
    send_and_wait.ended().expect(0);
    job.run(&["status"]).expect(0);
    job.run(&["pause"]).expect(78).says("is too long");
    env::new_task(broker, &job.queue, &["--delay", "1s", "x"])
        .expect(78)
        .says("is too long");
    job.send(&["bad"]);
    job.run(&["--", "false"]).expect(78).says("is too long");
    assert_eq!(job.drain(), [vec!["bad"], vec![]]);
    admin.delete_queue(&job.queue);
}
