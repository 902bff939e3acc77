use super::{User, outputs};
use crate::env::{self, Admin};
use rustix::process::{Pid, Signal, kill_process};
use std::fs;
use std::io::Write as _;
use std::process::Stdio;
use std::time::{Duration, Instant};

#[test]
fn an_interrupted_job_continues_where_it_was() {
    let user = User::new();
    let mut run = user.start("-j 1", "a slow b c");
    user.wait_until_ran("a slow");
    run.signal(Signal::INT);
    run.message("stopping after 1 running input");
    user.write("go", "");
    let first = run.ended().expect(75).says("2 done, 2 left");
    let name = user.latest_name();
    first.says(&format!("to continue:\n  worker run --resume {name}\n"));

    let named = user.start(&format!("-j 1 -q {name}"), "d").ended();
    let named = named.expect(73).says("is in use");
    assert!(!named.stderr.contains("new job;"), "{named}");

    // The same line is a new job, and a later one that is done does not hide this one.
    let again = user.start("-j 1", "d").ended().expect(0);
    again.says(&format!("job {name} still has 2 inputs"));
    assert_eq!(user.ran(), "a d slow");

    let resumed = user
        .worker("run --resume -j 3")
        .expect(0)
        .has_done_in_all(4);
    resumed.says(&format!("resuming job {name}\n"));
    assert_eq!(user.ran(), "a b c d slow");
    user.worker(&format!("run --resume {name}"))
        .expect(0)
        .says("is done");
}

#[test]
fn a_run_that_is_stopped_during_its_last_input_does_not_ask_to_be_continued() {
    let user = User::new();
    let mut run = user.start("-j 1", "a slow");
    user.wait_until_ran("a slow");
    run.signal(Signal::INT);
    run.message("stopping after 1 running input");
    user.write("go", "");

    let ended = run.ended().expect(75).says("2 done");
    assert!(!ended.stderr.contains("to continue"), "{ended}");

    // The line stays, because the run cannot rule out that somebody has added tasks to its queue.
    ended.says("every input of the list is done; to close the job:\n  worker run --resume ");
    user.worker("run --resume").expect(0);
    assert_eq!(user.ran(), "a slow");
}

#[test]
#[ignore = "slow"]
fn a_killed_job_keeps_its_order_and_its_held_output() {
    let user = User::new();
    let mut run = user.start("-k -j 2 -p 2", "a slow1 b c slow2 d");
    // A task is delivered only after an earlier one is acknowledged.
    user.wait_until_ran("a b c slow1 slow2");
    env::wait_for("the list", || user.jobs()[0]["sent"].as_u64());
    run.kill();
    assert_eq!(run.ended().stdout, outputs("a"));
    env::wait_for("the requeue", || {
        (user.jobs()[0]["left"] == 3).then_some(())
    });
    user.write("go", "");
    let resumed = user.worker("run --resume").expect(0).has_done_in_all(6);
    assert_eq!(resumed.stdout, outputs("slow1 b c slow2 d"));
    assert_eq!(user.ran(), "a b c d slow1 slow1 slow2 slow2");
}

#[test]
fn dead_letters_run_again_in_the_recorded_directory() {
    let user = User::new();
    let mut command = user.command("run -k --retries 0 perl -e");
    command.args([
        r#"print "@ARGV $ENV{PWD}\n" if -e "fixed" or die"#,
        ":::",
        "a",
        "b",
    ]);
    env::spawn(command).ended().expect(1);
    user.write("fixed", "");
    let elsewhere = |arguments: &str| {
        let mut command = user.command(arguments);
        command.current_dir("/").env("PWD", "/");
        env::spawn(command).ended()
    };
    elsewhere("run --resume")
        .expect(73)
        .says("no job was started in this directory");
    elsewhere("run --resume unknown")
        .expect(73)
        .says("there is no job `unknown`");
    let resumed = elsewhere(&format!("run --resume {}", user.latest_name())).expect(0);
    let directory = fs::canonicalize(user.path("")).unwrap();
    assert_eq!(
        resumed.stdout,
        format!("a {0}\nb {0}\n", directory.display())
    );
}

