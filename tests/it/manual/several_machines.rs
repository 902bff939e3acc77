//! docs/guide/several-machines.md, with the broker and each worker in a network namespace of its own.

use super::guide::SBATCH;
use crate::env;
use std::fs;
use std::process::{Command, Stdio};
use std::time::Duration;

const PAGE: &str = include_str!("../../../docs/guide/several-machines.md");

/// `scripts/check/docker-run` runs this block.
const NOT_RUN: &str = "docker run";

/// Starting two brokers and three calls of `rabbitmqctl` alone take a minute on a busy machine.
const DEADLINE: Duration = Duration::from_secs(300);

const NAMESPACES: [&str; 8] = [
    "--map-root-user",
    "--net",
    "--mount",
    "--uts",
    "--pid",
    "--fork",
    "--kill-child",
    "--mount-proc",
];

/// Creates the inputs, and a `gzip` that waits until both machines run it, so that they share each job. The one
/// with which `-S` copies the worker does not wait.
const PREPARATION: &str = r#"
mkdir -p /srv/shared/data
for n in $(seq 12); do seq "$n" > "/srv/shared/data/part $n.csv"; done
cp -r /srv/shared/data data
meet='touch "$0.$(hostname)"; until [ -e "$0.node1" ] && [ -e "$0.node2" ]; do sleep 0.1; done'
printf '#!/bin/sh\n%s\n%s\n%s\n' '[ "$1" = -kf ] || exec /bin/gzip "$@"' "$meet" 'exec /bin/gzip -v "$@"' > /srv/bin/gzip
chmod +x /srv/bin/gzip
"#;

/// Precedes each job of `gzip` on the hosts: both machines must meet again.
const SEPARATION: &str = "rm -f /srv/bin/gzip.node?\n";

/// Precedes the job in the background, whose outputs would be up to date after the first job.
const SECOND_TRANSFER: &str = "mkdir first; mv data/*.gz first\n";

/// Precedes the batch job, whose outputs would be up to date after the job on the shared disk.
const FIRST_SUBMISSION: &str = "rm /srv/shared/data/part\\ {1..12}.csv.gz\n";

/// Follows the batch job, which is submitted again when there is a further file.
const RESUBMISSION: &str = "seq 13 > '/srv/shared/data/part 13.csv'; sbatch compress.sh 2>&1\n";

/// Follows the block that starts the job in the background: a person types the next line only after the job has begun.
const EVENING: &str = "until [ -e /srv/bin/gzip.node1 ]; do kill -0 $!; sleep 0.1; done\n";

/// Follows the block that watches the job in the background: waits until `worker run` has exited by itself.
const NIGHT: &str = "wait $!; worker history --job compress; worker delete --yes --job compress\n";

fn blocks() -> Vec<&'static str> {
    let blocks = PAGE.split("```sh\n").skip(1);
    blocks
        .map(|rest| rest.split_once("```").unwrap().0)
        .filter(|block| !block.contains(NOT_RUN))
        .collect()
}

#[test]
#[ignore = "needs namespaces"]
fn the_steps_lead_to_a_finished_job_on_two_machines() {
    if !env::may_unshare(&NAMESPACES) {
        return;
    }
    env::require_rabbitmq();
    let _turn = env::HeavyTest::begin();

    let mut script = PREPARATION.to_owned() + SBATCH;
    for block in blocks() {
        if block.contains("-S node1,node2 -j 4") {
            script += SEPARATION;
        }
        if block.contains("nohup") {
            script += SECOND_TRANSFER;
        }
        if block.contains("sbatch") {
            script += FIRST_SUBMISSION;
        }
        script += block;
        if block.contains("sbatch") {
            script += RESUBMISSION;
        }
        if block.contains("nohup") {
            script += EVENING;
        }
        if block.contains("worker wait") {
            script += NIGHT;
        }
    }
    let srv = tempfile::tempdir().unwrap();
    let mut command = Command::new("unshare");
    command
        .args(NAMESPACES)
        .arg(env::root().join("scripts/lib/network"))
        .args([srv.path(), &env::bin_dir()])
        .arg(script)
        .stdin(Stdio::null());
    let ended = env::spawn(command).ended_within(DEADLINE).expect(0);

    let read = |path: &str| fs::read(srv.path().join(path)).unwrap();
    for number in 1..=13 {
        assert!(read(&format!("shared/data/part {number}.csv.gz")).starts_with(b"\x1f\x8b"));
    }
    for number in 1..=12 {
        for directory in ["first", "data"] {
            let output = read(&format!("home/broker/{directory}/part {number}.csv.gz"));
            assert!(output.starts_with(b"\x1f\x8b"));
        }
    }
    for node in ["node1", "node2"] {
        let logs = fs::read_dir(srv.path().join(format!("home/{node}/logs")));
        assert!(logs.unwrap().count() > 0);
    }
    let log = String::from_utf8(read("home/broker/job.log")).unwrap();
    assert!(
        log.contains("job compress: 12 done, after ") && !log.contains("warning"),
        "{log}"
    );
    let summary = "sent 12, done 12, dead 0, cancelled 0, unaccounted for 0";
    for text in [
        summary,
        "\nnode1 ",
        "\nnode2 ",
        "Deleted queue compress ",
        ": 1 done, 12 up to date",
        "12 data/part 12.csv",
    ] {
        assert!(ended.stdout.contains(text), "{text}: {ended}");
    }
}
