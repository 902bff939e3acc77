use super::User;
use std::fs;

/// A user with the program `./fail`, which prints a line and exits with 3, and with the input `data`.
fn user() -> User {
    let user = User::new();
    user.write("data", "b\na\n");
    user.write(
        "fail",
        "#!/bin/sh\necho half; echo 'bad checksum' >&2; exit 3\n",
    );
    user.bash("chmod +x fail").expect(0);
    user
}

#[test]
fn the_error_names_the_program_and_a_way_out_that_works() {
    let user = user();

    let failed = user
        .bash("worker run './fail {} |& sort > out && rm {}' ::: data")
        .expect(1);
    failed.says("`./fail` has failed before a pipe, with exit code 3 (if that is harmless, write: { ./fail … || true; } | …)");
    assert!(user.path("data").exists());

    user.bash("worker run '{ ./fail {} || true; } | sort > out && rm {}' ::: data")
        .expect(0);
    assert_eq!(fs::read_to_string(user.path("out")).unwrap(), "half\n");
}

#[test]
fn no_further_command_starts_in_any_subshell() {
    let user = user();
    for line in [
        "( (./fail | sort > out); rm {} ); rm {}",
        r#"mv {} "$(./fail | wc -l)-$(echo lines)""#,
        r#"trap "rm -f out" EXIT TERM; mv {} "$(./fail | wc -l)""#,
        "if ! ./fail | sort; then exit 1; fi; rm {}",
        "./fail | { sort > out; rm {}; }",
        "shopt -s lastpipe; ./fail | while read line; do :; done; rm {}",
        "(until [ -s out ]; do sleep 0.01; done; rm {}) & ./fail | sort > out & wait",
        "./fail | sort > out & while :; do (until [ -s out ]; do sleep 0.01; done; rm {}) & sleep 0.005; done",
        "(./fail | ./fail | ./fail | cat; rm {}); rm {}",
        "{ ./fail | cat; } 2>/dev/null; rm {}",
        "seq 999999 | tee >(true) | gzip > out && rm {}",
    ] {
        let run = format!("rm -f out; worker run --retries 0 --ok-exit 3 '{line}' ::: data");
        user.bash(&run).expect(1).says("has failed before a pipe");
        assert!(user.path("data").exists(), "{line}");
    }
}

#[test]
fn a_failure_in_a_substitution_names_a_way_out_that_works() {
    let user = user();

    user.bash("worker run 'sort <(./fail {}) > out && rm {}' ::: data")
        .expect(1)
        .says("`./fail` has failed in <(...) or >(...), with exit code 3 (if that is harmless, write: (… || true))");
    assert!(user.path("data").exists());

    user.bash("worker run 'sort <(./fail {} || true) > out' ::: data")
        .expect(0);
    assert_eq!(fs::read_to_string(user.path("out")).unwrap(), "half\n");
}

#[test]
fn a_pipeline_waits_for_a_substitution_that_writes() {
    let user = user();
    let run = |writer: &str| {
        user.bash(&format!("worker run --output {{}}.out 'tee >({writer} > {{out}}) < {{}} | cksum && rm {{}}' ::: data"))
    };

    run("cat; ./fail")
        .expect(1)
        .says("has failed in <(...) or >(...)");
    run("sleep 1.5; cat").expect(0);
    assert_eq!(fs::read_to_string(user.path("data.out")).unwrap(), "b\na\n");
}

#[test]
fn the_last_program_cannot_ignore_a_guard() {
    let user = user();
    user.write(
        "copy",
        "trap '' VTALRM; touch started; cat \"$1\" > \"$2\"\n",
    );

    for start in ["", "exec "] {
        let producer = "until [ -e started ]; do sleep 0.01; done; ./fail";
        let run = format!(
            "rm -f started; worker run --output {{}}.out '{start}sh copy <({producer}) {{out}} # {{}}' ::: data"
        );

        user.bash(&run)
            .expect(1)
            .says("has failed in <(...) or >(...), with exit code 3 (if that");
        assert!(!user.path("data.out").exists(), "{start}");
    }
}

#[test]
fn an_exit_trap_can_wait_and_clean_up_after_a_guard() {
    let user = user();
    let line = r#"trap "wait; (touch cleaned)" EXIT; ./fail {} | cat & wait; rm {}"#;

    user.bash(&format!("worker run '{line}' ::: data"))
        .expect(1);
    assert!(user.path("cleaned").exists() && user.path("data").exists());
}

