//! Stamps with values, a job that a later call has completed, a host's alias, and files of unfinished inputs, as 1.0.0
//! stored them.
//!
//! The fixtures were read from that release's files and queues; only the names, the directory, the machine and its boot
//! differ.

use super::release_0_2::plain;
use super::release_0_7::{create_job, write_numbers};
use super::release_0_8::{INPUT_TIME, stamp, write_dated};
use super::release_0_9::{EARLIER_BOOT, checkpoint};
use super::stored;
use crate::env::{self, Admin};
use crate::run::User;
use serde_json::{Value, json};
use std::fs;

/// The line for `rows.csv`, whose columns are `name`, `file` and `label`.
const COPY_ROWS: &str = "worker run --csv rows.csv --output {name}.o 'cp {file} {out}; : {label}'";

const BACKUP_HISTORY: [&str; 3] = [
    r#"{"version":1,"writer":"01a2e02e-f0d7-7247-ad8b-0ebbe835e77d","host":"vm","pid":3329,"time_ms":1799057502439,"first":0,"last":true,"batch":{"id":"7298eba0a4c1","published":2,"confirmed":2}}
"#,
    r#"{"version":1,"writer":"01a2e02e-f0d8-77c0-a1f6-b3bc8ca3478a","host":"vm","pid":3329,"time_ms":1799057502449,"first":0,"run":true}
"#,
    r#"{"version":1,"writer":"01a2e02e-f0d8-77c0-a1f6-b3bc8ca3478a","host":"vm","pid":3329,"time_ms":1799057502490,"first":0,"last":true,"run":true}
{"id":"01a2e02e-f0e0-7000-8000-7298eba0a4c1","body":"a","attempt":1,"outcome":"done","start_ms":1799057502452,"duration_us":7845,"slot":1,"silent":true}
{"id":"01a2e02e-f0e0-7000-8001-7298eba0a4c1","body":"b","attempt":1,"outcome":"dead","start_ms":1799057502460,"duration_us":6109,"slot":1,"exit_code":1,"error":"exit code 1","stderr":"cp: cannot stat 'b': No such file or directory"}
"#,
];

const BACKUP_DIGESTS: [u128; 2] = [
    0xca97_8112_ca1b_bdca_fac2_31b3_9a23_dc4d,
    0x3e23_e816_0039_594a_3389_4f65_64e1_b134,
];

const BACKUP_FINGERPRINTS: [u128; 3] = [
    0x3e23_e816_0039_594a_0400_0000_0000_0000,
    0xca97_8112_ca1b_bdca_0400_0000_0000_0000,
    0xca97_8112_ca1b_bdca_c461_c4f3_7a4a_6313,
];

/// Which input owns `a.bak` and `b.bak`. Each entry takes two numbers.
const BACKUP_OWNERS: [u128; 4] = [
    0x363e_5380_6e98_3eb5_766c_0e99_03f1_12ff,
    0xca97_8112_ca1b_bdca_0100_0000_0000_0000,
    0xd9e5_5305_a103_507d_748d_77fe_69be_b0af,
    0x3e23_e816_0039_594a_0200_0000_0000_0000,
];

const IMPORT: &str = "echo {} >> ran; test {} != bad -o -e fixed";

const IMPORT_HISTORY: [&str; 3] = [
    r#"{"version":1,"writer":"01a2e02f-031c-72f4-b1a0-ac240ce6d991","host":"vm","pid":3944,"time_ms":1799057507114,"first":0,"last":true,"batch":{"id":"0d9b2c362b7e","published":2,"confirmed":2}}
"#,
    r#"{"version":1,"writer":"01a2e02f-045d-70d7-b202-8a7b854b05a1","host":"vm","alias":"node1","pid":4103,"time_ms":1799057507442,"first":0,"run":true}
"#,
    r#"{"version":1,"writer":"01a2e02f-045d-70d7-b202-8a7b854b05a1","host":"vm","alias":"node1","pid":4103,"time_ms":1799057507473,"first":0,"last":true,"run":true}
{"id":"01a2e02f-0325-7000-8000-0d9b2c362b7e","body":"good","attempt":1,"outcome":"done","start_ms":1799057507442,"duration_us":3459,"slot":1,"silent":true}
{"id":"01a2e02f-0325-7000-8001-0d9b2c362b7e","body":"bad","attempt":1,"outcome":"dead","start_ms":1799057507450,"duration_us":2777,"slot":1,"exit_code":1,"error":"exit code 1"}
"#,
];

const IMPORT_DIGESTS: [u128; 2] = [
    0x770e_6076_24d6_8926_5ca6_c448_84d0_807d,
    0x2f05_d4b6_89d2_70ca_fb02_285f_35f4_4866,
];

const IMPORT_FINGERPRINTS: [u128; 3] = [
    0x770e_6076_24d6_8926_0400_0000_0000_0000,
    0x2f05_d4b6_89d2_70ca_0400_0000_0000_0000,
    0x770e_6076_24d6_8926_0000_0000_0000_0000,
];

