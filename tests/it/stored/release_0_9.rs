//! A ledger with a checkpoint, outputs that were set aside, and an interrupted job with `--transferfile`, as 0.9.0
//! stored them.
//!
//! The fixtures were read from that release's files; only the names, the directory, the machine and its boot differ.

use super::release_0_7::{create_job, host, write_numbers};
use super::release_0_8::{COPY_DIGESTS, COPY_OWNERS, INPUT_TIME, stamp, write_dated};
use super::stored;
use crate::env::Admin;
use crate::run::User;
use serde_json::json;
use std::fs;
use std::os::unix::fs::MetadataExt as _;

const ECHO: &str = "echo {}; [ {} != y ] || sleep 3; [ {} != w ] || [ -e go ] || sleep 50";

const ECHO_DIGESTS: [u128; 4] = [
    0x2d71_1642_b726_b044_0162_7ca9_fbac_32f5,
    0xa1fc_e436_3854_ff88_8cff_4b8e_7875_d600,
    0x594e_519a_e499_312b_2943_3b7d_d8a9_7ff0,
    0x50e7_21e4_9c01_3f00_c62c_f59f_2163_542a,
];

const ECHO_FINGERPRINTS: [u128; 7] = [
    0x2d71_1642_b726_b044_0400_0000_0000_0000,
    0x594e_519a_e499_312b_0400_0000_0000_0000,
    0x50e7_21e4_9c01_3f00_0400_0000_0000_0000,
    0xa1fc_e436_3854_ff88_0400_0000_0000_0000,
    0x2d71_1642_b726_b044_0000_0000_0000_0000,
    0xa1fc_e436_3854_ff88_0000_0000_0000_0000,
    0x594e_519a_e499_312b_0000_0000_0000_0000,
];

const EDITED_OUTPUT: &str = ".wq-18b7cb099a9ea3f5/01a2d53e658c700db23975b409e8e316.kept-0";

const FAILED_ATTEMPT: &str = "out/.wq-18ac3e7343f01689/01a2d53e669471ffa0fe2883c83a5f40";

const FAILED_INVENTORY: [u128; 4] = [
    0x0100_0000_0000_0000_0300_0000_0000_0000,
    0x0000_0000_0000_0000_0000_0000_0000_0000,
    0xee16_5e26_3a5e_73d4_9825_5100_0000_0000,
    0xe1fc_34ff_73b2_866b_8f25_5100_0000_0000,
];

const JOIN: &str = "cat {} {}.srt > {out}; [ {} = p ] || [ -e $XDG_CACHE_HOME/go ] || sleep 20";

const JOIN_FINGERPRINTS: [u128; 4] = [
    0x148d_e9c5_a7a4_4d19_0400_0000_0000_0000,
    0x8e35_c2cd_3bf6_641b_0400_0000_0000_0000,
    0x4543_49e4_22f0_5297_0400_0000_0000_0000,
    0x148d_e9c5_a7a4_4d19_c461_c4f3_7a4a_6313,
];

/// The offset at which the first entry of a ledger ends.
const FIRST_ENTRY_END: u64 = 244;

/// Commands that print the ID of a boot.
#[cfg(target_os = "linux")]
const THIS_BOOT: &str = "cat /proc/sys/kernel/random/boot_id";
pub(super) const EARLIER_BOOT: &str = "echo earlier";

/// A ledger's header, which says that only the entries before the offset `safe_end` are safe after a reboot.
pub(super) fn checkpoint(
    user: &User,
    boot: &str,
    safe_end: u64,
    stdout_inode: u64,
    stdout_size: u64,
) -> String {
    let digest = |command: &str| {
        let sum = user
            .bash(&format!("printf %s $({command}) | sha256sum"))
            .expect(0);
        u64::from_str_radix(&sum.stdout[..16], 16).unwrap()
    };

    let fields = [
        digest(boot),
        digest("uname -n"),
        safe_end,
        stdout_inode,
        stdout_size,
    ];
    fields
        .map(|value| format!("done {value:020} {value:020}\n"))
        .concat()
}

