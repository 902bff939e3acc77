use super::live::here_and_on_a_host;
use super::{User, outputs};
use crate::env::{self, Terminal};
use rustix::process::Signal;
use std::io::Write as _;
use std::process::Stdio;

#[test]
fn stdout_has_each_output_in_one_piece_and_nothing_else() {
    let user = User::new();
    let mut run = user.start("-j 2", "slow a");
    assert_eq!([run.line(), run.line()], ["begin a", "end a"]);
    user.write("go", "");
    let ended = run.ended().expect(0).says("2 done");
    assert_eq!(ended.stdout, outputs("a slow"));
}

#[test]
#[ignore = "slow"]
fn only_the_last_attempt_prints() {
    let user = User::new();
    let mut command = user.command("run -j 1 --backoff 1ms sh -c");
    command.args([
        "echo $0 $TASK_ATTEMPT; [ $0$TASK_ATTEMPT = a2 ]",
        ":::",
        "a",
        "b",
    ]);
    assert_eq!(env::spawn(command).ended().expect(1).stdout, "a 2\nb 4\n");
}

#[test]
#[ignore = "slow"]
fn a_last_attempt_with_other_stderr_is_shown_although_its_last_line_is_the_same() {
    let line = r#"worker run --retries 1 --backoff 10ms \
        'test -e {} && echo real cause >&2; touch {}; echo "make: Error 1" >&2; exit 2' ::: a"#;
    User::new().bash(line).expect(1).says("real cause");
}

#[test]
#[ignore = "slow"]
fn retries_that_fail_alike_are_shown_once() {
    here_and_on_a_host(|user, options| {
        let run = |verbosity: &str| {
            let options = format!("{options} {verbosity}");
            let ended = user.start(&options, "bad1 bad2 bad3 bad4").ended();
            ended.expect(1).says("0 done, 4 failed")
        };
        // The warnings about retries, the warnings about last attempts, and the error messages of one input.
        let counts = |stderr: &str| {
            let errors = stderr.lines().filter(|line| *line == "cannot read bad3");
            let count = |text| stderr.matches(text).count();
            [count("; retry in "), count("; giving up"), errors.count()]
        };

        let brief = run("");
        assert_eq!(counts(&brief.stderr), [4, 0, 1], "{brief}");

        let verbose = run("--verbose");
        assert_eq!(counts(&verbose.stderr), [12, 4, 4], "{verbose}");
    });
}

#[test]
#[ignore = "slow"]
fn a_retry_with_another_error_and_a_recovery_are_shown() {
    let line =
        "'[ $TASK_ATTEMPT = 3 ] || { echo error $TASK_ATTEMPT of {} >&2; exit $TASK_ATTEMPT; }'";
    User::new()
        .bash(&format!("worker run --backoff 1ms {line} ::: a"))
        .expect(0)
        .says("error 2 of a\nwarning: input `a` failed (attempt 2: exit code 2; retry in ")
        .says("input `a` has recovered after a retry");
}

#[test]
#[ignore = "slow"]
fn keep_order_holds_output_of_any_size() {
    let user = User::new();
    let script = "case $0 in 1) until [ -e 3 ]; do sleep 0.02; done;; 2) head -c 20000000 /dev/zero;; esac; \
                  echo $0; touch $0";
    let mut command = user.command("run -k -j 2 sh -c");
    command.args([script, ":::", "1", "2", "3"]);
    let ended = env::spawn(command).ended();
    assert_eq!(ended.status.code(), Some(0), "{}", ended.stderr);
    env::assert_same(
        ended.stdout.as_bytes(),
        format!("1\n{}2\n3\n", "\0".repeat(20_000_000)),
    );
}

#[test]
fn failures_end_with_their_causes_and_with_commands_that_work() {
    let user = User::new();
    let ended = user.start("--retries 0", "a bad1 bad2").ended().expect(1);
    let ended = ended
        .says("1 done, 2 failed")
        .says("2 inputs: exit code 3: cannot read");
    user.write("fixed", "");
    let hints = ended
        .stderr
        .lines()
        .filter_map(|line| Some(line.split_once(" worker ")?.1));
    let mut hints: Vec<_> = hints.collect();
    hints.rotate_left(1);
    let expected = ["cannot read", "end bad1"];
    assert_eq!(hints.len(), expected.len(), "{ended}");
    for (hint, text) in hints.into_iter().zip(expected) {
        let ended = user.worker(hint).expect(0);
        assert!(ended.stdout.contains(text), "{ended}");
    }
}