#[test]
#[ignore = "slow"]
fn a_job_follows_its_directory_with_workdir() {
    for hosts in ["", "-S :"] {
        let user = User::new();
        fs::create_dir(user.path("old")).unwrap();
        let mut first = user.script(&format!("--retries 0 --joblog log {hosts}"), "::: bad");
        first.current_dir(user.path("old"));
        env::spawn(first).ended().expect(1);
        fs::rename(user.path("old"), user.path("new")).unwrap();
        let resume = format!("run --resume {}", user.latest_name());
        user.worker(&resume).expect(78).says("--workdir DIR");
        let mistyped = user.worker(&format!("{resume} --workdir nwe"));
        mistyped.expect(78).says("cannot use --workdir nwe");
        user.worker(&format!("{resume} --workdir new")).expect(1);
        // The job remembers its new directory.
        user.write("new/fixed", "");
        assert_eq!(user.worker(&resume).expect(0).stdout, outputs("bad"));
    }
}

#[test]
#[ignore = "slow"]
fn the_tasks_directory_moves_with_the_jobs() {
    let user = User::new();
    fs::create_dir_all(user.path("old/sub")).unwrap();
    let mut first = user.command("run --retries 0 --workdir sub cat ::: a");
    first.current_dir(user.path("old"));
    env::spawn(first).ended().expect(1);
    fs::rename(user.path("old"), user.path("new")).unwrap();
    user.write("new/a", "outer\n");
    user.write("new/sub/a", "inner\n");
    let resume = format!("run --resume {} --workdir new", user.latest_name());
    assert_eq!(user.worker(&resume).expect(0).stdout, "inner\n");
}

#[test]
#[ignore = "real time"]
fn a_list_that_was_cut_short_never_succeeds() {
    // Ctrl+C may end the writer of the list up to 100 ms before it reaches the reader. On a busy machine, it
    // takes several tries to be that quick.
    let (user, run) = env::with_set_up("a prompt signal", || {
        let user = User::new();
        let mut command = user.script("", "");
        command.stdin(Stdio::piped());
        let mut run = env::spawn(command);
        let mut list = run.stdin();
        writeln!(list, "slow").unwrap();
        user.wait_until_ran("slow");
        let closed = Instant::now();
        drop(list);
        run.signal(Signal::INT);
        run.message("stopping");
        let is_prompt = closed.elapsed() < Duration::from_millis(100);
        user.write("go", "");
        if is_prompt {
            return Some((user, run));
        }
        run.ended().expect(75);
        None
    });
    run.ended().expect(75).says("not sent completely");
    user.worker("run --resume")
        .expect(75)
        .says("not sent completely");
    assert_eq!(user.jobs()[0]["state"], "incomplete");
}

#[test]
#[ignore = "slow"]
fn a_file_is_sent_whole_in_spite_of_ctrl_c() {
    let user = User::new();
    user.write("list", format!("slow\n{}", env::numbered(20_000)));
    let mut run = env::spawn(user.script("-j 1 --file list", ""));
    user.wait_until_ran("slow");
    run.signal(Signal::INT);
    run.message("stopping");
    user.write("go", "");
    run.ended().expect(75).says("1 done, 20000 left");
    assert_eq!(user.jobs()[0]["sent"], 20_001);
}

#[test]
#[ignore = "slow"]
fn a_list_with_an_error_runs_as_far_as_it_was_sent() {
    let user = User::new();
    user.start("--max-tasks 1", "a b c").ended().expect(75);
    let mut command = user.command("run --csv - echo {a}");
    command.stdin(Stdio::piped());
    let mut run = env::spawn(command);
    let mut list = run.stdin();
    list.write_all(format!("a,b\n{}", "1,2\n".repeat(100)).as_bytes())
        .unwrap();
    assert_eq!(run.line(), "1");
    list.write_all(b"3,4,5\n").unwrap();
    drop(list);
    run.ended()
        .expect(74)
        .says("100 done")
        .says("not sent completely");
    let skipped = format!("skipping the newer job {}", user.latest_name());
    user.worker("run --resume").expect(75).says(&skipped);
}

#[test]
#[ignore = "real time"]
fn a_pipe_may_end_just_after_the_worker() {
    // The run gives up the pipe a second after the worker has stopped. A try that took longer proves nothing.
    let sent = env::with_set_up("a prompt end of the pipe", || {
        let user = User::new();
        let mut command = user.script("--max-tasks 1 --log-format json", "");
        command.stdin(Stdio::piped());
        let mut run = env::spawn(command);
        let mut list = run.stdin();
        writeln!(list, "a\nb").unwrap();
        let stopped = run.event("stopped");
        drop(list);
        let sent = run.ended().expect(75).events("job")[0]["sent"].as_u64();
        let stopped_at = humantime::parse_rfc3339(stopped["time"].as_str().unwrap()).unwrap();
        let is_prompt = stopped_at.elapsed().unwrap_or_default() < Duration::from_secs(1);
        (sent.is_some() || is_prompt).then_some(sent)
    });
    assert_eq!(sent, Some(2));
}

