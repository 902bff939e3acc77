//! `worker -- COMMAND`: how commands are run.

/// Options that shape a command's arguments and environment, and the hints about them.
mod options;
/// A command does not outlive its attempt.
#[cfg(target_os = "linux")]
mod termination;

use crate::env::{self, Admin, Ended, command, spawn};

/// Runs a worker over all tasks in the queue, in text mode.
fn run(admin: &Admin, options: &[&str], words: &[&str]) -> Ended {
    let mut worker = env::on("worker", &env::shared().url, &admin.queue);
    worker.args(["--exit-when-empty"]);
    worker.args(options).arg("--").args(words);
    spawn(worker).ended()
}

fn with_tasks(name: &str, bodies: &[&str]) -> Admin {
    let admin = Admin::new(env::shared(), name);
    admin.declare();
    admin.publish(bodies);
    admin
}

#[test]
fn the_body_replaces_placeholders_or_goes_to_stdin() {
    let script = "cat; echo \" $0 $1\"";
    for (options, words, expected) in [
        (&["--quiet"][..], ["x={}", "{}{}"], " x=a b;c a b;ca b;c\n"),
        (&["--quiet"], ["x", "{#}"], "a b;c x 1\n"),
        (&["--quiet", "--stdin"], ["x", "{}"], "a b;c x a b;c\n"),
    ] {
        let admin = with_tasks("body", &[]);
        env::new_task(env::shared(), &admin.queue, &["a b;c"]).expect(0);
        let ended = run(
            &admin,
            options,
            &[&["sh", "-c", script], &words[..]].concat(),
        );
        assert_eq!(ended.expect(0).stdout, expected);
    }
}

#[test]
fn placeholders_expand_to_parts_of_the_body_and_the_task_number() {
    let broker = env::shared();
    let admin = with_tasks("parts", &[]);
    let list = env::Scratch::file("list", "a.b/c.jpg,50%\n\nd,70%\ne\n");
    env::new_task(broker, &admin.queue, &["--file", list.as_str()]).expect(0);
    // A task that is not part of a list has no number.
    admin.publish(&["x,1"]);
    let script = "echo \"$@\" $TASK_NUMBER";
    let words = ["{1/.}", "{2}", "{//}", "{#}"];
    let words = [&["sh", "-c", script, "sh"], &words[..]].concat();
    let options = ["--quiet", "--colsep", ",", "--fail"];
    let ended = run(&admin, &options, &words).expect(1);
    assert_eq!(ended.stdout, "c 50% a.b 1 1\nd 70% . 2 2\n");
    let dead = admin.dead_letters(&format!("{}.dead", admin.queue));
    let why = dead
        .iter()
        .map(|(body, why)| (body.as_str(), why.as_deref().unwrap()));
    let expected = [
        ("e", "the task has no column 2"),
        ("x,1", "the task does not say its number, for {#}"),
    ];
    assert_eq!(why.collect::<Vec<_>>(), expected);
}

#[test]
fn a_dry_run_prints_the_command_without_connecting() {
    let mut worker = command("worker");
    worker.args(["--url", "none", "--dry-run", "it's/a b.jpg", "--"]);
    worker.args(["echo", "{}", "{.}.png", "{#}"]);
    let ended = spawn(worker).ended().expect(0);
    assert_eq!(
        ended.stdout,
        "echo 'it'\\''s/a b.jpg' 'it'\\''s/a b.png' 1\n"
    );
}

#[test]
fn a_command_that_reads_the_terminal_fails() {
    let broker = env::shared();
    let admin = with_tasks("asks", &["x"]);
    let mut worker = env::on("worker", &broker.url, &admin.queue);
    worker.args(["--exit-when-empty"]);
    worker.args(["--retries", "0", "--", "sh", "-c", "read x < /dev/tty"]);
    env::Terminal::run(&worker, 100, 24).shows("1 dead-lettered");
}

#[test]
fn no_shell_sees_the_body() {
    let admin = with_tasks("shell", &["$(touch owned); `id` | cat > x"]);
    let ended = run(&admin, &["--quiet"], &["printf", "%s", "{}"]).expect(0);
    assert_eq!(ended.stdout.trim_end(), "$(touch owned); `id` | cat > x");
}

#[test]
fn the_environment_describes_the_task_and_hides_the_broker() {
    let broker = env::shared();
    let admin = Admin::new(broker, "environment");
    let id = ["--id", "job-7", "--priority", "3"];
    let arguments = [&id[..], &["-H", "Content-Kind=a b", "x"]].concat();
    env::new_task(broker, &admin.queue, &arguments).expect(0);
    let mut worker = command("worker");
    worker
        .env("AMQP_URL", &broker.url)
        .env("AMQP_MANAGEMENT_URL", "http://guest@localhost")
        .env("TASK_QUEUE", &admin.queue)
        .env("TASK_DATABASE", "db1");
    worker.args(["--exit-when-empty", "--quiet", "-j", "2", "--", "env"]);
    let ended = spawn(worker).ended().expect(0);
    for line in [
        "TASK_ID=job-7",
        &format!("TASK_QUEUE={}", admin.queue),
        "TASK_ATTEMPT=1",
        "TASK_REDELIVERED=0",
        "TASK_PRIORITY=3",
        "TASK_HEADER_CONTENT_KIND=a b",
        "TASK_DATABASE=db1",
        "WORKER_SLOT=1",
    ] {
        assert!(
            ended.stdout.lines().any(|other| other == line),
            "{line}\n{ended}"
        );
    }
    assert!(ended.stdout.contains("TASK_TIMESTAMP="), "{ended}");
    assert!(!ended.stdout.contains("AMQP_"), "{ended}");
    assert!(!ended.stdout.contains("guest"), "{ended}");
}

