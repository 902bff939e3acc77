//! Pausing on a busy host: `--max-load` and `--min-memory`.

use crate::env::{self, Admin, sh, wait_for, watch, worker, worker_with};
use rustix::process::Signal;

/// A memory requirement that no host meets.
const ALWAYS_BUSY: [&str; 2] = ["--min-memory", "900T"];

#[test]
fn on_a_busy_host_tasks_are_left_to_other_workers() {
    let broker = env::shared();
    let admin = Admin::new(broker, "busy");
    let options = [&ALWAYS_BUSY[..], &["--metrics", "127.0.0.1:0"]].concat();
    let mut busy = worker_with(broker, &admin.queue, &options, &sh("exit 1"));
    let address = watch::metrics_address(&mut busy);
    let reported = busy.message("taking no tasks meanwhile");
    let reason = "of memory is available (--min-memory 921600G)";
    assert!(reported.contains(reason), "{reported}");
    watch::wait_for_readiness(&address, 503, "the host is busy");
    watch::counts(&address, &admin.queue, "paused", "", 1.0);
    for number in 1..=5 {
        env::new_task(broker, &admin.queue, &[&number.to_string()]).expect(0);
    }
    let options = ["-j", "50%", "--max-load", "9000%", "--exit-when-empty"];
    let other = worker(broker, &admin.queue, &options);
    let mut bodies = other.ended().expect(0).bodies("done");
    bodies.sort();
    assert_eq!(bodies, ["1", "2", "3", "4", "5"]);
    let paused = |count: usize| {
        wait_for(&format!("{count} paused"), || {
            let mut command = env::on("worker", &broker.url, &admin.queue);
            command.args(["status", "--log-format", "json"]);
            let status = env::spawn(command)
                .ended()
                .expect(0)
                .events("status")
                .remove(0);

            let workers = status["workers"].as_array().unwrap();
            let are_paused = workers.iter().all(|worker| worker["state"] == "host-busy");
            (workers.len() == count && are_paused).then_some(())
        });
    };
    paused(1);
    busy.signal(Signal::TERM);
    assert!(busy.ended().expect(0).bodies("received").is_empty());
    paused(0);
}

/// Starts a worker in a private mount namespace, in which `file` replaces `path`.
#[cfg(target_os = "linux")]
fn worker_seeing(
    file: &env::Scratch,
    path: &str,
    admin: &Admin,
    options: &[&str],
) -> Option<env::Running> {
    let script = format!("mount --bind \"$0\" {path} && exec \"$@\"");
    let namespace = ["--user", "--map-root-user", "--mount"];
    let namespace = [&namespace[..], &["sh", "-c", &script, file.as_str()]].concat();
    if !env::may_unshare(&namespace) {
        return None;
    }
    let mut worker = std::process::Command::new("unshare");
    worker.args(namespace).arg(env!("CARGO_BIN_EXE_worker"));
    worker.args(["-u", &env::shared().url, "-q", &admin.queue]);
    worker.args(["--log-format", "json"]).args(options);
    Some(env::spawn(worker))
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "needs namespaces"]
fn an_idle_persistent_command_gives_back_the_memory_that_the_worker_waits_for() {
    let admin = Admin::new(env::shared(), "leak");
    let memory = env::Scratch::file("meminfo", "MemTotal: 9000 kB\nMemAvailable: 9000 kB\n");
    // The command takes all memory with its first task, and frees it at the end of its input.
    let script = r#"available() { printf 'MemTotal: 9000 kB\nMemAvailable: %s kB\n' $1 >"$0"; }
        while read -r task; do available 1; echo; done; available 9000"#;
    let options = ["--min-memory", "1M", "--max-tasks", "2", "--lines", "--"];
    let options = [&options[..], &["sh", "-c", script, memory.as_str()]].concat();
    admin.declare();
    admin.publish(&["a"]);
    let Some(mut worker) = worker_seeing(&memory, "/proc/meminfo", &admin, &options) else {
        return;
    };
    worker.event("paused");
    admin.publish(&["b"]);
    assert_eq!(worker.ended().expect(0).bodies("done"), ["a", "b"]);
}

#[test]
fn a_memory_limit_above_the_total_gets_a_warning_even_when_quiet() {
    let admin = Admin::new(env::shared(), "total");
    let options = [&ALWAYS_BUSY[..], &["--quiet"]].concat();
    let mut busy = worker(env::shared(), &admin.queue, &options);
    busy.message("--min-memory 921600G is more than all");
    busy.stopped().expect(0);
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "needs namespaces"]
fn slots_come_into_use_only_while_their_memory_is_available() {
    let admin = Admin::new(env::shared(), "ramp");
    let memory = env::Scratch::file("meminfo", "MemTotal: 9000 kB\nMemAvailable: 2500 kB\n");
    let script = r#"printf 'MemTotal: 9000 kB\nMemAvailable: 0001 kB\n' 1<>"$0"; sleep 600"#;
    let options = ["--min-memory", "1M", "-j", "6", "--grace", "0s", "--"];
    let options = [&options[..], &["sh", "-c", script, memory.as_str()]].concat();
    admin.declare();
    admin.publish(&["a", "b", "c", "d", "e", "f"]);
    let Some(mut worker) = worker_seeing(&memory, "/proc/meminfo", &admin, &options) else {
        return;
    };
    worker.event("paused");
    let ended = worker.stopped().says("running tasks in steps");
    assert_eq!(ended.bodies("received"), ["a", "b"]);
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "needs namespaces"]
fn the_worker_resumes_when_the_load_drops() {
    let broker = env::shared();
    let admin = Admin::new(broker, "calm");
    let load = env::Scratch::file("load", "9.00 0.00 0.00 1/1 1\n");
    let options = ["--dot=1s", "--max-load", "1", "--max-tasks", "1"];
    let Some(mut worker) = worker_seeing(&load, "/proc/loadavg", &admin, &options) else {
        return;
    };
    let reason = worker.event("paused")["reason"].to_string();
    assert!(reason.contains("(--max-load 1)"), "{reason}");
    env::new_task(broker, &admin.queue, &["x"]).expect(0);
    std::fs::write(load.as_str(), "0.00 0.00 0.00 1/1 1\n").unwrap();
    worker.event("resumed");
    assert_eq!(worker.ended().expect(0).bodies("done"), ["x"]);
}