/// The list was `x y z w`. The run was killed during `w`, and its checkpoint covers only `x`.
#[cfg_attr(not(target_os = "linux"), expect(dead_code))]
fn killed_job(boot: &str, output: &str) -> (User, Admin) {
    let headers = json!({ "task-run": "argument" });
    let admin = stored(&json!({
        "Q": [{}, [["w", "01a2d53e-5397-7000-8003-b0b8d883a684", headers, null, "4", null, 1_798_873_961]]],
    }));

    let user = User::new();
    user.write("out", output);
    let out = user.path("out").canonicalize().unwrap();

    let fields = json!({
        "started_ms": 1_798_873_951_961_u64,
        "command": [ECHO],
        "options": ["--concurrency=1", "--internal-lists=1", "--internal-shell"],
        "batch": "b0b8d883a684",
        "sent": 4,
        "end": null,
        "stop_reason": "it was killed, or its machine went down",
        "stdout": out,
        "is_anonymous": false,
        "keeps_ledger": true,
        "has_reported_older_jobs": false,
    });
    let job = create_job(&user, &admin, &fields);

    let header = checkpoint(
        &user,
        boot,
        FIRST_ENTRY_END,
        out.metadata().unwrap().ino(),
        2,
    );
    let stdout = json!({ "to": { "file": out }, "after": 0, "is_appended": true });
    let heartbeat = format!("{}\n01a2d53e-5351-7491-9218-3b3906919a2b\n3\n", host());
    fs::write(
        job.join("ledger"),
        header + "done 1 2\ndone 2 3\ndone 3 4\n",
    )
    .unwrap();
    fs::write(job.join("stdout.json"), stdout.to_string()).unwrap();
    fs::write(job.join("lock.heartbeat"), heartbeat).unwrap();

    fs::write(job.join("running-b0b8d883a684"), 4_u64.to_le_bytes()).unwrap();
    write_numbers(&job.join("digests"), &ECHO_DIGESTS);
    write_numbers(&job.join("fingerprints"), &ECHO_FINGERPRINTS);
    (user, admin)
}

#[test]
#[cfg(target_os = "linux")]
fn the_successes_after_a_checkpoint_count_only_until_a_reboot() {
    for (boot, output, summary) in [
        (THIS_BOOT, "x\ny\nz\n", "1 done, 3 done earlier"),
        (EARLIER_BOOT, "x\n\0\0\0\0", "3 done, 1 done earlier"),
    ] {
        let (user, admin) = killed_job(boot, output);
        let line = format!(
            "worker run --resume -q {} -j 1 '{ECHO}' ::: x y z w",
            admin.queue
        );

        let ended = user.bash(&format!("touch go; {line} >> out && cat out"));

        assert_eq!(ended.expect(0).says(summary).stdout, "x\ny\nz\nw\n");
    }
}

#[test]
fn an_output_that_was_set_aside_outlasts_later_calls() {
    let user = User::new();
    fs::create_dir_all(user.path(EDITED_OUTPUT)).unwrap();
    let kept = format!("{EDITED_OUTPUT}/a.txt");
    user.write(&kept, "one\nedit\n");
    stamp(
        &user,
        &kept,
        "1 output e6579c53f6799c74 4@1798873964716060428 4@1798000000500000000",
    );

    write_dated(&user, "a.in", "two\n", "1798873965.817346042");
    write_dated(&user, "a.txt", "two\n", "1798873965.962871749");
    stamp(
        &user,
        "a.txt",
        "1 output e6579c53f6799c74 4@1798873965962871749 4@1798873965817346042",
    );

    for (option, summary) in [("", "1 up to date"), ("--force", "1 done")] {
        let line = format!("worker run {option} --output {{.}}.txt cp {{}} {{out}} ::: a.in");
        let ended = user.bash(&format!("{line} && cat a.txt {kept}"));
        assert_eq!(ended.expect(0).says(summary).stdout, "two\none\nedit\n");
    }
}

