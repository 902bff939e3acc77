//! A job with a variable, default retries and a sample of its stdout, a job with a blank input and `{/}`, and stamps
//! without details, as 1.2.0 stored them.
//!
//! The fixtures were read from that release's files and queues; only the names, the directory, the inodes, the machine and
//! its boot differ.

use super::release_0_7::{create_job, write_numbers};
use super::release_0_8::{INPUT_TIME, stamp, write_dated};
use super::release_0_9::{EARLIER_BOOT, checkpoint};
use super::release_1_0::job_queues;
use crate::env::Admin;
use crate::run::User;
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::MetadataExt as _;

/// The size of both ledgers. Their checkpoints cover all entries.
const LEDGER_SIZE: u64 = 262;

const IMPORT: &str = r#"echo {} >> ran; test {} != bad.csv -o -e fixed && echo "$TABLE $(cat {})""#;

const IMPORT_STDOUT: &str = "orders a,1\norders c,1\n";

/// The hash of the first line of [`IMPORT_STDOUT`].
const IMPORT_SAMPLE: [u8; 16] = [
    220, 126, 71, 14, 156, 134, 241, 222, 167, 13, 125, 73, 98, 252, 189, 144,
];

const IMPORT_HISTORY: [&str; 6] = [
    r#"{"version":1,"writer":"01a2fbbe-bc05-71d6-9a96-2a269d745138","host":"vm","pid":18929,"time_ms":1799519910958,"first":0,"last":true,"batch":{"id":"5edfc650b567","published":3,"confirmed":3}}
"#,
    r#"{"version":1,"writer":"01a2fbbe-bc17-77db-af05-fa830ad37cc7","host":"vm","pid":18929,"time_ms":1799519911128,"first":0,"run":true}
"#,
    r#"{"version":1,"writer":"01a2fbbe-bc17-77db-af05-fa830ad37cc7","host":"vm","pid":18929,"time_ms":1799519912155,"first":0,"run":true}
{"id":"01a2fbbe-bc1f-7000-8000-5edfc650b567","body":"a.csv","attempt":1,"outcome":"done","start_ms":1799519911129,"duration_us":13803,"slot":1}
{"id":"01a2fbbe-bc1f-7000-8001-5edfc650b567","body":"bad.csv","attempt":1,"outcome":"failed","start_ms":1799519911149,"duration_us":8784,"slot":1,"exit_code":1,"error":"exit code 1"}
{"id":"01a2fbbe-bc20-7000-8002-5edfc650b567","body":"c.csv","attempt":1,"outcome":"done","start_ms":1799519911410,"duration_us":9873,"slot":1}
"#,
    r#"{"version":1,"writer":"01a2fbbe-bc17-77db-af05-fa830ad37cc7","host":"vm","pid":18929,"time_ms":1799519913159,"first":3,"run":true}
{"id":"01a2fbbe-bc1f-7000-8001-5edfc650b567","body":"bad.csv","attempt":2,"outcome":"failed","start_ms":1799519912778,"duration_us":5339,"slot":1,"exit_code":1,"error":"exit code 1"}
"#,
    r#"{"version":1,"writer":"01a2fbbe-bc17-77db-af05-fa830ad37cc7","host":"vm","pid":18929,"time_ms":1799519915164,"first":4,"run":true}
{"id":"01a2fbbe-bc1f-7000-8001-5edfc650b567","body":"bad.csv","attempt":3,"outcome":"failed","start_ms":1799519914825,"duration_us":5502,"slot":1,"exit_code":1,"error":"exit code 1"}
"#,
    r#"{"version":1,"writer":"01a2fbbe-bc17-77db-af05-fa830ad37cc7","host":"vm","pid":18929,"time_ms":1799519918908,"first":5,"last":true,"run":true}
{"id":"01a2fbbe-bc1f-7000-8001-5edfc650b567","body":"bad.csv","attempt":4,"outcome":"dead","start_ms":1799519918890,"duration_us":4673,"slot":1,"exit_code":1,"error":"exit code 1"}
"#,
];

const IMPORT_DIGESTS: [u128; 3] = [
    0x32f2_9f33_d511_65a6_808e_62cc_3dfe_85d0,
    0x2419_8ec9_4824_a333_b198_b275_4584_3ac9,
    0xecee_b0b3_0de6_19cb_9b71_8f4a_3210_784a,
];

const IMPORT_FINGERPRINTS: [u128; 5] = [
    0xecee_b0b3_0de6_19cb_0400_0000_0000_0000,
    0x32f2_9f33_d511_65a6_0400_0000_0000_0000,
    0x2419_8ec9_4824_a333_0400_0000_0000_0000,
    0x32f2_9f33_d511_65a6_984a_0652_2778_edbf,
    0xecee_b0b3_0de6_19cb_984a_0652_2778_edbf,
];