/// Returns a user with the input file `a.in`, and with its copy `output`, which was made at `time` and has the stamp
/// `text`.
fn stamped_copy(output: &str, time: &str, text: &str) -> User {
    let user = User::new();
    write_dated(&user, "a.in", "one\n", INPUT_TIME);
    write_dated(&user, output, "one\n", time);
    stamp(&user, output, text);
    user
}

/// Checks that `line` skips its only input if `$label` is `stamped`, and reports another label as a change.
fn check_label(user: &User, line: &str, stamped: &str) {
    let call = |label| user.bash(&format!("label={label}; {line}"));
    call(stamped).expect(0).says("0 done, 1 up to date");
    call("large").expect(1).says("another value in its row");
}

/// Returns a line that writes the row `name` with `$label`, and runs that row.
fn copy_row(name: &str) -> String {
    format!("printf '%s\\n' name,file,label {name},a.in,\"$label\" > rows.csv; {COPY_ROWS}")
}

#[test]
fn a_stamp_shows_whether_the_cells_of_a_row_have_changed() {
    let user = stamped_copy(
        "plain.o",
        "1799057482.893536624",
        "1 output 90093700af6da805 4@1799057482893536624 4@1798000000500000000",
    );

    check_label(&user, &copy_row("plain"), "small");
}

#[test]
fn a_stamp_shows_whether_the_values_of_combined_lists_have_changed() {
    let user = stamped_copy(
        "lists.o",
        "1799057483.221143474",
        "1 output 4c4fd868a44df2b4 4@1799057483221143474 4@1798000000500000000",
    );

    let line = "worker run --output {2}.o 'cp {1} {out}; : {2} {3}' ::: a.in ::: lists ::: $label";
    check_label(&user, line, "small");
}

#[test]
fn a_stamped_path_matches_in_another_working_directory() {
    let user = stamped_copy(
        "absolute.o",
        "1799057482.917465124",
        "1 output 9009370005ba84d0 4@1799057482917465124 4@1798000000500000000",
    );

    for label in ["$(pwd -P)/sub", "./sub/"] {
        check_label(&user, &copy_row("absolute"), label);
    }
}

/// Unlike later releases, 1.0.0 stamped the whole path if it reached the working directory through a symbolic link.
#[test]
#[cfg(target_os = "linux")]
fn a_stamped_path_through_a_link_still_matches() {
    let user = stamped_copy(
        "linked.o",
        "1799057482.923113267",
        "1 output 900937008b3ab1d7 4@1799057482923113267 4@1798000000500000000",
    );

    check_label(&user, &copy_row("linked"), "/proc/self/cwd/sub");
}

/// Declares a job's empty work queue, its dead-letter queue with `dead_letters`, and its `history`.
pub(super) fn job_queues<const N: usize>(dead_letters: &Value, history: [&str; N]) -> Admin {
    let stream = json!({
        "x-max-length-bytes": 64_000_000,
        "x-queue-type": "stream",
        "x-stream-max-segment-size-bytes": 2_000_000,
    });
    stored(&json!({
        "Q": [{}, []],
        "Q.dead": [{ "x-queue-type": "classic" }, dead_letters],
        "Q.history": [stream, history.map(plain).as_slice()],
    }))
}

/// The list was `a b`, and `b` failed. A later job has made `b.bak`, so only the history still has the failure.
fn completed_job() -> (User, Admin) {
    let admin = job_queues(&json!([]), BACKUP_HISTORY);
    let user = User::new();

    let fields = json!({
        "started_ms": 1_799_057_502_395_u64,
        "command": ["cp", "{}", "{out}"],
        "options": ["--output={}.bak", "--concurrency=1", "--retries=0"],
        "batch": "7298eba0a4c1",
        "sent": 2,
        "successes": 2,
        "end": "succeeded",
        "is_anonymous": true,
        "has_reported_older_jobs": false,
    });
    let job = create_job(&user, &admin, &fields);
    let header = checkpoint(&user, EARLIER_BOOT, 244, 0, 0);
    fs::write(job.join("ledger"), header + "done 1 3\n").unwrap();

    write_numbers(&job.join("digests"), &BACKUP_DIGESTS);
    write_numbers(&job.join("fingerprints"), &BACKUP_FINGERPRINTS);
    write_numbers(&job.join("outputs-7298eba0a4c1"), &BACKUP_OWNERS);
    (user, admin)
}

#[test]
fn a_job_that_a_later_call_has_completed_stays_done() {
    let (user, admin) = completed_job();
    let name = &admin.queue;

    let job = &user.jobs()[0];
    let figures = json!([job["state"], job["done"], job["left"], job["dead"]]);
    assert_eq!(figures, json!(["done", 2, 0, 0]));

    let failures = user.worker(&format!("history list --failed --job {name}"));
    assert!(failures.stdout.contains("cannot stat 'b'"), "{failures}");

    let short_form = user.worker(&format!("run --resume {name}"));
    short_form.expect(0).says("is done");

    // The input files are absent, so an input that ran again would fail.
    let line =
        format!("run --resume -q {name} --retries 0 --output {{}}.bak cp {{}} {{out}} ::: a b");
    user.worker(&line).expect(0).says("0 done, 2 done earlier");
}

