//! Data that the broker cannot open, and the way out.

use crate::env::{self, Ended};
use crate::private_broker::owner::Owner;
use std::fs;
use std::process::Command;

fn shell(owner: &Owner, script: &str) -> Ended {
    let mut command = Command::new("sh");
    let script = format!(r#"worker() {{ "$0" "$@"; }}; {script}"#);
    command.args(["-ec", &script, env!("CARGO_BIN_EXE_worker")]);
    env::spawn(owner.adopt(command)).ended()
}

/// The indented lines of a message.
fn steps(ended: &Ended) -> String {
    let lines = ended.stderr.lines().filter(|line| line.starts_with("  "));
    lines.collect::<Vec<_>>().join("\n")
}

fn streams(owner: &Owner) -> String {
    owner.eval(
        "lists:sort([element(4, amqqueue:get_name(Q)) || Q <- rabbit_amqqueue:list() ++ rabbit_amqqueue:list_down(<<\"/\">>), \
         amqqueue:get_type(Q) =:= rabbit_stream_queue])",
    )
}

#[test]
#[ignore = "starts a broker"]
fn damaged_data_is_moved_aside_by_the_printed_lines_and_jobs_continue() {
    let owner = Owner::new();
    fs::write(owner.path("task"), "test $1 = a -o -e fixed; echo $1").unwrap();
    let first = owner.worker("run --retries 0 -q half sh -e task ::: a b");
    assert_eq!(first.expect(1).stdout, "a\n");
    owner.worker("broker stop").expect(0);
    let damage = "find state -name names.dets -exec truncate -s 0 {} +";
    shell(&owner, damage).expect(0);

    let listed = owner.worker("jobs --log-format json").expect(69);
    let job = &listed.events("job")[0];
    assert_eq!((&job["done"], &job["left"]), (&1.into(), &1.into()));
    let named = owner.worker("jobs --job half").expect(69);
    assert!(named.stdout.contains("half"), "{named}");
    let listed = listed.says("data loses").says("to continue a job");
    assert!(owner.file("data").exists());
    assert!(!steps(&listed).contains("state.json"), "{listed}");

    fs::write(owner.file("state.json"), "").unwrap();
    let refused = owner.worker("run echo ::: c").expect(74).says("damaged");
    shell(&owner, &steps(&refused)).expect(0);
    let listed = owner.worker("jobs").expect(0);
    assert!(listed.stdout.contains("half"), "{listed}");
    assert!(!listed.stderr.contains("private broker of"), "{listed}");
    fs::write(owner.path("fixed"), "").unwrap();
    let line = steps(&listed).replace("<INPUTS>", "a b");
    let line = line.replace("<COMMAND>", "sh -e task");
    assert_eq!(shell(&owner, &line).expect(0).stdout, "b\n");
}

#[test]
#[ignore = "starts a broker"]
fn a_history_that_does_not_start_is_repaired_or_can_be_deleted() {
    let owner = Owner::new();
    for name in ["corrupt", "stray"] {
        owner.worker(&format!("run -q {name} true ::: a")).expect(0);
    }
    owner.worker("broker stop").expect(0);
    // A broker that runs out of files leaves a new stream so.
    let damage = "cd state/work-queue/broker/*/data/*/stream
        rm __stray*/*.segment; truncate -s 8 __stray*/*.index";
    shell(&owner, damage).expect(0);
    owner.worker("history --job stray").expect(0);

    // A stream that has never started is only in Mnesia's durable table. Khepri has no such state.
    let lose = r#"catch mnesia:dirty_delete(rabbit_queue, rabbit_misc:r(<<"/">>, queue, <<"corrupt.history">>))"#;
    if owner.eval(lose) != "ok" {
        return assert_eq!(owner.eval("rabbit_khepri:is_enabled()"), "true");
    }

    // With twenty later records, a run tries to delete the job. It must neither complain nor orphan the stream.
    let copies = r#"cd state/work-queue/broker/*/jobs; record=$(grep -l '"corrupt"' */record.json)
        for n in $(seq 20); do
            mkdir copy$n; jq '.name = "copy" | .end = null | .started_ms += 1' $record >copy$n/record.json
        done"#;
    shell(&owner, copies).expect(0);
    let run = owner.worker("run --quiet -q later true ::: a");
    assert_eq!(run.expect(0).stderr, "");

    let deleted = owner.worker("jobs --delete-older-than 0 --yes -q corrupt");
    assert_eq!(deleted.expect(0).stderr, "");
    assert_eq!(
        streams(&owner),
        r#"[<<"later.history">>,<<"stray.history">>]"#
    );
}

#[test]
#[ignore = "starts a broker"]
fn a_broker_that_runs_without_its_queues_is_reported_at_once_with_the_remedy() {
    let owner = Owner::new();
    owner.worker("run --retries 0 false ::: a").expect(1);
    owner.worker("broker stop").expect(0);

    // RabbitMQ 3 waits for ever during its start without the first file, and any version refuses logins without the
    // second.
    let vhost = "cd state/work-queue/broker/*/data/*/msg_stores/vhosts/*";
    for damage in [
        "truncate -s 0 .config recovery.dets",
        "rm -r msg_store_persistent; touch msg_store_persistent",
    ] {
        shell(&owner, &format!("{vhost}; {damage}")).expect(0);
        let started = owner.start("broker").ended();
        let is_unharmed = started.status.success() && damage.contains(".config");
        assert!(is_unharmed || steps(&started).contains("mv "), "{started}");
        owner.worker("broker stop").expect(0);
    }
}
