//! Processes that a command leaves behind.

use super::User;
use std::fs;

/// A loop that ends when the test creates `go`.
const STAY: &str = "until [ -e go ] || [ ! -e data ]; do sleep 0.02; done";

fn user() -> User {
    let user = User::new();
    user.write("data", "text\n");
    user
}

#[test]
fn each_input_whose_stdout_is_still_held_fails_without_a_retry() {
    let user = user();
    let line = format!("echo {{}} >> ran; {{ {STAY}; }} &");

    user.bash(&format!("worker run -j 1 --retries 2 '{line}' ::: a b"))
        .expect(1)
        .says("2 failed")
        .says("still holds its stdout; end the command with `wait`");
    assert_eq!(fs::read_to_string(user.path("ran")).unwrap(), "a\nb\n");

    user.bash(&format!("touch go; worker run '{line} wait' ::: a b"))
        .expect(0);
}

#[test]
fn an_output_that_is_still_written_gets_no_name_and_its_source_stays() {
    let writer = format!("echo $$ > pid; {STAY}; cat data; rm data");
    for line in [
        "sh writer > {out} &",
        "sh writer > {out} 2>&1 &",
        "setsid sh writer > {out} &",
    ] {
        let user = user();
        user.write("writer", &writer);

        user.bash(&format!(
            "worker run --output {{}}.out '{line} # {{}}' ::: data"
        ))
        .expect(1)
        .says("still writes to {out}; end the command with `wait`");

        user.bash("touch go; while ps -o stat= -p $(cat pid) | grep -qv Z; do sleep 0.01; done")
            .expect(0);
        assert!(
            user.path("data").exists() && !user.path("data.out").exists(),
            "{line}"
        );
    }
}

#[test]
fn a_writer_that_holds_the_only_copy_of_an_input_may_finish() {
    let user = user();
    let line = "exec 3< {}; (until [ -e go ]; do sleep 0.02; done; cat <&3) > {out} & rm {}";

    let ended = user.bash(&format!(
        "worker run --output {{}}.out '{line}' ::: data; echo $?; touch go"
    ));
    assert_eq!(ended.says("is kept in").stdout, "1\n");
    user.bash("until grep -qs text .wq-*/*.kept-*/data.out; do sleep 0.02; done")
        .expect(0);
}

#[test]
fn the_advice_for_a_daemon_works() {
    let user = user();
    user.write("daemon", STAY);

    user.bash("worker run 'cd {} && sh daemon > log 2>&1 &' ::: .")
        .expect(1)
        .says("`( … ) > /dev/null &`");
    user.bash("worker run '(cd {} && sh daemon > log 2>&1) > /dev/null &' ::: .")
        .expect(0);
}

#[test]
fn a_filter_of_stderr_that_a_daemon_keeps_holds_up_nothing() {
    let user = user();
    user.write("start", format!("({STAY}) > /dev/null & echo started"));

    let ended = user
        .bash("worker run 'sh start {} 2> >(cat >&2) | sort' ::: a")
        .expect(0);
    assert_eq!(ended.stdout, "started\n");
}

#[test]
fn the_guard_of_an_abandoned_substitution_fails_nothing() {
    let user = user();
    let line = format!("exec 2>&1; {{ head -n 1 <(cat {{}}; {STAY}); }} > first");

    user.bash(&format!("worker run '{line}' ::: data"))
        .expect(0);
    assert_eq!(fs::read_to_string(user.path("first")).unwrap(), "text\n");
}

#[test]
fn a_daemon_that_holds_only_stderr_fails_nothing() {
    let user = user();
    let line = format!("cp data {{out}}; ({STAY}) < {{out}} > /dev/null & echo {{}}");

    let ended = user
        .bash(&format!(
            "worker run --quiet -k --output {{}}.out '{line}' ::: a b"
        ))
        .expect(0);
    assert_eq!((&*ended.stdout, &*ended.stderr), ("a\nb\n", ""));
}
