use super::User;
use crate::env::{self, Admin, Terminal};
use std::ffi::OsStr;
use std::io::Write as _;
use std::os::unix::ffi::OsStrExt as _;
use std::process::Stdio;

#[test]
#[ignore = "slow"]
fn the_input_is_the_last_argument_unless_the_command_takes_it_otherwise() {
    let cases = [
        ("echo -k -- ::: -a", "-k -- -a\n"),
        ("-- echo {.}.png ::: a.jpg", "a.png\n"),
        ("-I @ echo {} ::: a", "{} a\n"),
        ("--stdin wc -c ::: abc", "3\n"),
        ("--lines sed -u s/a/b/ ::: a", "b\n"),
        ("--colsep , echo {2} ::: a,b", "b\n"),
        ("-n 2 --stdin xargs echo ::: a b c", "a b\nc\n"),
        ("--csv rows.csv echo {size}", "640\n"),
        ("-0 --file list echo", "a\nb\n"),
    ];
    std::thread::scope(|scope| {
        for (line, expected) in cases {
            scope.spawn(move || {
                let user = User::new();
                user.write("rows.csv", "file,size\na.jpg,640\n");
                user.write("list", "a\nb\0");
                assert_eq!(
                    user.worker(&format!("run -k {line}")).expect(0).stdout,
                    expected
                );
            });
        }
    });
}

#[test]
fn words_stay_as_they_are() {
    let user = User::new();
    let mut command = user.command("run -k sh -c");
    command.args([
        r#"printf %s "$0$1" | od -An -tx1"#.as_ref(),
        OsStr::from_bytes(b"\xfe"),
    ]);
    command.args([":::".as_ref(), "a\nb".as_ref(), OsStr::from_bytes(b"\xff")]);
    command.args(["", "c\r"]);
    assert_eq!(
        env::spawn(command).ended().expect(0).stdout,
        " fe 61 0a 62\n fe ff\n fe\n fe 63 0d\n"
    );
}

#[test]
#[ignore = "slow"]
fn habits_from_parallel_are_refused_with_an_alternative() {
    let user = User::new();
    for (words, advice) in [
        ("--transferfile|{}.gz|gzip|:::|a", "needs -S"),
        ("-m|echo|:::|a", "-X gives each command"),
        ("eval gzip {}|:::|a", "--body-as-code"),
        ("gzip '{}|:::|a", "is not closed"),
        ("date;|:::|a", "where the input belongs"),
        ("date # now|:::|a", "where the input belongs"),
        ("--stdin|cat|:::|a|:::|b", "several lists"),
        ("echo|::::", "name of a file"),
        ("-q|echo|:::|date", "--quote"),
        ("-q|sh|-c|date|:::|a", "--quote"),
        ("-u|sh|-c|date|:::|a", "--ungroup"),
        ("--wd|{//}|date|:::|a", "no placeholders"),
        ("--joblog|+log|date|:::|a", "must name a file"),
        ("sh|-c|gzip {}|:::|a", "as an argument"),
        ("sh|-c|gzip $1|:::|a", "the script's name"),
        ("echo|{2}|:::|a", "--colsep"),
        ("--fields|echo|{%}|{}|:::|a", "WORKER_SLOT"),
        ("--resume|--fields", "cannot change"),
        ("--dead-letter-queue|shared|echo|:::|a", "queues of its own"),
        ("--file|list|echo|:::|a", "not both"),
        ("--lines|--stdin|cat|:::|a", "cannot be used with"),
        ("--stdin|:::|a", "COMMAND is missing"),
    ] {
        let mut command = user.command("run");
        command.args(words.split('|'));
        env::spawn(command).ended().expect(2).says(advice);
    }
    for line in ["-u echo ::: a", "-uj 4 echo ::: a", "-u -j4 echo ::: a"] {
        user.worker(&format!("run {line}"))
            .expect(78)
            .says("--ungroup");
    }
    let terminal = Terminal::run(&user.command("run"), 80, 24);
    terminal.shows("COMMAND is missing");
    user.worker("run no-such-program ::: a")
        .expect(78)
        .says("not found in PATH");
    user.worker("run --file missing echo")
        .expect(74)
        .says("missing");
    for (line, code) in [("--slf nope echo", 78), ("-S : no-such-program", 69)] {
        let ended = user.worker(&format!("run {line} ::: a")).expect(code);
        assert!(!ended.stderr.contains("--resume"), "{ended}");
    }
    assert!(user.jobs().is_empty());
}

#[test]
#[ignore = "slow"]
fn the_example_of_each_tip_works() {
    let cases = [
        ("-m", "1 a.txt\n"),
        ("--pipe", "1\n"),
        ("-N0 echo", ":"),
        ("--results", "1 a.txt\n"),
        ("--delay", "1 a.txt\n"),
        ("--header", "1 a.txt\n"),
        ("--nice", "1 a.txt\n"),
        ("echo {=s/a/b/=}", "a.bak\n"),
    ];
    std::thread::scope(|scope| {
        for (line, expected) in cases {
            scope.spawn(move || {
                let user = User::new();
                user.write("a.txt", "x\n");
                user.write("list", "a.txt\n");
                user.write("rows.csv", "file,size\na.txt,2\n");
                let refused = user.worker(&format!("run {line}")).expect(2);
                assert!(!refused.stderr.contains("similar"), "{refused}");
                let (_, rest) = refused.stderr.split_once("as in: ").unwrap();
                let example = rest.lines().next().unwrap();
                let ended = user.bash(&format!("{example} && ls")).expect(0);
                assert!(ended.stdout.contains(expected), "{ended}");
            });
        }
    });
    let user = User::new();
    let unrelated = user.worker("run --plain echo").expect(2);
    assert!(!unrelated.stderr.contains("similar"), "{unrelated}");
    user.worker("run --timeot 1s echo").says("'--timeout'");
}