#[test]
#[ignore = "slow"]
fn a_task_that_is_gone_without_success_fails_the_job() {
    std::thread::scope(|scope| {
        for removal in ["purge --yes", "cancel --body a"] {
            scope.spawn(move || {
                let user = User::new();
                let run = user.start("-j 1 -p 1", "slow a");
                user.wait_until_ran("slow");
                env::wait_for("the list", || user.jobs()[0]["sent"].as_u64());
                user.worker(&format!("{removal} -q {}", user.latest_name()))
                    .expect(0);
                user.write("go", "");
                run.ended()
                    .expect(1)
                    .says("1 done, 1 cancelled, dropped, or gone");
                assert_eq!(user.jobs()[0]["state"], "failed");
            });
        }
        User::new()
            .start("--on-failure drop", "bad")
            .ended()
            .expect(1);
    });
}

#[test]
fn quiet_and_json_say_only_what_they_should() {
    let user = User::new();
    let quiet = user.start("--quiet", "a").ended().expect(0);
    assert_eq!((quiet.stdout, quiet.stderr), (outputs("a"), String::new()));
    let json = user
        .start("--log-format json --retries 0", "a bad")
        .ended()
        .expect(1);
    assert_eq!(json.bodies("done"), ["a"]);
    let job = &json.events("job")[0];
    assert_eq!([&job["sent"], &job["done"], &job["dead"]], [2, 1, 1]);
    json.says("end a").says("worker run --resume");
}

#[test]
fn a_terminal_shows_the_progress_below_the_output() {
    let user = User::new();
    let terminal = Terminal::run(
        &user.script("-j 1 --retries 0", "::: a b c bad slow"),
        80,
        24,
    );
    let screen = terminal.shows("75%  3 done, 1 failed");
    assert!(screen.starts_with(&outputs("a b c")), "{screen}");
    user.write("go", "");
    let (code, screen) = terminal.ended();
    assert!(
        code == 1 && screen.contains("end slow\njob sh-") && !screen.contains('%'),
        "{screen}"
    );
}

#[test]
#[ignore = "slow"]
fn without_a_terminal_verbose_names_the_input_that_holds_a_job_up() {
    let user = User::new();
    let mut run = user.start("--verbose -j 2", "a slow");
    let note = run.message("oldest, running for ");
    let is_right = note.contains("1 done, 0 failed, 1 running") && note.trim().ends_with(": slow");
    assert!(is_right, "{note}");
    user.write("go", "");
    run.ended().expect(0);
}

#[test]
#[ignore = "slow"]
fn the_progress_counts_retries_and_names_the_input_that_holds_it_up() {
    let user = User::new();
    let script = "[ $1 = bad ] && exec test -e go; until [ -e go ]; do sleep 0.1; done";
    let mut command = user.command("run -j 1 -p 1 --backoff 1ms sh -c");
    command.args([script, "sh", ":::", "bad", "slow\x1b[2J\n."]);
    let terminal = Terminal::run(&command, 80, 24);
    terminal.shows("1 running, 1 to retry, ");
    let screen = terminal.shows(r"s: slow\x1b[2J\n.");
    // The retry has long left its delay queue.
    let (_, rest) = screen.split_once("1 to retry, ").expect(&screen);
    let (seconds, rest) = rest.split_once("s so far").expect(&screen);
    assert!(seconds.parse::<u32>().unwrap() >= 10, "{screen}");
    assert!(rest.contains("\noldest, running for "), "{screen}");
    user.write("go", "");
    let (code, screen) = terminal.ended();
    assert!(code == 0 && !screen.contains("oldest"), "{screen}");
}

#[test]
fn an_ok_exit_code_is_a_success_on_any_host() {
    let user = User::new();
    user.write("match", "x\n");
    user.write("other", "y\n");
    for hosts in ["", "-S :"] {
        let line = format!("run {hosts} --ok-exit 1 grep -l x ::: match other");
        let ended = user.worker(&line).expect(0).says("2 done");
        assert_eq!(ended.stdout, "match\n");
    }
}

#[test]
#[ignore = "slow"]
fn a_job_needs_no_history() {
    let (broker, mut user, name) = (env::shared(), User::new(), env::unique("no-history"));
    let rights = "^(?!.*history$)";
    broker.add_users([(&*name, "secret", [rights; 3])]);
    user.url = broker.url_with(&format!("{name}:secret"), "");
    let mut command = user.script("--log-format json", "");
    command.stdin(Stdio::piped());
    let mut run = env::spawn(command);
    let mut list = run.stdin();
    writeln!(list, "a").unwrap();
    // Without a history, the worker cannot know that the list goes on.
    run.event("stopped");
    writeln!(list, "b").unwrap();
    drop(list);
    assert_eq!(run.ended().expect(0).events("job")[0]["done"], 2);
    assert_eq!(user.ran(), "a b");
    user.url.clone_from(&broker.url);
    broker.delete_users([&*name]);
}

