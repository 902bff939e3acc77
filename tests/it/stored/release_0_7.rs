//! A job with `--output` that was killed, and two jobs of one command line, as 0.7.0 stored them.
//!
//! The fixtures were read from that release's files and queues; only the names, the working directory and the times of
//! the files differ.

use super::release_0_4::job_directory;
use super::stored;
use crate::env::Admin;
use crate::run::User;
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

const CONVERT: &str = "echo {.} >> ran; echo begin > {out}; \
    case {} in slow*) until [ -e go ]; do sleep 0.02; done ;; esac; cat {} >> {out}";

const IMPORT: &str = "echo {} >> ran; test {} != bad -o -e fixed";

/// The directory of the attempt that was killed. Unlike later attempts, it has no list of its input files.
const ATTEMPT: &str = "out/.wq-9551e13f1526e9f0/01a2c734916a73c1ba74788306fd735f.in-1";

/// Which input owns `out/`, `out/a.txt`, `out/slow.txt` and `out/c.txt`. Each entry takes two numbers.
const OWNERS: [u128; 8] = [
    0xdb7a_d445_be4a_f037_1489_ca0b_c317_0355,
    0x18b7_cb09_9a9e_a3f5_0100_0000_0000_0000,
    0xc217_cd95_63d5_ca93_e310_1fdb_3d1a_389b,
    0x18b7_cb09_9a9e_a3f5_0100_0000_0000_0000,
    0x324d_8152_0bf1_f536_5832_0129_f0ef_c446,
    0x9551_e13f_1526_e9f0_0200_0000_0000_0000,
    0xa4b2_e7d6_6c20_5cb4_f1f5_2937_ecd6_086e,
    0x4fe0_0619_6474_bf40_0300_0000_0000_0000,
];

const CONVERT_DIGESTS: [u128; 3] = [
    0x18b7_cb09_9a9e_a3f5_0ba8_99b5_ba81_e0d3,
    0x9551_e13f_1526_e9f0_9976_72d7_413e_c98e,
    0x4fe0_0619_6474_bf40_b078_b5e2_30cc_f558,
];

const FIRST_IMPORT_DIGESTS: [u128; 3] = [
    0xca97_8112_ca1b_bdca_fac2_31b3_9a23_dc4d,
    0x3e23_e816_0039_594a_3389_4f65_64e1_b134,
    0x2e7d_2c03_a950_7ae2_65ec_f5b5_3568_85a5,
];

const SECOND_IMPORT_DIGESTS: [u128; 2] = [
    0x2f05_d4b6_89d2_70ca_fb02_285f_35f4_4866,
    0x18ac_3e73_43f0_1689_0c51_0e93_f935_2611,
];

const CONVERT_SEEN: &str =
    r#"{"directories":[["e3b0c44298fc1c14","22013d82d741393b"]],"absences":[]}"#;

const IMPORT_SEEN: &str =
    r#"{"directories":[["e3b0c44298fc1c14","d078c4204ab1ae61"]],"absences":[]}"#;

pub(super) fn host() -> String {
    let system = rustix::system::uname();
    system.nodename().to_str().unwrap().to_owned()
}

pub(super) fn write_numbers(path: &Path, numbers: &[u128]) {
    let bytes: Vec<u8> = numbers
        .iter()
        .flat_map(|number| number.to_be_bytes())
        .collect();
    fs::write(path, bytes).unwrap();
}