#[test]
fn output_that_ctrl_c_has_cut_off_comes_with_the_resume() {
    std::thread::scope(|scope| {
        for options in ["", "-k", "-S :"] {
            scope.spawn(move || {
                let user = User::new();
                let mut command = user.script(options, "::: slow");
                command.stdout(Stdio::piped()).stderr(Stdio::piped());
                let mut run = env::launch(&mut command);
                user.wait_until_ran("slow");
                drop(run.stdout.take());
                kill_process(Pid::from_child(&run), Signal::INT).unwrap();
                let mut messages = env::messages_of(&mut run);
                assert!(messages.any(|line| line.contains("stopping")));
                user.write("go", "");
                let status = env::wait_for("the exit", || run.try_wait().unwrap());
                assert_eq!(status.code(), Some(75), "{options}");
                let resumed = user.worker("run --resume").expect(0);
                assert_eq!(resumed.stdout, outputs("slow"), "{options}");
            });
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_kill_does_not_hide_a_task_that_is_gone_without_success() {
    std::thread::scope(|scope| {
        for (options, removal, totals) in [
            (
                "--retries 0",
                "dead drop --yes",
                "1 done, 1 done earlier, 1 cancelled",
            ),
            (
                "--on-failure drop",
                "purge --yes",
                "0 done, 1 done earlier, 2 cancelled",
            ),
        ] {
            scope.spawn(move || {
                let user = User::new();
                let mut run = user.start(&format!("-j 1 -p 1 {options}"), "a bad slow");
                user.wait_until_ran("a bad slow");
                env::wait_for("the list", || user.jobs()[0]["sent"].as_u64());
                run.kill();
                let name = user.latest_name();
                let queue = Admin::new(env::shared(), "counter");
                queue.wait_for_ready_in(&name, 1);
                user.worker(&format!("{removal} -q {name}")).expect(0);
                user.write("go", "");
                user.worker("run --resume").expect(1).says(totals);
            });
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_resume_reads_paths_where_it_is_typed_and_keeps_no_bad_option() {
    let user = User::new();
    let mut first = user.command("run --retries 0 -S : --workdir");
    first
        .arg(user.path("far"))
        .args(["test", "-e", ":::", "fixed"]);
    env::spawn(first).ended().expect(1);
    fs::create_dir(user.path("other")).unwrap();
    user.write("fixed", "");
    let resume = format!("run --resume {}", user.latest_name());
    let elsewhere = |options: &str| {
        let mut command = user.command(&format!("{resume} {options}"));
        command.current_dir(user.path("other"));
        env::spawn(command).ended()
    };
    elsewhere("--slf nope").expect(78).says("other/nope");
    elsewhere("").expect(1).says("this machine: input");
    elsewhere("-S : --log-dir logs").expect(0);
    assert!(user.path("other/logs").exists());
}

#[test]
fn a_job_of_format_15_keeps_the_meaning_of_its_placeholders() {
    let user = User::new();
    user.write("list", "{\"dir\": \"data/x/\"}\n");
    let line = r#"worker run --retries 0 --fields sh -c 'test -e ok && echo "$@"' sh '[{dir/}]' '{a:{b:{dir}}}' < list"#;
    user.bash(line).expect(1);

    let script = r#"
        record=$(grep -rl '"format": 17' "$XDG_STATE_HOME") && sed '/"format": 17/d' "$record" > old && cp old "$record" &&
        touch ok && worker run --resume"#;
    assert_eq!(user.bash(script).expect(0).stdout, "[] {a:{b:data/x/}\n");
    assert_eq!(user.bash(line).expect(0).stdout, "[x] {a:{b:data/x/}}\n");
}

#[test]
fn a_job_of_format_16_keeps_the_meaning_of_its_placeholders() {
    let user = User::new();
    let line = "worker run --retries 0 'test -e ok && echo [{.}]' ::: .env";
    user.bash(line).expect(1);

    let script = r#"
        record=$(grep -rl '"format": 17' "$XDG_STATE_HOME") && sed '/"format"/s/17/16/' "$record" > old && cp old "$record" &&
        ! worker run --resume && touch ok && worker run --resume"#;
    assert_eq!(user.bash(script).expect(0).stdout, "[]\n");
    assert_eq!(user.bash(line).expect(0).stdout, "[.env]\n");
}
