//! State that must survive a broker crash. All cases are prepared first and share one crash.

use crate::env::{self, Admin, Broker, Scratch, sh, worker_with};
use std::io::Write as _;
use std::thread;

/// Verifies one case after the broker has restarted.
type Check = Box<dyn FnOnce(&Broker) + Send>;

const TYPES: [&str; 2] = ["classic", "quorum"];

#[test]
#[ignore = "starts a broker"]
fn confirmed_data_survives_a_broker_crash() {
    let broker = Broker::with_fast_dead_lettering();
    let checks = thread::scope(|scope| {
        let broker = &broker;
        let others = [results, retries, delayed_tasks, cancellations];
        let others = others.map(|prepare| scope.spawn(move || prepare(broker)));
        // This case takes longest, so its last queue is newly declared when the broker is killed.
        let mut checks = vec![tasks_in_new_quorum_queues(broker)];
        checks.extend(others.map(|thread| thread.join().unwrap()));
        checks
    });
    broker.script("kill");
    broker.script("start");
    for check in checks {
        check(&broker);
    }
}

fn results(broker: &Broker) -> Check {
    let queues = TYPES.map(|kind| {
        let queue = env::unique("results");
        let file = Scratch::file("list", env::numbered(20));
        let sending = ["-f", file.as_str(), "--results", "r", "--queue-type", kind];
        env::new_task(broker, &queue, &sending).expect(0);
        let options = ["--queue-type", kind, "--exit-when-empty"];
        let worker = worker_with(broker, &queue, &options, &sh("cat; echo"));
        worker.ended().expect(0);
        queue
    });
    Box::new(move |broker| {
        for queue in queues {
            let collect = ["--collect", "r", "-k", "--retry-for", "60s"];
            let ended = env::new_task(broker, &queue, &collect).expect(0);
            assert_eq!(ended.stdout, env::numbered(20));
        }
    })
}

fn retries(broker: &Broker) -> Check {
    fn worker(broker: &Broker, queue: &str) -> env::Running {
        let command = sh("test $TASK_ATTEMPT = 2");
        worker_with(broker, queue, &["--backoff", "10s"], &command)
    }
    let queues = TYPES.map(|kind| {
        let queue = env::unique("retries");
        env::new_task(broker, &queue, &["--queue-type", kind, "x"]).expect(0);
        let mut failing = worker(broker, &queue);
        failing.event("retried");
        failing.kill();
        queue
    });
    Box::new(move |broker| {
        for queue in queues {
            let mut worker = worker(broker, &queue);
            assert_eq!(worker.event("done")["attempt"], 2);
            worker.stopped().expect(0);
        }
    })
}

fn delayed_tasks(broker: &Broker) -> Check {
    let queues = TYPES.map(|kind| {
        let queue = env::unique("delayed");
        let arguments = ["--queue-type", kind, "--delay", "10s", "later"];
        env::new_task(broker, &queue, &arguments).expect(0);
        queue
    });
    Box::new(move |broker| {
        for queue in queues {
            let mut worker = env::worker(broker, &queue, &["--dot", "0s"]);
            assert_eq!(worker.event("done")["body"], "later");
            worker.stopped().expect(0);
        }
    })
}

fn cancellations(broker: &Broker) -> Check {
    let queue = env::unique("cancelled");
    for id in ["wrong", "right"] {
        env::new_task(broker, &queue, &["--id", id, id]).expect(0);
    }
    let run = |broker: &Broker, queue: &str, arguments: &[&str]| {
        let mut worker = env::on("worker", &broker.url, queue);
        worker.args(arguments);
        env::spawn(worker).ended().expect(0)
    };
    run(broker, &queue, &["cancel", "wrong"]);
    Box::new(move |broker| {
        let ended = run(broker, &queue, &["--exit-when-empty", "--", "true"]);
        let is_reported = ended.stdout.contains(" [x] Cancelled wrong\n");
        assert!(is_reported, "{ended}");
        ended.says("stopped: 1 done, 1 cancelled");
    })
}

fn tasks_in_new_quorum_queues(broker: &Broker) -> Check {
    let mut queues = ["one", "many", "again"].map(env::unique).to_vec();
    let file = Scratch::file("list", "x\n");
    let inputs: [&[&str]; 2] = [&["x"], &["-f", file.as_str()]];
    for (queue, input) in queues.iter().zip(inputs) {
        let arguments = [&["--queue-type", "quorum"], input].concat();
        env::new_task(broker, queue, &arguments).expect(0);
    }
    // The third queue is deleted during the send, so the sender declares it again.
    let admin = Admin::new(broker, "x");
    let arguments = ["--queue-type", "quorum", "-f", "-"];
    let mut sending = env::piped(broker, &queues[2], &arguments);
    let mut stdin = sending.stdin();
    stdin.write_all(b"gone\n").unwrap();
    admin.wait_for_ready_in(&queues[2], 1);
    admin.delete_queue(&queues[2]);
    stdin.write_all(b"x\n").unwrap();
    drop(stdin);
    // The broker is killed as soon after the redeclaration as the sender allows.
    sending.ended().expect(0);
    Box::new(move |broker| {
        for queue in queues.drain(..) {
            let mut worker = env::worker(broker, &queue, &["--dot", "0s"]);
            // A newly declared queue may lose confirmed messages, so after its deletion the sender
            // may publish the first task again.
            while worker.event("done")["body"] != "x" {}
            worker.stopped().expect(0);
        }
    })
}
