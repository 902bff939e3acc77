//! `--rate`. The tests check only lower bounds on time, which hold however slow the machine is.

use crate::env::{self, Admin, Running, Scratch, sh, words, worker_with};
use rustix::process::Signal;
use std::time::{Duration, Instant};

fn worker(admin: &Admin, options: &[&str], command: &[String]) -> Running {
    worker_with(env::shared(), &admin.queue, options, command)
}

/// A command that appends a line to `starts`, and then runs `script`.
fn logging_to(starts: &Scratch, script: &str) -> Vec<String> {
    sh(&format!("echo >> '{}'; {script}", starts.as_str()))
}

/// Publishes this many tasks, and checks that the first twelve starts keep to five per second. The workers are already
/// waiting, and no program needs to start or end, so nearly all of the time goes to the rate.
fn expect_five_starts_per_second(admin: &Admin, tasks: usize, starts: &Scratch) {
    let published = Instant::now();
    admin.publish(&vec!["task"; tasks]);
    env::wait_for("twelve starts", || {
        (starts.read().len() >= 12).then_some(())
    });

    // Twelve starts have eleven intervals, of which one may be short.
    let elapsed = published.elapsed();
    assert!(elapsed >= Duration::from_secs(2), "{elapsed:?}");
}

#[test]
fn workers_share_the_rate_and_retries_count() {
    let admin = Admin::new(env::shared(), "rate");
    let starts = Scratch::file("starts", "");
    let options: Vec<_> = "--rate 5/s -j 4 --on-failure requeue --circuit-breaker off"
        .split(' ')
        .collect();
    let second_attempt = logging_to(&starts, "test $TASK_ATTEMPT = 2");
    let workers = [(); 3].map(|()| worker(&admin, &options, &second_attempt));

    expect_five_starts_per_second(&admin, 6, &starts);

    let done = workers.map(|worker| worker.stopped().expect(0).events("done").len());
    assert_eq!(done.iter().sum::<usize>(), 6);
}

/// Only the highest rate is checked, because a busy machine can lower any rate.
#[test]
fn workers_with_different_rates_do_not_exceed_the_highest() {
    let admin = Admin::new(env::shared(), "rates");
    let starts = Scratch::file("starts", "");
    let command = logging_to(&starts, "true");
    let _workers = ["4/s", "5/s"].map(|rate| worker(&admin, &["--rate", rate], &command));

    expect_five_starts_per_second(&admin, 12, &starts);
}

#[test]
fn short_lived_workers_and_persistent_commands_keep_the_rate() {
    let admin = Admin::new(env::shared(), "rate-short");
    admin.declare();
    admin.publish(&["a", "b", "c"]);
    let start = Instant::now();
    for _ in 0..3 {
        let options = ["--rate", "1/s", "--max-tasks", "1", "--lines"];
        let ended = worker(&admin, &options, &words(&["cat"])).ended().expect(0);
        assert_eq!(ended.events("done").len(), 1);
    }
    assert!(start.elapsed() >= Duration::from_secs(2));
}

