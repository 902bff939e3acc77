//! A quorum queue whose leader is slow reports neither messages nor consumers.

use crate::env::{self, Broker, Running, Scratch};

/// Suspends a quorum queue's process, as a slow disk or a lack of memory would.
struct SlowLeader<'a> {
    broker: &'a Broker,
    queue: &'a str,
}

impl<'a> SlowLeader<'a> {
    fn new(broker: &'a Broker, queue: &'a str) -> Self {
        broker.ctl(&["eval", &format!("sys:suspend('%2F_{queue}').")]);
        Self { broker, queue }
    }
}

impl Drop for SlowLeader<'_> {
    fn drop(&mut self) {
        let script = format!("sys:resume('%2F_{}').", self.queue);
        self.broker.ctl(&["eval", &script]);
    }
}

#[test]
#[ignore = "slow"]
fn no_command_takes_its_zeros_for_an_empty_queue() {
    let broker = env::shared();
    let queue = env::unique("slow");
    let start = |program: &str, line: &str| -> Running {
        let mut command = env::on(program, &broker.url, &queue);
        command.args(line.split(' '));
        env::spawn(command)
    };
    let tasks = Scratch::file("tasks", env::numbered(3));
    let send = format!("--queue-type quorum --file {}", tasks.as_str());
    start("new_task", &send).ended().expect(0);

    let slow = SlowLeader::new(broker, &queue);
    let mut waiting = start("worker", "wait");
    let sender = start("new_task", "--max-backlog 3 --backlog-timeout 1s late");
    let status = start("worker", "status --log-format json")
        .ended()
        .expect(0);
    assert!(status.events("status")[0]["waiting"].is_null(), "{status}");
    for line in ["delete --yes", "purge"] {
        let refused = start("worker", &format!("{line} --retry-for 0s")).ended();
        refused.expect(69).says(&format!("queue `{queue}`"));
    }
    waiting.message(&format!("queue `{queue}`"));
    drop(slow);

    sender.ended().expect(75).says("3 tasks are waiting");
    waiting.message("no worker is connected");
    let worker = start("worker", "--exit-when-empty --log-format json -- true");
    assert_eq!(worker.ended().expect(0).events("done").len(), 3);
    waiting.ended().expect(0);
    start("worker", "delete --yes").ended().expect(0);
}