const NAMES: &str = "test {} != data/y/ -o -e fixed && echo {#} [{/}] [{/.}]";

const NAMES_HISTORY: [&str; 3] = [
    r#"{"version":1,"writer":"01a2fbbe-bbfc-70b7-935b-ab1dd27f9c4c","host":"vm","pid":18930,"time_ms":1799519910950,"first":0,"last":true,"batch":{"id":"f9bd3a4d9ccf","published":3,"confirmed":3}}
"#,
    r#"{"version":1,"writer":"01a2fbbe-bc0f-776c-8d06-94d1f3dde921","host":"vm","pid":18930,"time_ms":1799519911184,"first":0,"run":true}
"#,
    r#"{"version":1,"writer":"01a2fbbe-bc0f-776c-8d06-94d1f3dde921","host":"vm","pid":18930,"time_ms":1799519911264,"first":0,"last":true,"run":true}
{"id":"01a2fbbe-bc12-7000-8000-f9bd3a4d9ccf","body":"data/x/","attempt":1,"outcome":"done","start_ms":1799519911188,"duration_us":7046,"slot":1}
{"id":"01a2fbbe-bc12-7000-8001-f9bd3a4d9ccf","body":"  ","attempt":1,"outcome":"done","start_ms":1799519911207,"duration_us":11922,"slot":1}
{"id":"01a2fbbe-bc12-7000-8002-f9bd3a4d9ccf","body":"data/y/","attempt":1,"outcome":"dead","start_ms":1799519911226,"duration_us":4998,"slot":1,"exit_code":1,"error":"exit code 1"}
"#,
];

const NAMES_DIGESTS: [u128; 3] = [
    0xde1b_9a68_3577_416f_bb00_d8b6_a853_a09d,
    0x6c17_9f21_e6f6_2b62_9055_d8ab_40f4_54ed,
    0x5fba_45b7_e19d_0e6b_62ed_75e6_94e5_6713,
];

const NAMES_FINGERPRINTS: [u128; 5] = [
    0xde1b_9a68_3577_416f_0400_0000_0000_0000,
    0x6c17_9f21_e6f6_2b62_0400_0000_0000_0000,
    0x5fba_45b7_e19d_0e6b_0400_0000_0000_0000,
    0xde1b_9a68_3577_416f_0000_0000_0000_0000,
    0x6c17_9f21_e6f6_2b62_0000_0000_0000_0000,
];

/// Returns the headers of a dead letter whose command has exited with 1.
fn failure(attempts: &str, time: &str, id: &str) -> Value {
    json!({
        "task-attempts": attempts,
        "task-error": "exit code 1",
        "task-failed-at": time,
        "task-failure-id": id,
        "task-host": "vm",
        "task-queue": "Q",
        "task-run": "argument",
        "task-stderr": "",
    })
}

/// The list was `a.csv bad.csv c.csv`, and `bad.csv` has failed four times. Stdout was appended to `out`.
fn import_job() -> (User, Admin) {
    let failure_id = "01a2fbbe-db2e-7000-a507-7dab7106efee";
    let headers = failure("4", "2027-01-09T18:38:38.894Z", failure_id);
    let id = "01a2fbbe-bc1f-7000-8001-5edfc650b567";
    let letters = json!([["bad.csv", id, headers, null, "2", null, 1_799_519_910]]);
    let admin = job_queues(&letters, IMPORT_HISTORY);

    let user = User::new();
    for name in ["a", "bad", "c"] {
        let content = format!("{name},1\n");
        write_dated(&user, &format!("{name}.csv"), &content, INPUT_TIME);
    }
    user.write("out", IMPORT_STDOUT);
    let out = user.path("out").canonicalize().unwrap();

    let fields = json!({
        "started_ms": 1_799_519_910_783_u64,
        "command": [IMPORT],
        "options": ["--concurrency=1", "--internal-lists=1", "--internal-shell"],
        "batch": "5edfc650b567",
        "sent": 3,
        "successes": 2,
        "end": null,
        "stdout": out,
        "needs": { "variables": ["TABLE"], "functions": [], "checksums": { "TABLE": 5660 } },
        "is_anonymous": false,
        "keeps_ledger": true,
        "has_reported_older_jobs": false,
    });
    let job = create_job(&user, &admin, &fields);

    let inode = out.metadata().unwrap().ino();
    let header = checkpoint(&user, EARLIER_BOOT, LEDGER_SIZE, inode, 22);
    let ledger = header + "done 1 2\ndone 3 4\ndead 2 3\n";
    fs::write(job.join("ledger"), ledger).unwrap();

    let sample = json!({ "end": 11, "hash": IMPORT_SAMPLE });
    let stdout =
        json!({ "to": { "file": out }, "after": 0, "is_appended": true, "sample": sample });
    fs::write(job.join("stdout.json"), stdout.to_string()).unwrap();

    fs::write(job.join("running-5edfc650b567"), [0_u8; 8]).unwrap();
    write_numbers(&job.join("digests"), &IMPORT_DIGESTS);
    write_numbers(&job.join("fingerprints"), &IMPORT_FINGERPRINTS);
    (user, admin)
}

