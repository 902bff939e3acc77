use super::User;
use std::fs;

/// The lines after the header, without the host and the times.
fn rows(user: &User) -> Vec<String> {
    let log = fs::read_to_string(user.path("log")).unwrap();
    assert!(log.starts_with("Seq\tHost\tStarttime\t"), "{log}");
    let row = |line: &str| {
        let columns: Vec<_> = line.split('\t').collect();
        format!("{} {}", columns[0], columns[4..].join(" "))
    };
    let mut rows: Vec<_> = log.lines().skip(1).map(row).collect();
    rows.sort();
    rows
}

#[test]
fn each_outcome_has_a_line_and_a_resumed_job_appends() {
    let user = User::new();
    user.worker("run --joblog log true ::: earlier").expect(0);
    let line = "worker run --joblog log --retries 1 --backoff 1ms \
        ::: 'echo ok' 'test -e fixed || exit 3' 'test -e fixed || kill -9 $$'";
    user.bash(line).expect(1);
    let first = [
        "1 7 3 0 0 echo ok",
        "2 23 0 3 0 test -e fixed || exit 3",
        "3 27 0 0 9 test -e fixed || kill -9 $$",
    ];
    assert_eq!(rows(&user), first);
    user.write("fixed", "");
    user.worker("run --resume").expect(0);
    let rows = rows(&user);
    assert_eq!(
        (rows.len(), &*rows[1]),
        (5, "2 23 0 0 0 test -e fixed || exit 3")
    );
}

#[test]
fn the_last_column_shows_the_input_but_no_password() {
    let user = User::new();
    user.bash("worker run --joblog log true amqp://me:secret@h ::: 'a b'")
        .expect(0);
    assert_eq!(rows(&user), ["1 3 0 0 0 true amqp://me:***@h 'a b'"]);
    user.worker("run --joblog log --stdin cat ::: a").expect(0);
    assert_eq!(rows(&user), ["1 1 1 0 0 a"]);
}

#[test]
fn a_log_that_cannot_be_written_leaves_no_job() {
    let user = User::new();
    user.worker("run --joblog no/log true ::: a")
        .expect(74)
        .says("no/log");
    assert!(user.jobs().is_empty());
}

#[test]
fn the_log_has_commands_as_they_ran_and_they_may_differ() {
    let user = User::new();
    let mut command = user.command("run --retries 0 --joblog log");
    command.args([r"printf '%s\n' {}; false", ":::", "a"]);
    crate::env::spawn(command).ended().expect(1);
    let log = std::fs::read_to_string(user.path("log")).unwrap();
    assert!(log.ends_with("\tprintf '%s\\n' a; false\n"), "{log}");
    user.write("log", log + "1\t:\t0\t0\t0\t0\t1\t0\tin another slot\n");
    user.worker("run --resume").expect(1).says("1 failed");
}
