use super::{User, outputs};
use crate::env::{self, Admin, Terminal};
use amiquip::AmqpProperties;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::{self, File};
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

/// Runs `test` for a worker on this machine, behind the tunnel of `-S`, and with a connection of its own.
fn everywhere(test: impl Fn(&User, &str) + Sync) {
    thread::scope(|scope| {
        for (options, host) in [("", "127.0.0.1"), ("-S :", "127.0.0.1"), ("-S :", "127.1")] {
            let test = &test;
            scope.spawn(move || {
                let mut user = User::new();
                user.url = user.url.replace("127.0.0.1", host);
                test(&user, options);
            });
        }
    });
}

fn in_shell(user: &User, script: &str, inner: &Command) -> env::Ended {
    env::spawn(user.wrapped(&["sh", "-c", script, "sh"], inner)).ended()
}

/// Creates a job whose tasks have not started, and returns them as the broker has them.
fn unstarted_job(
    user: &User,
    options: &str,
    inputs: &str,
) -> (String, Vec<(String, AmqpProperties)>) {
    user.start(
        &format!("-j 1 --max-tasks 1 {options}"),
        &format!("first {inputs}"),
    )
    .ended()
    .expect(75);
    let (name, admin) = (user.latest_name(), Admin::new(env::shared(), "copier"));
    admin.wait_for_ready_in(&name, inputs.split(' ').count().try_into().unwrap());
    let tasks = std::iter::from_fn(|| admin.get_from(&name));
    let tasks = tasks.map(|(body, properties)| (String::from_utf8(body).unwrap(), properties));
    (name.clone(), tasks.collect())
}

#[test]
#[ignore = "slow"]
fn a_finished_input_is_skipped_whatever_the_broker_delivers() {
    everywhere(|user, options| {
        let (name, tasks) = unstarted_job(user, options, "a b c");
        let send = |range: std::ops::Range<usize>| {
            let mut admin = Admin::new(env::shared(), "copier");
            let own = std::mem::replace(&mut admin.queue, name.clone());
            for (body, properties) in &tasks[range] {
                admin.publish_with(body, properties.clone());
            }
            admin.queue = own;
        };
        send(0..2);
        let first = user.worker("run --resume --max-tasks 2").expect(75);
        send(0..3);
        send(0..3);
        assert_eq!([&user.jobs()[0]["done"], &user.jobs()[0]["left"]], [3, 1]);
        let second = user
            .worker("run --resume --max-tasks 9")
            .expect(0)
            .says("1 done, 3 done earlier");
        assert_eq!(first.stdout + &second.stdout, outputs("a b c"));
        assert_eq!(user.ran(), "a b c first");
        assert!(!second.stderr.contains("already"), "{second}");
    });
}

#[test]
#[ignore = "slow"]
fn the_output_for_a_closed_terminal_comes_with_the_resume() {
    everywhere(|user, options| {
        let command = user.script(&format!("-j 2 {options}"), "::: slow1 slow2");
        let (terminal, mut run) = env::in_terminal(&command, 80, 24);
        user.wait_until_ran("slow1 slow2");
        env::close_terminal(terminal, &*run);
        user.write("go", "");
        let status = env::wait_for("the exit", || run.try_wait().unwrap());
        assert_eq!(status.exit_code(), 75);
        assert_eq!(user.jobs()[0]["state"], "unfinished");
        let resumed = user.worker("run --resume").expect(0).says("2 done");
        assert_eq!(
            (resumed.stdout, &*user.ran()),
            (outputs("slow1 slow2"), "slow1 slow2")
        );
    });
}

#[test]
#[ignore = "slow"]
fn the_output_for_a_closed_pipe_comes_with_the_resume() {
    everywhere(|user, options| {
        let mut command = user.script(&format!("-j 1 {options}"), "::: slow a b");
        command.stdout(Stdio::piped());
        let mut run = env::launch_reporting_stderr(&mut command);
        drop(run.stdout.take());
        user.write("go", "");
        let status = env::wait_for("the exit", || run.try_wait().unwrap());
        assert_eq!(status.code(), Some(74));
        let resumed = user.worker("run --resume").expect(0).has_done_in_all(3);
        assert!(resumed.stdout.starts_with(&outputs("slow")), "{resumed}");
        assert_eq!(resumed.stdout.len(), outputs("slow a b").len(), "{resumed}");
        assert_eq!(user.ran().matches("slow").count(), 1);
    });
}

