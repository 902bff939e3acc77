use super::User;
use crate::env;

#[test]
fn lists_from_files_are_combined_or_paired() {
    let user = User::new();
    user.write("letters", "a\nb\n");
    user.write("digits", "1\n2\n");

    for (option, expected) in [("", "a 1\na 2\nb 1\nb 2\n"), ("--link", "a 1\nb 2\n")] {
        let ended = user.worker(&format!("run -k {option} -a letters -a digits echo"));
        assert_eq!(ended.expect(0).stdout, expected);
    }
}

#[test]
#[ignore = "needs GNU parallel"]
fn a_dry_run_prints_what_gnu_parallel_does_and_needs_no_broker() {
    env::require_program("parallel");
    let user = User::new();
    user.write("list", "x.a\ny z\n");
    user.write("rows", "a|b c\n");
    for line in [
        r#"echo ::: a "it's" '' ::: 1 u=v"#,
        "echo {2.} {1} {#} ::: a b :::: list",
        "echo ::: a b ::: 1 2 :::+ x y",
        "--link echo ::: a b c ::::+ list",
        "-a list --arg-file list 'cat {1} > {2/.}.out'",
        "--jobs 0 -n 1 --bar --eta --progress -r echo {1} ::: a",
        "-P +1 -N 1 --will-cite --no-notice --gnu -I {} 'cp {} {.}' :::: list",
        r"--max-procs 50% -C '\|' echo < rows",
        "-j -1 --env HOME ::: 'echo a' ::: 'b c'",
    ] {
        let ours = user.bash(&format!("AMQP_URL=none worker run --dry-run {line}"));
        let theirs = user.bash(&format!("HOME=$PWD parallel -k --dry-run {line}"));
        assert_eq!(ours.expect(0).stdout, theirs.expect(0).stdout, "{line}");
    }
}

#[test]
fn values_may_hold_any_separator() {
    let user = User::new();
    let line = r"worker run -k -j 1 printf '<%s>\n' {%} {2} {} ::: $'a\t,\n' '' ::: $' \'\\'";
    let expected = "<1>\n< '\\>\n<a\t,\n>\n< '\\>\n<1>\n< '\\>\n<>\n< '\\>\n";
    assert_eq!(user.bash(line).expect(0).stdout, expected);
}

#[test]
fn blank_rows_are_skipped_unless_they_are_data() {
    let user = User::new();
    user.write("sheet", "a;1\r\n ; \r\n\t\r\n;2\r\n");
    user.write("text", "a\n \n");
    for (line, expected) in [
        ("--colsep ';' echo {2} :::: sheet", "echo 1\necho 2\n"),
        ("echo :::: text ::: 1", "echo a 1\n"),
        ("--keep-empty echo :::: text", "echo a\necho ' '\n"),
        ("echo ::: ' '", "echo ' '\n"),
        ("--lines cat :::: text", "cat\ncat\n"),
        ("-n 1 --stdin cat :::: text", "cat\ncat\n"),
    ] {
        let ended = user.bash(&format!("worker run --dry-run {line}"));
        assert_eq!(ended.expect(0).stdout, expected, "{line}");
    }
}

#[test]
fn paired_lists_lose_only_the_empty_lines_that_shift_no_partner() {
    let user = User::new();
    user.write("left", "a\n\n\nd\n\n \n");
    user.write("right", "1\n2\n\n4\n\n");
    for (line, expected) in [
        (":::: left ::::+ right", "a 1,'' 2,d 4,"),
        (":::: left :::+ 1 2 '' 4", "a 1,'' 2,'' '',d 4,"),
        ("--link :::: right ::: a b c d e", "1 a,2 b,'' c,4 d,'' e,"),
        ("--link :::: left ::: 1 2", "a 1,'' 2,'' 1,d 2,"),
        (
            "--keep-empty :::: right :::+ a b c d e",
            "1 a,2 b,'' c,4 d,'' e,",
        ),
    ] {
        let line = line.replacen(":::", "echo :::", 1);
        let stdout = user
            .bash(&format!("worker run --dry-run {line}"))
            .expect(0)
            .stdout;
        assert_eq!(stdout.replace("echo ", "").replace('\n', ","), expected);
    }
}

#[test]
fn paired_lists_of_different_lengths_are_refused() {
    let user = User::new();
    user.write("list", "a\nb\n\n");
    for (lists, message) in [
        ("::: a b c :::+ 1 2", "have 3 and 2 values"),
        ("::: x ::: a :::+ b :::+ 1 2", "have 1 and 1 and 2 values"),
        ("::: a b :::+", "have 2 and 0 values"),
        (":::: list :::+ 1 2 3", "count only with --keep-empty"),
    ] {
        let ended = user.worker(&format!("run echo {lists}"));
        assert_eq!(ended.expect(2).says(message).stdout, "");
    }
}

#[test]
fn the_header_is_the_first_line_with_the_columns_of_the_command_and_its_output() {
    let user = User::new();
    user.write("rows", "file,rows.csv\n\n[Data],\nfile,id\na.jpg,x\n");
    for line in ["echo {file.} {ID}", "--output {id} 'echo {file.} x' {out}"] {
        let ended = user
            .bash(&format!("worker run --dry-run --csv rows {line}"))
            .expect(0);
        assert!(ended.stdout.starts_with("echo a x"), "{ended}");
        assert_eq!(ended.stderr, "");
    }
}

#[test]
#[ignore = "slow"]
fn a_resumed_job_keeps_its_inputs_and_their_numbers_if_an_option_admits_other_rows() {
    let user = User::new();
    let call = |list: &str, options: &str| {
        user.write("list", list);
        let line = format!("run -k --resume {options} list -- echo {{#}} {{}}");
        user.worker(&line).expect(0).stdout
    };

    assert_eq!(call("a\n \nb\n", "--keep-empty --file"), "1 a\n2  \n3 b\n");
    assert_eq!(call("a\n \nb\nc\n", "--file"), "4 c\n");

    assert_eq!(call("x\n1\n", "--csv"), "1 {\"x\":\"1\"}\n");
    let confirmed = call("x\n1\n2\n", "--csv-header 1 --csv-quotes --csv");
    assert_eq!(confirmed, "2 {\"x\":\"2\"}\n");
}

#[test]
fn too_many_combinations_are_refused_before_a_job_exists() {
    let user = User::new();
    user.bash("worker run echo ::: {1..1000} ::: {1..1000} ::: {0..100}")
        .expect(78)
        .says("100 million");
    assert!(user.jobs().is_empty());
}

#[test]
fn slots_and_the_directory_are_chosen_as_in_gnu_parallel() {
    let user = User::new();
    let meet = "touch {}; until [ $(ls | wc -l) = 20 ]; do sleep 0.05; done";
    user.bash(&format!(
        "worker run -j 0 --wd new/dir '{meet}' ::: {{1..20}}"
    ))
    .expect(0);
    assert!(user.path("new/dir/20").exists());
}
