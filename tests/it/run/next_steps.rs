use super::User;
use crate::env;
use rustix::process::Signal;
use serde_json::Value;
use std::fs;

#[test]
#[ignore = "slow"]
fn a_failed_run_ends_with_each_cause_once() {
    let user = User::new();
    let line = "'case {} in a) ;; x*) echo bad >&2; exit 2 ;; *) echo no {} >&2; exit 3 ;; esac'";
    let long = "x".repeat(2000);
    let ended = user.bash(&format!(
        "worker run -j 1 --retries 0 {line} ::: a b1 c1 d1 e1 {long}"
    ));
    let (name, stderr) = (user.latest_name(), ended.expect(1).stderr);
    let (_, end) = stderr.split_once("1 done, 5 failed").unwrap();
    let lines: Vec<_> = end.lines().skip(1).collect();
    let first = "4 inputs: exit code 3: no {}|    b1|    c1|    d1|    and 1 more|1 input: exit code 2: bad";
    assert_eq!(lines[..6].join("|"), first);
    assert!(lines[6].starts_with("    xxx") && lines[6].chars().count() < 80);
    let last = format!(
        "to run the failed inputs again, with a corrected command if you add one:|  \
         worker run --resume {name}|details: worker dead list --job {name}"
    );
    assert_eq!(lines[7..].join("|"), last);
    assert!(stderr.lines().all(|line| line.len() < 160), "{stderr}");
    for word in ["task", "dead letter", "workers"] {
        assert!(!stderr.contains(word), "{stderr}");
    }
}

#[test]
#[ignore = "slow"]
fn the_first_retry_is_explained_unless_retries_were_asked_for() {
    let user = User::new();
    let notes = |options| {
        let ended = user.start(options, "bad1 bad2").ended().expect(1);
        ended
            .stderr
            .matches("up to 3 times; to turn retries off, add --retries 0")
            .count()
    };
    assert_eq!(["", "--retries 3"].map(notes), [1, 0]);
}

#[test]
#[ignore = "slow"]
fn a_short_job_ends_with_one_line_and_is_named_after_its_program() {
    let user = User::new();
    for line in [
        "X=1 touch",
        "'for i in 1; do touch {}; done'",
        "'cd . && X=$(date +%s) touch {}'",
    ] {
        let stderr = user
            .bash(&format!("worker run {line} ::: a"))
            .expect(0)
            .stderr;
        assert!(stderr.starts_with("job touch-"), "{stderr}");
        assert_eq!(stderr.lines().count(), 1, "{stderr}");
    }
}

#[test]
#[ignore = "slow"]
fn a_job_that_has_stopped_says_why_and_how_it_goes_on() {
    for (signal, reason) in [
        (Signal::HUP, "its terminal was closed"),
        (Signal::INT, "it got the signal INT"),
        (Signal::KILL, "it was killed"),
    ] {
        let user = User::new();
        let mut run = user.start("-j 1 -p 1", "slow b");
        user.wait_until_ran("slow");
        env::wait_for("the list", || (user.jobs()[0]["sent"] == 2).then_some(()));
        assert!(!user.worker("status --job last").stderr.contains("--resume"));
        if signal == Signal::KILL {
            run.kill();
        } else {
            run.signal(signal);
            let name = if signal == Signal::HUP {
                "SIGHUP"
            } else {
                "SIGINT"
            };
            run.message(&format!(
                "stopping after 1 running input; {name} again terminates it"
            ));
            user.write("go", "");
            run.ended().expect(75);
        }
        let line = format!("\n  worker run --resume {}\n", user.latest_name());
        for subcommand in ["status --job last", "jobs"] {
            let ended = user.worker(subcommand).expect(0).says(&line);
            ended.says(&format!("because {reason}"));
        }
        user.write("go", "");
        user.worker("run --resume").expect(0);
        assert!(!user.worker("status --job last").stderr.contains("--resume"));
    }
}

#[test]
fn later_commands_know_where_the_output_went() {
    let user = User::new();
    user.bash("worker run -j 1 --halt 1 'test {} = a && echo {}' ::: a b c > out")
        .expect(1);
    let line = format!("  worker run --resume {} >> out\n", user.latest_name());
    user.worker("status --job last")
        .says("(--halt)")
        .says(&line);
    let logs = user.worker("logs --job last a").expect(1);
    logs.says("/work/out; next time").says("add --log-dir DIR");
}

#[test]
fn deletion_is_explained_only_for_old_jobs() {
    let user = User::new();
    user.start("--retries 0", "bad").ended().expect(1);
    assert!(!user.worker("jobs").stderr.contains("--delete-older-than"));
    let found = user.bash("echo \"$XDG_STATE_HOME\"/work-queue/jobs/*/*/record.json");
    let path = found.stdout.trim();
    let mut record: Value = serde_json::from_slice(&fs::read(path).unwrap()).unwrap();
    record["started_ms"] = 1.into();
    fs::write(path, record.to_string()).unwrap();
    user.worker("jobs").says("--delete-older-than 30d");
}

#[test]
fn the_name_of_a_job_gets_its_option() {
    let user = User::new();
    user.worker("run true ::: a").expect(0);
    let name = user.latest_name();
    for subcommand in ["status", "dead"] {
        let ended = user.worker(&format!("{subcommand} {name}")).expect(2);
        ended.says(&format!("write --job {name}"));
    }
}

