use super::User;
use std::fs;

/// A user with the program `./flaky`, which logs its input to `ran`, and fails the first time.
fn user() -> User {
    let user = User::new();
    user.write(
        "flaky",
        "#!/bin/sh\necho \"$1\" >> ran\n! mkdir failed 2>/dev/null\n",
    );
    user.bash("chmod +x flaky").expect(0);
    user
}

#[test]
fn only_some_jobs_retry_by_default() {
    let cases = [
        ("./flaky", false),
        ("--workdir sub 'cd ..; ./flaky'", false),
        ("--output {}.done './flaky {} && touch {out}'", false),
        ("--halt soon,fail=1 --backoff 1ms ./flaky", false),
        ("--retries 1 ./flaky", true),
        ("--backoff 1ms ./flaky", true),
        ("--output {}.txt './flaky {} > {out}'", true),
        ("-S : ./flaky", true),
    ];
    std::thread::scope(|scope| {
        for (line, retries) in cases {
            scope.spawn(move || {
                let user = user();
                let ended = user.bash(&format!("mkdir sub; worker run {line} ::: a"));

                ended.expect(i32::from(!retries));
                assert_eq!(user.ran(), if retries { "a a" } else { "a" }, "{line}");
            });
        }
    });
}

#[test]
fn a_job_of_release_1_keeps_its_retries_until_it_gets_a_command() {
    let user = user();
    user.bash("worker run ./flaky ::: a").expect(1);
    let name = user.latest_name();
    let as_release_1 = r#"for record in $(find "$XDG_STATE_HOME" -name record.json); do
        jq 'del(.format)' "$record" > old && cat old > "$record"; done"#;
    let start_again = "rm -r failed ran";

    user.bash(&format!("{start_again}; worker run --resume"))
        .expect(1);
    assert_eq!(user.ran(), "a");

    user.bash(&format!(
        "{start_again}; {as_release_1}; worker run --resume {name} ./flaky"
    ))
    .expect(1);
    assert_eq!(user.ran(), "a");

    user.bash(&format!(
        "{start_again}; {as_release_1}; worker run --resume"
    ))
    .expect(0);
    assert_eq!(user.ran(), "a a");
}

/// A user with the program `./pay`, which logs its input to `ran`, and then calls a missing program.
fn user_without_program() -> User {
    let user = User::new();
    user.write("pay", "#!/bin/sh\necho \"$1\" >> ran\nno-such-program\n");
    user.bash("chmod +x pay").expect(0);
    user
}

#[test]
fn without_retries_a_script_that_lacks_a_program_starts_once() {
    let user = user_without_program();
    user.bash("worker run -j 1 ./pay ::: a b").expect(1);
    assert_eq!(user.ran(), "a b");
}

#[test]
fn a_missing_program_still_ends_the_job_early_and_loses_nothing() {
    let user = user_without_program();
    user.bash("worker run -j 1 ./pay ::: a b c d e")
        .expect(78)
        .says("is missing on this host");
    assert_eq!(user.ran(), "a b c");

    fs::remove_file(user.path("ran")).unwrap();
    user.bash("sed -i /no-such/d pay; worker run --resume")
        .expect(0);
    assert_eq!(user.ran(), "a b c d e");
}

#[test]
fn a_summary_names_retries_only_if_they_were_off_by_default() {
    let user = User::new();
    for (options, is_named) in [
        ("", true),
        ("--quiet", true),
        ("--retries 0", false),
        ("--halt 1", false),
    ] {
        let ended = user.worker(&format!("run {options} false ::: a")).expect(1);
        assert_eq!(
            ended.stderr.contains("add --retries 3"),
            is_named,
            "{ended}"
        );
    }
}
