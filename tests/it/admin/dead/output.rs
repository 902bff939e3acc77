//! What `worker dead` and `worker wait` print about the letters.

use crate::admin::{new_queue, run, send};
use crate::env::{self, Admin, Kind, Shell, Terminal};
use amiquip::{AmqpProperties, AmqpValue};
use std::time::{Duration, SystemTime};

/// Turns all tasks into dead letters. The script gets the body as `$1`.
fn fail_all(admin: &Admin, script: &str) {
    let options = ["--exit-when-empty", "--retries", "0"];
    let command = env::words(&["sh", "-c", &format!("{script}; exit 1"), "sh", "{}"]);
    env::worker_with(env::shared(), &admin.queue, &options, &command)
        .ended()
        .expect(1);
}

#[test]
fn a_word_of_the_message_stays_although_the_tasks_contain_it() {
    let admin = new_queue("words");
    send(&admin, "--each in/a.gz in/b.gz raw/c.gz red/x green/x");
    let script =
        r#"case $1 in *.gz) echo "$1: not in gzip format";; *) echo "no ${1%/*}";; esac >&2"#;
    fail_all(&admin, script);
    let causes = run(&admin, "dead --log-format json").events("dead_cause");
    let causes: Vec<_> = causes.iter().map(|it| &it["cause"]).collect();
    let expected = ["exit code 1: {}: not in gzip format", "exit code 1: no {}"];
    assert_eq!(causes, expected);
}

#[test]
fn bodies_are_listed_as_new_task_reads_them() {
    let admin = new_queue("bodies");
    send(&admin, "--each one\ttab \x1b[2J");
    send(&admin, "-n 2 --each first second");
    send(&admin, "two\nlines");
    fail_all(&admin, "true");
    let lines = run(&admin, "dead list --bodies --quiet").expect(1);
    let lines = lines.says("left out 1 task").says("-0").stdout;
    assert_eq!(lines, "one\ttab\n\x1b[2J\nfirst\nsecond\n");

    let copy = "worker dead list --bodies -0 | new_task -0 --file -";
    assert_eq!(
        Shell::new()
            .run(&format!("TASK_QUEUE={}; {copy}", admin.queue))
            .code,
        0
    );
    let expected = ["one\ttab", "\x1b[2J", "first", "second", "two\nlines"];
    assert_eq!(admin.bodies(), expected.map(str::as_bytes));
    run(&admin, "dead list --bodies --log-format json").expect(78);
}

#[test]
fn a_list_of_bodies_warns_about_what_it_cannot_hold() {
    for (option, is_lost) in [
        ("-H size=640", true),
        ("--priority 3", true),
        ("-H traceparent=00-1", false),
        ("-n 1", false),
    ] {
        let admin = new_queue("bodies-only");
        send(&admin, &format!("{option} --each a"));
        send(&admin, "b");
        fail_all(&admin, "true");
        let listed = run(&admin, "dead list --bodies --quiet").expect(0);
        assert_eq!(listed.stdout, "a\nb\n");
        assert_eq!(listed.stderr.is_empty(), !is_lost, "{listed}");
        if is_lost {
            listed.says("of 1 dead letter").says("`dead replay`");
        }
    }
}

#[test]
fn a_terminal_shows_the_last_lines_unless_one_letter_is_selected() {
    let admin = new_queue("wall");
    for id in ["a", "b", "c"] {
        send(&admin, &format!("--id {id} {id}.mov"));
    }
    let script = r"{ seq -f 'banner %g' 15; printf '1%%\r2%%\r%0200d: bad data\n' 0; } >&2";
    fail_all(&admin, script);
    let screen = |options: &[&str]| {
        let mut list = env::on("worker", &env::shared().url, &admin.queue);
        list.args(["dead", "list"]).args(options);
        Terminal::run(&list, 80, 24).ended().1
    };
    let all = screen(&[]);
    assert_eq!(all.matches("0: bad data\n").count(), 3, "{all}");
    assert!(all.contains("a.mov\n    | banner 14\n"), "{all}");
    assert!(all.contains("add --id") && !all.contains('%'), "{all}");
    let one = screen(&["--id", "b"]);
    assert!(one.contains("b.mov\n    | banner 1\n"), "{one}");
    let piped = run(&admin, "dead list").stdout;
    assert_eq!(piped.matches(r"stderr: banner 1\nbanner 2").count(), 3);
}

#[test]
fn wait_says_how_old_the_letters_are_where_looking_cannot_lose_them() {
    for kind in [Kind::Plain, Kind::Quorum] {
        let admin = new_queue("ages");
        let dead = Admin::with_queue(env::shared(), "old", kind);
        let letters = [7 * 24, 2].map(|hours| {
            let at = SystemTime::now() - Duration::from_secs(hours * 3600);
            let at = AmqpValue::LongString(humantime::format_rfc3339_millis(at).to_string());
            let headers = [("task-failed-at".to_owned(), at)];
            ("x", AmqpProperties::default().with_headers(headers.into()))
        });
        dead.publish_all(&dead.queue, letters.into_iter());
        let waited = run(&admin, &format!("wait --dead-letter-queue {}", dead.queue));
        let waited = waited.expect(1).says("with 2 dead letters");
        let is_safe =
            matches!(kind, Kind::Plain) || env::shared().version() >= env::Version(4, 3, 0);
        let has_ages = waited.stderr.contains("m to 7d00h old; see");
        assert_eq!(has_ages, is_safe, "{waited}");
        dead.wait_for_ready(2);
    }
}
