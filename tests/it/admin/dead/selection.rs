//! `worker dead`: grouping and selection.

use crate::admin::{new_queue, run, send};
use crate::env;
use amiquip::{AmqpProperties, AmqpValue};

#[test]
fn causes_that_differ_only_by_the_task_are_one() {
    let admin = new_queue("causes");
    send(&admin, "--each 2 in/a.mov in/b.mov 1 full");
    let script = r#"[ "$1" = full ] && { printf 'disk\033 error' >&2; exit 3; }
        echo "[Errno 2] cannot read $1" >&2; exit 1"#;
    let options = [
        "--exit-when-empty",
        "--retries",
        "0",
        "--",
        "sh",
        "-c",
        script,
        "sh",
        "{}",
    ];
    env::worker(env::shared(), &admin.queue, &options)
        .ended()
        .expect(1);
    let summary = run(&admin, "dead").expect(0).says("5 dead letters");
    let lines: Vec<&str> = summary.stdout.lines().collect();
    assert_eq!(lines.len(), 6, "{summary}");
    assert_eq!(lines[0], "4 tasks: exit code 1: [Errno 2] cannot read {}");
    assert!(lines[1].ends_with(" (4)"), "{summary}");
    assert!(lines[2].contains("example: in/a.mov (ID "), "{summary}");
    assert_eq!(lines[3], r"1 task: exit code 3: disk\x1b error");
    let selected = run(&admin, "dead --exit-code 3 --log-format json").expect(0);
    let [cause] = &selected.events("dead_cause")[..] else {
        panic!("{selected}")
    };
    assert_eq!(cause["example"], "full");
}

#[test]
fn letters_are_selected_by_host_exit_code_and_id() {
    let mut admin = new_queue("selected");
    let dead = format!("{}.dead", admin.queue);
    let work = std::mem::replace(&mut admin.queue, dead.clone());
    admin.declare();
    // These two headers are the same in every release.
    for (id, host, error) in [
        ("a", "one", "exit code 1"),
        ("b", "one", "exit code 12"),
        ("c", "two", "exit code 1"),
        ("d", "two", "ended by signal 1 (HUP)"),
    ] {
        let headers = [("task-host", host), ("task-error", error)]
            .map(|(name, value)| (name.to_owned(), AmqpValue::LongString(value.to_owned())));
        let properties = AmqpProperties::default().with_message_id(id.to_owned());
        admin.publish_with(id, properties.with_headers(headers.into()));
    }
    admin.wait_for_ready(4);
    admin.queue = work;
    let listed = |options| {
        run(&admin, &format!("dead list {options} --log-format json"))
            .expect(0)
            .bodies("dead_letter")
    };
    assert_eq!(listed("--exit-code 1"), ["a", "c"]);
    assert_eq!(listed("--exit-code 1,12 --host one"), ["a", "b"]);
    assert_eq!(listed("--id d --id b"), ["b", "d"]);
    run(&admin, "dead drop --yes --host on")
        .expect(1)
        .says("has the host `on`");
    run(&admin, "dead drop --host two")
        .expect(1)
        .says("2 dead letters");
    run(&admin, "dead --host two drop --exit-code 1 --yes").expect(0);
    run(&admin, "dead replay --host one")
        .expect(0)
        .says("2 of 3");
    assert_eq!(admin.bodies(), [b"a", b"b"]);
    assert_eq!(listed("--host two"), ["d"]);
}
