use super::User;
use crate::env::{self, Running};
use rustix::process::{Pid, Signal, kill_process};
use std::fs;
#[cfg(target_os = "linux")]
use std::time::{Duration, Instant};

/// Waits for the file `go`. Its handler exits with 0, as if the work were done.
const TRAPPING: &str =
    r#"trap 'exit 0' TERM; echo "$1" >> ran; until [ -e go ]; do sleep 0.02; done; echo "$1""#;

/// The process and its descendants.
fn family(id: u32) -> Vec<u32> {
    let threads = fs::read_dir(format!("/proc/{id}/task"))
        .into_iter()
        .flatten()
        .flatten();
    let children: String = threads
        .filter_map(|it| fs::read_to_string(it.path().join("children")).ok())
        .collect();
    let children = children
        .split_whitespace()
        .flat_map(|it| family(it.parse().unwrap()));
    [id].into_iter().chain(children).collect()
}

fn start_trapping(user: &User, options: &str) -> Running {
    let mut command = user.command(&format!("run -k -j 2 {options} --resume sh -c"));
    command.args([TRAPPING, "sh", ":::", "a", "b"]);
    env::spawn(command)
}

#[test]
#[ignore = "slow"]
fn a_signal_to_all_processes_leaves_no_input_done() {
    for options in ["", "-S :"] {
        let user = User::new();
        let run = start_trapping(&user, options);
        user.wait_until_ran("a b");
        for id in family(run.id()) {
            let _ = kill_process(Pid::from_raw(id.try_into().unwrap()).unwrap(), Signal::TERM);
        }
        run.ended().expect(75).says("0 done");
        user.write("go", "");
        assert_eq!(start_trapping(&user, "").ended().expect(0).stdout, "a\nb\n");
    }
}

#[test]
fn a_handler_that_exits_with_143_leaves_its_input_undone_if_the_run_notices_no_signal() {
    let user = User::new();
    let script = r#"trap 'exit 143' TERM; [ -e go ] || kill $$; echo "$1""#;
    let call = || {
        let mut command = user.command("run --retries 0 --resume sh -c");
        command.args([script, "sh", ":::", "a"]);
        env::spawn(command).ended()
    };

    call().expect(1).says("0 done");

    user.write("go", "");
    assert_eq!(call().expect(0).stdout, "a\n");
}

#[test]
fn a_reply_after_a_signal_to_all_processes_leaves_no_input_done() {
    let user = User::new();
    let script = r#"trap 'is_cut=1' TERM; is_cut=
while read -r line; do echo "$line" >> ran; until [ "$is_cut" ]; do sleep 0.02; done; echo half; done"#;
    let mut command = user.command("run -j 1 --lines sh -c");
    command.args([script, ":::", "a"]);
    let run = env::spawn(command);
    user.wait_until_ran("a");

    for id in family(run.id()) {
        let _ = kill_process(Pid::from_raw(id.try_into().unwrap()).unwrap(), Signal::TERM);
    }

    run.ended().expect(75).says("0 done");
}

#[test]
#[ignore = "real time"]
fn a_signal_that_reaches_the_commands_first_leaves_no_input_done() {
    let user = User::new();
    let script = format!("sleep 2; {TRAPPING}");
    let mut command = user.command("run sh -c");
    command.args([&script, "sh", ":::", "a"]);
    let run = env::spawn(command);
    user.wait_until_ran("a");
    // The command has exited before the watchdog and the run get the signal.
    for id in family(run.id()).into_iter().rev() {
        let _ = kill_process(Pid::from_raw(id.try_into().unwrap()).unwrap(), Signal::TERM);
        let is_running = || {
            fs::read_to_string(format!("/proc/{id}/stat"))
                .is_ok_and(|it| it.contains("(sh) ") && !it.contains(") Z "))
        };
        while is_running() {
            std::thread::yield_now();
        }
    }
    run.ended().expect(75).says("0 done");
}

