use super::User;
use crate::env::{self, Ended};

impl User {
    /// Runs a script in which `call` is a quiet cron line, and `pause` lets the clock of the files advance.
    fn cron(&self, script: &str) -> Ended {
        self.cron_with_code(script, 0)
    }

    fn cron_with_code(&self, script: &str, code: i32) -> Ended {
        let functions =
            "call() { worker run --quiet -k --resume \"$@\"; }; pause() { sleep 0.02; }";
        self.long_bash(&format!("set -e; {functions}; {script}"))
            .expect(code)
    }

    /// Returns the output of a script that fails with one line about outdated inputs, which has `text`.
    fn outdated(&self, script: &str, text: &str) -> String {
        let ended = self.cron_with_code(script, 1).says("outdated").says(text);
        assert_eq!(ended.stderr.lines().count(), 1, "{ended}");
        ended.stdout.trim().to_owned()
    }

    fn silently(&self, script: &str) -> String {
        let ended = self.cron(script);
        assert_eq!(ended.stderr, "", "{script}");
        ended
            .stdout
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ")
    }

    /// Returns the output of a script that warns exactly once, with `text`.
    fn warned(&self, script: &str, text: &str) -> String {
        let ended = self.cron(script).says(text);
        assert_eq!(ended.stderr.lines().count(), 1, "{ended}");
        ended
            .stdout
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ")
    }
}

#[test]
fn a_workdir_has_one_job_however_it_is_spelt() {
    let script = "for name in sub sub/ ./sub link $PWD/sub/../sub; do call --workdir $name echo ::: a b; ln -sfn sub link; done";
    assert_eq!(User::new().silently(script), "a b");
}

#[test]
#[ignore = "slow"]
fn a_changed_link_continues_the_job_and_the_real_directories_keep_their_own() {
    let user = User::new();
    let within = |directory: &str| format!("cd {directory}; call cat ::: a b");
    user.silently("for day in mon tue wed; do mkdir $day; echo $day | tee $day/a > $day/b; pause; done; ln -s mon latest");
    assert_eq!(user.silently(&within("latest")), "mon mon");
    user.silently("ln -sfn tue latest");
    assert_eq!(user.silently(&within("mon")), "");
    assert_eq!(user.outdated(&within("latest"), "2 inputs"), "");
    assert_eq!(
        user.silently("cd latest; call --changed skip-all cat ::: a b"),
        ""
    );
    assert_eq!(user.silently(&within("tue")), "tue tue");
    user.silently("ln -sfn wed latest");
    assert_eq!(user.silently(&within("wed")), "wed wed");
}

#[test]
fn a_deployment_with_a_shared_inbox_repeats_nothing_and_stays_quiet() {
    let user = User::new();
    user.silently("mkdir inbox; touch inbox/a");
    let deploy = |release: u8| {
        format!(
            "mkdir r{release}; ln -s ../inbox r{release}/inbox; ln -sfn r{release} current; cd current; call echo ::: inbox/*"
        )
    };
    assert_eq!(user.silently(&deploy(1)), "inbox/a");
    assert_eq!(
        user.silently(&format!("touch inbox/b; {}", deploy(2))),
        "inbox/b"
    );
}

#[test]
fn the_short_form_says_that_the_link_of_its_list_has_changed() {
    let user = User::new();
    user.bash("mkdir mon tue; ln -s mon latest; cd latest; worker run --retries 0 cat ::: a b c")
        .expect(1);
    let resume = format!("worker run --resume {}", user.latest_name());
    user.silently("ln -sfn tue latest; echo tue > tue/a; echo mon | tee mon/b > mon/c");
    let through_link = user
        .bash(&resume)
        .expect(1)
        .says("now leads to")
        .says("/mon\n");
    assert_eq!(through_link.stdout, "tue\n");
    assert_eq!(
        user.silently(&format!("{resume} --quiet --workdir mon")),
        "mon mon"
    );
}

#[test]
fn the_short_form_says_that_a_newer_job_has_finished_its_inputs() {
    let user = User::new();
    user.start("--retries 0", "bad").ended().expect(1);
    let failed = user.latest_name();
    user.write("fixed", "");
    user.start("", "bad").ended().expect(0);
    user.worker(&format!("run --quiet --resume {failed}"))
        .expect(0)
        .says("may repeat 1 input");
}

