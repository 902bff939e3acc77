//! What `-S` accepts and refuses before it connects.

use crate::env::{self, Admin, Ended, Kind};
use crate::run::User;

/// Runs `worker` without `ssh` on its `PATH`.
fn worker(arguments: &[&str]) -> Ended {
    let mut command = env::command("worker");
    command
        .env("AMQP_URL", &env::shared().url)
        .env("PATH", "/nonexistent");
    command.args(arguments);
    env::spawn(command).ended()
}

#[test]
fn a_host_file_may_name_this_machine() {
    let user = User::new();
    let admin = Admin::with_queue(env::shared(), "host-file", Kind::Plain);
    admin.publish(&["a", "b"]);
    user.write("hosts", "1/:\n");

    let options = "--sshloginfile hosts --quiet --exit-when-empty";
    let ended = user.worker(&format!("-q {} {options} -- echo {{}}", admin.queue));
    assert_eq!(ended.expect(0).stdout, "a\nb\n");
}

#[test]
fn unusable_hosts_and_options_are_refused_by_name() {
    for (line, code, text) in [
        ("-S a,-oProxyCommand=x", 2, "name only the hosts"),
        ("-S 8/", 2, "name is empty"),
        ("-S 0/a", 2, "at least 1"),
        (
            "-S a status",
            2,
            "--sshlogin cannot be used before `status`",
        ),
        ("-S a status", 2, "cannot be used before"),
        (
            "-S a --metrics /run/w.sock",
            2,
            "--metrics cannot name a Unix socket",
        ),
        (
            "-S a --cert me.pem",
            78,
            "--cert and `certfile` cannot be used with -S",
        ),
        (
            "-S a -u amqps://h.invalid?certfile=me.pem",
            78,
            "`certfile` cannot be used",
        ),
        (
            "-S a --cacert missing.pem",
            78,
            "cannot read --cacert missing.pem",
        ),
        ("-S a --password-file missing", 78, "password file missing"),
        ("-S a -u localhost", 78, "URL cannot be used"),
        ("-S a", 69, "a: not started: cannot run `ssh`"),
    ] {
        worker(&line.split(' ').collect::<Vec<_>>())
            .expect(code)
            .says(text);
    }
}

#[test]
fn after_the_double_dash_the_new_words_belong_to_the_command() {
    let ended = worker(&[
        "--dry-run",
        "x",
        "--",
        "/bin/echo",
        "-S",
        "a",
        "broker",
        "{}",
    ]);
    assert_eq!(ended.expect(0).stdout, "/bin/echo -S a broker x\n");
    worker(&["--", "broker"])
        .expect(78)
        .says("cannot run `broker`");
}

#[test]
#[ignore = "needs namespaces"]
fn a_missing_default_broker_names_the_command_that_starts_one() {
    const NAMESPACES: [&str; 2] = ["--map-root-user", "--net"];
    if !env::may_unshare(&NAMESPACES) {
        return;
    }
    for options in ["--retry-for=0s", "-Snode1"] {
        let mut command = std::process::Command::new("unshare");
        let script =
            r#"PATH=/usr/sbin:/sbin:$PATH ip link set lo up; PATH=/nonexistent exec "$0" "$1""#;
        command.args(NAMESPACES).args(["sh", "-ec", script]);
        command
            .args([env!("CARGO_BIN_EXE_worker"), options])
            .env_remove("AMQP_URL");
        let ended = env::spawn(command).ended().expect(69);
        ended.says("`export AMQP_URL=$(worker broker)`");
    }
}
