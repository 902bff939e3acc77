//! `--output` deletes only what can be made again.

use super::User;
use crate::env;

fn stdout(user: &User, line: &str) -> String {
    user.bash(line).expect(0).stdout
}

#[test]
fn files_that_a_failed_command_has_moved_out_of_a_directory_are_kept() {
    let user = User::new();
    user.bash("mkdir -p cards/deep; echo 1 > cards/1; echo 2 > cards/deep/2");
    let line = "worker run --backoff 1ms --output out/{} \
        'mkdir {out} && mv {}/deep/2 {out} && test -e go && mv {}/1 {out}' ::: cards";

    user.bash(line).expect(1).says("is kept in `out/.wq-");

    user.bash("mv out/.wq-*/*/cards/2 cards/deep; touch go")
        .expect(0);
    user.bash(line).expect(0);
    assert_eq!(stdout(&user, "ls -A out; cat out/cards/*"), "cards\n1\n2\n");
}

#[test]
fn an_input_that_has_lost_a_file_fails_in_that_call_and_runs_in_the_next() {
    let user = User::new();
    user.bash("mkdir project; touch project/main.c project/main.o");
    let line = "worker run --quiet --backoff 1ms --output {}.log \
        'echo {} | tee -a ran > {out}; rm -f {}/*.o; test -e go' ::: project";

    user.bash(line).expect(1).says("is kept in `.wq-");
    assert_eq!(user.ran(), "project");

    user.write("go", "");
    assert_eq!(user.bash(line).expect(0).stderr, "");
    assert_eq!(
        stdout(&user, "cat project.log .wq-*/*/project.log"),
        "project\nproject\n"
    );
}

#[test]
#[ignore = "slow"]
fn the_next_call_reports_what_a_killed_attempt_has_taken_and_fails_its_input_once() {
    let user = User::new();
    user.bash("mkdir d; echo only > d/1; touch d/2");
    let script = "mkdir {out} && mv $(ls -d {}/* | head -n 1) {out} && echo {} >> ran && until [ -e go ]; do sleep 0.02; done";
    let call = || {
        let mut command = user.command("run --quiet --output out/{}");
        command.args([script, ":::", "d"]);
        env::spawn(command)
    };

    let mut killed = call();
    user.wait_until_ran("d");
    killed.kill();

    user.write("go", "");
    call().ended().expect(1).says("is kept in `out/.wq-");
    call().ended().expect(0);
    assert_eq!(stdout(&user, "cat out/.wq-*/*/d/1; ls out/d"), "only\n2\n");
}

#[test]
#[ignore = "slow"]
fn an_output_whose_input_was_consumed_is_set_aside_unless_forced() {
    let user = User::new();
    let call = |content: &str, option: &str| {
        let line = format!(
            "echo {content} > a; worker run --quiet {option} --output out/{{}} mv {{}} {{out}} ::: a"
        );
        user.bash(&line).expect(0)
    };

    call("first", "");
    call("second", "").says("the old `out/a` may be the only copy");
    assert_eq!(call("third", "--force").stderr, "");
    assert_eq!(stdout(&user, "cat out/a out/.wq-*/*/a"), "third\nfirst\n");
}

#[test]
fn only_a_column_that_no_other_input_names_is_outdated_by_its_growth() {
    let user = User::new();
    let call = |rows: &str| {
        let line = "worker run --quiet -j 1 --force --colsep , --output {1}.log 'echo row | tee -a {2} > {out}'";
        user.bash(&format!("touch a b db other; {line} ::: {rows}"))
    };

    assert_eq!(call("a,db b,db").expect(0).stderr, "");
    call("a,db b,other").expect(1).says("2 inputs are outdated");
}

#[test]
fn a_failure_that_leaves_its_directory_alone_is_retried_and_leaves_nothing() {
    let user = User::new();
    let line = "mkdir d; touch d/1; worker run --backoff 1ms --output {}/all \
        'ls {} > {out}; touch {}/log; test $TASK_ATTEMPT = 2' ::: d";

    let ended = user.bash(line).expect(0);
    assert!(!ended.stderr.contains("kept"), "{ended}");
    assert_eq!(stdout(&user, "ls -A d"), "1\nall\nlog\n");
}

/// Writes a playlist and two segments with the input's content.
const SEGMENTS: &str = "'for f in {out} {out.}0.ts {out.}1.ts; do cp {} \"$f\"; done'";

#[test]
fn extra_files_are_deleted_only_if_the_option_says_so() {
    let user = User::new();
    user.bash("echo 1 > a; echo 2 > b");

    let ended = user.bash(&format!(
        "worker run --quiet -j 1 --output out/{{}}.m3u8 {SEGMENTS} ::: a b"
    ));
    ended.expect(1).says("`a0.ts`, `a1.ts`");
    assert_eq!(
        stdout(&user, "ls out; ls out/.wq-*/*/"),
        "a.m3u8\na0.ts\na1.ts\n"
    );

    let line =
        format!("worker run --quiet --extra-files delete --output new/{{}}.m3u8 {SEGMENTS} ::: a");
    assert_eq!(user.bash(&line).expect(0).stderr, "");
    assert_eq!(stdout(&user, "ls -A new"), "a.m3u8\n");
}

