//! `worker status`.

use super::{new_queue, run, send, status_when};
use crate::env::{self, Gate, Terminal};
use rustix::process::Signal;

#[test]
#[ignore = "slow"]
fn workers_and_tasks_are_shown_until_a_worker_freezes() {
    let admin = new_queue("overview");
    let gate = Gate::new();
    let mut worker = env::worker_with(
        env::shared(),
        &admin.queue,
        &["-j", "2"],
        &gate.before("true"),
    );
    send(&admin, "--id first old\x1b[2J.mov");
    status_when(&admin, |status| status["running"] == 1);
    send(&admin, "--each new.mov waiting.mov");
    // The broker's count and the worker's reply are from different moments.
    let status = status_when(&admin, |status| {
        status["running"] == 2 && status["waiting"] == 1
    });
    assert_eq!(status["workers"][0]["pid"], worker.id());
    assert_eq!(status["tasks"][0]["id"], "first");
    assert_eq!(status["tasks"][1]["body"], "new.mov");

    let mut watch = env::on("worker", &env::shared().url, &admin.queue);
    watch.args(["status", "--watch"]).env("TERM", "xterm");
    let mut terminal = Terminal::run(&watch, 80, 24);
    terminal.shows("waiting 1, running 2, delayed 0, dead 0");
    terminal.shows(r"old\x1b[2J.mov");

    worker.signal(Signal::STOP);
    terminal.shows("no reply: last seen");
    let status = status_when(&admin, |status| status["silent"] == 1);
    assert!(status["running"].is_null(), "{status}");
    let text = run(&admin, "status").expect(0).stdout;
    assert!(
        text.contains("running ?") && text.contains("no reply from 1 consumer"),
        "{text}"
    );

    worker.signal(Signal::CONT);
    gate.open();
    worker.event_of("done", "waiting.mov");
    terminal.shows("100%");
    terminal.shows("done 3, nothing left");
    terminal.interrupt();
    assert_eq!(terminal.ended().0, 0);
}

#[test]
fn what_a_user_may_not_see_is_unknown() {
    let broker = env::shared();
    let admin = new_queue("restricted");
    let _worker = env::worker(broker, &admin.queue, &["--", "true"]);
    status_when(&admin, |status| status["running"] == 0);
    let user = env::unique("user");
    let queues = format!(r"^{}(\.dead|\.paused|\.delay\.[0-9]+)?$", admin.queue);
    broker.add_users([(user.as_str(), "pw", ["^$", &queues, "^$"])]);
    let as_user = |arguments: &[&str]| {
        let mut command = env::on(
            "worker",
            &broker.url_with(&format!("{user}:pw"), ""),
            &admin.queue,
        );
        command.args(arguments);
        env::spawn(command).ended()
    };
    let text = as_user(&["status"]).expect(0).stdout;
    assert!(
        text.contains("waiting 0, running ?, delayed ?, dead 0"),
        "{text}"
    );
    as_user(&["wait"]).expect(77).says("cannot see all tasks");
    as_user(&["wait", "--ignore-unknown"])
        .expect(0)
        .says("cannot query the workers");
    broker.delete_users([user.as_str()]);
}

#[test]
fn the_status_is_watched_until_ctrl_c() {
    let admin = new_queue("watched");
    let mut watching = env::on("worker", &env::shared().url, &admin.queue);
    watching.args(["status", "--watch", "--log-format", "json"]);
    let mut watching = env::spawn(watching);
    let first = watching.event("status");
    assert_eq!(first["waiting"], 0);
    admin.publish(&["a", "b"]);
    let mut next = watching.event("status");
    while next["waiting"] != 2 {
        next = watching.event("status");
    }
    watching.signal(Signal::INT);
    watching.ended().expect(0);
}
