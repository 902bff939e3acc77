//! A command that does not get its task, for lack of `--fields` or `--colsep`, consumes no task.

use crate::env::{self, Admin, Ended, Kind, spawn};

const ROWS: [&str; 3] = [r#"{"name":"a"}"#, r#"{"name":"b"}"#, r#"{"name":"c"}"#];

fn queue_with(bodies: &[&str]) -> Admin {
    let admin = Admin::with_queue(env::shared(), "forgotten-option", Kind::Plain);
    admin.publish(bodies);
    admin.wait_for_ready(bodies.len().try_into().unwrap());
    admin
}

fn drain(admin: &Admin, arguments: &[&str]) -> Ended {
    let mut worker = env::on("worker", &env::shared().url, &admin.queue);
    worker.args(["--exit-when-empty", "--retries=0", "--log-format=json"]);
    worker.args(arguments);
    spawn(worker).ended()
}

#[test]
fn the_tasks_are_requeued_without_losing_an_attempt() {
    for (arguments, option) in [
        (&["--", "echo", "cards/{name}"][..], "--fields"),
        (&["-j2", "--", "ls", "{name}"], "--fields"),
        (&["--", "echo", "{1}"], "--colsep"),
        (
            &["--body-as-code", "--", "sh", "-c", "echo {name}"],
            "--fields",
        ),
    ] {
        let admin = queue_with(&ROWS);
        let ended = drain(&admin, arguments)
            .expect(78)
            .says(option)
            .says("-I {}");
        assert!(
            ended.events("done").is_empty() && ended.events("failed").is_empty(),
            "{ended}"
        );
        admin.wait_for_ready(3);
        let done = drain(&admin, &["--fields", "--", "echo", "{name}"])
            .expect(0)
            .events("done");
        let attempts: Vec<_> = done.iter().map(|event| &event["attempt"]).collect();
        assert_eq!(attempts, [1, 1, 1]);
    }
}

#[test]
fn a_body_larger_than_the_pipe_is_requeued_too() {
    let admin = queue_with(&[&format!(r#"{{"name":"{}"}}"#, "x".repeat(200_000))]);
    drain(&admin, &["--", "echo", "{name}"]).expect(78);
    admin.wait_for_ready(1);
}

#[test]
#[ignore = "needs jq"]
fn braces_that_are_meant_do_not_stop_the_worker() {
    let reads_once = env::Scratch::path("has-read");
    let script = r#"[ -e "$0" ] || cat > "$0""#;
    for (arguments, done) in [
        (&["--", "jq", "{name}"][..], 3),
        (&["--", "sh", "-c", "echo ${1}", "sh", "x"], 3),
        (&["-I", "{}", "--", "echo", "{name}", "{1}"], 3),
        (
            &["--", "sh", "-c", script, reads_once.as_str(), "{name}"],
            3,
        ),
        (&["--", "sh", "-c", "false && jq {name}"], 0),
    ] {
        let admin = queue_with(&ROWS);
        let ended = drain(&admin, arguments).expect_by_dead_letters();
        assert_eq!(ended.events("done").len(), done, "{ended}");
        admin.delete_queue(&format!("{}.dead", admin.queue));
    }
}

#[test]
#[ignore = "needs jq"]
fn a_script_in_which_placeholders_would_be_refused_only_causes_a_warning() {
    for script in ["true || jq {name}", "true || grep -E 'a{1}'"] {
        let ended = drain(&queue_with(&ROWS), &["--quiet", "--", "sh", "-c", script]).expect(0);
        assert_eq!(ended.events("done").len(), 3, "{ended}");
        assert_eq!(ended.stderr.matches("-I {}").count(), 1, "{ended}");
    }
}

#[test]
fn a_placeholder_in_the_name_of_a_directory_is_refused_or_causes_a_warning() {
    let admin = Admin::new(env::shared(), "braced-directory");
    let parent = tempfile::tempdir().unwrap();
    let path = |name| format!("{}/{name}", parent.path().display());
    for (name, code, warnings) in [
        ("{/.}", 2, 1),
        ("{name}", 0, 1),
        ("@@", 2, 1),
        ("plain", 0, 0),
    ] {
        let arguments = ["--quiet", "-I@@", "--log-dir", &path(name), "--", "true"];
        let ended = drain(&admin, &arguments).expect(code);
        let count = ended.stderr.matches("`worker logs").count();
        assert_eq!(count, warnings, "{ended}");
    }
    let _worker = env::worker(env::shared(), &admin.queue, &["--", "cat"]);
    for (name, code) in [("{}", 2), ("{name}", 0)] {
        let arguments = ["--quiet", "--wait", "--output-dir", &path(name), "x"];
        env::new_task(env::shared(), &admin.queue, &arguments)
            .expect(code)
            .says("--output-dir takes no placeholders");
    }
}

#[test]
fn dashes_without_a_command_are_refused() {
    let admin = queue_with(&["a"]);
    let ended = drain(&admin, &["--quiet", "--"]).expect(2);
    ended.says("no COMMAND follows `--`");
    assert_eq!(admin.ready(), 1);

    let corrected = drain(&admin, &["--quiet", "--dot", "1s"]);
    assert_eq!(corrected.expect(0).stderr, "");
}