/// Creates the directory of the job on `admin`'s queue, and returns it. `fields` are those in which the records differ.
pub(super) fn create_job(user: &User, admin: &Admin, fields: &Value) -> PathBuf {
    let directory = fs::canonicalize(user.path("")).unwrap();
    let metadata = directory.metadata().unwrap();
    let created = metadata.created().ok();
    let identity = json!({
        "device": metadata.dev(),
        "inode": metadata.ino(),
        "created": created.map(|time| time.duration_since(UNIX_EPOCH).unwrap()),
    });

    let mut record = json!({
        "name": admin.queue,
        "host": host(),
        "directory": directory,
        "places": { "directory": { "home": directory, "identity": identity } },
        "keep_order": false,
        "is_nested": false,
        "source": { "options": [], "lists": "::: <INPUTS>", "files": [] },
        "needs": { "variables": [], "functions": [] },
        "keeps_ledger": false,
        "consults_others": false,
        "queues": {
            "later_lists": 0,
            "has_stale_tasks": false,
            "stale_tasks": 0,
            "is_pruned": false,
            "earlier_stores": [],
        },
    });
    for (name, value) in fields.as_object().unwrap() {
        record[name.as_str()] = value.clone();
    }

    let job = job_directory(user, &admin.queue);
    fs::write(job.join("record.json"), record.to_string()).unwrap();
    fs::write(job.join("lock"), "").unwrap();
    job
}

/// The list was `a.txt slow.txt c.txt`. The output of `a.txt` has no stamp, and `slow.txt` was running.
fn killed_job() -> (User, Admin) {
    let headers = json!({ "task-run": "argument" });
    let admin = stored(&json!({
        "Q": [{}, [
            ["slow.txt", "01a2c734-8e82-7000-8001-e72ae2038ab3", headers, null, "2", null, 1_798_638_440],
            ["c.txt", "01a2c734-8e82-7000-8002-e72ae2038ab3", headers, null, "3", null, 1_798_638_440],
        ]],
    }));

    let user = User::new();
    let inputs = "for name in a slow c; do echo $name > $name.txt; done; touch -d -1hour *.txt";
    user.bash(inputs).expect(0);
    fs::create_dir_all(user.path(ATTEMPT)).unwrap();
    user.write(&format!("{ATTEMPT}/slow.txt"), "begin\n");
    user.write("out/a.txt", "begin\na\n");
    user.write("go", "");

    let fields = json!({
        "started_ms": 1_798_638_439_528_u64,
        "command": [CONVERT],
        "options": ["--output=out/{}", "--concurrency=1", "--internal-lists=1", "--internal-shell"],
        "batch": "e72ae2038ab3",
        "sent": 3,
        "end": null,
        "stop_reason": "it was killed, or its machine went down",
    });
    let job = create_job(&user, &admin, &fields);
    let heartbeat = format!("{}\n01a2c734-8d2c-74cc-a1b2-bbb6d136041e\n4\n", host());
    fs::write(job.join("lock.heartbeat"), heartbeat).unwrap();
    fs::write(job.join("ledger"), "done 1 2\n").unwrap();
    fs::write(job.join("seen.json"), CONVERT_SEEN).unwrap();
    write_numbers(&job.join("digests"), &CONVERT_DIGESTS);
    write_numbers(&job.join("outputs-e72ae2038ab3"), &OWNERS);
    (user, admin)
}

/// The job of the list `a b c`, which has succeeded.
fn first_import(user: &User) -> Admin {
    let admin = stored(&json!({ "Q": [{}, []] }));

    let fields = json!({
        "started_ms": 1_798_638_449_497_u64,
        "command": [IMPORT],
        "options": ["--retries=0", "--internal-lists=1", "--internal-shell"],
        "batch": "e432773941b0",
        "sent": 3,
        "successes": 3,
        "end": "succeeded",
    });
    let job = create_job(user, &admin, &fields);
    fs::write(job.join("ledger"), "done 2 3\ndone 1 2\ndone 3 4\n").unwrap();
    fs::write(job.join("seen.json"), IMPORT_SEEN).unwrap();
    fs::write(job.join("running-e432773941b0"), [0_u8; 16]).unwrap();
    write_numbers(&job.join("digests"), &FIRST_IMPORT_DIGESTS);
    admin
}