#[test]
#[ignore = "slow"]
fn a_group_that_is_run_by_hand_does_not_hide_a_list_that_has_grown() {
    let user = User::new();
    let line = "-n 2 --stdin paste -s -d ''";
    let script = format!(
        "call {line} ::: a; call {line} ::: a b c; worker run --quiet {line} ::: a b; worker run --quiet {line} ::: z; call {line} ::: a b c d"
    );
    assert_eq!(user.silently(&script), "a b c ab z d");
}

#[test]
fn a_short_list_accepts_no_change_of_other_files() {
    let user = User::new();
    user.silently("touch a b; call echo ::: a b; echo new > b; call --changed skip-all echo ::: a");
    assert_eq!(user.outdated("call echo ::: a b", "`b`"), "");
}

#[test]
fn a_renamed_directory_keeps_its_files_and_its_log() {
    let user = User::new();
    user.silently("mkdir old; cd old; touch a; call --joblog log echo ::: a");
    let option = format!("-q {}", user.latest_name());
    let refused = user.bash("mv old new; cd new; worker run --resume --joblog log echo ::: a");
    refused.expect(78).says("-q NAME");
    let named = format!("cd new; pause; ln a backup; call {option} --joblog log echo ::: a b");
    assert_eq!(user.warned(&named, "counts as done here too"), "b");
}

#[test]
#[ignore = "slow"]
fn the_latest_job_that_has_an_input_decides() {
    let user = User::new();
    let line = "'test ! -e no-{} && echo {#}{}'";
    let by_hand = |input: &str| user.bash(&format!("worker run --retries 0 {line} ::: {input}"));
    user.bash(&format!(
        "touch no-c; worker run --retries 0 --resume {line} ::: a b c d"
    ))
    .expect(1);
    user.silently("rm no-c; touch no-b");
    by_hand("c").expect(0);
    by_hand("e").expect(0);
    by_hand("b").expect(1);
    let call = format!("rm -f no-b; call {line} ::: a b c d e f");
    assert_eq!(user.silently(&call), "2b 6f");
    assert_eq!(user.silently(&call), "");
    // The large job has taken over what it needs.
    let jobs = user.jobs();
    assert_eq!((jobs.len(), &jobs[3]["done"]), (4, &6.into()));
    let small = jobs[0]["name"].as_str().unwrap();
    assert_eq!(
        user.silently(&format!("call -q {small} {line} ::: c a")),
        "2a"
    );
}

#[test]
fn the_successes_of_several_jobs_need_no_broker() {
    let user = User::new();
    user.silently("worker run --quiet echo ::: a b c; worker run --quiet echo ::: d d");
    let all = user
        .bash("unset AMQP_URL; worker run --resume echo ::: a b c d d")
        .expect(0);
    assert_eq!(all.says("0 done, 5 done earlier").stdout, "");
    assert!(!user.path("../state/work-queue/broker").exists());
    let name = user.latest_name();
    assert_eq!(
        user.silently(&format!("call -q {name} echo ::: d d d a")),
        "d"
    );
}

#[test]
#[ignore = "slow"]
fn a_run_without_resume_starts_over() {
    for list in ["::: a b c", "< <(echo a; exec sleep 5 2>&-)"] {
        let user = User::new();
        user.silently("call echo ::: a b c");
        user.bash(&format!("worker run -j 1 --max-tasks 1 echo {list}"))
            .expect(75);
        assert_eq!(user.silently("call echo ::: a b c"), "b c");
        assert_eq!(user.silently("call echo ::: a b c"), "");
    }
}

#[test]
fn a_running_job_of_the_line_is_not_overtaken() {
    let user = User::new();
    let run = user.start("--resume", "slow a");
    user.wait_until_ran("a slow");
    user.start("", "a").ended().expect(0);
    user.again("", "slow a")
        .expect(75)
        .says("is running")
        .says("add -q NAME");
    user.write("go", "");
    run.ended().expect(0);
    assert_eq!(user.ran(), "a a slow");
}

