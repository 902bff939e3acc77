//! An `--output` file remembers what it was made from. The temporary directory must support extended attributes.

use super::User;

const COPY: &str = "worker run --output {}.out cp {} {out} ::: a";

fn stdout(user: &User, line: &str) -> String {
    user.bash(line).expect(0).stdout
}

#[test]
#[ignore = "slow"]
fn a_replaced_input_is_noticed_whatever_its_time() {
    let user = User::new();
    user.bash(&format!("echo 1 > a; {COPY}")).expect(0);

    let replaced = user.bash(&format!("echo 2 > a; touch -d -1day a; {COPY}"));
    replaced
        .expect(0)
        .says("1 done")
        .says("1 file was replaced");
    assert_eq!(stdout(&user, "cat a.out"), "2\n");

    user.bash(&format!("rm a; {COPY}"))
        .expect(0)
        .says("1 up to date");
}

#[test]
#[ignore = "slow"]
fn an_input_from_the_future_runs_once_or_is_reported() {
    let user = User::new();
    user.bash(&format!("touch -d +3hours a; {COPY}")).expect(0);
    user.bash(COPY).expect(0).says("1 up to date");

    // A file with a second name gets no stamp.
    let line = "touch old; worker run --quiet --output {}.link 'ln old {out}; : {}' ::: a";
    user.bash(line)
        .expect(0)
        .says("will be made again by every run");
}

#[test]
#[ignore = "slow"]
fn an_edited_output_is_set_aside_when_its_input_changes() {
    let user = User::new();
    user.bash(&format!("echo 1 > a; {COPY}; echo edited > a.out"))
        .expect(0);
    user.bash(COPY).expect(0).says("1 up to date");

    let changed = user.bash(&format!("touch -d +1min a; {COPY}"));
    changed.expect(0).says("1 done").says("is kept in `.wq-");
    assert_eq!(stdout(&user, "cat a.out .wq-*/*/a.out"), "1\nedited\n");
}

#[test]
#[ignore = "slow"]
fn touch_makes_an_output_up_to_date() {
    let user = User::new();
    user.bash(&format!(
        "echo 1 > a; {COPY}; echo 22 > a; touch -d +1min a.out"
    ))
    .expect(0);

    user.bash(COPY).expect(0).says("1 up to date");
}

#[test]
fn a_copied_project_remakes_nothing() {
    let user = User::new();
    let line = "worker run --output {}.out 'cp {} {out}; chmod 444 {out}' ::: a";
    user.bash(&format!("mkdir one; cd one; touch -d +1day a; {line}"))
        .expect(0);

    let copied = user.bash(&format!("cp -a one two; cd two; {line}"));
    copied.expect(0).says("0 done, 1 up to date");
}

#[test]
#[ignore = "slow"]
fn an_input_that_grows_during_its_command_is_outdated_unless_the_output_is_a_marker() {
    let user = User::new();
    user.write("a", "1\n");

    let line = "worker run --quiet --output {}.out 'cp {} {out}; echo 2 >> {}' ::: a";
    user.bash(line)
        .expect(1)
        .says("grew while `a.out` was made");

    let line = "worker run --quiet --output {}.done 'echo 3 >> {} && touch {out}' ::: a";
    assert_eq!(user.bash(&format!("{line}; {line}")).expect(0).stderr, "");
    assert_eq!(stdout(&user, "cat a"), "1\n2\n3\n");
}

#[test]
#[ignore = "slow"]
fn force_keeps_the_old_file_until_it_succeeds() {
    let user = User::new();
    user.bash(&format!("echo 1 > a; {COPY}")).expect(0);
    let other = "--retries 0 --output {}.out 'echo new {} > {out}; test -e go' ::: a";

    let skipped = user.bash(&format!("worker run {other}")).expect(1);
    skipped.says("another command has made `a.out`");

    let listed = stdout(
        &user,
        "worker run --dry-run --force --output {}.out cp {} {out} ::: a",
    );
    assert_eq!(listed, "cp a a.out\n");

    user.bash(&format!("worker run --force {other}")).expect(1);
    assert_eq!(stdout(&user, "cat a.out"), "1\n");

    user.bash("touch go; worker run --resume")
        .expect(0)
        .says("1 file was replaced");
    assert_eq!(stdout(&user, "cat a.out"), "new a\n");
}