/// The job of the list `bad d`, whose first input has failed.
fn second_import(user: &User) -> Admin {
    let failure = json!({
        "task-attempts": "1",
        "task-error": "exit code 1",
        "task-failed-at": "2026-12-30T13:47:31.048Z",
        "task-failure-id": "01a2c734-b968-7000-a860-43ade693bfa5",
        "task-host": "vm",
        "task-queue": "Q",
        "task-run": "argument",
        "task-stderr": "",
    });
    let admin = stored(&json!({
        "Q": [{}, []],
        "Q.dead": [{ "x-queue-type": "classic" }, [
            ["bad", "01a2c734-b8aa-7000-8000-82054cf7f8e4", failure, null, "1", null, 1_798_638_450],
        ]],
    }));

    let fields = json!({
        "started_ms": 1_798_638_450_485_u64,
        "command": [IMPORT],
        "options": ["--retries=0", "--internal-lists=1", "--internal-shell"],
        "batch": "82054cf7f8e4",
        "sent": 2,
        "successes": 1,
        "end": null,
    });
    let job = create_job(user, &admin, &fields);
    fs::write(job.join("ledger"), "done 2 3\ndead 1 2\n").unwrap();
    fs::write(job.join("seen.json"), IMPORT_SEEN).unwrap();
    fs::write(job.join("running-82054cf7f8e4"), [0_u8; 16]).unwrap();
    write_numbers(&job.join("digests"), &SECOND_IMPORT_DIGESTS);
    admin
}

/// The line of the killed job, with other `options` and `inputs`.
fn convert(options: &str, inputs: &str) -> String {
    format!("worker run {options} --output 'out/{{}}' '{CONVERT}' ::: {inputs}")
}

#[test]
fn the_outputs_are_completed_and_the_killed_attempt_is_removed() {
    let inputs = "a.txt slow.txt c.txt";
    for (line, summary) in [
        ("worker run --resume".to_owned(), "2 done, 1 done earlier"),
        (convert("--resume", inputs), "2 done, 1 done earlier"),
        (convert("", inputs), "2 done, 1 up to date"),
    ] {
        let (user, _admin) = killed_job();
        user.bash(&line).expect(0).says(summary);
        assert_eq!(user.ran(), "c slow", "{line}");

        let names = user.bash("ls -A out").expect(0).stdout;
        assert_eq!(names, "a.txt\nc.txt\nslow.txt\n", "{line}");
        let contents = user.bash("cat out/*").expect(0).stdout;
        assert_eq!(contents, "begin\na\nbegin\nc\nbegin\nslow\n", "{line}");
    }
}

#[test]
fn the_killed_attempt_is_kept_if_its_input_is_gone() {
    let (user, _admin) = killed_job();
    fs::remove_file(user.path("slow.txt")).unwrap();

    let resumed = user.worker("run --resume --retries 0");
    resumed.expect(1).says("a file of its input is gone");
    assert_eq!(user.ran(), "c");

    let kept = user.bash("cat out/.wq-*/*/slow.txt").expect(0);
    assert_eq!(kept.stdout, "begin\n");
}

#[test]
fn an_output_still_belongs_to_its_input() {
    let (user, _admin) = killed_job();
    let rival = user.bash(&convert("--resume --retries 0", "./a.txt"));
    rival.expect(1).says("belongs to input 1");
}

#[test]
fn an_output_without_a_stamp_is_made_again_only_if_its_input_is_newer() {
    let (user, _admin) = killed_job();
    let line = convert("", "a.txt");

    user.bash("echo new > a.txt; touch -d -1day a.txt")
        .expect(0);
    user.bash(&line).expect(0).says("0 done, 1 up to date");

    user.bash("touch -d -2days out/a.txt").expect(0);
    user.bash(&line).expect(0).says("1 done");
    let output = fs::read_to_string(user.path("out/a.txt")).unwrap();
    assert_eq!(output, "begin\nnew\n");
}

#[test]
fn a_line_skips_what_either_of_its_jobs_has_done() {
    let user = User::new();
    let _admins = [first_import(&user), second_import(&user)];
    let jobs = user.jobs();
    assert_eq!([&jobs[0]["state"], &jobs[1]["state"]], ["done", "failed"]);

    user.write("fixed", "");
    let line = format!("worker run --quiet --resume --retries 0 '{IMPORT}' ::: a b c bad d e");
    for _ in 0..2 {
        assert_eq!(user.bash(&line).expect(0).stderr, "");
        assert_eq!(user.ran(), "bad e");
    }

    assert_eq!(user.jobs().len(), 2);
}
