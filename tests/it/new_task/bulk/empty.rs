//! Empty lines, words and rows: they are sent, or the user learns that positions have shifted.

use crate::env::{self, Admin, Ended, Scratch};

/// Sends `list` with the options of `line`, which ends with the option that takes the file.
fn send(admin: &Admin, list: &str, line: &str) -> Ended {
    let file = Scratch::file("list", list);
    let arguments: Vec<&str> = line.split(' ').chain([file.as_str()]).collect();
    env::new_task(env::shared(), &admin.queue, &arguments).expect(0)
}

#[test]
fn skipping_causes_one_warning_where_positions_matter() {
    let admin = Admin::new(env::shared(), "skipped-empty");
    let _worker = env::worker(env::shared(), &admin.queue, &["--", "cat"]);
    let directory = tempfile::tempdir().unwrap();
    let to_directory = format!("--quiet -w --output-dir {} -f", directory.path().display());
    for (list, line, warning) in [
        ("\na\r\n\r\nb\n", "--quiet -n2 -f", "skipped 2 empty lines"),
        ("a\0\0b\0", "--quiet -0wk -f", "skipped 1 empty line,"),
        ("x,y\n1,2\n,\n3,4\n", "--quiet -wk --csv", "skipped 1 empty"),
        ("a\n\nb", &to_directory, "skipped 1 empty"),
        (
            "a\n\nb",
            "--results r --results-expire 1m -f",
            "skipped 1 empty",
        ),
        ("a\nb\n", "-n2 -wk -f", ""),
        ("\nx,y\n1,2\n", "-wk --csv", ""),
        ("a\n\nb", "-w -f", ""),
        ("a\n\nb", "--keep-empty -wk -f", ""),
    ] {
        let ended = send(&admin, list, line).says(warning);
        let count = ended.stderr.matches("--keep-empty").count();
        assert_eq!(count, usize::from(!warning.is_empty()), "{ended}");
    }
}

#[test]
fn keep_empty_sends_every_terminated_record() {
    let admin = Admin::new(env::shared(), "kept-empty");
    let bodies = || String::from_utf8(admin.bodies().join(&b'|')).unwrap();
    for (list, line, expected) in [
        ("\u{feff}\r\na\r\n\r\n", "-f", "|a|"),
        ("a\0\0b", "-0f", "a||b"),
        ("a\n\n\nb\n", "-n2 -f", "a\n\n|\nb\n"),
        ("x\n1\n\n2\n", "--csv", r#"{"x":"1"}|{"x":""}|{"x":"2"}"#),
    ] {
        send(&admin, list, &format!("--keep-empty {line}"));
        assert_eq!(bodies(), expected, "{list:?}");
    }
    let words = ["--keep-empty", "--each", "", "a", ""];
    env::new_task(env::shared(), &admin.queue, &words).expect(0);
    assert_eq!(bodies(), "|a|");
}

#[test]
fn empty_tasks_have_results_and_are_resumed() {
    let admin = Admin::new(env::shared(), "resumed-empty");
    let _worker = env::worker(env::shared(), &admin.queue, &["--", "echo", "<{}>"]);
    let log = Scratch::path("log");
    let line = format!("--keep-empty -wk --resume --joblog {} -f", log.as_str());
    assert_eq!(send(&admin, "a\n\n", &line).stdout, "<a>\n<>\n");
    assert_eq!(send(&admin, "a\n\nb\n", &line).stdout, "<b>\n");
}

#[test]
fn a_line_of_whitespace_is_empty_unless_it_is_data() {
    let admin = Admin::new(env::shared(), "blank");
    let bodies = || String::from_utf8(admin.bodies().join(&b'|')).unwrap();
    for (list, line, expected) in [
        ("a\n \t\r\n\u{a0}\n,\n ", "-f", "a|,"),
        ("a\n \n", "--keep-empty -f", "a| "),
        ("a\n \n", "-n2 -f", "a\n \n"),
        ("a\0 \0", "-0f", "a| "),
    ] {
        let ended = send(&admin, list, &format!("--quiet {line}"));
        assert_eq!((&*bodies(), &*ended.stderr), (expected, ""), "{line}");
    }

    env::new_task(env::shared(), &admin.queue, &["--each", "a", " "]).expect(0);
    assert_eq!(bodies(), "a| ");
}

#[test]
fn a_log_that_counts_a_blank_line_is_resumed_with_the_option_that_its_refusal_names() {
    let admin = Admin::new(env::shared(), "logged-blank");
    let _worker = env::worker(env::shared(), &admin.queue, &["--", "echo", "<{}>"]);
    let log = Scratch::path("log");
    let line = format!("-wk --resume --joblog {} -f", log.as_str());
    let keeping = format!("--keep-empty {line}");
    send(&admin, "a\n \nb\n", &keeping);

    let longer = Scratch::file("list", "a\n \nb\nc\n");
    let arguments: Vec<&str> = line.split(' ').chain([longer.as_str()]).collect();
    env::new_task(env::shared(), &admin.queue, &arguments)
        .expect(78)
        .says("add --keep-empty");
    assert_eq!(send(&admin, "a\n \nb\nc\n", &keeping).stdout, "<c>\n");
}