#[test]
#[ignore = "slow"]
fn kept_extra_files_replace_only_their_earlier_versions() {
    let user = User::new();
    let line = format!(
        "worker run --retries 0 --extra-files keep --output out/{{}}.m3u8 {SEGMENTS} ::: a"
    );

    user.bash(&format!("echo old > a; {line}")).expect(0);
    user.bash(&format!("echo newer > a; {line}")).expect(0);
    assert_eq!(
        stdout(&user, "ls -A out; cat out/*"),
        "a.m3u8\na0.ts\na1.ts\nnewer\nnewer\nnewer\n"
    );

    let edited = user.bash(&format!("echo mine > out/a1.ts; echo third > a; {line}"));
    edited
        .expect(0)
        .says("the old `out/a1.ts` may be the only copy");
    assert_eq!(
        stdout(&user, "cat out/* out/.wq-*/*/*"),
        "third\nthird\nthird\nmine\n"
    );
}

#[test]
fn an_extra_file_replaces_neither_an_input_nor_a_file_of_another_output() {
    let user = User::new();
    let call = "worker run -j 1 --retries 0 --extra-files keep --output";

    let shared = user.bash(&format!(
        "{call} out/{{}} 'echo {{}} | tee {{out}} > {{out//}}/index' ::: a b"
    ));
    shared.expect(1).says("would replace `out/index`");

    let own = user.bash(&format!(
        "echo input > c.ts; {call} {{.}}.m3u8 'touch {{out}} {{out.}}.ts' ::: c.ts"
    ));
    own.expect(1).says("would replace `c.ts`");
    assert_eq!(stdout(&user, "cat out/index c.ts"), "a\ninput\n");
}

#[test]
#[ignore = "slow"]
fn a_smaller_set_leaves_no_extra_file_of_the_older_one() {
    let user = User::new();
    let line =
        "worker run --extra-files keep --output out/{} 'split -l 1 {} {out}. && touch {out}' ::: a";

    for (count, expected) in [(3, "a\na.aa\na.ab\na.ac\n"), (1, "a\na.aa\n"), (0, "a\n")] {
        user.bash(&format!("seq {count} > a; {line}")).expect(0);
        assert_eq!(stdout(&user, "ls -A out"), expected);
    }
}

#[test]
fn extra_files_outlast_their_input_unless_the_option_says_otherwise() {
    let user = User::new();
    let line = "echo only > a; worker run --quiet --output out/{} \
        'mv {} {out}.part && touch {out}' ::: a";

    user.bash(line).expect(1).says("is kept in `out/.wq-");
    user.bash(line.trim_start_matches("echo only > a; "))
        .expect(1);
    assert_eq!(stdout(&user, "cat out/.wq-*/*/a.part"), "only\n");
}

#[test]
#[ignore = "slow"]
fn a_listed_file_of_the_users_is_never_replaced() {
    let user = User::new();
    user.bash("echo original > a.jpg; touch -d -1hour a.jpg; echo converted > a.gif");

    for line in [
        "worker run --output {.}.jpg cp {} {out} ::: a.gif a.jpg",
        "worker run --force --output {.}.jpg cp {} {out} ::: a.jpg a.gif",
        "worker run --dry-run --output {.}.jpg cp {} {out} ::: a.gif a.jpg",
        // The two names are so far apart that they are read separately.
        "{ echo a.gif; yes '' | head -n 300000; echo a.jpg; } > list; worker run -a list --output {.}.jpg cp {} {out}",
    ] {
        user.bash(line).expect(1).says("`a.jpg` belongs to input");
        assert_eq!(stdout(&user, "cat a.jpg"), "original\n", "{line}");
    }
}

#[test]
fn a_pipe_that_stays_open_does_not_hold_an_input_back_for_long() {
    let user = User::new();
    let line = "touch -d -1hour a.jpg; echo new > a.gif; \
        { echo a.gif; until [ -s a.jpg ]; do sleep 0.05; done; echo b.gif; } | \
        worker run --output {.}.jpg 'echo {} > {out}'";

    user.bash(line).expect(0).says("2 done");
}

#[test]
fn a_listed_output_does_not_block_the_input_that_it_was_made_from() {
    let user = User::new();
    let line = "worker run --quiet --output {.}.mp3 cp {} {out} ::: a.*";
    user.bash(&format!("echo old > a.wav; {line}")).expect(0);

    let again = user.bash(&format!("echo newer > a.wav; {line}")).expect(0);
    assert_eq!(again.stderr, "");
    assert_eq!(stdout(&user, "cat a.mp3"), "newer\n");
}

#[test]
#[ignore = "slow"]
fn a_directory_in_the_way_is_a_failure_and_an_empty_one_is_no_result() {
    let user = User::new();
    let line =
        "worker run --output out/{} 'mkdir -p out/{} {out}; touch {out}/result out/{}/log' ::: a";
    user.bash(line)
        .expect(1)
        .says("a directory with that name has appeared");
    user.bash(line).expect(1).says("`out/a` may be incomplete");

    let line = "mkdir out/b; worker run --output out/{} 'mkdir {out}; touch {out}/{}' ::: b";
    user.bash(line).expect(0).says("1 done");
    assert!(user.path("out/b/b").exists());
}