/// The turns that were taken during loading would come out as a burst.
#[test]
#[cfg(target_os = "linux")]
#[ignore = "needs Node.js"]
fn a_persistent_command_takes_no_turn_while_it_loads() {
    env::require_program("node");
    let in_thread = "import os, sys, threading, time
def serve():
    while not os.path.exists(sys.argv[1]): time.sleep(0.02)
    for line in sys.stdin: print()
threading.Thread(target=serve).start()";
    let in_event_loop = "const timer = setInterval(() => {
        if (!require('fs').existsSync(process.argv[1])) return;
        clearInterval(timer);
        require('readline').createInterface({ input: process.stdin }).on('line', () => console.log())
    }, 20)";
    for command in [
        &["python3", "-uc", in_thread][..],
        &["timeout", "600", "node", "-e", in_event_loop],
    ] {
        let admin = Admin::new(env::shared(), "rate-loading");
        let gate = env::Gate::new();
        admin.declare();
        admin.publish(&["a", "b", "c"]);
        let options = ["--rate", "2/s", "--lines", "--exit-when-empty"];
        let command = words(&[command, &[gate.path()]].concat());
        let mut loading = worker(&admin, &[&options[..], &["-j", "3"]].concat(), &command);
        admin.wait_for_ready(0);
        wait_for_status(&admin, "waiting 3, running 0", true);
        let opened = Instant::now();
        gate.open();
        for _ in 0..3 {
            loading.event("done");
        }
        // Three starts have two intervals, of which one may be short.
        assert!(opened.elapsed() >= Duration::from_millis(750));
        loading.ended().expect(0);
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_command_that_is_still_loading_does_not_delay_the_exit() {
    let admin = Admin::new(env::shared(), "rate-unloaded");
    admin.declare();
    admin.publish(&["a"]);
    let options = ["--rate", "5/s", "--lines", "--kill-after", "10m", "--fail"];
    let mut worker = worker(&admin, &options, &sh("echo loading >&2; sleep 600"));
    worker.message("loading");
    assert!(worker.stopped().expect(0).events("received").is_empty());
    admin.wait_for_ready(1);
}

#[test]
#[ignore = "slow"]
fn a_task_that_waits_for_its_turn_beside_a_long_one_is_not_requeued() {
    let admin = Admin::new(env::shared(), "rate-long");
    let gate = env::Gate::new();
    let options = ["--rate", "1/2s", "-j", "2"];
    admin.declare();
    let workers = [(); 2].map(|()| worker(&admin, &options, &gate.before("true")));
    admin.wait_for_consumers(2);
    admin.publish(&["a", "b", "c"]);
    wait_for_status(&admin, "running 3", true);
    gate.open();
    for worker in workers {
        assert_eq!(worker.stopped().expect(0).bodies("returned"), [""; 0]);
    }
}

#[test]
fn a_signal_ends_the_wait_and_a_killed_holder_frees_the_turn() {
    let admin = Admin::new(env::shared(), "rate-signal");
    admin.declare();
    admin.publish(&["a", "b", "c"]);
    let start = || worker(&admin, &["--rate", "1/h"], &words(&["true"]));
    let mut holder = start();
    holder.event("done");
    let waiting = start();
    admin.wait_for_ready(0);
    assert!(waiting.stopped().expect(0).events("received").is_empty());
    let mut next = start();
    holder.kill();
    next.event("done");
    assert_eq!(next.stopped().expect(0).events("received").len(), 1);
    admin.wait_for_ready(1);
}

#[test]
#[ignore = "real time"]
fn waiting_does_not_count_towards_the_timeout_and_a_deleted_lock_is_replaced() {
    let admin = Admin::new(env::shared(), "rate-timeout");
    let options = ["--rate", "1/3s", "--timeout", "2s"];
    let mut worker = worker(&admin, &options, &words(&["true"]));
    admin.publish(&["a", "b"]);
    worker.event("done");
    admin.delete_queue(&format!("{}.rate", admin.queue));
    assert_eq!(worker.event("done")["attempt"], 1);
}

/// Runs `worker status` until its text contains `wanted`, or no longer does.
fn wait_for_status(admin: &Admin, wanted: &str, is_present: bool) -> String {
    env::wait_until(wanted, || {
        let mut command = env::command("worker");
        command.args(["status", "-u", &env::shared().url, "-q", &admin.queue]);
        let text = env::spawn(command).ended().expect(0).stdout;
        if text.contains(wanted) == is_present {
            Ok(text)
        } else {
            Err(text)
        }
    })
}

#[test]
fn the_time_left_follows_the_rate() {
    let admin = Admin::new(env::shared(), "rate-left");
    admin.declare();
    admin.publish(&["a"; 10]);
    let mut worker = worker(&admin, &["--rate", "1/h"], &words(&["true"]));
    worker.event("done");
    wait_for_status(&admin, "throughput 1.0/h, time left 9h00m", true);
}

#[test]
fn status_explains_an_unavailable_lock_while_that_lasts() {
    let admin = Admin::new(env::shared(), "rate-outage");
    let lock = format!("{}.rate", admin.queue);
    admin.declare();
    admin.publish(&["a"]);
    let mut worker = worker(&admin, &["--rate", "100/s"], &words(&["true"]));
    worker.event("done");
    // A queue with other arguments takes the place of the lock.
    worker.signal(Signal::STOP);
    admin.delete_queue(&lock);
    admin.declare_named(&lock);
    worker.signal(Signal::CONT);
    admin.publish(&["b"]);
    let text = wait_for_status(&admin, "! --rate is blocked", true);
    assert!(
        text.contains(&lock) && text.contains("time left ?"),
        "{text}"
    );
    admin.delete_queue(&lock);
    worker.event_of("done", "b");
    wait_for_status(&admin, "--rate", false);
}

#[test]
fn a_worker_exits_rather_than_run_unlimited() {
    let admin = Admin::new(env::shared(), "rate-refused");
    admin.declare();
    admin.publish(&["a"]);
    admin.declare_named(&format!("{}.rate", admin.queue));
    let mut command = env::on("worker", &env::shared().url, &admin.queue);
    command.args(["--rate", "5/s", "--log-format", "json", "--", "true"]);
    let ended = env::spawn(command)
        .ended()
        .expect(73)
        .says("cannot set up --rate");
    assert!(ended.events("received").is_empty());
    admin.wait_for_ready(1);
}