#[test]
fn a_group_has_its_guards_too() {
    let user = user();
    user.bash("worker run -n 2 'cat <(grep x {}) | wc -l' ::: data data")
        .expect(0);
    user.bash("worker run -n 2 'cat <(grep x {}) | wc -l' ::: data missing")
        .expect(1)
        .says("`grep` has failed in <(...) or >(...), with exit code 2");
}

#[test]
fn functions_and_lists_of_commands_are_guarded_too() {
    let user = user();
    let functions =
        "inner() { ./fail | wc -l; }; outer() { inner; touch late; }; export -f inner outer";

    for line in [
        "worker run outer ::: data",
        "echo './fail | wc -l; touch late' | worker run",
        "echo outer | worker run",
    ] {
        let ended = user.bash(&format!("{functions}; {line}")).expect(1);
        ended.says("`./fail` has failed before a pipe");
        assert!(!user.path("late").exists(), "{line}");
    }
}

#[test]
fn an_output_of_half_the_data_gets_no_name() {
    let user = user();
    user.bash("worker run --retries 0 --output {}.sorted './fail {} | sort > {out}' ::: data")
        .expect(1);
    assert!(!user.path("data.sorted").exists());
}

#[test]
fn a_command_does_not_see_the_guards() {
    let user = user();
    let line =
        "worker run 'false; echo {} $? | cat; env | grep -c _wq; grep x {} | wc -l' ::: data";
    let words = user.bash(line).expect(0).stdout;
    assert_eq!(
        words.split_whitespace().collect::<Vec<_>>(),
        ["data", "1", "0", "0"]
    );
}

/// A user with the program `./train`, which takes a moment to save its work after TERM or the end of a pipe.
fn user_who_trains() -> User {
    let user = user();
    let script = "#!/bin/sh
save() { sleep 0.3; touch saved; exit 255; }
trap save TERM
if [ -p /dev/stdin ]; then cat; save; fi
sleep 100 & touch started; wait
";
    user.write("train", script);
    user.bash("chmod +x train").expect(0);
    user
}

#[test]
fn after_a_timeout_the_programs_of_a_line_have_time_to_save() {
    std::thread::scope(|scope| {
        for line in ["./train {} > log", "false || ./train {} | tee log"] {
            scope.spawn(move || {
                let user = user_who_trains();
                let run = format!(
                    "worker run --retries 0 --timeout 3s --kill-after 1m '{line}' ::: data"
                );

                let ended = user.bash(&run).expect(1);
                assert!(user.path("saved").exists(), "{line}");
                assert!(!ended.stderr.contains("before a pipe"), "{}", ended.stderr);
            });
        }
    });
}

#[test]
fn after_a_guard_the_readers_have_time_to_finish() {
    let user = user_who_trains();
    user.bash("worker run --retries 0 --kill-after 1m './fail {} | ./train' ::: data")
        .expect(1);
    assert!(user.path("saved").exists());
}

#[test]
fn after_a_guard_other_programs_get_term_and_then_kill() {
    let user = user_who_trains();
    let stubborn = r#"sh -c "trap \"\" TERM; echo \$\$ > pid; exec sleep 100""#;
    let line = format!(
        "./train {{}} & {stubborn} & until [ -e started ] && [ -s pid ]; do sleep 0.01; done; ./fail | cat"
    );

    let ended = user
        .bash(&format!(
            "worker run --retries 0 --kill-after 2s '{line}' ::: data"
        ))
        .expect(1);
    ended
        .says("waiting for the remaining processes")
        .says("has failed before a pipe");
    assert!(user.path("saved").exists());
    user.bash("while ps -o stat= -p $(cat pid) | grep -qv Z; do sleep 0.01; done")
        .expect(0);
}

#[test]
fn the_example_of_the_manual_keeps_a_damaged_archive() {
    let page = include_str!("../../../docs/reference/commands.md");
    let (_, section) = page.split_once("\n### Pipes\n").unwrap();
    let (_, block) = section.split_once("```sh\n").unwrap();
    let lines: Vec<&str> = block.lines().take(2).collect();

    let user = User::new();
    user.bash("seq 9999 | gzip > good.gz; head -c 1000 good.gz > cut.gz")
        .expect(0);

    user.bash(lines[0]).expect(1).says("1 done, 1 failed");
    assert_eq!(user.bash("ls *.gz").stdout, "cut.gz\n");
    assert_eq!(user.bash(lines[1]).expect(0).stdout.trim(), "0");
}