#[test]
#[ignore = "slow"]
fn out_without_output_is_refused_and_a_corrected_command_keeps_the_option() {
    let user = User::new();
    let warning = "without --output, `{out}` is plain text";
    let forgotten = user.bash("touch a; worker run --quiet 'cat {} > {out}' ::: a");
    assert_eq!(forgotten.expect(2).stderr.matches(warning).count(), 1);

    user.worker("run --retries 0 --output {}.bak false {} {out} ::: a")
        .expect(1);
    let corrected = format!(
        "run --resume -q {} cp {{}} {{out}} ::: a",
        user.latest_name()
    );
    let ended = user.worker(&corrected).expect(0);
    assert!(!ended.stderr.contains("warning"), "{ended}");
    assert_eq!(stdout(&user, "ls -A"), "a\na.bak\n");
}

#[test]
#[ignore = "slow"]
fn the_files_of_an_attempt_are_no_inputs() {
    let user = User::new();
    let list = "printf '%s\\n' a in/.wq-0123456789abcdef in/.wq-0123456789abcdef/x/b c";

    for options in ["-k echo", "--resume -k env echo", "-n 4 --stdin cat"] {
        let ended = user
            .bash(&format!("{list} | worker run {options}"))
            .expect(0);
        assert_eq!(ended.says("are left out").stdout, "a\nc\n", "{options}");
    }
}

#[test]
fn an_error_that_quotes_out_shows_the_final_name() {
    let user = User::new();
    let line = "worker run --retries 0 --output out/{}.txt 'echo cannot write {out} >&2; false {}' ::: aa bb";

    let ended = user.bash(line).expect(1).says("2 inputs: ");
    let (_, summary) = ended.stderr.split_once("2 inputs: ").unwrap();
    assert!(
        summary.contains("cannot write out/") && !summary.contains(".wq-"),
        "{ended}"
    );
}

#[test]
#[ignore = "slow"]
fn editing_in_place_is_reported_in_every_spelling() {
    let user = User::new();
    user.bash("echo 1 > a; printf 'file\\na\\n' > rows.csv; ln -s . link");

    for words in [
        "--csv rows.csv --output {file} cp {file} {out}",
        "--output link/{} cp {} {out} ::: a",
        "--force --output ../work/{} cp {} {out} ::: a",
    ] {
        let ended = user.worker(&format!("run {words}"));
        ended.expect(0).says("cannot edit a file in place");

        let quiet = user.worker(&format!("run --quiet {words}")).expect(0);
        assert_eq!(
            quiet.stderr.is_empty(),
            !words.contains("--force"),
            "{quiet}"
        );
    }
}

#[test]
fn the_slower_of_two_calls_prints_no_error_and_names_the_way_to_share_a_job() {
    let user = User::new();
    let call = || {
        let mut command = user.command("run -j 1 --output out/{}");
        let line = "if mkdir first 2> /dev/null; then echo {} >> ran; until [ -e go ]; do sleep 0.02; done; fi; \
            echo {} > {out}";
        command.args([line, ":::", "a"]);
        env::spawn(command)
    };

    let slow = call();
    user.wait_until_ran("a");
    call().ended().expect(0);
    user.write("go", "");

    let ended = slow.ended().expect(0).says("worker --job");
    assert!(!ended.stderr.contains(".wq-"), "{ended}");
    assert_eq!(stdout(&user, "ls -A out"), "a\n");
}

/// `--halt` leaves the verdicts to the slots.
#[test]
fn a_listed_original_stays_although_its_rival_changes_while_it_waits() {
    let user = User::new();
    let ended = user.bash(
        "touch slow.gif; touch -d -1hour a.gif; echo original > a.jpg
        worker run -j 1 --halt soon,success=9 --output {.}.jpg '[ {} != slow.gif ] || touch -d +1hour a.gif; cp {} {out}' ::: slow.gif a.gif a.jpg",
    );

    ended.expect(1).says("is another input of the list");
    assert_eq!(stdout(&user, "cat a.jpg"), "original\n");
}

#[test]
fn an_edited_extra_file_is_set_aside_although_its_output_has_lost_the_stamp() {
    let script = "call() { worker run --quiet --extra-files keep --output {.}.txt 'cat {} | tee {out.}.srt > {out}' ::: a.in; }
        echo 1 > a.in; call; echo mine >> a.srt; sed -i s/1/one/ a.txt; touch -d +1hour a.in; call; cat .wq-*/*/a.srt";
    assert_eq!(stdout(&User::new(), script), "1\nmine\n");
}

#[test]
#[ignore = "slow"]
fn an_input_file_that_the_command_saves_anew_sets_nothing_aside() {
    let script = "echo some text > a
        for day in 1 2 3; do worker run --quiet --force --output {}.n 'sed -i s/s// {}; wc -c < {} > {out}' ::: a; done; ls -A";
    assert_eq!(stdout(&User::new(), script), "a\na.n\n");
}
