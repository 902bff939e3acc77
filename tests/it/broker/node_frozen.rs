//! A cluster of three nodes, one of which stays frozen, like a machine that has lost its power.

use crate::env::{self, Broker, Gate, Running, Version};
use crossbeam_channel::{Sender, bounded};
use std::sync::{Arc, Once};
use std::time::Duration;

/// Covers the time until the cluster gives the node up, and that for which it may hide deliveries.
const RECOVERY_DEADLINE: Duration = Duration::from_secs(360);

/// Whether `method` is a `queue.declare` of the roster that is not passive.
fn declares_roster(method: &[u8]) -> bool {
    let arguments = method.strip_prefix(b"\0\x32\0\x0a\0\0\x13job.control.workers");
    arguments.is_some_and(|flags| flags[0] & 1 == 0)
}

/// Relays to `urls`. The first declaration of the roster waits until `steps` has been received from
/// twice.
fn holding_back_roster(urls: &str, steps: &Sender<()>) -> String {
    let once = Arc::new(Once::new());
    let relays = urls.split(',').map(|url| {
        let (once, steps) = (Arc::clone(&once), steps.clone());
        env::relay(url, move |method| {
            if declares_roster(&method) {
                once.call_once(|| {
                    steps.send(()).unwrap();
                    steps.send(()).unwrap();
                });
            }
            method
        })
    });
    relays.collect::<Vec<_>>().join(",")
}

/// The frozen node has the queue's leader, the roster, and a worker with a task. Another worker is
/// just joining the roster.
#[test]
#[ignore = "starts a broker"]
fn the_job_finishes_and_the_live_workers_are_reached() {
    let version = env::shared().version();
    if version < Version(4, 3, 0) {
        return env::report_skipped(
            version,
            "a lost node's request queues are deleted before 4.3",
        );
    }
    let cluster = Broker::cluster("net_ticktime = 20\n");
    let (first, others) = cluster.url.split_once(',').unwrap();
    let start = |program: &str, url: &str, line: &str, command: &[String]| -> Running {
        let mut process = env::on(program, url, "job");
        process.args(["--log-format", "json"]).args(line.split(' '));
        process.args(command);
        env::spawn(process)
    };
    let wait_for_workers = |count: usize| {
        env::wait_for("the workers to run tasks and reply", || {
            let ended = start("worker", others, "status", &[]).ended().expect(0);
            (ended.events("status")[0]["tasks"].as_array()?.len() == count).then_some(())
        });
    };
    let sending = start("new_task", first, "--queue-type quorum --each a b", &[]);
    sending.ended().expect(0);
    let gate = Gate::new();
    let mut lost = start("worker", first, "-p 1 --", &gate.before("true"));
    wait_for_workers(1);
    let join = |url: &str| start("worker", url, "--until-done --", &gate.before("true"));
    let [second, third] = [others; 2].map(join);
    wait_for_workers(2);
    let (steps, declaration) = bounded(0);
    let live = [second, third, join(&holding_back_roster(others, &steps))];

    declaration.recv_timeout(RECOVERY_DEADLINE).unwrap();
    cluster.script_for_node(1, "freeze");
    declaration.recv().unwrap();
    lost.kill();
    gate.open();
    let waiting = start("worker", others, "wait", &[]);
    waiting.ended_within(RECOVERY_DEADLINE).expect(0);
    let ended = live.map(|worker| worker.ended_within(RECOVERY_DEADLINE).expect(0));
    let mut done = ended.map(|worker| worker.bodies("done")).concat();
    done.sort();
    done.dedup();
    assert_eq!(done, ["a", "b"]);
    cluster.script_for_node(1, "kill");
    cluster.script("stop");
}