/// Returns the line that has started [`import_job`], with `table` as the value of its variable.
fn import(admin: &Admin, table: &str) -> String {
    let name = &admin.queue;
    format!(
        "TABLE={table} worker run --resume -q {name} -j 1 '{IMPORT}' ::: a.csv bad.csv c.csv >> out"
    )
}

#[test]
fn a_failed_job_shows_its_counts_its_dead_letter_and_its_history() {
    let (user, admin) = import_job();
    let events = |subcommand: &str, event: &str| {
        let line = format!("{subcommand} --log-format json --job {}", admin.queue);
        user.worker(&line).expect(0).events(event)
    };

    let job = &user.jobs()[0];
    let figures = json!([job["state"], job["sent"], job["done"], job["dead"]]);
    assert_eq!(figures, json!(["failed", 3, 2, 1]));

    let letters = events("dead list", "dead_letter");
    assert_eq!(letters.len(), 1);
    assert_eq!(letters[0]["body"], "bad.csv");
    assert_eq!(letters[0]["task_error"], "exit code 1");

    let attempts = events("history list", "attempt");
    let outcomes: Vec<&Value> = attempts.iter().map(|attempt| &attempt["outcome"]).collect();
    assert_eq!(
        outcomes,
        ["done", "failed", "done", "failed", "failed", "dead"]
    );
}

#[test]
fn an_unchanged_line_runs_only_the_failed_input_and_finds_nothing_outdated() {
    let (user, admin) = import_job();
    user.write("fixed", "");

    for summary in ["1 done, 2 done earlier", "3 done earlier"] {
        user.bash(&import(&admin, "orders")).expect(0).says(summary);

        assert_eq!(user.ran(), "bad.csv");
        assert_eq!(user.read("out"), format!("{IMPORT_STDOUT}orders bad,1\n"));
    }
}

#[test]
fn a_changed_file_or_variable_is_outdated() {
    for (change, table, cause) in [
        ("echo a,2 > a.csv", "orders", "a.csv"),
        ("true", "refunds", "TABLE"),
    ] {
        let (user, admin) = import_job();

        let ended = user.bash(&format!("touch fixed; {change}; {}", import(&admin, table)));

        ended.expect(1).says("outdated").says(cause);
        assert!(!user.ran().contains("a.csv"), "{change}");
    }
}

/// Slurm empties a job's log at a requeue. If the log has grown again, only the sample shows that.
#[test]
fn the_sample_of_stdout_shows_whether_a_requeue_has_emptied_the_log() {
    for (log, exit_code) in [
        (IMPORT_STDOUT, 0),
        ("The batch script has started again.\n", 1),
    ] {
        let (user, admin) = import_job();
        user.write("out", log);
        user.write("fixed", "");

        let line = import(&admin, "orders");
        let ended = user.bash(&format!("SLURM_JOB_ID=7 SLURM_RESTART_COUNT=1 {line} 2>&1"));

        ended.expect(exit_code);
        assert_eq!(user.read("out").contains("outdated"), exit_code == 1);
    }
}

#[test]
fn a_job_keeps_its_default_retries_only_without_a_command() {
    let (user, admin) = import_job();
    user.bash(&import(&admin, "orders")).expect(1);
    assert_eq!(user.ran(), "bad.csv");

    // The exported function removes the cause of the failure, so the second attempt succeeds.
    let (user, _admin) = import_job();
    let fail_once = r#"test() { builtin test "$@" || ! touch fixed; }; export -f test"#;
    let resumed = user.bash(&format!(
        "{fail_once}; TABLE=orders worker run --resume >> out"
    ));

    resumed.expect(0).says("1 done, 2 done earlier");
    assert_eq!(user.ran(), "bad.csv bad.csv");
}