#[test]
#[ignore = "slow"]
fn a_long_job_points_to_its_history() {
    let user = User::new();
    let ended = user.worker("run sleep ::: 10").expect(0);
    ended.says(&format!(
        "\ndetails: worker history --job {}\n",
        user.latest_name()
    ));
}

#[test]
#[ignore = "slow"]
fn the_next_line_has_the_file_before_any_output_and_the_list_if_it_is_needed() {
    let user = User::new();
    user.bash("worker run --retries 0 false ::: a > out")
        .expect(1);
    let name = user.latest_name();
    let status = || user.worker("status --job last").expect(0);
    status().says(&format!("again:\n  worker run --resume {name} >> out\n"));
    let terminal = env::Terminal::run(&user.command("run --resume"), 200, 24);
    terminal.shows("repeat the command with `>> out`");
    assert_eq!(terminal.ended().0, 1);
    user.worker("dead drop --yes --job last").expect(0);
    status().says(&format!("  worker run --resume -q {name} "));
}

#[test]
fn the_history_accounts_for_a_list_that_was_sent_again() {
    let user = User::new();
    user.worker("run -j 1 --max-tasks 1 true ::: a b c")
        .expect(75);
    user.worker("run --resume true ::: a b c").expect(0);
    let history = user.worker("history --job last").expect(0).stdout;
    let totals = "sent 5, done 3, dead 0, cancelled 2, unaccounted for 0";
    assert!(history.contains(totals), "{history}");
}

#[test]
#[ignore = "slow"]
fn only_added_tasks_keep_an_old_job() {
    let user = User::new();
    user.worker("run --retries 0 test a = ::: a b").expect(1);
    user.worker("run --resume test a = ::: a").expect(0);
    let mut sender = env::on("new_task", &user.url, &user.latest_name());
    sender.arg("added");
    env::spawn(sender).ended().expect(0);
    let delete = || user.worker("jobs --delete-older-than 0 --yes");
    delete().expect(1).says("added later");
    user.worker("purge --yes --job last").expect(0);
    delete().expect(0);
}

#[test]
#[ignore = "slow"]
fn replaced_inputs_that_have_left_the_queue_hide_no_added_task() {
    let user = User::new();
    user.worker("run -j 1 --backoff 1h --max-tasks 2 test a = ::: a b c d e")
        .expect(75);
    // Only the retry of `b` stays behind.
    user.worker("run --job last --resume true ::: a f")
        .expect(0);
    let mut sender = env::on("new_task", &user.url, &user.latest_name());
    sender.arg("added");
    env::spawn(sender).ended().expect(0);
    user.worker("jobs --delete-older-than 0 --yes")
        .expect(1)
        .says("added later");
}

#[test]
#[ignore = "slow"]
fn the_tasks_of_a_list_that_was_cut_without_a_broker_keep_no_old_job() {
    let user = User::new();
    user.worker("run -j 1 --max-tasks 1 true ::: a b c")
        .expect(75);
    user.worker("run --job last --resume true ::: a").expect(0);
    user.worker("jobs --delete-older-than 0 --yes").expect(0);
}

#[test]
fn the_advised_line_of_a_job_with_outputs_still_makes_a_deleted_output() {
    let user = User::new();
    let name = crate::env::unique("packed");
    let script = format!(
        "run() {{ worker run -q {name} --output {{}}.out \"$1\" ::: a b; }}
         run 'echo old {{}} > {{out}}'; run 'echo new {{}} > {{out}}'
         worker run --resume {name} 2>&1 | tail -n 1"
    );
    let advised = user.bash(&script).stdout;
    let advised = advised
        .replace("-- <COMMAND>", "--changed run 'echo new {} > {out}'")
        .replace("<INPUTS>", "a b");

    user.bash(&format!("{advised} rm a.out; {advised}"))
        .expect(0);
    assert_eq!(user.bash("cat a.out b.out").stdout, "new a\nnew b\n");
}

#[test]
fn the_advised_line_closes_an_incomplete_job_with_outputs_and_continues_its_log() {
    let user = User::new();
    let interrupted = user.bash(
        r#"mkfifo pipe; exec 4<> pipe; echo a >&4
           "$0" run --joblog log --output {}.out 'echo {} > {out}' < pipe 4>&- & run=$!
           until [ -e a.out ]; do sleep 0.05; done; kill $run; wait $run"#,
    );
    let advice = interrupted.expect(75).stderr;
    let line = advice.lines().find(|line| line.starts_with("  worker run"));
    let line = line
        .expect(&advice)
        .replace("<COMMAND>", "'echo {} > {out}'")
        .replace("<LIST>", "list");

    user.write("list", "a\nb\n");
    user.bash(&format!("{line} < list")).expect(0);

    let states: Vec<_> = user.jobs().iter().map(|job| job["state"].clone()).collect();
    assert_eq!(states, ["done"]);
    assert_eq!(user.bash("cat a.out b.out").stdout, "a\nb\n");
    assert_eq!(user.bash("grep -c . log").stdout, "3\n");
}
