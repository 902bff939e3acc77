//! Delayed tasks that the broker holds back after a restart, outside all counts of AMQP.

use crate::env::{self, Admin, Broker, Gate, Running};

const REASON: &str = "may hold back delayed tasks";

fn start(broker: &Broker, queue: &str, line: &str) -> Running {
    let mut worker = env::on("worker", &broker.url, queue);
    worker.args(["--log-format", "json"]).args(line.split(' '));
    env::spawn(worker)
}

/// Whether a starting broker holds a task back is a race, so a policy makes the work queue refuse it.
#[test]
#[ignore = "starts a broker"]
fn whoever_saw_the_outage_keeps_the_job_unfinished() {
    let broker = Broker::with_fast_dead_lettering();
    let [retried, delayed] = ["retried", "delayed"].map(env::unique);
    env::new_task(&broker, &retried, &["--queue-type", "classic", "a"]).expect(0);
    let gate = Gate::new();
    let command = gate.before("test $TASK_ATTEMPT = 2");
    let mut worker = env::worker_with(&broker, &retried, &[], &command);
    worker.event("received");
    let refuse = r#"{"overflow": "reject-publish", "max-length": 0}"#;
    broker.set_policy(&retried, &format!("^{retried}$"), refuse);
    gate.open();
    worker.event("retried");
    env::new_task(&broker, &delayed, &["--delay", "1h", "b"]).expect(0);
    let mut early = start(&broker, &delayed, "wait");
    early.message("no worker is connected");

    broker.ctl(&["stop_app"]);
    worker.message("cannot connect");
    early.message("cannot connect");
    broker.ctl(&["start_app"]);
    worker.event("reconnected");

    // This `wait` has seen the outage itself.
    early.message(REASON);
    early.stopped().expect(130);
    Admin::new(&broker, "x").delete_queue(&format!("{delayed}.delay.3600000"));

    // Later commands learn of the outage from the worker.
    let status = env::wait_for("the worker's reply", || {
        let ended = start(&broker, &retried, "status").ended().expect(0);
        let status = ended.events("status").remove(0);
        status["workers"][0].is_object().then_some(status)
    });
    assert!(status["delayed"].is_null(), "{status}");
    assert!(status["warnings"].to_string().contains(REASON), "{status}");
    let mut late = start(&broker, &retried, "wait");
    late.message(REASON);
    let ignoring = start(&broker, &retried, "wait --ignore-unknown");
    ignoring.ended().expect(0).says("ignoring any unseen tasks");

    broker.clear_policy(&retried);
    assert_eq!(worker.event("done")["attempt"], 2);
    late.stopped().expect(130);
    worker.stopped().expect(0);
}
