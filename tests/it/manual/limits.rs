//! The examples in docs/reference/limits.md.

use crate::run::User;

const PAGE: &str = include_str!("../../../docs/reference/limits.md");

/// The first shell block below `heading`.
fn example(heading: &str) -> &'static str {
    let (_, section) = PAGE.split_once(&format!("\n## {heading}\n")).unwrap();
    let (_, block) = section.split_once("```sh\n").unwrap();
    block.split_once("```").unwrap().0
}

#[test]
fn a_failure_before_a_pipe_goes_unnoticed_only_where_the_manual_says() {
    let user = User::new();
    let run = |line: &str| user.bash(&format!("worker run '{line}; : {{}}' ::: a"));

    run("false | cat").expect(1);
    for line in [
        r#"sh -c "false | cat""#,
        "cat <(for a in 1; do false; done)",
        "cat <(false); wait $!",
        "for a in 1; do false; done | cat",
        "false | cat; : $PIPESTATUS",
        "false | cat; jobs",
    ] {
        run(line).expect(0);
    }
}

/// Runs `lines` twice, and returns the payments. The first payment kills its `worker run`.
fn payments_with_a_crash(lines: &str, exit_code: i32) -> String {
    let user = User::new();
    let pay =
        "#!/bin/sh\necho $1 >> paid; [ -e crashed ] || { touch crashed; kill -9 $RUN; exit 1; }";
    user.write("pay", pay);
    user.bash("chmod +x pay; touch a.bill").expect(0);

    let lines = lines
        .replace("payments", &crate::env::unique("payments"))
        .replace("worker run", r#"RUN=$$ exec "$0" run"#);
    user.bash(&lines);
    user.bash(&lines).expect(exit_code);

    user.bash("cat paid").stdout
}

#[test]
fn a_crash_repeats_a_command_without_retries_unless_it_records_its_start() {
    let guarded = example("How a task can run twice");
    let unguarded = guarded.replace("mkdir started/{/}", "true");

    assert_eq!(payments_with_a_crash(&unguarded, 0), "a.bill\na.bill\n");
    assert_eq!(payments_with_a_crash(guarded, 1), "a.bill\n");
}