#[test]
fn a_full_output_file_is_completed_by_the_line_to_copy() {
    let user = User::new();
    user.write("my out", "x".repeat(4096 - 20));
    let inner = user.script("-k -j 1", "::: a b c");
    let full = in_shell(
        &user,
        r#"trap "" XFSZ; ulimit -f 8; exec "$@" >> "my out""#,
        &inner,
    );
    let resume = format!("worker run --resume {} >> 'my out'\n", user.latest_name());
    full.expect(74)
        .says("starting no further input")
        .says(&resume);
    assert_eq!(user.ran(), "a b");
    let mut command = user.command("run --resume");
    command.stdout(
        File::options()
            .append(true)
            .open(user.path("my out"))
            .unwrap(),
    );
    let status = env::launch_reporting_stderr(&mut command).wait();
    assert!(status.unwrap().success());
    let written = fs::read_to_string(user.path("my out")).unwrap();
    assert_eq!(
        (&written[4076..], &*user.ran()),
        (&*outputs("a b c"), "a b c")
    );
}

#[test]
#[ignore = "slow"]
fn a_host_with_its_own_connection_acknowledges_only_what_is_recorded() {
    let mut user = User::new();
    user.url = user.url.replace("127.0.0.1", "127.1");
    let mut run = user.start("-S : -j 1 -p 2", "slow a");
    user.wait_until_ran("slow");
    env::wait_for("the list", || user.jobs()[0]["sent"].as_u64());
    run.signal(Signal::STOP);
    user.write("go", "");
    user.wait_until_ran("a slow");
    run.kill();
    Admin::new(env::shared(), "counter").wait_for_ready_in(&user.latest_name(), 2);
    assert_eq!(
        user.worker("run --resume").expect(0).stdout,
        outputs("slow a")
    );
}

#[test]
#[ignore = "slow"]
fn a_task_that_was_added_keeps_the_run_going() {
    everywhere(|user, options| {
        let run = user.start(&format!("-j 1 {options}"), "slow");
        user.wait_until_ran("slow");
        env::new_task(
            env::shared(),
            &user.latest_name(),
            &["--delay", "1s", "added"],
        )
        .expect(0);
        user.write("go", "");
        assert_eq!(
            run.ended().expect(0).says("2 done").stdout,
            outputs("slow added")
        );
    });
}

#[test]
#[ignore = "slow"]
fn a_job_of_its_own_inputs_ends_without_a_watcher() {
    let proxy = env::Proxy::start(&env::shared().url);
    let mut user = User::new();
    user.url = proxy.url.clone();
    let run = user.start("", "slow");
    user.wait_until_ran("slow");
    env::wait_for("the list", || user.jobs()[0]["sent"].as_u64());
    let before = proxy.connections();
    user.write("go", "");
    run.ended().expect(0);
    // One is for the look. On a busy machine, the sender's last record may come this late.
    assert!(proxy.connections() - before <= 2);
}

#[test]
#[ignore = "slow"]
fn a_retry_waits_for_its_whole_backoff() {
    let user = User::new();
    let mut command = user.command("run --retries 1 --backoff 2s sh -c");
    command.args(["date +%s%3N >> times; false # $0", ":::", "a"]);
    env::spawn(command).ended().expect(1);
    let times = fs::read_to_string(user.path("times")).unwrap();
    let times: Vec<u64> = times.lines().map(|it| it.parse().unwrap()).collect();
    assert!(times[1] - times[0] >= 2000, "{times:?}");
}

