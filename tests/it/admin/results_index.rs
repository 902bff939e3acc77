//! The index of results lasts as long as the results, and goes with their collector.

use super::{new_queue, run, send};
use crate::env::indexes::{
    INDEX, append_as_a530c8f, create_expiring, has_index, name, wait_for_expiry,
};
use crate::env::{self, Admin, Shell, replay};
use amiquip::{AmqpValue, FieldTable};

/// Deletes the queue, which must include the results `r`.
fn expect_deleted(admin: &Admin) {
    let deleted = run(admin, "delete --yes").expect(0);
    assert!(deleted.stdout.contains(".results.r ("), "{deleted}");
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
fn an_index_with_stale_entries_is_deleted_too() {
    let admin = new_queue("permanent");
    append_as_a530c8f(&admin, &["collected", "", "expired"]);
    collect_two_jobs(&admin);
}

#[test]
#[ignore = "real time"]
fn collecting_results_that_have_expired_deletes_the_index() {
    let admin = new_queue("expired");
    send(&admin, "--results r --results-expire 3s a");
    wait_for_expiry(&admin, &[".results.r", ".results.r.state"]);
    assert!(has_index(&admin));
    env::new_task(env::shared(), &admin.queue, &["--collect", "r"]).expect(73);
    assert!(!has_index(&admin));
}

#[test]
fn an_expiring_index_is_replaced_and_keeps_its_entries() {
    let admin = new_queue("replaced");
    send(&admin, "--results r a");
    admin.delete_queue(&name(&admin, INDEX));
    create_expiring(&admin, &["gone", "r"]);
    send(&admin, "--results s b");
    append_as_a530c8f(&admin, &[]);
    assert_eq!(admin.ready_in(&name(&admin, INDEX)), 3);
    expect_deleted(&admin);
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
    send().says("earlier job whose queue was deleted");
    expect_deleted(&admin);
}

#[test]
fn a_foreign_queue_with_the_name_of_the_index_is_left_alone() {
    let admin = new_queue("foreign");
    let queue = name(&admin, INDEX);
    let expires = ("x-expires".to_owned(), AmqpValue::LongLongInt(3_600_000));
    admin.declare_with(&queue, FieldTable::from([expires]));
    admin.publish_to(&queue, &["not ours"]);
    send(&admin, "--results r a");
    run(&admin, "--exit-when-empty -- true").expect(0);
    send(&admin, "--collect r");
    assert_eq!(admin.ready_in(&queue), 1);
}

/// Deletes the queue, and uses the name `night` for another job.
const NEXT_JOB: &str = "\
$ worker delete --yes
Deleted queue task_queue.results.night (…)
$ new_task --results night fresh
$ worker --exit-when-empty -- echo {}
$ new_task --collect night | paste -s
fresh";

#[test]
#[ignore = "real time"]
fn delete_removes_results_that_have_outlived_earlier_ones() {
    let mut shell = Shell::new();
    let job = "\
$ new_task --results probe --results-expire 5s x
$ new_task --results night stale
$ worker --exit-when-empty -- echo {}";
    replay(&mut shell, job);
    wait_for_expiry(shell.admin(), &[".results.probe"]);
    replay(&mut shell, NEXT_JOB);
}
