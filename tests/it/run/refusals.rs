use super::User;
use crate::env::Terminal;

/// Returns a user who has the files `a` and `b`, and their `list`.
fn user_with_files() -> User {
    let user = User::new();
    user.write("a", "1\n");
    user.write("b", "2\n");
    user.write("list", "a\nb\n");
    user.write("rows", "\"x, y\",a\n");
    user
}

fn files(user: &User) -> String {
    let listing = user.bash("find . -mindepth 1 | sort; cat a b list");
    listing.expect(0).stdout
}

/// Returns the lines that the refusal of `arguments` suggests on a terminal.
fn corrections(user: &User, arguments: &str) -> Vec<String> {
    let script = format!(r#"exec "$0" {arguments}"#);
    let command = user.wrapped(&["bash", "-c", &script], &user.command(""));
    let (code, screen) = Terminal::run(&command, 400, 24).ended();
    assert_eq!(code, 2, "{screen}");

    let lines = screen.lines().filter(|line| line.starts_with("  worker "));
    lines.map(|line| line.trim().to_owned()).collect()
}

#[test]
fn a_wrong_line_neither_runs_nor_creates_anything_nor_shows_its_command() {
    let user = user_with_files();
    let before = files(&user);

    for (line, error) in [
        ("cp {} {out} KEY ::: a b", "with --output"),
        ("'cat {} > \"{out}\"; : KEY' ::: a", "with --output"),
        ("sh -c 'cat $1 > {out}' KEY {} ::: a", "with --output"),
        ("'cp {} KEY$PARALLEL_SEQ' ::: a b", "write {#}"),
        ("'cp {} \"KEY${PARALLEL_JOBSLOT}\"' ::: a b", "write {%}"),
        (
            "sh -c 'cp $0 KEY$PARALLEL_SEQ' ::: a",
            "env PARALLEL_SEQ={#}",
        ),
        ("bash -c 'cat >> KEY' {} ::: a", "never sees its input"),
        (
            "nice sh -ec 'date; touch KEY' ::: a",
            "never sees its input",
        ),
        ("echo KEY '>' {}.txt ::: a", "not a redirection"),
        ("echo KEY '>' {//}/{/.} ::: a", "not a redirection"),
        ("rm KEY {} '2>&1' ::: a", "not a redirection"),
        ("rm -f KEY ::: \"$(cat list)\"", "several lines"),
        ("-n 2 --stdin rm -f KEY {} :::: list", "the whole group"),
        (
            "rm KEY ::: a b --dry-run",
            "--dry-run <COMMAND> ::: <INPUTS>",
        ),
        ("rm KEY ::: a -j4", "before the command"),
        ("rm KEY ::: a --jobs=4", "before the command"),
        ("rm KEY ::: a --help", "before the command"),
        ("rm KEY :::: list -k", "-k <COMMAND> :::: list"),
        ("cp {} KEY{1}.bak ::: a b", "write `{}`"),
        ("sed -i -E 's/[a-z]{1}/KEY/' {} ::: a", "-I @@"),
        ("mv {} {2}.KEY ::: a b", "for the input, write `{}`"),
        ("'cp {1} KEY/{3.}' ::: a ::: b", "write `{2.}`"),
        ("--output {2}/{} cp KEY {out} ::: a", "in --output, `{2}`"),
        ("-X sh -c 'for f; do rm $f KEY; done' ::: a b", "put `sh`"),
        ("nice sh -c '(for f do rm $f KEY; done)' ::: a", "put `sh`"),
        ("rm KEY a b < /dev/null", "<COMMAND> ::: <INPUTS>"),
        ("--resume -- rm KEY a b < /dev/null", "no list"),
        ("--resume -q nightly rm KEY a <&-", "no list"),
        ("'wc -l {} > KEY' ::: a b", "write `>|`"),
        ("--resume 'wc -l {} > KEY' < list", "write `>|`"),
        ("-n 2 'cat {} > KEY' ::: a b list", "write `>|`"),
        ("-n 1 --stdin 'cat > KEY' :::: list", "write `>|`"),
        ("sh -c 'wc $1 > KEY' sh ::: a b", "write `>|`"),
        (r#"-C , touch KEY{2} ::: x,y '"a,b",c'"#, "value of input 2"),
        ("-C , cp {1} KEY{-1} ::: a,b", "negative positions"),
        ("--tagstring '{= s/a/b/ =}' rm KEY ::: a", "not supported"),
        ("--joblog list rm KEY :::: list", "names the list"),
        ("--joblog ./list rm KEY < list", "names the list"),
        (
            "--joblog list --file list rm KEY",
            "--joblog list.joblog --file list",
        ),
        ("--joblog b rm KEY ::: a", "remove the file first"),
        ("--resume --joblog b rm KEY ::: a", "remove the file first"),
        ("--output '~/{}' cp KEY {out} ::: a", "--output ~/'{}'"),
        ("--log-dir=~/logs rm KEY ::: a", "--log-dir ~/logs"),
        ("--joblog '~/log' rm KEY ::: a", "--joblog ~/log"),
        ("--wd '~/x' rm KEY ::: a", "--wd ~/x"),
        ("-S 2/: --wd '~/x' rm KEY ::: a", "--wd ~/x"),
        ("--log-dir {.} rm KEY ::: a", "no placeholders"),
        ("-S : --workdir {//} rm KEY ::: a", "no placeholders"),
    ] {
        let ended = user.bash(&format!("worker run --quiet {line}"));
        let ended = ended.expect(2).says(error);
        assert!(!ended.stderr.contains("KEY"), "{ended}");
    }

    assert_eq!(files(&user), before);
    assert!(user.jobs().is_empty());
}

#[test]
#[ignore = "slow"]
fn the_corrected_line_does_what_was_meant() {
    for (line, check) in [
        ("cp {} {out} ::: a b", "cmp b b.out"),
        ("'cp {} part$PARALLEL_SEQ' ::: a b", "cmp b part2"),
        ("'cat > part$PARALLEL_SEQ <' ::: a b", "cmp b part2"),
        ("sh -c 'cp $0 part$PARALLEL_SEQ' ::: a b", "cmp b part2"),
        ("bash -c 'cat >> seen' {} ::: a", "cmp a seen"),
        ("echo 'a  b' '>' {}.txt ::: a", "grep 'a  b' a.txt"),
        ("rm ::: a -j 1 --dry-run b", "[ -e a -a -e b ]"),
        ("cp {} {1}.bak ::: a b", "cmp b b.bak"),
        ("mv {} {2}.bak ::: a b", "grep 1 a.bak"),
        ("-X sh -c 'for f; do rm $f; done' ::: a b", "[ ! -e a ]"),
        ("-j 1 'cat {} >all' ::: a b", "cat a b | cmp - all"),
        ("-C, cp {2} {1} :::: rows", "cmp a 'x, y'"),
        ("--colsep , --file rows touch", "[ -e 'x, y' ]"),
        ("--joblog list rm :::: list", "grep 'rm b' list.joblog"),
        ("--output='~/{}' cp {} {out} ::: a", "cmp a home/a"),
    ] {
        let user = user_with_files();
        let corrected = &corrections(&user, &format!("run {line}"))[0];
        user.bash(&format!("HOME=$PWD/home; {corrected} && {check}"))
            .expect(0);
    }

    let user = user_with_files();
    let as_text = &corrections(&user, "run sed -E 's/1{1}/x/' {} ::: a")[1];
    assert_eq!(user.bash(as_text).expect(0).stdout, "x\n");
}

#[test]
fn a_line_that_may_be_right_is_not_refused() {
    let user = user_with_files();
    user.write("-k", "");
    user.write("x\ny", "");
    user.bash("mkfifo fifo").expect(0);

    for line in [
        // The ways out that the refusals name.
        r"'cp {} {out\}' ::: a",
        "'cp {} part${PARALLEL_SEQ-}' ::: a",
        "sh -c 'date # $0' ::: a",
        r#""echo a '>' {}.txt" ::: a"#,
        "-0 echo ::: \"$(cat list)\"",
        "-n 2 --stdin 'echo \"$(cat)\"' ::: a b",
        "-I @@ sed -E 's/a{1}/b/' @@ ::: a",
        "--output './~/{}' cp {} {out} ::: a",
        "echo <<< $'a\\n--dry-run'",
        "-I @@ mv @@ {2} ::: a",
        "-X sh -c 'for f; do :; done # $0' ::: a b",
        "--file /dev/null rm < /dev/null",
        "rm < <(true)",
        "'wc {} >| counts' ::: a b",
        "--csv rows --csv-no-quotes --csv-columns 1,2,3 echo {2}",
        // Lines that only resemble a mistake.
        "echo {1} {2} ::: \"$(cat list)\" :::: list",
        "echo HEAD@{1} {} ::: a",
        r#"'[ -z "$PARALLEL_SEQ" ] && echo {}' ::: a"#,
        "git commit -m 'fill {out} in' {} ::: a",
        "\"python3 -c 'print(1, {out} )' {}\" ::: a",
        "jq {out} {} ::: a",
        "worker run --output @.x -I @ cp @ {out} ::: list",
        "'PARALLEL_SEQ={#}; cp {} $PARALLEL_SEQ' ::: a",
        "\"grep '\\$PARALLEL_SEQ' {}\" ::: a",
        "sh -c 'for f; do wc $f; done' sh {} ::: a",
        "bash -c '. ./lib.sh' bash {} ::: a",
        "bash -c -- 'wc $1' bash {} ::: a",
        "bash script -c config {} ::: a",
        "ssh host sh -c 'cd x; wc' {} ::: a",
        "--stdin sh -c cat {} ::: a",
        "expr 5 '>' {}0 ::: 7",
        "grep -A 1 '>' {}.fa ::: a",
        "./compare 5 '>' {} ::: 7",
        "sort ::: -n -r -u",
        "sort ::: a b ::: '' -n",
        "cc ::: plain -fPIC -0 -O2",
        "wc -- ::: a -k",
        "wc ::: x?y",
        "grep -E '^[a-z]{2}$' {} ::: a",
        "git diff @{-1} {1} {2} ::: a ::: b",
        "-S host --workdir '~/x' true ::: a",
        "-I _ --log-dir my_logs true ::: a",
        "'wc {} > counts' ::: a",
        "-n 2 'wc {} > counts' ::: a b",
        "-j 1 -X 'wc {} > counts' ::: a b",
        "'wc {} > /dev/stdout; wc {} > fifo' ::: a b",
        "-S host --transfer 'wc {} > counts' ::: a b",
        "--halt now,success=1 'try {} && echo {} > found' ::: a b",
        r#"-C , echo {1} ::: 'a,"b,c"'"#,
    ] {
        user.bash(&format!("worker run --dry-run {line}")).expect(0);
    }
}

#[test]
fn a_list_that_cannot_be_judged_ahead_stops_before_its_mistake() {
    let user = user_with_files();

    let slow_list = "{ echo a; until [ -s all ]; do sleep 0.02; done; echo b; }";
    user.bash(&format!("{slow_list} | worker run 'cat {{}} > all'"))
        .expect(2)
        .says("write `>|`");
    assert_eq!(user.read("all"), "1\n");

    for line in [
        "worker run -j 2 -X 'cat {} > never' ::: a b",
        "cat rows | worker run -C , touch never {2}",
    ] {
        user.bash(line).expect(2);
        assert!(!user.path("never").exists(), "{line}");
    }
}

#[test]
fn a_checked_file_on_stdin_is_still_read_from_where_it_stood() {
    let user = User::new();
    user.write("rows", "title\na,1\nb,2\n");

    let ended = user.bash("{ read -r _; worker run --dry-run -C , echo {2}; } < rows");
    assert_eq!(ended.expect(0).stdout, "echo 1\necho 2\n");
}

#[test]
fn a_job_log_replaces_only_a_job_log() {
    let user = User::new();
    for content in [
        "",
        "Seq\tHost\tSta\0\0\0\0",
        "7\t:\t1.0\t0.1\t0\t0\t0\t0\ttrue x\n",
    ] {
        user.write("log", content);
        user.worker("run --joblog log true ::: a").expect(0);
        assert!(user.read("log").ends_with("\ttrue a\n"), "{content:?}");
    }

    user.write("out", "earlier\n");
    user.bash("worker run --joblog /dev/stdout true ::: a >> out")
        .expect(0);
    assert!(user.read("out").starts_with("earlier\nSeq\t"));

    let resume =
        |inputs| format!("worker run --resume --joblog /dev/fd/4 true ::: {inputs} 4>> own");
    user.bash(&format!("{} && {}", resume("a"), resume("a b")))
        .expect(0);
    assert_eq!(user.read("own").matches("Seq").count(), 1);
}

#[test]
#[ignore = "slow"]
fn a_corrected_command_is_checked_with_the_options_of_its_job() {
    let user = user_with_files();
    user.worker("run --retries 0 --colsep , false {1} ::: a,c")
        .expect(1);
    let resume = format!("run --resume {} --", user.latest_name());

    user.worker(&format!("{resume} cp {{1}} {{out}}"))
        .expect(2)
        .says("with --output");
    let ended = user.worker(&format!("{resume} echo {{1}} {{}}")).expect(0);
    assert_eq!(ended.stdout, "a a,c\n");
}

#[test]
#[ignore = "slow"]
fn a_stored_command_keeps_its_meaning() {
    let user = User::new();
    user.worker("run --retries 0 cp {} FIRST ::: a").expect(1);
    let name = user.latest_name();

    // Release 1.2.0 stored such a command.
    let edit = "sed -i 's/FIRST/{1}.bak/' $(find ../state -name record.json)";
    user.bash(edit).expect(0);
    user.write("a", "1\n");
    user.write("b", "2\n");

    user.worker(&format!("run --resume {name}")).expect(0);
    assert_eq!(user.read("{1}.bak"), "1\n");
    user.worker(&format!("run --resume -q {name} ::: b"))
        .expect(0);
    assert_eq!(user.read("{1}.bak"), "2\n");
}

#[test]
fn a_plain_worker_and_new_task_refuse_the_same_mistakes() {
    let user = user_with_files();
    let before = files(&user);

    let new_task = env!("CARGO_BIN_EXE_new_task");
    for (program, line, error) in [
        ("worker", "-- cp {} {out}", "--output {}.out -- <COMMAND>"),
        ("worker", "-- cp {} {1}.bak", "write `{}`"),
        ("worker", "-X -- sh -c 'for f; do :; done'", "put `sh`"),
        ("worker", "--log-dir '~/x' -- true", "--log-dir ~/x"),
        ("worker", "-S : --workdir {//} -- true", "no placeholders"),
        (new_task, "--wait --joblog a x", "remove the file first"),
        (new_task, "--wait --output-dir '~/x' x", "--output-dir ~/x"),
    ] {
        let queue = crate::env::unique("refused");
        let ended = user.bash(&format!("{program} --quiet -q {queue} {line}"));
        ended.expect(2).says(error);
    }
    assert_eq!(files(&user), before);
}

#[test]
fn a_named_job_continues_with_its_command_under_cron() {
    let user = User::new();
    let line = format!(
        "worker run --resume -q {} test -e",
        crate::env::unique("cron")
    );

    user.bash(&format!("{line} ::: a")).expect(1);
    user.bash(&format!("{line} < /dev/null")).expect(1);
    user.bash(&format!("touch a; {line} < /dev/null"))
        .expect(0)
        .says("1 done");
}

#[test]
fn allowing_a_fixed_redirection_repeats_no_finished_input() {
    let user = User::new();
    user.bash("worker run --resume 'echo {} >> ran; date > last' ::: a")
        .expect(0);
    user.bash("worker run --resume 'echo {} >> ran; date >| last' ::: a b")
        .expect(0);
    assert_eq!(user.bash("cat ran").stdout, "a\nb\n");
}

#[test]
fn a_separator_that_csv_lacks_may_split_a_quoted_value() {
    let line = r#"echo '"GET /a" 200' | worker run --colsep ' ' echo {3}"#;
    assert_eq!(User::new().bash(line).expect(0).stdout, "200\n");
}
