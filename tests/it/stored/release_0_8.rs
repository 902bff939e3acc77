//! Stamped outputs, a blocked attempt, a ledger with file digests, and a killed job with `--transfer`, as 0.8.0
//! stored them.
//!
//! The fixtures were read from that release's files; only the names and the working directory differ.

use super::release_0_7::{create_job, host, write_numbers};
use super::stored;
use crate::env::Admin;
use crate::run::User;
use rustix::fs::{XattrFlags, setxattr};
use serde_json::json;
use std::fs;

/// The time of all input files.
pub(super) const INPUT_TIME: &str = "1798000000.5";

const WITH_EXTRAS: &str =
    "worker run --extra-files keep --output {.}.txt 'cat {} | tee {out.}.srt > {out}' ::: a.in";

const BLOCKED_ATTEMPT: &str = "out/.wq-18ac3e7343f01689/01a2cbb5b86d71ebad0167e046b81f35";

const BLOCKED_INVENTORY: [u128; 4] = [
    0x0100_0000_0000_0000_0300_0000_0000_0000,
    0,
    0xee16_5e26_3a5e_73d4_8302_9900_0000_0000,
    0xe1fc_34ff_73b2_866b_8800_9900_0000_0000,
];

const CAT_DIGESTS: [u128; 2] = [
    0x2d71_1642_b726_b044_0162_7ca9_fbac_32f5,
    0xa1fc_e436_3854_ff88_8cff_4b8e_7875_d600,
];

const CAT_FINGERPRINTS: [u128; 4] = [
    0x2d71_1642_b726_b044_0400_0000_0000_0000,
    0xa1fc_e436_3854_ff88_0400_0000_0000_0000,
    0xa1fc_e436_3854_ff88_c461_742d_b8cc_a898,
    0x2d71_1642_b726_b044_c461_742d_b8cc_a898,
];

const COPY: &str = "cp {} {out}; [ {} = p ] || [ -e $XDG_CACHE_HOME/go ] || sleep 20";

const COPY_ATTEMPT: &str = ".wq-33b6d6c0a1330020/01a2cbb5ba1573b3893c8abff7f38993";

const COPY_INVENTORY: [u128; 2] = [
    0x0100_0000_0000_0000_0100_0000_0000_0000,
    0x0000_0000_0000_0000_0515_8761_721e_827b,
];

pub(super) const COPY_DIGESTS: [u128; 3] = [
    0x148d_e9c5_a7a4_4d19_e56c_d9ae_1a55_4bf6,
    0x8e35_c2cd_3bf6_641b_db0e_2050_b769_32cb,
    0x4543_49e4_22f0_5297_191e_ad13_e21d_3db5,
];

const COPY_FINGERPRINTS: [u128; 4] = [
    0x148d_e9c5_a7a4_4d19_0400_0000_0000_0000,
    0x4543_49e4_22f0_5297_0400_0000_0000_0000,
    0x8e35_c2cd_3bf6_641b_0400_0000_0000_0000,
    0x148d_e9c5_a7a4_4d19_c461_742d_b8cc_a898,
];

/// Which input owns `p.o`, `q.o` and `r.o`. Each entry takes two numbers.
pub(super) const COPY_OWNERS: [u128; 6] = [
    0x4e0e_7553_dd40_54d2_f05d_7cd9_98b9_745f,
    0x148d_e9c5_a7a4_4d19_0100_0000_0000_0000,
    0x33b6_d6c0_a133_0020_e2aa_5144_d75b_3f0d,
    0x8e35_c2cd_3bf6_641b_0200_0000_0000_0000,
    0xce52_1d41_bcf8_9a57_19f2_8d42_0cff_ab73,
    0x4543_49e4_22f0_5297_0300_0000_0000_0000,
];

pub(super) fn write_dated(user: &User, name: &str, content: &str, time: &str) {
    user.write(name, content);
    user.bash(&format!("touch -d @{time} {name}")).expect(0);
}

pub(super) fn stamp(user: &User, name: &str, stamp: &str) {
    let flags = XattrFlags::empty();
    setxattr(user.path(name), "user.work-queue", stamp.as_bytes(), flags).unwrap();
}

#[test]
fn a_stamped_output_is_up_to_date_and_is_replaced_with_its_extra_file() {
    let user = User::new();
    write_dated(&user, "a.in", "one\n", INPUT_TIME);
    for (name, text) in [
        ("a.srt", "1 extra 18b7cb099a9ea3f5 4@1798714013614105609"),
        (
            "a.txt",
            "1 output 766272f370f3689e 4@1798714013614105609 4@1798000000500000000 +a%2Esrt",
        ),
    ] {
        write_dated(&user, name, "one\n", "1798714013.614105609");
        stamp(&user, name, text);
    }

    let skipped = user.bash(WITH_EXTRAS).expect(0).says("1 up to date");
    assert!(!skipped.stderr.contains("another command"), "{skipped}");

    // Only the stamp shows that an older input is a changed one.
    write_dated(&user, "a.in", "two\n", "1797000000");
    user.bash(WITH_EXTRAS).expect(0).says("1 done");
    let files = user.bash("ls -A; cat a.txt a.srt").expect(0);
    assert_eq!(files.stdout, "a.in\na.srt\na.txt\ntwo\ntwo\n");
}