#[test]
#[ignore = "slow"]
fn a_call_says_whether_it_continues_a_job_or_starts_one() {
    let user = User::new();
    user.silently("mkdir draft other; cd draft; call echo ::: a b");
    let name = user.latest_name();

    for (script, expected, fact) in [
        (
            "cd draft; resume echo ::: a c ./b",
            "c\n./b\n",
            &*format!("resuming job {name}"),
        ),
        (
            "cd draft; resume echo ::: a",
            "",
            &format!("resuming job {name}"),
        ),
        ("cd other; resume echo ::: a", "a\n", "starting a new job"),
        (
            "cd draft; printf 'b\\0' | resume -0 echo",
            "b\n",
            "starting a new job",
        ),
        (
            "cd draft; resume 'echo {}' ::: a",
            "a\n",
            "starting a new job",
        ),
        (
            "cd draft; resume echo {} more ::: a",
            "a more\n",
            "starting a new job",
        ),
        (
            "mv draft final; cd final; resume echo ::: a",
            "a\n",
            "starting a new job",
        ),
    ] {
        let ended = user.cron(&format!(
            "resume() {{ worker run -k --resume \"$@\"; }}; {script}"
        ));
        assert!(!ended.stderr.contains("warning"), "{ended}");
        assert_eq!(ended.says(fact).stdout, expected, "{script}");
    }
}

#[test]
fn another_value_of_a_variable_is_outdated_and_not_stored() {
    let user = User::new();
    let call = |values: &str| format!("export {values}; call 'echo {{}} $PLACE $API_TOKEN' ::: a");
    assert_eq!(
        user.silently(&call("PLACE=eastern API_TOKEN=1")),
        "a eastern 1"
    );
    user.silently(&call("PLACE=eastern API_TOKEN=2"));

    user.outdated(
        &call("PLACE=western API_TOKEN=3"),
        "$PLACE had another value",
    );
    user.silently(&call("PLACE=eastern API_TOKEN=4"));
    user.silently("PLACE=western call --changed skip 'echo {} $PLACE $API_TOKEN' ::: a");
    user.silently(&call("PLACE=western API_TOKEN=5"));
    user.bash("grep -r western ../state").expect(1);
}

#[test]
#[ignore = "slow"]
fn a_trial_without_resume_leaves_older_results_valid() {
    let user = User::new();
    let night = "worker run --quiet echo ::: a; call echo ::: a b c";
    assert_eq!(user.silently(night), "a b c");
    assert_eq!(user.silently(night), "a");
}

#[test]
fn the_same_inputs_in_a_new_temporary_directory_are_no_repeat() {
    let script =
        "for n in 1 2; do mkdir tmp$n; (cd tmp$n; call echo ::: a); rmdir tmp$n; pause; done";
    assert_eq!(User::new().silently(script), "a a");
}