/// The list was `good bad`, and `bad` has failed on the host `vm`, which `-S` named `node1`.
fn job_on_a_host() -> (User, Admin) {
    let failure = json!({
        "task-attempts": "1",
        "task-error": "exit code 1",
        "task-failed-at": "2027-01-04T10:11:47.452Z",
        "task-failure-id": "01a2e02f-047c-7000-939e-46c8f59ceec6",
        "task-host": "vm",
        "task-host-alias": "node1",
        "task-queue": "Q",
        "task-run": "argument",
        "task-stderr": "",
    });
    let id = "01a2e02f-0325-7000-8001-0d9b2c362b7e";
    let letters = json!([["bad", id, failure, null, "2", null, 1_799_057_507]]);
    let admin = job_queues(&letters, IMPORT_HISTORY);
    let user = User::new();

    let fields = json!({
        "started_ms": 1_799_057_507_074_u64,
        "command": [IMPORT],
        "options": ["--concurrency=1", "--retries=0", "--sshlogin=node1", "--internal-lists=1", "--internal-shell"],
        "batch": "0d9b2c362b7e",
        "sent": 2,
        "successes": 1,
        "end": null,
        "is_anonymous": true,
        "has_reported_older_jobs": false,
    });
    let job = create_job(&user, &admin, &fields);
    let header = checkpoint(&user, EARLIER_BOOT, 253, 0, 0);
    fs::write(job.join("ledger"), header + "done 1 2\ndead 2 3\n").unwrap();

    fs::write(job.join("running-0d9b2c362b7e"), [0_u8; 8]).unwrap();
    write_numbers(&job.join("digests"), &IMPORT_DIGESTS);
    write_numbers(&job.join("fingerprints"), &IMPORT_FINGERPRINTS);
    (user, admin)
}

#[test]
fn a_failure_is_shown_under_the_alias_of_its_host_and_is_resumed() {
    let (user, admin) = job_on_a_host();

    let status = user.worker(&format!("status --job {}", admin.queue));
    status.expect(0).says("1 input on node1");

    user.write("fixed", "");
    let resumed = user.worker("run --resume -S :");
    resumed.expect(0).says("1 done, 1 done earlier");
    assert_eq!(user.ran(), "bad");
}

#[test]
fn a_replayed_dead_letter_loses_the_alias_of_its_host() {
    let (user, admin) = job_on_a_host();

    user.worker(&format!("dead replay --job {}", admin.queue))
        .expect(0);

    let (body, properties) = admin.get().unwrap();
    assert_eq!(body, b"bad");
    let headers = properties.headers().as_ref().unwrap();
    let names: Vec<&String> = headers.keys().collect();
    assert_eq!(names, ["task-replayed-at", "task-replays", "task-run"]);
}

/// Runs the file of unfinished inputs `name` with `options`, and checks the `outputs` that hold each input's `value`.
/// The inputs first fail once more, which must not save them in a second file.
fn check_unfinished(name: &str, content: &str, options: &str, value: &str, outputs: &str) {
    let user = User::new();
    let directory = user.path("../state/work-queue/unfinished");
    fs::create_dir_all(&directory).unwrap();
    fs::write(directory.join(name), content).unwrap();

    let line = format!(
        "worker run -q {} --retries 0 --file $XDG_STATE_HOME/work-queue/unfinished/{name} {options} \
        'test -e fixed && echo {value} > {{out}}'",
        env::unique("nightly")
    );
    user.bash(&line).expect(1).says("2 failed");

    let ended = user.bash(&format!("touch fixed; {line} && cat *.o"));
    assert_eq!(ended.expect(0).says(name).says("2 done").stdout, outputs);
    assert_eq!(fs::read_dir(directory).unwrap().count(), 1);
}

#[test]
fn unfinished_lines_are_run() {
    let content = "a b\nc\n";
    check_unfinished(
        "721a7916ccfa5684",
        content,
        "--output {}.o",
        "{}",
        "a b\nc\n",
    );
}

#[test]
fn unfinished_inputs_with_a_newline_are_run() {
    let content = "a\nb\0c\0";
    check_unfinished(
        "b70e7c54ca7944e3",
        content,
        "-0 --output {}.o",
        "{}",
        "a\nb\nc\n",
    );
}

#[test]
fn unfinished_rows_are_run() {
    let content = r#"{"name":"a","label":"x, y"}
{"name":"c","label":"z"}
"#;
    let options = "--fields --output {name}.o";
    check_unfinished("1f2d26df0ffc7a64", content, options, "{label}", "x, y\nz\n");
}
