//! Metric values after known workloads.

use super::ANY_PORT;
use crate::env::watch::{counts, get, metrics_address, numbers};
use crate::env::{self, Admin, Gate, new_task};

/// Starts a worker that runs each body as a shell script. Also returns its metrics address.
fn worker(queue: &str, options: &[&str]) -> (env::Running, String) {
    let all = [&ANY_PORT[..], options].concat();
    let words = env::words(&["sh", "-c", "eval \"$1\"", "sh", "{}"]);
    let mut worker = env::worker_with(env::shared(), queue, &all, &words);
    let address = metrics_address(&mut worker);
    (worker, address)
}

#[test]
#[ignore = "real time"]
fn each_outcome_is_counted_once() {
    let broker = env::shared();
    let admin = Admin::new(broker, "numbers");
    let queue = &admin.queue;
    let options = ["--retries", "1", "--backoff", "10ms", "--timeout", "3s"];
    let (worker, address) = worker(queue, &options);
    let counts = |name: &str, labels: &str, number| counts(&address, queue, name, labels, number);
    for name in ["done", "dead_lettered", "dropped"] {
        counts("tasks_total", &format!(",outcome=\"{name}\""), 0.0);
    }
    for body in ["true secret", "exit 3", "kill -9 $$", "exec sleep 60"] {
        let id = format!("secret of {body}");
        new_task(broker, queue, &["--id", &id, body]).expect(0);
    }
    counts("tasks_total", ",outcome=\"dead_lettered\"", 3.0);
    counts("tasks_total", ",outcome=\"done\"", 1.0);
    counts("attempts_total", ",exit_code=\"0\"", 1.0);
    counts("attempts_total", ",exit_code=\"3\"", 2.0);
    counts("attempts_total", ",exit_code=\"\"", 4.0);
    for reason in ["exit", "signal", "timeout"] {
        let label = format!(",reason=\"{reason}\"");
        counts("attempts_failed_total", &label, 2.0);
    }
    counts("attempts_failed_total", ",reason=\"not_started\"", 0.0);
    counts("retries_total", "", 3.0);
    counts("task_duration_seconds_count", "", 7.0);
    counts("task_duration_seconds_bucket", ",le=\"2.5\"", 5.0);
    // The wait time is recorded only for first attempts.
    counts("task_wait_seconds_count", "", 4.0);
    counts("tasks_running", "", 0.0);
    let series = format!("task_worker_last_outcome_timestamp_seconds{{queue=\"{queue}\"}}");
    let since = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs_f64();
    let age = since - numbers(&address)[&series];
    assert!((0.0..60.0).contains(&age), "{age}");
    let page = get(&address, "/metrics");
    assert!(page.head.contains("text/plain; version=0.0.4"), "{page:?}");
    for line in [
        "# TYPE task_worker_tasks_total counter\n",
        "\nprocess_resident_memory_bytes ",
        "\ntask_worker_build_info{",
    ] {
        assert!(page.body.contains(line), "{page:?}");
    }
    // Metrics expose neither task bodies nor IDs.
    assert!(!page.body.contains("secret"), "{page:?}");
    worker.stopped().expect(0);
}

#[test]
fn dropped_prefetched_and_redelivered_tasks_are_counted() {
    let broker = env::shared();
    let admin = Admin::new(broker, "prefetched");
    let queue = &admin.queue;
    admin.declare();
    admin.publish(&["x", "x", "x"]);
    // The nack marks one task as redelivered.
    admin.nack();
    let gate = Gate::new();
    let options = [&ANY_PORT[..], &["--prefetch", "3", "--on-failure", "drop"]].concat();
    let mut worker = env::worker_with(broker, queue, &options, &gate.before("exit 1"));
    let address = metrics_address(&mut worker);
    let counts = |name: &str, labels: &str, number| counts(&address, queue, name, labels, number);
    counts("redeliveries_total", "", 1.0);
    counts("tasks_running", "", 1.0);
    counts("tasks_prefetched", "", 2.0);
    // Tasks without a timestamp have no wait time.
    counts("task_wait_seconds_count", "", 0.0);
    gate.open();
    counts("tasks_total", ",outcome=\"dropped\"", 3.0);
    counts("tasks_prefetched", "", 0.0);
    worker.stopped().expect(0);
}