/// The list had `data/x/`, a line of two spaces, and `data/y/`, which has failed.
fn names_job() -> (User, Admin) {
    let failure_id = "01a2fbbe-bd3e-7000-95d3-5a5783564c3f";
    let headers = failure("1", "2027-01-09T18:38:31.230Z", failure_id);
    let id = "01a2fbbe-bc12-7000-8002-f9bd3a4d9ccf";
    let letters = json!([["data/y/", id, headers, null, "3", null, 1_799_519_910]]);
    let admin = job_queues(&letters, NAMES_HISTORY);

    let user = User::new();
    let content = "data/x/\n  \ndata/y/\n";
    write_dated(&user, "list", content, "1799519910.707695272");

    let list = json!({ "path": "list", "size": 19, "modified": [1_799_519_910, 707_695_272] });
    let fields = json!({
        "started_ms": 1_799_519_910_775_u64,
        "command": [NAMES],
        "options": ["--concurrency=1", "--retries=0", "--internal-lists=1", "--internal-shell"],
        "batch": "f9bd3a4d9ccf",
        "sent": 3,
        "successes": 2,
        "end": null,
        "source": { "options": [], "lists": ":::: list", "files": [list] },
        "is_anonymous": false,
        "keeps_ledger": true,
        "has_reported_older_jobs": false,
    });
    let job = create_job(&user, &admin, &fields);

    let header = checkpoint(&user, EARLIER_BOOT, LEDGER_SIZE, 0, 0);
    let ledger = header + "done 1 2\ndone 2 3\ndead 3 4\n";
    fs::write(job.join("ledger"), ledger).unwrap();

    let stdout = json!({ "to": "other", "after": 0, "is_appended": false });
    fs::write(job.join("stdout.json"), stdout.to_string()).unwrap();
    fs::write(job.join("running-f9bd3a4d9ccf"), [0_u8; 8]).unwrap();
    write_numbers(&job.join("digests"), &NAMES_DIGESTS);
    write_numbers(&job.join("fingerprints"), &NAMES_FINGERPRINTS);
    (user, admin)
}

#[test]
fn a_job_without_a_command_keeps_its_numbers_and_its_placeholders() {
    let (user, admin) = names_job();
    user.write("fixed", "");

    let ended = user.worker(&format!("run --resume {}", admin.queue));

    let ended = ended.expect(0).says("1 done, 2 done earlier");
    assert_eq!(ended.stdout, "3 [] []\n");
}

#[test]
fn a_line_that_now_skips_the_blank_input_repeats_no_success() {
    let (user, admin) = names_job();
    user.write("fixed", "");

    let name = &admin.queue;
    let line = format!("worker run --resume -q {name} -j 1 --retries 0 '{NAMES}' :::: list");
    let ended = user.bash(&line);

    assert_eq!(ended.expect(0).says("1 done").stdout, "3 [y] [y]\n");
}

/// Returns a user with the input file `a.in`, a table that names it, and two outputs that were made from it.
fn stamped_outputs() -> User {
    let user = User::new();
    write_dated(&user, "a.in", "one\n", INPUT_TIME);
    user.write("rows.csv", "name,file,label\nrow,a.in,small\n");

    for (name, time, text) in [
        (
            "a.txt",
            "1799519911.800907289",
            "1 output 98ba0f8e1f14f281 4@1799519911800907289 4@1798000000500000000",
        ),
        (
            "row.o",
            "1799519911.476860982",
            "1 output 90093700af6da805 4@1799519911476860982 4@1798000000500000000",
        ),
    ] {
        write_dated(&user, name, "one\n", time);
        stamp(&user, name, text);
    }
    user
}

#[test]
fn a_stamped_output_is_outdated_only_for_another_command_or_cell() {
    let user = stamped_outputs();
    let sort = |option: &str| {
        user.bash(&format!(
            "worker run --output {{.}}.txt 'cat {{}} | sort{option} > {{out}}' ::: a.in"
        ))
    };
    let copy = "worker run --csv rows.csv --output {name}.o 'cp {file} {out}; : {label}'";

    sort("").expect(0).says("0 done, 1 up to date");
    user.bash(copy).expect(0).says("0 done, 1 up to date");

    user.write("rows.csv", "name,file,label\nrow,a.in,large\n");
    sort(" -n").expect(1).says("another command");
    user.bash(copy).expect(1).says("another value in its row");
}

#[test]
fn a_stamped_directory_is_up_to_date() {
    let user = User::new();
    user.bash("mkdir d d.copy").expect(0);
    write_dated(&user, "d/f", "one\n", INPUT_TIME);
    write_dated(&user, "d.copy/f", "one\n", "1799519911.627955599");
    let times = format!("touch -d @{INPUT_TIME} d; touch -d @1799519911.627955599 d.copy");
    user.bash(&times).expect(0);

    // The size of a directory depends on the file system. It was 4096.
    let size = user.path("d.copy").metadata().unwrap().len();
    let text = format!("1 output 3aab2fc2b8b08225 {size}@1799519911627955599");
    stamp(&user, "d.copy", &text);

    let ended = user.worker("run --output {/}.copy cp -r {} {out} ::: d");

    ended.expect(0).says("0 done, 1 up to date");
}
