//! A named job that was started through a symbolic link, and killed during its second list, as 0.6.0 stored it.
//!
//! The fixtures were read from that release's files and queues; only the names and the paths differ.

use super::release_0_4::job_directory;
use super::stored;
use crate::env::Admin;
use crate::run::User;
use serde_json::json;
use std::fs;

const LINE: &str = "echo {} >> ran; case {} in slow) until [ -e go ]; do sleep 0.02; done ;; \
    bad) test -e fixed || exit 3 ;; esac; echo {#}{}";

/// The first list was `a b`, and the second `b bad slow c`. The output of `c` waits for `slow`.
const LEDGER: &str = "list 2\ndone 1 3\nlisted 3 6\ndead 3 4\nheld 5 3 done\n5c\n\n";

const DIGESTS: [u128; 5] = [
    0xca97_8112_ca1b_bdca_fac2_31b3_9a23_dc4d,
    0x3e23_e816_0039_594a_3389_4f65_64e1_b134,
    0x2f05_d4b6_89d2_70ca_fb02_285f_35f4_4866,
    0x5e0c_f7bd_1dfa_3831_788b_0cf6_dedc_dd22,
    0x2e7d_2c03_a950_7ae2_65ec_f5b5_3568_85a5,
];

/// The job's directory is the link `../link`, which leads to the user's working directory.
fn killed_job() -> (User, Admin) {
    let failure = json!({
        "task-attempts": "1",
        "task-error": "exit code 3",
        "task-failed-at": "2026-12-29T18:11:55.099Z",
        "task-failure-id": "01a2c300-6e5b-7000-bb26-3f48c65ede45",
        "task-host": "vm",
        "task-queue": "Q",
        "task-stderr": "",
    });
    let admin = stored(&json!({
        "Q": [{}, [["slow", "01a2c300-6e11-7000-8003-a8ce32bb4021", {}, null, "4", null, 1_798_567_915]]],
        "Q.dead": [{ "x-queue-type": "classic" }, [
            ["bad", "01a2c300-6e11-7000-8002-a8ce32bb4021", failure, null, "3", null, 1_798_567_915],
        ]],
    }));
    let user = User::new();
    user.bash("ln -s work ../link; touch fixed go").expect(0);
    let record = json!({
        "name": admin.queue,
        "started_ms": 1_798_567_914_952_u64,
        "host": rustix::system::uname().nodename().to_str().unwrap(),
        "directory": fs::canonicalize(user.path("..")).unwrap().join("link"),
        "command": [LINE],
        "options": ["--concurrency=2", "--retries=0", "--internal-lists=1", "--internal-shell"],
        "keep_order": true,
        "batch": "a8ce32bb4020",
        "sent": 5,
        "is_nested": false,
        "end": null,
        "stop_reason": "it was killed, or its machine went down",
        "source": { "options": [], "lists": "::: <INPUTS>", "files": [] },
        "needs": { "variables": [], "functions": [] },
        "keeps_ledger": true,
        "queues": {
            "later_lists": 1,
            "has_stale_tasks": false,
            "stale_tasks": 0,
            "is_pruned": false,
            "earlier_stores": [],
        },
    });
    let job = job_directory(&user, &admin.queue);
    fs::write(job.join("record.json"), record.to_string()).unwrap();
    fs::write(job.join("ledger"), LEDGER).unwrap();
    fs::write(job.join("digests"), DIGESTS.map(u128::to_be_bytes).concat()).unwrap();
    (user, admin)
}

#[test]
fn the_short_form_finishes_the_job() {
    let (user, _admin) = killed_job();
    let job = &user.jobs()[0];
    assert_eq!([&job["done"], &job["left"], &job["dead"]], [3, 1, 1]);
    let resumed = user
        .worker("run --resume")
        .expect(0)
        .says("2 done, 3 done earlier");
    assert_eq!(resumed.stdout, "3bad\n4slow\n5c\n");
    assert_eq!(user.ran(), "bad slow");
}

#[test]
fn its_line_finds_the_job_with_or_without_the_link_and_the_name() {
    for (directory, is_named) in [("../link", true), ("../link", false), (".", false)] {
        let (user, admin) = killed_job();
        let name = if is_named {
            format!("-q {}", admin.queue)
        } else {
            String::new()
        };
        let line = format!(
            "cd {directory}; worker run --quiet --resume -k {name} '{LINE}' ::: a b bad slow c d"
        );
        let resumed = user.bash(&line).expect(0);
        assert_eq!(
            (&*resumed.stdout, &*resumed.stderr),
            ("3bad\n4slow\n5c\n6d\n", "")
        );
        assert_eq!((&*user.ran(), user.jobs().len()), ("bad d slow", 1));
    }
}
