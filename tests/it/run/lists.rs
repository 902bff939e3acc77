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
        "echo ::: a b ::: 1 2 :::+ x y z",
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
fn paired_lists_keep_their_empty_lines() {
    let user = User::new();
    user.write("list", "a\n\nc\nd\n");
    let ended = user.worker("run --dry-run echo :::: list :::+ 1 2 3");
    let stdout = ended.expect(0).says("differ in length").stdout;
    assert_eq!(stdout, "echo a 1\necho '' 2\necho c 3\n");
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
