//! A job of `worker run -k` with a shell line and two lists that was killed, as 0.5.0 stored it.
//!
//! The fixtures were read from that release's files and queue; only the names and the command differ.

use super::release_0_4::job_directory;
use super::stored;
use crate::run::User;
use serde_json::json;
use std::fs;

const LINE: &str = r#"echo {1}{2} >> ran; echo "{1}-{2}" | tr a-z A-Z"#;

/// The first output is printed, and the last two wait for the second.
const LEDGER: &str = "done 1 2\nheld 3 4 done\nC-1\n\nheld 4 4 done\nC-2\n\n";

#[test]
fn a_killed_job_runs_its_line_and_prints_its_held_output() {
    let id = "01a2c086-8083-7000-8001-6353b619890c";
    let admin = stored(&json!({
        "Q": [{}, [["'a b' 2", id, {}, null, "2", null, 1_798_526_369]]],
    }));
    let user = User::new();
    let record = json!({
        "name": admin.queue,
        "started_ms": 1_798_526_369_761_u64,
        "host": rustix::system::uname().nodename().to_str().unwrap(),
        "directory": fs::canonicalize(user.path("")).unwrap(),
        "command": [LINE],
        "options": ["--concurrency=2", "--prefetch=2", "--internal-lists=2", "--internal-shell"],
        "keep_order": true,
        "batch": "6353b619890c",
        "sent": 4,
        "is_nested": false,
        "end": null,
    });
    let job = job_directory(&user, &admin.queue);
    fs::write(job.join("record.json"), record.to_string()).unwrap();
    fs::write(job.join("ledger"), LEDGER).unwrap();

    assert_eq!(user.jobs()[0]["done"], 3);
    let short = format!("worker run --resume {}\n", admin.queue);
    user.worker("status --job last").expect(0).says(&short);
    let long = user.bash(&format!(
        "worker run --resume -k '{LINE}' ::: 'a b' c ::: 1 2"
    ));
    long.expect(78).says(&short);
    let resumed = user
        .worker("run --resume")
        .expect(0)
        .says("1 done, 3 done earlier");
    assert_eq!(resumed.stdout, "A B-2\nC-1\nC-2\n");
    assert_eq!(user.ran(), "a b2");
}