#[test]
fn hangup_stays_ignored_under_nohup() {
    let user = User::new();
    let inner = user.script("-j 1", "::: slow a");
    let mut command = user.wrapped(&["nohup"], &inner);
    command.stdin(Stdio::null());
    let run = env::spawn(command);
    user.wait_until_ran("slow");
    run.signal(Signal::HUP);
    user.write("go", "");
    run.ended().expect(0).says("2 done");
}

#[test]
fn a_full_ledger_stops_the_job_on_a_terminal_too() {
    let user = User::new();
    let mut inner = user.command("run -k -j 2 sh -c");
    inner.args(["[ $0 = 2 ] && seq 30000 || sleep 50", ":::", "1", "2"]);
    let limit = r#"trap "" XFSZ; ulimit -f 64; exec "$@""#;
    let command = user.wrapped(&["sh", "-c", limit, "sh"], &inner);
    let (code, screen) = Terminal::run(&command, 200, 24).ended();
    assert!(code == 74 && screen.contains("cannot write to"), "{screen}");
    assert_eq!(user.jobs()[0]["left"], 2);
}

#[test]
#[ignore = "slow"]
fn output_that_went_elsewhere_is_reported() {
    let user = User::new();
    user.start("--max-tasks 1", "a b").ended().expect(75);
    let other = format!("--history --max-tasks 1 -q {} -- echo", user.latest_name());
    user.worker(&other).expect(0);
    let resumed = user
        .worker("run --resume")
        .expect(0)
        .says("1 done, 1 done earlier");
    resumed.says("another worker has printed the stdout of 1 successful input");
}

#[test]
fn the_summary_shows_the_names_of_columns() {
    let user = User::new();
    user.write("people.csv", "First Name,zip_code\nAnn,75\nBo,12\n");

    let ended = user
        .bash("worker run --retries 0 --csv people.csv 'echo {zip}'")
        .expect(1);
    let cause = ended
        .stderr
        .lines()
        .find(|line| line.starts_with("2 inputs: "));
    let names = "fields present: First Name, zip_code";
    assert!(cause.is_some_and(|line| line.ends_with(names)), "{ended}");
}

#[test]
#[ignore = "slow"]
fn the_summary_says_that_stdout_holds_partial_output() {
    let remark = "stdout holds partial output of 1 failed input\n";
    // `a` ends last, so that `-k` holds the other outputs back.
    let line = "case {} in a) until [ -e b ]; do sleep 0.02; done; echo whole ;; b) echo half; touch b; exit 3 ;; c) exit 3 ;; esac";

    for options in ["", "-k", "--line-buffer"] {
        let user = User::new();
        let mut command = user.command(&format!("run -j 2 --retries 0 {options}"));
        command.args([line, ":::", "a", "b", "c"]);
        env::spawn(command).ended().expect(1).says(remark);
    }
}

#[test]
fn a_file_that_resume_appends_to_gets_each_output_once() {
    // `a` ends last, so that `-k` holds the failed output back.
    let line = "'case {} in a) until [ -e b ]; do sleep 0.02; done ;; b) echo half; touch b; test -e fixed || exit 3 ;; esac; echo {}' ::: a b";

    for options in ["", "-k"] {
        let user = User::new();
        let first = format!("worker run --resume -j 2 --retries 0 {options} {line} >> out");
        for call in [&first, &first, "worker run --resume >> out"] {
            let ended = user.bash(call).expect(1).says("half\n").says(" >> out\n");
            ended.says("the stdout of 1 failed input went to stderr");
        }

        user.write("fixed", "");
        let ended = user.bash(&format!("{first} && cat out")).expect(0);
        assert_eq!(ended.stdout, "a\nhalf\nb\n", "{options}");
    }
}

#[test]
#[ignore = "slow"]
fn elsewhere_a_failed_input_prints_to_stdout_and_nothing_advises_appending() {
    let fails_after_printing = "'echo {}; until [ -s out ]; do sleep 0.02; done; false' ::: 0";
    for arguments in [
        "grep -c x ::: /dev/null > out",
        "--quiet grep -c x ::: /dev/null >> out",
        "--resume grep -c x ::: /dev/null | cat > out",
        &format!("--resume --line-buffer {fails_after_printing} >> out"),
    ] {
        let user = User::new();
        let ended = user.bash(&format!(
            "worker run --retries 0 {arguments}
            worker status --job last > /dev/null; cat out"
        ));

        assert_eq!(ended.stdout, "0\n", "{ended}");
        assert!(!ended.stderr.contains(">>"), "{ended}");
        ended.says("worker run --resume ");
    }
}
