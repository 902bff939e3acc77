//! Pauses and cancellations while the broker is in trouble.

use super::Job;
use crate::env::Broker;

#[test]
#[ignore = "starts a broker"]
fn a_pause_and_a_cancellation_survive_a_broker_kill() {
    let broker = Broker::private("", "");
    let (job, _admin) = Job::new(&broker);
    job.send(&["--id", "j", "unwanted"]);
    job.send(&["wanted"]);
    job.run(&["cancel", "j"]).expect(0);
    job.run(&["pause"]).expect(0);
    broker.script("kill");
    // The worker connects as soon as the broker listens, before the stream has recovered.
    let mut worker = job.start(&["--retry-for", "forever", "--", "true"]);
    broker.script("start");
    worker.event("paused");
    job.run(&["resume"]).expect(0);
    worker.event("resumed");
    worker.event_of("done", "wanted");
    assert_eq!(worker.stopped().expect(0).bodies("received"), ["wanted"]);
}

#[test]
#[ignore = "starts a broker"]
fn an_alarm_is_named_and_workers_keep_acknowledging() {
    let broker = Broker::private("", "");
    let (job, admin) = Job::new(&broker);
    let gate = crate::env::Gate::new();
    let mut worker = crate::env::worker_with(&broker, &job.queue, &[], &gate.before("true"));
    job.await_workers(1);
    job.send(&["--each", "a", "b"]);
    broker.set_memory_alarm(true);
    let cancel = job.start(&["cancel", "other"]);
    job.run(&["concurrency", "1"])
        .expect(75)
        .says("low on memory");
    gate.open();
    worker.event_of("done", "b");
    admin.wait_for_unsettled(&broker, 0);
    cancel.ended().expect(75).says("low on memory");
    broker.set_memory_alarm(false);
}