#[test]
#[ignore = "slow"]
fn a_job_that_has_lost_its_memory_says_so() {
    let old_record =
        r#"sed -i 's/"source"/"unknown"/; s/"keeps_ledger": true/"x": 0/' "$job/record.json""#;
    for (damage, text) in [
        (r#": > "$job/ledger""#, "has lost 2 finished inputs"),
        (r#": > "$job/digests""#, "has lost 2 finished inputs"),
        (r#": > "$job/record.json""#, "cannot be read"),
        (old_record, "did not remember its inputs"),
    ] {
        let user = User::new();
        user.silently("call echo ::: a b");
        let name = user.latest_name();
        let script =
            format!("job=$(echo ../state/work-queue/jobs/*/*); {damage}; call echo ::: a b");
        assert_eq!(user.warned(&script, text), "a b");
        assert_eq!(user.silently("call echo ::: a b c"), "c");
        user.worker(&format!("delete --yes -q {name}"));
    }
}

#[test]
#[ignore = "slow"]
fn a_file_that_the_command_has_edited_is_outdated_only_after_a_further_change() {
    let user = User::new();
    let line = "'echo edited >> {}; echo {}' ::: in/*";
    user.silently(&format!(
        "mkdir in next; touch in/a in/b in/c spare next/a; echo b > next/b; call {line}; call {line}"
    ));

    for (change, text) in [
        ("echo more >> in/a", "1 input is outdated: `in/a`"),
        ("mv spare in/b", "`in/b`"),
        ("mv in old; mv next in", "2 inputs"),
    ] {
        assert_eq!(user.outdated(&format!("{change}; call {line}"), text), "");
        assert_eq!(
            user.silently(&format!("call --changed skip-all {line}; call {line}")),
            ""
        );
    }

    // A run by hand leaves nothing outdated.
    let redo = "echo new > in/a; worker run --quiet 'echo edited >> {}; echo {}' ::: in/a";
    assert_eq!(user.silently(&format!("{redo}; call {line}")), "in/a");
}

#[test]
fn a_file_with_its_old_size_and_time_has_not_changed() {
    let user = User::new();
    let call = "call echo ::: in/*";
    user.silently(&format!("mkdir -p in/folder; touch in/a; {call}"));

    for change in [
        "chmod -R go-r in",
        "ln in/a backup; rm backup",
        "mv in old; cp -Rp old in; touch -r old/a in/a",
        "touch in/folder/new",
    ] {
        assert_eq!(user.silently(&format!("pause; {change}; {call}")), "");
    }
}

#[test]
fn a_new_file_that_takes_a_finished_name_during_the_call_is_reported() {
    let user = User::new();
    // The output in `log` shows that the first input's success is recorded.
    let call = "call -j 1 'if [ {} = a ]; then echo imported; else until [ -s log ]; do sleep 0.02; done; touch a; fi; \
                rm {}'";
    user.silently(&format!("touch a b; {call} ::: a b >> log"));

    user.outdated(&format!("{call} ::: a"), "`a`");
}

#[test]
fn a_file_to_which_every_input_writes_is_not_reported() {
    let calls = "for list in 'a b' 'c a b' 'a b c d' 'a b c d'; do call 'echo {1} >> {2}' ::: $list ::: all; done";
    assert_eq!(
        User::new().silently(&format!("{calls}; sort all")),
        "a b c d"
    );
}

#[test]
fn a_job_without_whole_fingerprints_gets_them_when_it_skips_its_inputs() {
    for damage in ["rm $file", "printf torn > $file"] {
        let user = User::new();
        let call = "call echo ::: a";
        user.silently(&format!(
            "touch a; {call}; file=$(echo ../state/work-queue/jobs/*/*/files); {damage}"
        ));

        assert_eq!(user.silently(call), "");
        user.outdated(&format!("echo more > a; {call}"), "`a`");
    }
}

#[test]
#[ignore = "slow"]
fn changed_run_redoes_the_changed_files_with_or_without_output() {
    for line in ["'cp {} out/{}'", "--output out/{} cp {} {out}"] {
        let user = User::new();
        let call = |options: &str| format!("call {options} {line} ::: a b c d");
        user.silently(&format!(
            "mkdir out; touch a b c d; {}; echo new | tee a c",
            call("")
        ));

        user.outdated(&call(""), "2 inputs");
        let redone = format!("{}; {}; cat out/*", call("--changed run"), call(""));
        assert_eq!(user.silently(&redone), "new new");
    }
}

#[test]
#[ignore = "slow"]
fn a_column_may_name_the_changed_file() {
    let user = User::new();
    user.write("rows", "size,file\n1,a\n");
    user.write("a", "");
    for line in [
        "echo {2} ::: 1 ::: a",
        "--colsep , echo {2} ::: 1,a",
        "--csv rows -- echo {file}",
    ] {
        assert_eq!(user.silently(&format!("call {line}")), "a");
        user.outdated(&format!("echo more >> a; call {line}"), "`a`");
    }
}

#[test]
fn a_changed_file_is_also_found_beside_work() {
    let user = User::new();
    user.silently("touch z; call echo ::: z");
    let pipe = "echo more > z; { echo new; sleep 0.3; echo z; } | call echo {}";
    assert_eq!(user.outdated(pipe, "`z`"), "new");
}

#[test]
#[ignore = "slow"]
fn a_month_of_ordinary_calls_prints_nothing() {
    let (user, name) = (User::new(), env::unique("inbox"));
    let month = format!(
        r#"mkdir inbox
for day in $(seq 30); do
    [ $((day % 5)) = 0 ] || touch inbox/$day
    rm -f inbox/$((day - 4))
    case $day in 7 | 21) mv log log.$day ;; 14 | 28) cp log log.$day; : > log ;; esac
    if [ $day -le 15 ]; then name=; else name="-q {name}"; fi
    [ $day != 16 ] || {{ rm inbox/*; touch inbox/16; }}
    find inbox -type f | call $name --joblog "jobs-${{name:+named}}$((day % 7))" echo >> log
done
cat log* | sort -u | wc -l; cat log* | wc -l"#
    );
    assert_eq!(user.silently(&month), "24 24");
}