#[test]
#[ignore = "slow"]
fn commands_may_read_all_half_or_nothing_of_large_bodies() {
    let broker = env::shared();
    let admin = Admin::new(broker, "large");
    let path = std::env::temp_dir().join(env::unique("body"));
    // One size exceeds the pipe buffer, and the other is near RabbitMQ 4's message size limit.
    for size in [65_537, 15_000_000] {
        std::fs::write(&path, vec![b'x'; size]).unwrap();
        for (words, expected) in [
            (&["wc", "-c"][..], size.to_string()),
            (&["sh", "-c", "head -c 10 | wc -c"], "10".to_owned()),
            (
                &["sh", "-c", "exec 0<&-; sleep 0.05; echo closed"],
                "closed".to_owned(),
            ),
            (&["true"], String::new()),
        ] {
            let sent = env::new_task(
                broker,
                &admin.queue,
                &["--body-file", path.to_str().unwrap()],
            );
            sent.expect(0);
            let ended = run(&admin, &["--quiet"], words).expect(0);
            assert_eq!(
                ended.stdout.trim(),
                expected,
                "{size} bytes to {words:?}\n{ended}"
            );
        }
    }
    std::fs::remove_file(&path).unwrap();
    assert_eq!(admin.ready_in(&format!("{}.dead", admin.queue)), 0);
}

#[test]
fn an_unrunnable_command_is_reported_before_consuming() {
    let admin = with_tasks("missing", &["x"]);
    // `build.rs` exists in the working directory but is not on PATH.
    let ended = run(&admin, &[], &["build.rs"]).expect(78);
    ended.says("cannot run `build.rs`").says("write ./build.rs");
    assert_eq!(admin.ready(), 1);
}

#[test]
#[ignore = "slow"]
fn a_body_that_cannot_be_an_argument_is_a_dead_letter_with_that_reason() {
    let broker = env::shared();
    let admin = Admin::new(broker, "argument");
    let path = std::env::temp_dir().join(env::unique("body"));
    for (body, reason) in [
        (vec![b'a', 0, b'b'], "NUL byte"),
        (vec![b'x'; 3 << 20], "too long"),
    ] {
        std::fs::write(&path, body).unwrap();
        let sent = env::new_task(
            broker,
            &admin.queue,
            &["--body-file", path.to_str().unwrap()],
        );
        sent.expect(0);
        let ended = run(&admin, &["--log-format", "json"], &["echo", "{}"]).expect(1);
        let dead = &ended.events("dead_lettered")[0];
        assert!(dead["error"].as_str().unwrap().contains(reason), "{dead}");
        assert!(ended.events("retried").is_empty());
    }
    std::fs::remove_file(&path).unwrap();
}

#[test]
fn large_output_is_passed_through_completely() {
    for slots in ["1", "2"] {
        let admin = with_tasks("output", &["x"]);
        let script =
            "head -c 5000000 /dev/zero | tr '\\0' x; head -c 3000000 /dev/zero | tr '\\0' y >&2";
        let ended = run(&admin, &["-j", slots, "--quiet"], &["sh", "-c", script]).expect(0);
        assert_eq!(ended.stdout.trim_end().len(), 5_000_000, "-j {slots}");
        assert_eq!(ended.stderr.trim_end().len(), 3_000_000, "-j {slots}");
    }
}

#[test]
fn in_json_mode_stdout_has_only_events() {
    for slots in ["1", "2"] {
        let admin = with_tasks("json", &["x"]);
        let options = ["-j", slots, "--log-format", "json"];
        let ended = run(&admin, &options, &["sh", "-c", "echo out; echo err >&2"]).expect(0);
        assert_eq!(ended.events("done").len(), 1);
        let ended = ended.says("out\n");
        ended.says("err\n");
    }
}

#[test]
fn no_file_descriptor_leaks_into_commands() {
    let admin = with_tasks("descriptors", &["1", "2"]);
    let script = "for fd in /proc/$$/fd/*; do echo ${fd##*/}; done";
    let options = ["--quiet", "-j", "2", "--metrics", "127.0.0.1:0"];
    let ended = run(&admin, &options, &["sh", "-c", script]).expect(0);
    // The baseline is the descriptors that the test inherited plus those that the shell opens.
    let mut shell = std::process::Command::new("sh");
    shell.args(["-c", script]);
    let mut expected = spawn(shell).ended().expect(0).stdout;
    expected = expected.repeat(2);
    assert_eq!(ended.stdout, expected, "{ended}");
}

#[test]
fn a_background_process_outlives_the_worker_and_can_still_write() {
    let admin = with_tasks("daemon", &["x"]);
    let gate = env::Gate::new();
    let written = env::Scratch::path("written");
    let script = "(until [ -e \"$0\" ]; do sleep 0.02; done
                   head -c 100000 /dev/zero && head -c 100000 /dev/zero >&2 && : > \"$1\") &";
    let words = ["sh", "-c", script, gate.path(), written.as_str()];
    run(&admin, &["-j", "2", "--quiet"], &words).expect(0);
    gate.open();
    env::wait_for("all is written", || {
        std::fs::metadata(written.as_str()).ok()
    });
}
