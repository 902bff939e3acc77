use super::User;
use crate::env;
use std::fs;
use std::os::unix::fs::symlink;

#[test]
fn a_line_runs_in_a_shell_and_its_input_is_data() {
    let cases = [
        "'cat {} | tr a b > {.}.out; cat {.}.out'",
        "tr a b '<' {} '|' cat",
        "'tr a b <'",
        "LC_ALL=C sed s/a/b/",
        "convert_one",
    ];
    std::thread::scope(|scope| {
        for line in cases {
            scope.spawn(move || {
                let user = User::new();
                user.write("it's $(touch x) *.in", "a\n");
                let function = r#"convert_one() { tr a b < "$1"; }; export -f convert_one"#;
                let line = format!("{function}; worker run {line} ::: *.in");
                assert_eq!(user.bash(&line).expect(0).stdout, "b\n");
                assert!(!user.path("x").exists());
            });
        }
    });
}

#[test]
fn without_bash_a_line_runs_in_sh() {
    let user = User::new();
    let line = r#"worker run 'echo "${BASH_VERSION:+bash}" {}' ::: a"#;
    assert_eq!(user.bash(line).expect(0).stdout, "bash a\n");
    fs::create_dir(user.path("bin")).unwrap();
    symlink("/bin/cat", user.path("bin/cat")).unwrap();
    let ended = user.bash("PATH=$PWD/bin worker run 'echo $BASH_VERSION {} | cat' ::: 'a  b'");
    assert_eq!(ended.expect(0).stdout, "a  b\n");
}

#[test]
#[ignore = "slow"]
fn a_job_records_its_line_as_typed_and_resumes_it() {
    let user = User::new();
    let line = "worker run --retries 0 'test -e fixed && echo {2} {1}' ::: 'a b' ::: c";
    user.bash(line).expect(1).says("`'a b' c` failed");
    let listed = user.worker("jobs").expect(0).stdout;
    assert!(
        listed.contains("'test -e fixed && echo {2} {1}'\n"),
        "{listed}"
    );
    user.write("fixed", "");
    let resumed = user.worker("run --resume").expect(0);
    assert_eq!(resumed.stdout, "c a b\n");
}

#[test]
fn what_no_retry_can_fix_costs_at_most_one_attempt() {
    let user = User::new();
    user.bash("worker run 'no-such-program {} | cat' ::: a")
        .expect(78)
        .says("not found in PATH");
    user.bash("worker run 'if true; then echo {}' ::: a")
        .expect(78)
        .says("cannot read COMMAND");
    assert!(user.jobs().is_empty());
    let line = "worker run 'echo $(({} * 2)) >> ran; no-such-program' ::: 1 2 'a[$(touch x)]'";
    user.bash(line)
        .expect(1)
        .says("needs a whole number")
        .says("3 failed");
    assert_eq!(user.ran(), "2 4");
    assert!(!user.path("x").exists());
}

#[test]
#[ignore = "real time"]
fn a_timeout_ends_the_children_of_a_line() {
    let user = User::new();
    let line = r#"worker run --retries 0 --timeout 1s 'sh -c "echo \$\$ > pid; exec sleep 600" | cat # {}' ::: a"#;
    // On a busy machine, the timeout may come before the child has written its ID.
    let pid = env::wait_for("a child that starts in time", || {
        user.bash(line).expect(1).says("--timeout");
        let pid = fs::read_to_string(user.path("pid")).ok();
        pid.filter(|pid| !pid.is_empty())
    });
    env::wait_for("the child's end", || {
        let state = fs::read_to_string(format!("/proc/{}/stat", pid.trim()));
        (!state.is_ok_and(|state| !state.contains(") Z "))).then_some(())
    });
}

#[test]
#[ignore = "slow"]
fn without_a_command_each_input_is_one() {
    let user = User::new();
    user.write("list", "echo a | tr a b\ncat; echo \"$#\"\n");
    for line in ["worker run -k < list", "worker run -k {} :::: list"] {
        let ended = user.bash(line).expect(0);
        assert_eq!(ended.stderr.matches("can run commands").count(), 1);
        assert_eq!(ended.stdout, "b\n0\n");
    }
}

#[test]
fn a_file_that_the_command_would_take_for_an_option_fails() {
    let user = User::new();
    user.write("--version", "text\n");

    for command in ["cat", "'cat {} | cat'", "cat {.}"] {
        let ended = user
            .bash(&format!("echo --version | worker run {command}"))
            .expect(1);
        assert_eq!(ended.stdout, "", "{command}");
        ended.says("would take this file for an option; write `./{}`");
    }
    for command in ["cat --", "cat ./{}", "'cat < {}'"] {
        let ended = user
            .bash(&format!("echo --version | worker run {command}"))
            .expect(0);
        assert_eq!(ended.stdout, "text\n", "{command}");
    }

    let flag = user.bash("printf '%s\\n' -n | worker run cat {} ./--version");
    assert!(flag.expect(0).stdout.contains("1\ttext"));
}