/// Python removes its handler while it exits. The run must still wait for the signal, here for the full 100 ms.
#[test]
#[cfg(target_os = "linux")]
#[ignore = "real time, needs Python"]
fn the_run_waits_for_a_signal_after_a_handler_that_is_gone_at_the_exit() {
    let user = User::new();
    let program = "import os, signal, sys, time
signal.signal(signal.SIGTERM, lambda *_: sys.exit(print('stopped')))
time.sleep(2)
print(os.getpid(), file=open('ran', 'w'), flush=True)
time.sleep(600)";
    let mut command = user.command("run python3 -c");
    command.args([program, ":::", "a"]);
    let mut run = env::spawn(command);
    let id = env::wait_for("the command to start", || user.ran().parse().ok());

    let signalled = Instant::now();
    kill_process(Pid::from_raw(id).unwrap(), Signal::TERM).unwrap();
    assert_eq!(run.line(), "stopped");

    assert!(signalled.elapsed() >= Duration::from_millis(100));
    run.ended().expect(0);
}

#[test]
fn a_signal_to_the_run_alone_lets_its_commands_count() {
    let user = User::new();
    let mut run = start_trapping(&user, "");
    user.wait_until_ran("a b");
    run.signal(Signal::TERM);
    run.message("stopping");
    user.write("go", "");
    assert_eq!(run.ended().expect(75).stdout, "a\nb\n");
    start_trapping(&user, "")
        .ended()
        .expect(0)
        .says("2 done earlier");
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "slow"]
fn one_signal_ends_a_run_whose_command_buffers_its_replies() {
    for (reply, stdout) in [("s/^/x/", "xa\n"), ("d", "")] {
        let user = User::new();
        let mut command = user.command("run -j 1 --lines sh -c");
        command.args([&format!("tee ran | sed {reply}"), ":::", "a", "b"]);
        let run = env::spawn(command);
        user.wait_until_ran("a");

        run.signal(Signal::TERM);

        assert_eq!(run.ended().expect(75).stdout, stdout);
    }
}

#[test]
#[ignore = "slow"]
fn inputs_with_a_suspect_reply_run_again() {
    let two_lines = r#"while read -r line; do [ $line != c -o -e fixed ] || line="$line\nx"; printf "$line\n"; done"#;
    let late_failure = "cat; test -e fixed";
    let two_replies = r#"while read -r line; do id=${line%%,*}; body=${line#*'"body":'}
reply="$id,\"output\":${body%%,*}}"; case $line in *'"b"'*) [ -e fixed ] || echo "$reply" ;; esac; echo "$reply"; done"#;
    for (options, script, again) in [
        ("--lines", two_lines, "abc"),
        ("--lines -S :", two_lines, "abc"),
        ("--lines", late_failure, "d"),
        ("--json-lines", two_replies, "b"),
    ] {
        let user = User::new();
        let call = || {
            let mut command =
                user.command(&format!("run -k -j 1 --retries 0 {options} --resume sh -c"));
            command.args([script, ":::", "a", "b", "c", "d"]);
            env::spawn(command).ended()
        };
        call()
            .expect(1)
            .says("with a suspect reply")
            .says("::: <INPUTS>");
        assert_eq!(user.jobs()[0]["state"], "failed");
        user.write("fixed", "");
        assert_eq!(call().expect(0).stdout.replace('\n', ""), again, "{script}");
    }
}

#[test]
fn a_job_that_is_in_doubt_says_why_it_keeps_failing() {
    let user = User::new();
    let line = "worker run --quiet --kill-after 100ms --lines --resume sh -c 'cat; sleep 9' ::: a";
    for _ in 0..2 {
        user.bash(line).expect(1).says("leave out --resume");
    }
    user.bash(&format!("{line} b"))
        .says("may lack their result");
}