#[test]
fn force_sets_aside_an_output_whose_input_is_gone() {
    let user = User::new();
    let line = "--output {}.out 'cat {} > {out}; rm -f {}' ::: a";
    user.bash(&format!("echo only > a; {COPY}; rm a")).expect(0);

    let forced = user.bash(&format!("worker run --force {line}"));
    forced.expect(0).says("may be the only copy");
    assert_eq!(stdout(&user, "cat .wq-*/*/a.out"), "only\n");
}

#[test]
fn force_sets_aside_an_output_into_which_its_input_was_moved() {
    let user = User::new();
    let line = "--output {}.done 'mkdir {out} && mv {}/* {out}' ::: inbox";
    user.bash(&format!("mkdir inbox; touch inbox/1; worker run {line}"))
        .expect(0);

    let forced = user.bash(&format!("touch inbox/2; worker run --force {line}"));
    forced.expect(0).says("may be the only copy");
    assert_eq!(
        stdout(&user, "ls .wq-*/*/inbox.done; ls inbox.done"),
        "1\n2\n"
    );
}

#[test]
fn a_column_that_only_names_the_output_is_no_input_file() {
    let user = User::new();
    let line = "touch -d -1hour b; echo new > a; worker run --colsep , --output {2} 'cp {1} {out} 2> {2}.log' ::: a,b";

    user.bash(line).expect(0).says("1 done");
    assert_eq!(stdout(&user, "cat b"), "new\n");
}

#[test]
#[ignore = "slow"]
fn force_replaces_a_directory_and_sets_aside_one_that_was_not_made_here() {
    let user = User::new();
    let line = "--output out/{} 'mkdir {out}; cp {} {out}/copy' :::";
    user.bash(&format!(
        "echo 1 > a; worker run {line} a; touch out/a/notes"
    ))
    .expect(0);

    let changed = user.bash(&format!("echo 22 > a; worker run --quiet {line} a"));
    let changed = changed
        .expect(1)
        .says("the input file of the directory `out/a` has changed");
    assert!(!changed.stderr.contains("--force"), "{changed}");
    assert_eq!(stdout(&user, "ls out/a"), "copy\nnotes\n");

    let forced = user.bash(&format!(
        "mkdir out/b; touch b out/b/mine; worker run --force {line} a b"
    ));
    forced
        .expect(0)
        .says("the old `out/b` may be the only copy");
    assert_eq!(
        stdout(&user, "cat out/a/*; ls out/b; ls out/.wq-*/*/b"),
        "22\ncopy\nmine\n"
    );
}

#[test]
fn names_that_differ_in_case_are_two_outputs_unless_the_disk_ignores_case() {
    let user = User::new();
    user.write("probe", "");
    let ignores_case = user.path("PROBE").exists();

    let ended = user.bash("worker run --output {}.out 'echo {} > {out}' ::: Intro intro");
    ended.says(if ignores_case {
        "1 done, 1 failed"
    } else {
        "2 done"
    });
    assert!(!stdout(&user, "ls -A").contains(".wq-"));
}

#[test]
fn the_options_need_output() {
    let user = User::new();
    for option in ["--force", "--extra-files keep"] {
        let ended = user.worker(&format!("run {option} true ::: a"));
        ended.expect(2).says("only with --output");
    }
}

#[test]
#[ignore = "slow"]
fn an_edited_output_is_judged_by_its_time_and_its_copies_are_counted() {
    let user = User::new();
    user.bash(&format!("echo 1 > a; {COPY}")).expect(0);
    let night = || {
        user.bash(&format!(
            "echo footer >> a.out; touch -d -1day a.out; {COPY}"
        ))
        .expect(0)
    };

    assert!(!night().says("is kept in").stderr.contains("copies"));
    night().says("2 copies").says("{out} inside the command");
    assert_eq!(
        stdout(&user, "cat a.out .wq-*/*/a.out"),
        "1\n1\nfooter\n1\nfooter\n"
    );
}
