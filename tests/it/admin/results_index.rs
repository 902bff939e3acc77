//! The indexes of results last as long as the results, and no longer.

use super::{new_queue, run, send};
use crate::env::{self, Admin};
use amiquip::{AmqpValue, FieldTable};

const PERMANENT: &str = ".index.results";
const EXPIRING: &str = ".index.results.expiring";

fn name(admin: &Admin, suffix: &str) -> String {
    format!("{}{suffix}", admin.queue)
}

/// Whether any of these queues exists. Unlike a passive declare, this does not postpone an expiry.
fn has_any(admin: &Admin, suffixes: &[&str]) -> bool {
    let lookups = suffixes.iter().map(|suffix| {
        let queue = format!(
            r#"rabbit_misc:r(<<"/">>, queue, <<"{}">>)"#,
            name(admin, suffix)
        );
        format!("element(1, rabbit_amqqueue:lookup({queue}))")
    });
    let script = format!("[{}].", Vec::from_iter(lookups).join(","));
    env::shared().ctl(&["eval", &script]).contains("ok")
}

fn has_index(admin: &Admin) -> bool {
    has_any(admin, &[PERMANENT, EXPIRING])
}

fn wait_for_expiry(admin: &Admin, suffixes: &[&str]) {
    env::wait_for("the expiry", || {
        // Each check starts an Erlang VM, so poll rarely.
        std::thread::sleep(std::time::Duration::from_millis(500));
        (!has_any(admin, suffixes)).then_some(())
    });
}

/// Lists results as release a530c8f does. The declaration fails if the index has an expiry.
fn append_as_a530c8f(admin: &Admin, entries: &[&str]) {
    let arguments = [
        ("x-queue-type", AmqpValue::LongString("classic".to_owned())),
        ("x-single-active-consumer", AmqpValue::Boolean(true)),
        ("x-max-length", AmqpValue::LongLongInt(10_000)),
        ("x-max-length-bytes", AmqpValue::LongLongInt(1 << 20)),
    ];
    let arguments = arguments.map(|(name, value)| (name.to_owned(), value));
    admin.declare_with(&name(admin, PERMANENT), FieldTable::from(arguments));
    admin.publish_to(&name(admin, PERMANENT), entries);
}

fn expect_deleted(admin: &Admin, results: &[&str]) {
    let deleted = run(admin, "delete --yes").expect(0);
    for name in results {
        let queue = format!(".results.{name} (");
        assert!(deleted.stdout.contains(&queue), "{deleted}");
    }
}

/// Runs two jobs, and collects the later one first.
fn collect_two_jobs(admin: &Admin) {
    send(admin, "--results first a");
    send(admin, "--results second --results-expire 1h b");
    run(admin, "--exit-when-empty -- true").expect(0);
    let listed = run(admin, "delete").stdout;
    for name in [".results.first", ".results.second", ".index.results"] {
        assert!(listed.contains(name), "{listed}");
    }
    send(admin, "--collect second");
    assert!(has_index(admin));
    send(admin, "--collect first");
    assert!(!has_index(admin));
}

#[test]
fn collecting_the_last_results_deletes_the_index() {
    collect_two_jobs(&new_queue("collected"));
}

#[test]
fn a_permanent_index_with_stale_entries_is_deleted_too() {
    let admin = new_queue("permanent");
    append_as_a530c8f(&admin, &["collected", "", "expired"]);
    collect_two_jobs(&admin);
}

#[test]
fn the_index_expires_with_results_that_nobody_collects() {
    let admin = new_queue("expired");
    send(&admin, "--results r --results-expire 5s a");
    assert!(has_index(&admin));
    wait_for_expiry(&admin, &[PERMANENT, EXPIRING]);
}

#[test]
fn results_that_outlive_the_first_are_still_listed() {
    let admin = new_queue("outlived");
    send(&admin, "--results probe --results-expire 3s a");
    send(&admin, "--results night b");
    wait_for_expiry(&admin, &[".results.probe", EXPIRING]);
    expect_deleted(&admin, &["night"]);
    assert!(!has_index(&admin));
}

#[test]
fn results_stay_listed_while_they_are_used() {
    let admin = new_queue("renewed");
    send(&admin, "--results r --results-expire 6s a");
    let collect = ["--collect", "r", "--wait-timeout", "8s"];
    env::new_task(env::shared(), &admin.queue, &collect).expect(75);
    expect_deleted(&admin, &["r"]);
}

#[test]
fn an_earlier_release_can_list_its_results_too() {
    let admin = new_queue("mixed");
    send(&admin, "--results new a");
    let expires = ("x-expires".to_owned(), AmqpValue::LongLongInt(3_600_000));
    admin.declare_with(&name(&admin, ".results.old"), FieldTable::from([expires]));
    append_as_a530c8f(&admin, &["old"]);
    expect_deleted(&admin, &["new", "old"]);
}

#[test]
fn adding_to_the_results_of_a_deleted_queue_causes_a_warning() {
    let admin = Admin::new(env::shared(), "leftovers");
    let send = || {
        env::new_task(
            env::shared(),
            &admin.queue,
            &["--quiet", "--results=r", "a"],
        )
        .expect(0)
    };
    assert_eq!([send().stderr, send().stderr], ["", ""]);
    admin.delete();
    send().says("left from a queue that was deleted");
    expect_deleted(&admin, &["r"]);
}

#[test]
fn a_foreign_queue_with_the_name_of_an_index_is_left_alone() {
    for suffix in [PERMANENT, EXPIRING] {
        let admin = new_queue("foreign");
        let queue = name(&admin, suffix);
        let expires = ("x-expires".to_owned(), AmqpValue::LongLongInt(3_600_000));
        admin.declare_with(&queue, FieldTable::from([expires]));
        admin.publish_to(&queue, &["not ours"]);
        send(&admin, "--results r a");
        run(&admin, "--exit-when-empty -- true").expect(0);
        send(&admin, "--collect r");
        assert_eq!(admin.ready_in(&queue), 1);
    }
}
