//! Common command-line mistakes and their hints.

use crate::env::{self, Admin, Ended, Kind, Scratch, command};

fn worker(arguments: &[&str]) -> Ended {
    let mut worker = command("worker");
    // The invalid URL keeps an undetected mistake away from any real broker.
    worker.env("AMQP_URL", "none").args(arguments);
    env::spawn(worker).ended()
}

/// Runs a worker until `admin`'s queue is empty.
fn drain(admin: &Admin, arguments: &[&str]) -> Ended {
    let url = &env::shared().url;
    let common = ["-u", url, "-q", &admin.queue, "--exit-when-empty"];
    worker(&[&common[..], arguments].concat())
}

#[test]
fn worker_usage_errors_include_a_hint() {
    let too_long = "q".repeat(256);
    for (arguments, expected) in [
        (
            &["convert.sh", "{}"][..],
            "tip: put `--` before the command: worker [OPTIONS] -- convert.sh",
        ),
        (
            &["echo", ":::", "a"],
            "write `worker run` instead of `worker`",
        ),
        (&["--timeout", "1:30"], "write it as `90` (seconds), `1.5s`"),
        (&["--fatal-exit", "64, x"], "a number from 0 to 255"),
        (&["--ok-exit", "256", "--", "cat"], "a number from 0 to 255"),
        (&["--ok-exit", "1", "--lines", "--", "cat"], "'--lines'"),
        (&["--jobs", "4"], "write -j N"),
        (&["-j", "100000"], "it must be at most 65535"),
        (&["-j", "many"], "it must be a whole number"),
        (&["-j", "-1%"], "it should look like 4, 100%, +1 or -1"),
        (&["--max-load", "many"], "above 0, or a percentage"),
        (&["--min-memory", "1X"], "like 500M, 2G or 10%"),
        // RabbitMQ strips line endings from names, so the declared queue would never be found.
        (&["--reply-to", "photos\r"], "a line break"),
        (&["-q", &too_long], "AMQP allows 255"),
        (&["--", "sh", "-c", "convert {}"], "--body-as-code"),
        (&["--", "env", "A=b", "bash", "-ec", "{}"], "--body-as-code"),
        (&["--", "sh", "-c", "convert {/.}"], "--body-as-code"),
        (&["--", "sh", "-c", "convert \"$1\"", "{}"], "sh {}"),
        (&["--colsep", r"\s+", "--", "echo", "{1}"], "plain text"),
        // Ignoring these misplaced options would consume tasks.
        (&["--yes"], "'--yes'"),
        (&["--management", "http://localhost"], "'--management'"),
        (&["--id", "x"], "'--id'"),
    ] {
        let ended = worker(arguments).expect(2).says(expected);
        assert!(!ended.stderr.contains("Usage"), "{ended}");
    }
    // clap's default tip would suggest passing the unknown option as the command.
    let ended = worker(&["--bogus"]).expect(2).says("'--bogus'");
    assert!(!ended.stderr.contains("tip"), "{ended}");
}

#[test]
fn invalid_new_task_options_are_refused() {
    for (line, expected) in [
        ("-f list word", "'[MESSAGE]...'"),
        ("-f - --body-file -", "'--body-file <FILE>'"),
        ("-f list --id one", "'--id <ID>'"),
        ("-f list --window 0", "it must be at least 1"),
        ("-0 word", "'[MESSAGE]...'"),
        ("--unsent rest word", "'[MESSAGE]...'"),
        ("--delay 400d x", "at most a year"),
        ("--delay 1s --ttl 1s x", "'--ttl <DUR>'"),
        ("-k x", "<--wait|--collect <NAME>>"),
        ("--results a --wait x", "'--wait'"),
        // The two spaces produce an empty argument.
        ("--results  x", "it is empty"),
        ("--collect a x", "'[MESSAGE]...'"),
        ("--collect a --wait", "'--wait'"),
        ("--collect a.state", "must not end with `.state`"),
        ("--status", "--collect <NAME>"),
        (
            "--wait --tag --log-format json x",
            "--tag applies to text output",
        ),
        ("--joblog log x", "<--wait|--collect <NAME>>"),
        ("--wait -f list --resume", "--joblog <FILE>"),
        ("--wait --joblog log --resume", "|--file <FILE>|"),
        ("--wait --joblog log --resume-failed x", "'[MESSAGE]...'"),
        ("-f - --ahead 1", "--wait"),
        ("-f - --halt soon,fail=1", "--wait"),
        ("--wait --halt soon,fail=1", "|--file <FILE>|"),
        ("--wait --halt soon,fail=1 x", "'[MESSAGE]...'"),
        ("--wait -f - --halt soon", "it should look like"),
    ] {
        let mut new_task = command("new_task");
        new_task.env("AMQP_URL", "none").args(line.split(' '));
        env::spawn(new_task).ended().expect(2).says(expected);
    }
}

