//! Several commands at the same dead letters, and letters that arrive meanwhile.

use crate::admin::stalled::Stalled;
use crate::admin::{new_queue, run, send, start};
use crate::env::{self, Admin, Scratch, numbered};
use amiquip::{Connection, ConsumerOptions};
use std::collections::BTreeSet;

/// More letters than one batch, so that a stalled command leaves some in the queue.
const LETTERS: u32 = 150;

const FAIL: &str = "--retries 0 --circuit-breaker off -j 4 --fatal-exit 1 --quiet";

fn dead_queue(admin: &Admin) -> String {
    format!("{}.dead", admin.queue)
}

fn fail_all(admin: &Admin) {
    run(admin, &format!("{FAIL} --exit-when-empty -- false")).expect(1);
}

fn with_letters(queue_type: &str) -> Admin {
    let admin = Admin::new(env::shared(), queue_type);
    let bodies = Scratch::file("letters", numbered(LETTERS));
    send(
        &admin,
        &format!("--queue-type {queue_type} --file {}", bodies.as_str()),
    );
    fail_all(&admin);
    admin.wait_for_ready_in(&dead_queue(&admin), LETTERS);
    admin
}

fn hold_letters(admin: &Admin) -> Stalled {
    let holder = Stalled::start(admin, "dead list --log-format json");
    env::wait_for("letters to be held", || {
        (admin.ready_in(&dead_queue(admin)) < LETTERS - 1).then_some(())
    });
    holder
}

fn wait_for_consumer(queue: &str) {
    env::wait_for(&format!("a consumer of {queue}"), || {
        let mut connection = Connection::insecure_open(&env::shared().url).unwrap();
        let channel = connection.open_channel(None).unwrap();
        let counts = channel.queue_declare_passive(queue).ok()?;
        (counts.declared_consumer_count() == Some(1)).then_some(())
    });
}

#[test]
#[ignore = "slow"]
fn no_command_presents_a_part_of_the_letters_as_all() {
    for queue_type in ["classic", "quorum"] {
        let admin = with_letters(queue_type);
        let holder = hold_letters(&admin);
        let status = run(&admin, "status --log-format json").expect(0);
        assert!(status.events("status")[0]["dead"].is_null(), "{status}");
        run(&admin, "delete --yes")
            .expect(1)
            .says("another program is reading");
        for line in ["dead", "dead list", "dead replay", "dead drop --yes"] {
            let refused = run(&admin, &format!("{line} --retry-for 50ms")).expect(75);
            assert_eq!(refused.says("another client is reading").stdout, "");
        }
        let mut summary = start(&admin, "dead --retry-for forever");
        summary.message("waiting for another client");
        assert_eq!(holder.release().0, Some(0));
        let summary = summary.ended().expect(0);
        assert!(summary.stdout.starts_with("150 tasks: "), "{summary}");
    }
}

#[test]
#[ignore = "slow"]
fn a_replay_or_drop_keeps_letters_that_failed_after_it_began() {
    for (queue_type, line) in [("classic", "dead drop --yes"), ("quorum", "dead replay")] {
        let admin = with_letters(queue_type);
        let holder = hold_letters(&admin);
        let mut removing = start(&admin, &format!("{line} --retry-for forever"));
        removing.message("waiting for another client");
        send(&admin, "later");
        fail_all(&admin);
        holder.release();
        removing.ended().expect(0).says("kept 1 dead letter");
        let left = run(&admin, "dead list --log-format json").expect(0);
        assert_eq!(left.bodies("dead_letter"), ["later"]);
    }
}

#[test]
#[ignore = "slow"]
fn concurrent_replays_and_listings_lose_no_task_that_fails_again() {
    for queue_type in ["classic", "quorum"] {
        let admin = with_letters(queue_type);
        let worker = start(&admin, &format!("{FAIL} -- false"));
        let lines = ["dead replay", "dead", "dead replay", "dead list"];
        let commands = lines.map(|line| start(&admin, &format!("{line} --retry-for forever")));
        for command in commands {
            command.ended().expect(0);
        }
        run(&admin, "wait").expect(1).says("with 150 dead letters");
        worker.stopped().expect(0);
        let listed = run(&admin, "dead list --log-format json").expect(0);
        let bodies: BTreeSet<_> = listed.bodies("dead_letter").into_iter().collect();
        assert_eq!(bodies.len(), LETTERS as usize);
    }
}

#[test]
#[ignore = "slow"]
fn wait_reports_no_success_while_letters_may_be_hidden() {
    let admin = new_queue("hidden");
    let dead = dead_queue(&admin);
    admin.declare_named(&dead);
    // A worker that processes the dead letters hides none.
    let worker = env::worker(env::shared(), &dead, &["--", "true"]);
    wait_for_consumer(&format!("{dead}.control.workers"));
    run(&admin, "wait").expect(0);
    worker.stopped().expect(0);

    let mut connection = Connection::insecure_open(&env::shared().url).unwrap();
    let channel = connection.open_channel(None).unwrap();
    let _consumer = channel
        .basic_consume(&dead, ConsumerOptions::default())
        .unwrap();
    let ignoring = start(&admin, "wait --ignore-unknown");
    run(&admin, "wait").expect(1).says("cannot be counted");
    ignoring.ended().expect(0).says("may not be counted");
}

#[test]
fn a_paused_worker_on_the_dead_letters_hides_no_reader() {
    let admin = with_letters("classic");
    let dead = dead_queue(&admin);
    let on_dead_letters = |arguments: &[&str]| {
        let mut command = env::on("worker", &env::shared().url, &dead);
        command.args(arguments);
        env::spawn(command)
    };
    on_dead_letters(&["pause"]).ended().expect(0);
    let _worker = on_dead_letters(&["--", "true"]);
    for list in ["control.workers", "paused"] {
        wait_for_consumer(&format!("{dead}.{list}"));
    }
    let _holder = hold_letters(&admin);
    run(&admin, "dead replay --retry-for 50ms").expect(75);
}

#[test]
fn letters_that_vanish_during_a_listing_are_reported() {
    let admin = with_letters("classic");
    let holder = hold_letters(&admin);
    // The listing's first batch, and the letter after it.
    admin.wait_for_ready_in(&dead_queue(&admin), LETTERS - 12);
    admin.get_from(&dead_queue(&admin)).unwrap();
    let (code, stderr) = holder.release();
    assert_eq!(code, Some(75), "{stderr}");
    assert!(stderr.contains("only 149 of 150"), "{stderr}");
    admin.wait_for_ready_in(&dead_queue(&admin), LETTERS - 1);
}