#[test]
#[ignore = "slow"]
fn an_old_job_is_announced_before_it_is_resumed() {
    let proxy = env::Proxy::start(&env::shared().url);
    let mut user = User::new();
    user.url = proxy.url.clone();
    user.start("--retries 0", "bad").ended().expect(1);
    let old = user.latest_name();
    user.worker("run true ::: a").expect(0);

    // The first connection finds the job. Without a second, the job cannot start, however late Ctrl+C comes.
    proxy.hold_after_next();
    let mut terminal = Terminal::run(&user.command("run --resume"), 200, 24);
    let screen = terminal.shows("starting in 5s");
    assert!(
        screen.contains(&format!("going back to job {old}, started ")),
        "{screen}"
    );
    terminal.interrupt();
    terminal.shows("^C");
    proxy.stop_holding();
    terminal.ended();
    assert_eq!(user.ran(), "bad");

    let started = Instant::now();
    let (_, screen) = Terminal::run(&user.command("run --resume"), 200, 50).ended();
    assert!(started.elapsed() >= Duration::from_secs(5), "{screen}");
    assert!(screen.contains(" ago: sh -c"), "{screen}");
    assert_eq!(user.ran(), "bad bad");

    user.worker("run true ::: b").expect(0);
    let piped = user
        .worker("run --resume")
        .expect(1)
        .says("going back to job");
    assert!(!piped.stderr.contains("starting in"), "{piped}");
}

#[test]
#[ignore = "slow"]
fn a_bare_resume_leaves_the_jobs_of_tasks_alone() {
    let user = User::new();
    let mut command = user.command("run --retries 0 --pass-url");
    command.arg(env::bin_dir().join("worker"));
    command.args(["run", "--retries", "0", "--file", "{}", "test", "-e"]);
    command.args([":::", "list"]);
    user.write("list", "fixed\n");
    env::spawn(command).ended().expect(1);
    user.write("fixed", "");
    user.worker("run --resume")
        .expect(0)
        .says("resuming job worker-");
}

#[test]
#[ignore = "slow"]
fn a_draining_worker_with_an_added_task_keeps_the_run_going() {
    let user = User::new();
    let mut run = user.start("-j 1 -p 1 --verbose", "slow");
    user.wait_until_ran("slow");
    let name = user.latest_name();
    let mut other = user.command(&format!("-q {name} --retries 0 -- sh -c"));
    other.arg("echo added >> ran; until [ -e fail ]; do sleep 0.02; done; false");
    let mut other = env::spawn(other);
    env::new_task(env::shared(), &name, &["added"]).expect(0);
    user.wait_until_ran("added slow");
    Admin::new(env::shared(), "roster")
        .wait_for_consumers_of(&format!("{name}.control.workers"), 2);
    other.signal(Signal::TERM);
    other.message("stopping");
    user.write("go", "");
    run.message("further tasks or workers");
    user.write("fail", "");
    run.ended().expect(1).says("1 done, 1 failed");
}

#[test]
#[ignore = "slow"]
fn a_success_whose_output_was_lost_does_not_count() {
    let user = User::new();
    let mut command = user.command("run --pass-url --retries 0 sh -c");
    command.args([
        "[ ! -e fail ] && head -c 1000000 /dev/zero # $0",
        ":::",
        "a",
    ]);
    command.stdout(Stdio::piped());
    let mut blocked = env::launch_reporting_stderr(&mut command);
    let name = env::wait_for("the job", || {
        Some(user.jobs().pop()?["name"].as_str()?.to_owned())
    });
    env::wait_for("the history", || {
        let listed = user.worker(&format!("history list -q {name}"));
        listed.stdout.contains("done").then_some(())
    });
    // A task may run before the broker has confirmed the list.
    env::wait_for("the list", || user.jobs()[0]["sent"].as_u64());
    blocked.kill().unwrap();
    blocked.wait().unwrap();
    user.write("fail", "");
    user.worker("run --resume")
        .expect(1)
        .says("0 done, 1 failed");
}

#[test]
#[ignore = "slow"]
fn a_failure_after_a_closed_pipe_costs_no_other_output() {
    let user = User::new();
    let mut command = user.command("run -j 2 --retries 0 sh -c");
    let script = "echo $0 >> ran; until [ -e go$0 ]; do sleep 0.02; done; echo $0; [ $0 = a ]";
    command.args([script, ":::", "a", "b"]);
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut run = env::launch(&mut command);
    user.wait_until_ran("a b");
    drop(run.stdout.take());
    kill_process(Pid::from_child(&run), Signal::INT).unwrap();
    let mut messages = env::messages_of(&mut run);
    for (text, gate) in [("stopping", "gob"), ("failed", "goa")] {
        assert!(messages.any(|line| line.contains(text)));
        user.write(gate, "");
    }
    run.wait().unwrap();
    assert_eq!(user.worker("run --resume").expect(1).stdout, "a\nb\n");
    assert_eq!(user.ran(), "a b b");
}