#[test]
#[ignore = "slow"]
fn old_failures_do_not_pass_for_a_missing_program() {
    let user = User::new();
    user.write("unpack", r#"case $1 in *.rar) exit 127 ;; esac; echo "$1""#);
    let call = |options: &str, more: &str| {
        user.worker(&format!(
            "run -j 1 --retries 0 {options} --resume sh unpack ::: a x.rar y.rar z.rar {more}"
        ))
    };
    call("", "").expect(1);
    // A call that stops early must not make the job forget its failures.
    call("--max-tasks 1", "b").expect(75);
    assert_eq!(call("", "b").expect(1).stdout, "b\n");
    assert_eq!(call("-S :", "b c").expect(1).stdout, "c\n");
    user.worker("run --resume").expect(1).says("3 failed");
    call("", "1.rar 2.rar 3.rar").expect(78).says("is missing");
}

#[test]
#[ignore = "slow"]
fn status_and_wait_agree_that_a_shorter_list_has_ended_the_job() {
    for (environment, status) in [
        ("", "waiting 0, running 0, delayed 0, dead 0"),
        ("unset AMQP_URL;", "is done"),
    ] {
        let user = User::new();
        let line = "worker run -j 1 --halt soon,fail=1 --resume test b !=";
        user.bash(&format!("{line} ::: a b c d")).expect(1);
        user.bash(&format!("{environment} {line} ::: a")).expect(0);
        assert_eq!(user.jobs()[0]["state"], "done");
        let shown = user.bash("worker status --job last 2>&1").expect(0);
        assert!(shown.stdout.contains(status), "{shown}");
        let wait = user.worker("wait --job last --log-format json").expect(0);
        assert_eq!(wait.events("idle").len(), 1);
    }
}

#[test]
#[ignore = "slow"]
fn a_task_that_somebody_has_added_keeps_failing_the_job() {
    let user = User::new();
    user.again("", "a").expect(0);
    env::new_task(env::shared(), &user.latest_name(), &["bad"]).expect(0);
    for _ in 0..2 {
        user.again("", "a b").expect(1).says("1 failed");
    }
    assert_eq!(user.jobs()[0]["state"], "failed");
    user.write("fixed", "");
    user.again("", "a b").expect(0);
    assert_eq!(user.ran(), "a b bad bad bad");
}

#[test]
#[ignore = "slow"]
fn a_quiet_run_says_why_it_fails() {
    let user = User::new();
    let failed = user.worker("run --quiet --retries 0 test ok = ::: ok lemon");
    failed.expect(1).says("exit code 1").says("lemon");
    let closed =
        user.bash("worker run --quiet seq ::: 100000 100000 | head -n 1; exit ${PIPESTATUS[0]}");
    closed.expect(74).says("stdout was closed");
}

#[test]
#[ignore = "slow"]
fn the_log_of_an_earlier_call_does_not_block_the_line() {
    let user = User::new();
    fs::create_dir(user.path("trial")).unwrap();
    user.again("--joblog trial/log", "a bad").expect(1);
    fs::remove_dir_all(user.path("trial")).unwrap();
    user.again("", "a b")
        .expect(0)
        .says("continuing without the --joblog");
    for (log, inputs) in [("mon", "c"), ("tue", "d"), ("mon", "e")] {
        user.again(&format!("--joblog {log}"), inputs).expect(0);
    }
    assert_eq!(user.read("mon").lines().count(), 3);
}

#[test]
fn the_job_continues_under_another_name_of_its_broker() {
    let (mut user, name) = (User::new(), env::unique("alias"));
    let options = format!("-q {name}");
    user.again(&options, "a").expect(0);
    let names = ["127.0.0.1", "localhost"];
    let (own, alias) = if user.url.contains(names[0]) {
        names.into()
    } else {
        (names[1], names[0])
    };
    user.url = user.url.replace(own, alias);
    user.again(&options, "a b").expect(0);
    assert_eq!(user.ran(), "a b");
}

#[test]
#[ignore = "slow"]
fn a_strangers_queue_with_the_jobs_name_is_left_alone() {
    let (user, name) = (User::new(), env::unique("taken"));
    let options = format!("-q {name}");
    user.again(&options, "a").expect(0);
    let stranger = User::new();
    stranger
        .worker(&format!("delete --yes {options}"))
        .expect(0);
    stranger.again(&options, "x").expect(0);
    user.bash("cd ../state/work-queue/jobs; mv * other-broker")
        .expect(0);
    let refused = user.again(&options, "a b").expect(73);
    let refused = refused.says("or start a new job with another name");
    assert!(!refused.stderr.contains("delete"), "{refused}");
}

#[test]
#[ignore = "slow"]
fn a_name_that_was_taken_for_the_program_gets_the_line_with_q() {
    let user = User::new();
    user.bash("ln -s /bin/echo import").expect(0);
    let missing = user.worker("run -j 2 --resume no-such-inbox ./import ::: a b");
    missing
        .expect(78)
        .says("the same line with --resume -q no-such-inbox");
    let command = user.command("run -j 2 --resume no-such-inbox ./import ::: a b");
    let (_, screen) = env::Terminal::run(&command, 200, 24).ended();
    let line = "worker run -j 2 --resume -q no-such-inbox ./import ::: <INPUTS>";
    assert!(screen.contains(line), "{screen}");
}