#[test]
fn an_attempt_that_blocked_its_input_is_kept_and_the_input_runs() {
    let user = User::new();
    user.bash(&format!(
        "mkdir -p d {BLOCKED_ATTEMPT}.kept-1/d; touch d/2; echo only > {BLOCKED_ATTEMPT}.kept-1/d/1"
    ));
    write_numbers(
        &user.path(&format!("{BLOCKED_ATTEMPT}.inputs")),
        &BLOCKED_INVENTORY,
    );

    let ended = user.bash("worker run --output out/{} cp -r {} {out} ::: d");

    ended.expect(0).says("is kept in `out/.wq-").says("1 done");
    let files = user.bash("ls out/d; cat out/.wq-*/*/d/1").expect(0);
    assert_eq!(files.stdout, "2\nonly\n");
}

#[test]
fn the_file_digests_of_a_ledger_show_a_changed_input() {
    let admin = stored(&json!({ "Q": [{}, []] }));
    let user = User::new();
    write_dated(&user, "x", "1\n", INPUT_TIME);
    write_dated(&user, "y", "2\n", INPUT_TIME);

    let fields = json!({
        "started_ms": 1_798_714_013_988_u64,
        "command": ["cat {}"],
        "options": ["--internal-lists=1", "--internal-shell"],
        "batch": "6da4fd264fe9",
        "sent": 2,
        "successes": 2,
        "end": "succeeded",
        "is_anonymous": false,
        "keeps_ledger": true,
        "has_reported_older_jobs": false,
    });
    let job = create_job(&user, &admin, &fields);
    fs::write(job.join("ledger"), "done 2 3\ndone 1 2\n").unwrap();
    write_numbers(&job.join("digests"), &CAT_DIGESTS);
    write_numbers(&job.join("fingerprints"), &CAT_FINGERPRINTS);

    let line = format!(
        "worker run --quiet --resume -q {} 'cat {{}}' ::: x y",
        admin.queue
    );
    let unchanged = user.bash(&line).expect(0);
    assert_eq!([unchanged.stdout, unchanged.stderr], ["", ""]);

    user.write("y", "longer\n");
    user.bash(&line).expect(1).says("`y`").says("changed");
}

/// The list was `p q r`. The output of `p` has come back, and `q` was running.
fn killed_transfer() -> (User, Admin) {
    let headers = json!({ "task-run": "argument" });
    let admin = stored(&json!({
        "Q": [{}, [
            ["q", "01a2cbb5-b9c4-7000-8001-f5beb21c8e69", headers, null, "2", null, 1_798_714_014],
            ["r", "01a2cbb5-b9c4-7000-8002-f5beb21c8e69", headers, null, "3", null, 1_798_714_014],
        ]],
    }));

    let user = User::new();
    for name in ["p", "q", "r"] {
        write_dated(&user, name, &format!("{name}\n"), INPUT_TIME);
    }
    write_dated(&user, "p.o", "p\n", "1798714014.222105583");
    stamp(
        &user,
        "p.o",
        "1 output 3b652466f943d9ba 2@1798714014222105583 2@1798000000500000000",
    );

    fs::create_dir_all(user.path(&format!("{COPY_ATTEMPT}.in-1"))).unwrap();
    write_numbers(
        &user.path(&format!("{COPY_ATTEMPT}.inputs")),
        &COPY_INVENTORY,
    );

    let fields = json!({
        "started_ms": 1_798_714_014_116_u64,
        "command": [COPY],
        "options": [
            "--output={}.o", "--transfer", "--concurrency=1", "--sshlogin=:", "--internal-lists=1", "--internal-shell",
        ],
        "batch": "f5beb21c8e69",
        "sent": 3,
        "end": null,
        "stop_reason": "it was killed, or its machine went down",
        "is_anonymous": false,
        "has_reported_older_jobs": false,
    });
    let job = create_job(&user, &admin, &fields);
    let heartbeat = format!("{}\n01a2cbb5-b9b4-7093-8e75-f8dfe8f878a8\n5\n", host());
    fs::write(job.join("lock.heartbeat"), heartbeat).unwrap();
    fs::write(job.join("ledger"), "done 1 2\n").unwrap();

    write_numbers(&job.join("digests"), &COPY_DIGESTS);
    write_numbers(&job.join("fingerprints"), &COPY_FINGERPRINTS);
    write_numbers(&job.join("outputs-f5beb21c8e69"), &COPY_OWNERS);
    (user, admin)
}

#[test]
fn a_killed_job_with_transfer_is_completed() {
    let whole_line = format!("worker run -S : --transfer --output {{}}.o '{COPY}' ::: p q r");
    for (line, summary) in [
        ("worker run --resume", "2 done, 1 done earlier"),
        (&whole_line, "2 done, 1 up to date"),
    ] {
        let (user, _admin) = killed_transfer();
        let cache = "export XDG_CACHE_HOME=$XDG_STATE_HOME/cache; mkdir -p $XDG_CACHE_HOME; touch $XDG_CACHE_HOME/go";

        let ended = user.bash(&format!("{cache}; {line} && ls -A && cat *.o"));

        let ended = ended.expect(0).says(summary).says("4 B received");
        assert_eq!(ended.stdout, "p\np.o\nq\nq.o\nr\nr.o\np\nq\nr\n", "{line}");
    }
}
