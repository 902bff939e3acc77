//! Options that shape a command's arguments and environment, and the hints about them.

use super::{run, with_tasks};
use crate::env::{self, Ended, command, spawn};

fn dry_run(body: &str, arguments: &[&str]) -> Ended {
    let mut worker = command("worker");
    worker.env("BASH_FUNC_resize_it%%", "() { :; }");
    worker
        .args(["--url", "none", "--dry-run", body])
        .args(arguments);
    spawn(worker).ended()
}

#[test]
fn fields_fill_arguments_and_a_missing_one_makes_a_dead_letter() {
    let bodies = [
        r#"{"File":"in/a b.jpg","width":1.50}"#,
        r#"{"file":"c","height":2}"#,
    ];
    let admin = with_tasks("fields", &bodies);
    let words = ["printf", "[%s]", "{file}", "{width}", "{file/.}.png"];
    let ended = run(&admin, &["--quiet", "--fields"], &words).expect(1);
    assert_eq!(ended.stdout.trim_end(), "[in/a b.jpg][1.50][a b.png]");
    let dead = admin.dead_letters(&format!("{}.dead", admin.queue));
    let reason = "the task has no field `width`; fields present: file, height";
    assert_eq!(dead, [(bodies[1].to_owned(), Some(reason.to_owned()))]);
}

#[test]
fn every_syntax_has_a_dry_run_and_the_shell_guard() {
    let ended = dry_run(r#"{"a":"x"}"#, &["--fields", "--", "echo", "{a}"]);
    assert_eq!(ended.expect(0).stdout, "echo x\n");
    let ended = dry_run("x", &["-I@", "--", "sh", "-c", "s{/}{}", "sh", "@"]);
    assert_eq!(ended.expect(0).stdout, "sh -c 's{/}{}' sh x\n");
    for (option, script) in [("--fields", "echo {a}"), ("-I@", "echo @")] {
        dry_run("x", &[option, "--", "sh", "-c", script])
            .expect(2)
            .says("as code");
    }
}

#[test]
fn habits_from_gnu_parallel_get_hints() {
    let ended = dry_run("x", &["--", "echo", "{%}", "{1}"]).expect(0);
    assert_eq!(
        ended.says("--process-slot-var").stdout,
        "echo '{%}' '{1}'\n"
    );
    dry_run("x", &["--", "resize_it", "{}"])
        .expect(78)
        .says("bash -c 'resize_it \"$1\"' bash {}");
}

#[test]
fn colsep_warns_once_about_quoted_csv() {
    let admin = with_tasks("quoted", &["\"Smith, J\",1", "\"Doe, J\",2"]);
    let ended = run(&admin, &["--colsep", ","], &["echo", "{1}"]).expect(0);
    assert_eq!(ended.stderr.matches("new_task --csv").count(), 1, "{ended}");
}

#[test]
fn the_slot_variable_counts_from_0_and_replaces_an_inherited_one() {
    for mode in ["--stdin", "--lines"] {
        let admin = with_tasks("slot-variable", &["a", "b"]);
        let gate = env::Gate::new();
        let command = gate.before("read -r _; echo slot $HOME $WORKER_SLOT");
        let options = [
            mode,
            "-j2",
            "--exit-when-empty",
            "--process-slot-var",
            "HOME",
        ];
        let mut worker = env::worker_with(env::shared(), &admin.queue, &options, &command);
        worker.event_of("received", "b");
        gate.open();
        worker.ended().expect(0).says("slot 0 1").says("slot 1 2");
    }
}

#[test]
fn the_credentials_directory_is_hidden_only_if_it_holds_the_password() {
    let with_password = tempfile::tempdir().unwrap();
    let without_password = tempfile::tempdir().unwrap();
    let password = with_password.path().join("password");
    let url = url::Url::parse(&env::shared().url).unwrap();
    std::fs::write(&password, url.password().unwrap()).unwrap();
    for (directory, is_visible) in [(&with_password, false), (&without_password, true)] {
        let admin = with_tasks("credentials", &["x"]);
        let mut worker = env::on("worker", &env::shared().url, &admin.queue);
        worker.env("CREDENTIALS_DIRECTORY", directory.path());
        worker.arg("--password-file").arg(&password);
        worker.args(["--exit-when-empty", "--", "env"]);
        let ended = spawn(worker).ended().expect(0);
        assert_eq!(ended.stdout.contains("CREDENTIALS_DIRECTORY="), is_visible);
    }
}