#[test]
fn what_parallel_reads_differently_runs_directly_with_a_warning() {
    let user = User::new();
    for (line, command, warning) in [
        (r"-0 wc ::: $'a\nb'", r"wc $'a\012b'", ""),
        ("-q cmp wc ::: a", "wc a", "--quote"),
        ("-I @ cp @ {.} ::: a", "cp a '{.}'", "because of -I"),
        ("-I % cp % {%} ::: a", "cp a '{'a'}'", "not the slot"),
        ("grep -c '>' {} ::: a", "grep -c '>' a", ""),
        ("cut {} -d '|' -f 2 ::: a", "cut a -d '|' -f 2", ""),
        (r"find {} -exec wc {} \; ::: a", "find a -exec wc a ';'", ""),
        ("sh -c 'wc $1' sh ::: a", "sh -c 'wc $1' sh a", ""),
        ("grep 'x{2}' {} ::: a", "grep 'x{2}' a", ""),
        ("'/no/such tool' ::: a", "'/no/such tool' a", ""),
    ] {
        let ended = user.bash(&format!("worker run --dry-run {line}"));
        assert_eq!(ended.stdout, format!("{command}\n"), "{ended}");
        assert_eq!(ended.stderr.is_empty(), warning.is_empty(), "{ended}");
        ended.says(warning);
    }
}

#[test]
fn a_right_line_draws_no_warning() {
    let user = User::new();
    for line in [
        r#"true -c '"country": "DE"' ::: a"#,
        "true :memory: '.import --csv {} t' 'select 1 where 7 > 5' ::: a",
        "true -H 'X-File: {}' '$HOME' ::: a",
        "true diff HEAD@{1} -- {} ::: a",
        "true diff @{-1} {1} {2} ::: a ::: b",
        "true -E 'a{3}' ::: a",
        "true -E 'a{3}' ::: a ::: b",
        "--stdin true , ';' ::: a",
        "true 5 '<' {} ::: 7",
        "sh -c 'for f; do :; done' sh ::: a",
        "'true {} ${PARALLEL_SEQ-}' ::: a",
        "-C , true {1} {} ::: a,b",
        "-I @@ true @@ -x mv {} {.} ::: a",
    ] {
        let ended = user.bash(&format!("worker run {line}")).expect(0);
        assert!(!ended.stderr.contains("warning"), "{ended}");
    }
}

#[test]
#[ignore = "slow"]
fn an_input_that_becomes_an_option_causes_one_warning() {
    let user = User::new();
    for (line, count) in [("true", 1), ("'true {} | cat'", 1), ("true --", 0)] {
        let ended = user.bash(&format!("worker run {line} ::: -a -b")).expect(0);
        assert_eq!(ended.stderr.matches("a dash").count(), count, "{ended}");
    }
}

#[test]
fn operators_may_be_arguments() {
    let user = User::new();
    user.write("a.fasta", ">x|y\n");
    assert_eq!(
        user.worker("run grep -c > {} ::: a.fasta").expect(0).stdout,
        "1\n"
    );
}

#[test]
fn a_job_takes_no_task_of_another_queue() {
    let user = User::new();
    let other = Admin::new(env::shared(), "not-the-job");
    other.declare();
    other.publish(&["photo"]);
    let mut command = user.script("", "::: log");
    command.env("TASK_QUEUE", &other.queue);
    env::spawn(command).ended().expect(0);
    let named = user.start(&format!("-q {}", other.queue), "log");
    named.ended().expect(73).says("is in use");
    assert_eq!((user.ran().as_str(), other.ready()), ("log", 1));
}

#[test]
#[ignore = "slow"]
fn two_runs_never_get_the_same_name() {
    let (users, name) = ([User::new(), User::new()], env::unique("name"));
    let runs = users
        .each_ref()
        .map(|user| user.start(&format!("-q {name}"), "a"));
    let mut codes = runs.map(|run| run.ended().status.code());
    codes.sort_unstable();
    assert_eq!(codes, [Some(0), Some(73)]);
}

#[test]
fn work_starts_while_the_list_arrives() {
    let user = User::new();
    let mut command = user.script("", "");
    command.stdin(Stdio::piped());
    let mut run = env::spawn(command);
    let mut list = run.stdin();
    writeln!(list, "a").unwrap();
    user.wait_until_ran("a");
    assert_eq!(user.jobs()[0]["state"], "running");
    user.worker("run --resume").expect(75).says("is running");
    writeln!(list, "b").unwrap();
    drop(list);
    run.ended().expect(0).says("2 done");
}

#[test]
fn an_empty_list_leaves_no_job() {
    let user = User::new();
    user.worker("run echo :::").expect(0).says("no input");
    user.bash("true | worker run echo")
        .expect(0)
        .says("the list is empty")
        .says("`:::`");
    let mut terminal = Terminal::run(&user.command("run echo a"), 80, 24);
    terminal.shows("must follow `:::`");
    terminal.press("\x04");
    assert_eq!(terminal.ended().0, 0);
    assert!(user.jobs().is_empty());
}

#[test]
#[ignore = "slow"]
fn keep_order_warns_about_skipped_lines() {
    let user = User::new();
    user.write("list", "a\n\nb\n");
    let ended = user.worker("run -k --file list echo").expect(0);
    assert_eq!(ended.says("warning: skipped 1 empty line").stdout, "a\nb\n");
    user.worker("run --file list echo")
        .says("note: skipped 1 empty line");
}
