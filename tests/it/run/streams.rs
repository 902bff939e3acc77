use super::User;
use super::live::here_and_on_a_host;
use crate::env;

#[test]
#[ignore = "slow"]
fn an_error_follows_the_output_of_its_input() {
    here_and_on_a_host(|user, options| {
        let line = "'echo == {}; [ {} != a ] || until [ -e c ]; do sleep 0.02; done; touch {}; echo no {} >&2'";
        for order in ["-k -j 3", "-k -j 3 --lb"] {
            let ended = user.bash(&format!(
                "rm -f c; worker run --quiet {order} {options} {line} ::: a b c 2>&1"
            ));
            assert_eq!(
                ended.expect(0).stdout,
                "== a\nno a\n== b\nno b\n== c\nno c\n",
                "{order}"
            );
        }
    });
}

#[test]
fn a_held_error_outlasts_a_kill() {
    let user = User::new();
    let mut command = user.command("run -k -j 2 -p 2 sh -c");
    command.args([
        "[ $0 = b ] || until [ -e go ]; do sleep 0.02; done; echo $0; echo no $0 >&2",
        ":::",
        "a",
        "b",
    ]);
    let mut run = env::spawn(command);
    env::wait_for("the held output", || {
        let job = user.jobs().pop()?;
        (job["done"] == 1 && job["sent"] == 2).then_some(())
    });
    run.kill();
    user.write("go", "");
    let resumed = user.bash("worker run --quiet --resume 2>&1").expect(0);
    assert_eq!(resumed.stdout, "a\nno a\nb\nno b\n");
}

#[test]
#[ignore = "real time"]
fn output_is_read_until_its_pipe_closes() {
    let user = User::new();
    let late = user
        .bash("worker run -k 'exec > >(sleep 0.1; cat); echo {}' ::: a b c")
        .expect(0);
    assert_eq!(late.stdout, "a\nb\nc\n");
    assert!(!late.stderr.contains("warning"), "{late}");
}

#[test]
#[ignore = "real time"]
fn a_plain_worker_only_warns_about_a_process_that_stays() {
    let queue = env::Admin::new(env::shared(), "late");
    env::new_task(env::shared(), &queue.queue, &["--each", "a", "b"]).expect(0);
    let command = env::sh("cat > /dev/null; { sleep 3; echo late; } &");
    let ended = env::worker_with(
        env::shared(),
        &queue.queue,
        &["--exit-when-empty"],
        &command,
    )
    .ended();
    assert_eq!(
        ended.expect(0).stderr.matches("output is dropped").count(),
        1
    );
}

#[test]
fn a_meter_is_live_and_each_piece_has_its_tag() {
    here_and_on_a_host(|user, options| {
        let meter =
            r#"'printf "1%%\r"; until [ -s out ]; do sleep 0.02; done; printf "2%%\r\n" # {}'"#;
        user.bash(&format!(
            "worker run --lb --tag {options} {meter} ::: a > out"
        ))
        .expect(0);
        assert_eq!(
            std::fs::read(user.path("out")).unwrap(),
            b"a\t1%\ra\t2%\r\n"
        );
    });
}

#[test]
#[ignore = "slow"]
fn a_quiet_run_places_the_error_of_an_input_that_has_recovered() {
    let user = User::new();
    let run = |noise: &str| {
        user.bash(&format!("worker run --quiet --backoff 1ms '[ $TASK_ATTEMPT = 2 ] || {{ {noise} false {{}}; }}' ::: z"))
    };
    run("echo busy >&2;")
        .expect(0)
        .says("busy\nwarning: input `z` has recovered");
    assert_eq!(run("").expect(0).stderr, "");
}

#[test]
fn a_resumed_job_counts_the_output_that_went_to_a_pipe() {
    let user = User::new();
    user.start("-j 1 --max-tasks 2", "a b c").ended().expect(75);
    user.worker("run --resume")
        .expect(0)
        .says("2 finished inputs went to a pipe");
}

#[test]
fn a_tag_obeys_the_users_escapes_but_not_those_of_an_input() {
    let ended =
        User::new().bash(r"worker run --tagstring '\033[1m{1}\t'$'\t' 'echo x # {}' ::: $'a\033'");
    assert_eq!(ended.expect(0).stdout, "\x1b[1ma\\x1b\t\t\tx\n");
}

#[test]
#[ignore = "needs GNU parallel"]
fn gnu_parallel_can_retry_a_command_of_several_lines() {
    let user = User::new();
    let line = r"$'test -e ready || exit 1\nif true; then\n\ttouch {}.out\nfi'";
    user.bash(&format!("worker run --retries 0 --joblog log {line} ::: a"))
        .expect(1);
    user.bash("touch ready; HOME=$PWD parallel --will-cite --retry-failed --joblog log")
        .expect(0);
    assert!(user.path("a.out").exists());
}

#[test]
#[ignore = "real time"]
fn a_suspension_does_not_use_up_the_wait_for_late_output() {
    let user = User::new();
    let mut command = user.command("run --quiet");
    let late = "exec > >(cat; touch waiting; until [ -e go ]; do sleep 0.02; done; sleep 0.1; echo end); echo {}";
    command.args([late, ":::", "a"]);
    let run = env::spawn(command);
    env::wait_for("the late writer", || {
        user.path("waiting").exists().then_some(())
    });
    run.signal(rustix::process::Signal::STOP);
    std::thread::sleep(std::time::Duration::from_millis(1200));
    user.write("go", "");
    run.signal(rustix::process::Signal::CONT);
    assert_eq!(run.ended().expect(0).stdout, "a\nend\n");
}

#[test]
fn an_error_is_printed_although_its_turn_never_comes() {
    let user = User::new();
    let line = "'[ {} = b ] || sleep 60; echo out; echo first >&2; echo last >&2; exit 3'";
    let ended = user.bash(&format!(
        "worker run --quiet -k -j 2 --halt now,fail=1 {line} ::: a b"
    ));
    assert_eq!(ended.says("first\nlast\n").stdout, "");
}

#[test]
fn live_lines_with_crlf_stay_whole() {
    let line = r#"'seq -f {}%g 100000 | sed "s/$/\r/"'"#;
    let ended = User::new().bash(&format!("worker run --lb -j 2 {line} ::: a b"));
    let stdout = ended.expect(0).stdout;
    assert_eq!(stdout.matches("\r\n").count(), 200_000);
}
