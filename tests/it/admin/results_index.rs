//! The index of results does not outlive them.

use super::{new_queue, run, send};
use crate::env::{self, Admin};
use amiquip::{AmqpValue, FieldTable};

fn index(admin: &Admin) -> String {
    format!("{}.index.results", admin.queue)
}

/// Whether the index exists. Unlike a passive declare, this does not postpone its expiry.
fn has_index(admin: &Admin) -> bool {
    let name = format!(r#"rabbit_misc:r(<<"/">>, queue, <<"{}">>)"#, index(admin));
    let script = format!("element(1, rabbit_amqqueue:lookup({name})).");
    env::shared().ctl(&["eval", &script]).trim() == "ok"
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
fn a_permanent_index_with_stale_entries_is_used_and_deleted() {
    let admin = new_queue("permanent");
    let arguments = [
        ("x-queue-type", AmqpValue::LongString("classic".to_owned())),
        ("x-single-active-consumer", AmqpValue::Boolean(true)),
        ("x-max-length", AmqpValue::LongLongInt(10_000)),
        ("x-max-length-bytes", AmqpValue::LongLongInt(1 << 20)),
    ];
    let arguments = arguments.map(|(name, value)| (name.to_owned(), value));
    admin.declare_with(&index(&admin), FieldTable::from(arguments));
    admin.publish_to(&index(&admin), &["collected", "", "expired"]);
    collect_two_jobs(&admin);
}

#[test]
fn the_index_expires_with_results_that_nobody_collects() {
    let admin = new_queue("expired");
    send(&admin, "--results r --results-expire 5s a");
    assert!(has_index(&admin));
    env::wait_for("the index to expire", || {
        // Each check starts an Erlang VM, so poll rarely.
        std::thread::sleep(std::time::Duration::from_millis(500));
        (!has_index(&admin)).then_some(())
    });
}

#[test]
fn a_foreign_queue_with_the_name_of_the_index_is_left_alone() {
    let admin = new_queue("foreign");
    let expires = ("x-expires".to_owned(), AmqpValue::LongLongInt(3_600_000));
    admin.declare_with(&index(&admin), FieldTable::from([expires]));
    admin.publish_to(&index(&admin), &["not ours"]);
    send(&admin, "--results r a");
    run(&admin, "--exit-when-empty -- true").expect(0);
    send(&admin, "--collect r");
    assert_eq!(admin.ready_in(&index(&admin)), 1);
}
