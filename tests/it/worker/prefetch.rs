//! The default, automatic prefetch of short tasks.

use crate::env::{self, Admin, Broker, Gate, Kind, LatencyProxy, Running};
use std::time::{Duration, Instant};

/// A one-way latency that makes tasks of 1 to 2 ms count as short, even on a busy machine.
const LATENCY: Duration = Duration::from_millis(20);
const TASKS: usize = 300;
/// The index of the long task.
const LONG: usize = 150;

/// Declares a queue with `count` numbered tasks.
fn filled_queue(broker: &Broker, kind: Kind, count: usize) -> Admin {
    let admin = Admin::with_queue(broker, "ahead", kind);
    let bodies: Vec<String> = (0..count).map(|number| number.to_string()).collect();
    admin.publish(&bodies.iter().map(String::as_str).collect::<Vec<_>>());
    admin
}

/// Starts a worker on a high-latency connection. Task number `long` waits for `gate`.
fn worker(broker: &Broker, admin: &Admin, options: &[&str], long: usize, gate: &Gate) -> Running {
    worker_through(
        &LatencyProxy::to(broker, LATENCY),
        admin,
        options,
        long,
        gate,
    )
}

fn worker_through(
    proxy: &LatencyProxy,
    admin: &Admin,
    options: &[&str],
    long: usize,
    gate: &Gate,
) -> Running {
    let mut command = env::on("worker", &proxy.url, &admin.queue);
    command.args(["--log-format", "json"]);
    let path = gate.path();
    let script = format!("test $0 != {long} || until [ -e {path} ]; do sleep 0.02; done");
    command
        .args(options)
        .args(["--", "sh", "-c", &script, "{}"]);
    env::spawn(command)
}

/// A worker that runs the long task and has prefetched others, and its connection.
fn blocked(broker: &Broker) -> (Admin, Running, Gate, LatencyProxy) {
    env::with_set_up("a prefetched task", || {
        let admin = filled_queue(broker, Kind::Plain, TASKS);
        let gate = Gate::new();
        let proxy = LatencyProxy::to(broker, LATENCY);
        let mut worker = worker_through(&proxy, &admin, &[], LONG, &gate);
        worker.event_of("received", &LONG.to_string());
        let started = Instant::now();
        while started.elapsed() < Duration::from_millis(700) {
            if admin.ready() < ready_count(3) {
                return Some((admin, worker, gate, proxy));
            }
        }
        // The worker was lowering its prefetch and consumes nothing during the long task.
        None
    })
}

/// The ready count when the worker holds `worker_has` tasks, including the long one.
fn ready_count(worker_has: usize) -> u32 {
    u32::try_from(TASKS - LONG - worker_has).unwrap()
}

fn bodies(worker: &mut Running, name: &str, count: usize) -> Vec<usize> {
    let body = |_| {
        worker.event(name)["body"]
            .as_str()
            .unwrap()
            .parse()
            .unwrap()
    };
    (0..count).map(body).collect()
}

#[test]
fn a_worker_holds_as_many_tasks_as_its_prefetch_allows() {
    let broker = env::shared();
    for (options, held) in [(&[][..], 1), (&["-j", "2"], 2), (&["--prefetch", "3"], 3)] {
        let admin = filled_queue(broker, Kind::Plain, 5);
        let gate = Gate::new();
        let mut worker = env::worker_with(broker, &admin.queue, options, &gate.before("true"));

        worker.event("received");
        admin.wait_for_ready(5 - held);
        assert_eq!(admin.unsettled(broker), 5, "acknowledged before the work");
        assert_eq!(admin.ready(), 5 - held, "{options:?}");
    }
}

#[test]
#[ignore = "real time"]
fn a_lone_worker_prefetches_short_tasks_and_keeps_their_order() {
    let (admin, mut worker, gate, proxy) = blocked(env::shared());
    // Once its task counts as long, the worker polls for other consumers, and would release its
    // prefetched tasks to them. It has acted on the earlier replies when the last one arrives.
    let polled = proxy.round_trips() + 4;
    env::wait_for("polls for other consumers", || {
        (proxy.round_trips() >= polled).then_some(())
    });
    assert!(admin.ready() < ready_count(3), "tasks were requeued");
    gate.open();
    let after = bodies(&mut worker, "done", TASKS - LONG);
    assert!(after.iter().copied().eq(LONG..TASKS), "{after:?}");
}

#[test]
#[ignore = "real time"]
fn a_new_worker_gets_tasks_prefetched_behind_a_long_task() {
    let broker = env::shared();
    let (admin, mut busy, gate, _) = blocked(broker);
    let mut late = worker(broker, &admin, &[], LONG, &gate);
    let mut theirs = bodies(&mut late, "done", TASKS - LONG - 1);
    theirs.sort_unstable();
    assert!(theirs.into_iter().eq(LONG + 1..TASKS));
    gate.open();
    busy.event_of("done", &LONG.to_string());
}

/// Replacing the consumer would activate the other worker and break the task order.
#[test]
fn a_single_active_consumer_is_not_replaced() {
    const FEW: usize = 40;
    let broker = env::shared();
    let admin = filled_queue(broker, Kind::SingleActiveConsumer, FEW);
    let gate = Gate::new();
    let options = [
        "--no-declare",
        "--on-failure",
        "drop",
        "--max-redeliveries",
        "0",
    ];
    let mut active = worker(broker, &admin, &options, 0, &gate);
    active.event_of("received", "0");
    let _other = worker(broker, &admin, &options, 0, &gate);
    admin.wait_for_consumers(2);
    gate.open();
    let done = bodies(&mut active, "done", FEW);
    assert!(done.iter().copied().eq(0..FEW), "{done:?}");
}