#[test]
fn a_failed_attempt_that_was_set_aside_stays_when_its_input_runs() {
    let user = User::new();
    let kept = format!("{FAILED_ATTEMPT}.kept-0/d");
    user.bash(&format!(
        "mkdir -p d {kept}; touch d/2; echo only > {kept}/1"
    ));
    write_numbers(
        &user.path(&format!("{FAILED_ATTEMPT}.inputs")),
        &FAILED_INVENTORY,
    );

    let ended = user.bash("worker run --output out/{} cp -r {} {out} ::: d");

    ended.expect(0).says("1 done");
    assert_eq!(
        user.bash(&format!("ls out/d; cat {kept}/1")).stdout,
        "2\nonly\n"
    );
}

/// The list was `p q r`. The output of `p` has come back, and a second signal has terminated the command of `q`.
fn interrupted_transfer() -> (User, Admin) {
    let headers = json!({ "task-run": "argument" });
    let admin = stored(&json!({
        "Q": [{}, [
            ["q", "01a2d53e-681a-7000-8001-4df5f193d8e4", headers, null, "2", null, 1_798_873_966],
            ["r", "01a2d53e-681a-7000-8002-4df5f193d8e4", headers, null, "3", null, 1_798_873_966],
        ]],
    }));

    let user = User::new();
    for name in ["p", "q", "r"] {
        write_dated(&user, name, &format!("{name}\n"), INPUT_TIME);
        write_dated(
            &user,
            &format!("{name}.srt"),
            &format!("{name}-srt\n"),
            INPUT_TIME,
        );
    }
    write_dated(&user, "p.o", "p\np-srt\n", "1798873966.690890384");
    stamp(
        &user,
        "p.o",
        "1 output 0aad6552f115a122 8@1798873966690890384 2@1798000000500000000 6@1798000000500000000",
    );

    let fields = json!({
        "started_ms": 1_798_873_966_479_u64,
        "command": [JOIN],
        "options": [
            "--stdin=this-job-needs-worker-0.9.0", "--output={}.o", "--transferfile={}.srt", "--concurrency=1",
            "--sshlogin=:", "--transfer", "--internal-lists=1", "--internal-shell",
        ],
        "needs": { "variables": ["XDG_CACHE_HOME"], "functions": [], "checksums": { "XDG_CACHE_HOME": 23874 } },
        "batch": "4df5f193d8e4",
        "sent": 3,
        "successes": 1,
        "end": null,
        "stop_reason": "it got the signal TERM",
        "is_anonymous": false,
        "has_reported_older_jobs": false,
    });
    let job = create_job(&user, &admin, &fields);
    let header = checkpoint(&user, EARLIER_BOOT, FIRST_ENTRY_END, 10_011_242, 112);
    fs::write(job.join("ledger"), header + "done 1 2\n").unwrap();

    write_numbers(&job.join("digests"), &COPY_DIGESTS);
    write_numbers(&job.join("fingerprints"), &JOIN_FINGERPRINTS);
    write_numbers(&job.join("outputs-4df5f193d8e4"), &COPY_OWNERS);
    (user, admin)
}

#[test]
fn an_interrupted_job_with_transferfile_is_completed() {
    let whole_line =
        format!("worker run -S : --transferfile {{}}.srt --output {{}}.o '{JOIN}' ::: p q r");
    for (line, summary) in [
        ("worker run --resume", "2 done, 1 done earlier"),
        (&whole_line, "2 done, 1 up to date"),
    ] {
        let (user, _admin) = interrupted_transfer();
        let cache = "export XDG_CACHE_HOME=$XDG_STATE_HOME/cache; mkdir -p $XDG_CACHE_HOME; touch $XDG_CACHE_HOME/go";

        // The directory has another name in each test, so the record gets the checksum of that name.
        let checksum = r#"sum=$(printf %s "$XDG_CACHE_HOME" | sha256sum)
            sed -i "s/23874/$((16#${sum:2:2}${sum:0:2}))/" "$XDG_STATE_HOME"/work-queue/jobs/*/*/record.json"#;

        let ended = user.bash(&format!("{cache}; {checksum}; {line} && cat *.o"));

        let ended = ended.expect(0).says(summary).says("16 B sent");
        assert_eq!(ended.stdout, "p\np-srt\nq\nq-srt\nr\nr-srt\n", "{line}");
    }
}