#[test]
fn body_as_code_allows_running_the_body_as_a_script() {
    let admin = Admin::with_queue(env::shared(), "code", Kind::Plain);
    admin.publish(&["echo one; echo two"]);
    let ended = drain(&admin, &["--body-as-code", "--", "sh", "-c", "{}"]).expect(0);
    assert!(ended.stdout.contains("one\ntwo\n"), "{ended}");
}

#[test]
fn a_command_that_ignores_its_task_gets_one_note() {
    let admin = Admin::with_queue(env::shared(), "ignored", Kind::Plain);
    let note = "note: the command did not read the task from its stdin; to pass the task as an \
        argument, write {}";
    for (command, times) in [
        (&["--", "echo"][..], 1),
        (&["--", "echo", "{}"], 0),
        (&["--", "cat"], 0),
        (&["--retries", "0", "--", "false"], 0),
    ] {
        admin.publish(&["x", "y"]);
        let ended = drain(&admin, command).expect(i32::from(command.contains(&"false")));
        assert_eq!(ended.stderr.matches(note).count(), times, "{ended}");
    }
}

#[test]
fn a_worker_without_a_command_reports_that_it_simulates() {
    let admin = Admin::with_queue(env::shared(), "pretends", Kind::Plain);
    let expected = format!(
        "simulating 1ms of work per dot; tasks are removed from queue `{}`",
        admin.queue
    );
    drain(&admin, &["--dot", "1ms"]).expect(0).says(&expected);
    // A trailing `--` results from `-- $COMMAND` with an unset variable.
    drain(&admin, &["--dot", "1ms", "--"])
        .expect(2)
        .says("in place of `--`");
    let quiet = drain(&admin, &["--quiet", "--dot", "1ms"]).expect(0);
    assert_eq!(quiet.stderr, "");
}

#[test]
fn suspicious_task_arguments_get_a_warning() {
    let broker = env::shared();
    let admin = Admin::with_queue(broker, "meant", Kind::Plain);
    let files = ["one", "two"].map(|name| Scratch::file(name, "x"));
    let names = files.each_ref().map(Scratch::as_str);
    let together = names.join(" ");
    for (words, task, says) in [
        (&["-"][..], "-", "--file - reads stdin"),
        (&names[..], &together, "--each sends one task per file"),
        (
            &["\u{2013}file", "list"],
            "\u{2013}file list",
            "not a hyphen",
        ),
        (&["::: a"], "::: a", ""),
        (&["one", "word"], "one word", ""),
    ] {
        let ended = env::new_task(broker, &admin.queue, words)
            .expect(0)
            .says(says);
        assert_eq!(
            ended.stderr.contains("warning"),
            !says.is_empty(),
            "{ended}"
        );
        assert_eq!(admin.bodies(), [task.as_bytes()]);
    }
    let each = [&["--each"][..], &names].concat();
    env::new_task(broker, &admin.queue, &each)
        .expect(0)
        .says("confirmed 2");
    assert_eq!(admin.bodies(), names.map(str::as_bytes));
    env::new_task(broker, &admin.queue, &["--each", "a\nb"])
        .expect(78)
        .says("--null");
    env::new_task(broker, &admin.queue, &["--each", "a\nb", "--null"]).expect(0);
    assert_eq!(admin.bodies(), [b"a\nb"]);
}

#[test]
fn a_nested_new_task_uses_only_the_broker_of_its_worker() {
    let mut command = command("new_task");
    command.env("WORKER_SLOT", "1").arg("next");
    env::spawn(command).ended().expect(78).says("--pass-url");
    let admin = Admin::with_queue(env::shared(), "pass", Kind::Plain);
    admin.publish(&["first"]);
    let new_task = env!("CARGO_BIN_EXE_new_task");
    let script = "[ \"$1\" = second ] || exec \"$0\" second";
    let options = ["--pass-url", "--", "sh", "-c", script, new_task, "{}"];
    drain(&admin, &options).expect(0).says("stopped: 2 done");
}

#[test]
fn a_suggested_command_works_when_pasted() {
    let mut shell = env::Shell::new();
    shell.run(r#"queue="-q=-$TASK_QUEUE's night" dead="--dead-letter-queue=$TASK_QUEUE-failed""#);
    shell.run(r#"new_task "$queue" lost-clip"#);
    for command in [
        r#"worker "$queue" "$dead" --exit-when-empty --retries 0 -- false"#,
        r#"worker "$queue" "$dead" wait"#,
    ] {
        let stderr = shell.run(command).stderr;
        let (_, hint) = stderr.split_once("see `").unwrap();
        let pasted = shell.run(hint.split_once('`').unwrap().0);
        assert!(pasted.stdout.contains("lost-clip"), "{stderr}{pasted:?}");
    }
    shell.run(r#"worker "$queue" "$dead" delete --yes"#);
}
