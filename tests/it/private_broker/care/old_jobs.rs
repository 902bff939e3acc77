//! Jobs that nobody deletes, each of which keeps files open in the broker.

use crate::private_broker::owner::Owner;
use std::fs;

/// So low that about ten jobs fill the broker.
const HARD_LIMIT: &str = "ulimit -n 160";

fn limit_of_broker(owner: &Owner) -> String {
    let id = fs::read_to_string(owner.file("data/work-queue@localhost.pid")).unwrap();
    let limits = fs::read_to_string(format!("/proc/{}/limits", id.trim())).unwrap();
    let line = limits.lines().find(|line| line.contains("open files"));
    line.unwrap().split_whitespace().nth(3).unwrap().to_owned()
}

/// One test covers it all, because each start costs four seconds of CPU time.
#[test]
#[ignore = "starts a broker"]
fn a_new_job_is_refused_before_the_broker_runs_out_of_files() {
    let mut owner = Owner::new();
    owner.limit = "ulimit -Sn 100; ulimit -Hn 160";
    fs::write(owner.path("task"), "test -e fixed").unwrap();
    let fail = |number| owner.worker(&format!("run --retries 0 -q old{number} sh task ::: a"));
    let mut runs = (0..40).map(|number| (number, fail(number)));
    let (jobs, refused) = runs.find(|(_, run)| run.status.code() != Some(1)).unwrap();
    assert!(jobs >= 5, "{jobs}: {refused}");
    assert_eq!(limit_of_broker(&owner), "160");
    let line = "\n  worker jobs --delete-older-than 0\n";
    refused.expect(74).says("ulimit -Hn").says(line);

    // Neither a restart nor the refused job takes the room that is left.
    owner.limit = HARD_LIMIT;
    owner.worker("broker stop").expect(0);
    let listed = owner.worker("jobs --log-format json").expect(0);
    assert_eq!(listed.events("job").len(), jobs, "{listed}");
    assert_eq!(listed.events("queue").len(), 0, "{listed}");
    fs::write(owner.path("fixed"), "").unwrap();
    owner.worker("run --resume old0").expect(0);
    let long_form = owner.worker("run --resume -q old1 sh task ::: a b");
    long_form.expect(0).says("2 done");

    // The suggested line makes room, and forgets no success.
    let listed = owner.worker("jobs --delete-older-than 0");
    listed
        .expect(1)
        .says("but not their lists of finished inputs");
    let freed = owner.worker("jobs --delete-older-than 0 --yes").expect(0);
    assert_eq!(freed.stdout.matches("Deleted the queues of").count(), jobs);
    let repeated = owner.worker("run --resume -q old1 sh task ::: a b");
    repeated.expect(0).says("2 done earlier");
    assert_eq!(owner.worker("run echo ::: a").expect(0).stdout, "a\n");

    // A broker with room lets the same line delete whole jobs.
    let listed = owner.worker("jobs --delete-older-than 0");
    listed
        .expect(1)
        .says("1 finished job that --resume has used, such as old1");
    let deleted = owner.worker("jobs --delete-older-than 0 --yes").expect(0);
    assert_eq!(deleted.stdout.matches("Deleted job").count(), jobs + 1);
}
