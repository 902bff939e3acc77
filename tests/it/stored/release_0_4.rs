//! A job of `worker run -k` that was killed, as 0.4.0 stored it.
//!
//! The fixtures were read from that release's files and queue; only the names and the command differ.

use super::stored;
use crate::env;
use crate::run::{SCRIPT, User, outputs};
use ring::digest::{SHA256, digest};
use serde_json::json;
use std::fs;
use std::path::PathBuf;
use url::Url;

const SENT_AT: u64 = 1_798_443_496;

/// The first, third and fourth input have succeeded.
const SUCCEEDED: &str = "\
01a2bb95-f305-7000-8000-cdec2c445734
01a2bb95-f306-7000-8002-cdec2c445734
01a2bb95-f306-7000-8003-cdec2c445734
";

/// The first output is printed, and the last two wait for the second.
const SPOOL: &str = "printed 1 2\nheld 3 14\nbegin c\nend c\nheld 4 14\nbegin d\nend d\n";

fn directory_name(text: &str) -> String {
    let hash = digest(&SHA256, text.as_bytes());
    let start = hash.as_ref()[..8].try_into().unwrap();
    format!("{:016x}", u64::from_be_bytes(start))
}

/// Creates the directory of the job `name` on the shared broker.
pub fn job_directory(user: &User, name: &str) -> PathBuf {
    let url = Url::parse(&env::shared().url).unwrap();
    let broker = format!("{}:{}//", url.host().unwrap(), url.port().unwrap_or(5672));
    let jobs = user.path("../state/work-queue/jobs");
    let job = jobs
        .join(directory_name(&broker))
        .join(directory_name(name));
    fs::create_dir_all(&job).unwrap();
    job
}

#[test]
fn a_killed_job_prints_its_held_output_and_repeats_no_success() {
    // The broker has also forgotten the acknowledgement of the third input.
    let admin = stored(&json!({
        "Q": [{}, [
            ["b", "01a2bb95-f306-7000-8001-cdec2c445734", {}, null, "2", null, SENT_AT],
            ["c", "01a2bb95-f306-7000-8002-cdec2c445734", {}, null, "3", null, SENT_AT],
        ]],
    }));
    let user = User::new();
    let record = json!({
        "name": admin.queue,
        "started_ms": 1_798_443_496_102_u64,
        "host": rustix::system::uname().nodename().to_str().unwrap(),
        "directory": fs::canonicalize(user.path("")).unwrap(),
        "command": ["sh", "-c", SCRIPT, "sh", "{}"],
        "options": ["--concurrency=2"],
        "keep_order": true,
        "batch": "cdec2c445734",
        "sent": 4,
        "discarded": 0,
        "end": null,
    });
    let job = job_directory(&user, &admin.queue);
    fs::write(job.join("record.json"), record.to_string()).unwrap();
    fs::write(job.join("succeeded"), SUCCEEDED).unwrap();
    fs::write(job.join("spool"), SPOOL).unwrap();

    assert_eq!(user.jobs()[0]["done"], 3);
    let long = user.again("", "a b c d").expect(78);
    long.says(&format!("worker run --resume {}\n", admin.queue));
    let resumed = user
        .worker("run --resume")
        .expect(0)
        .says("1 done, 3 done earlier");
    assert_eq!(resumed.stdout, outputs("b c d"));
    assert_eq!(user.ran(), "b");
}
