//! docs/several-machines.md, with the broker and each worker in a network namespace of its own.

use crate::env;
use std::fs;
use std::process::{Command, Stdio};
use std::time::Duration;

const PAGE: &str = include_str!("../../../docs/several-machines.md");

/// The alternatives to apt and `nohup`. `scripts/check-docker-run` runs the first.
const NOT_RUN: [&str; 3] = ["docker run", "systemctl", "sbatch"];

/// Starting the broker and three calls of `rabbitmqctl` alone take a minute on a busy machine.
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

/// Creates the input, and holds back `gzip` until both machines run it, so that they share the job.
const PREPARATION: &str = r#"
mkdir -p /srv/shared/data
for n in $(seq 12); do seq "$n" > "/srv/shared/data/part $n.csv"; done
cat > /srv/bin/gzip <<'END'
#!/bin/sh
touch "/srv/$(hostname).began"
until [ -e /srv/node1.began ] && [ -e /srv/node2.began ]; do sleep 0.1; done
exec /bin/gzip -v "$@"
END
chmod +x /srv/bin/gzip
"#;

/// Waits until the workers have exited by themselves.
const NIGHT: &str = "while grep -qsx worker /proc/[0-9]*/comm; do sleep 0.1; done\n";

fn blocks() -> Vec<&'static str> {
    let blocks = PAGE.split("```sh\n").skip(1);
    blocks
        .map(|rest| rest.split_once("```").unwrap().0)
        .filter(|block| !NOT_RUN.iter().any(|command| block.contains(command)))
        .collect()
}

#[test]
fn the_steps_lead_to_a_finished_job_on_two_machines() {
    if !env::may_unshare(&NAMESPACES) {
        return;
    }
    env::require_program("rsync");
    let mut setup = Command::new(env::root().join("scripts/setup"));
    assert!(
        setup
            .arg("broker")
            .env_remove("AMQP_URL")
            .output()
            .unwrap()
            .status
            .success()
    );

    let mut script = PREPARATION.to_owned();
    for block in blocks() {
        if block.contains("worker history") {
            script += NIGHT;
        }
        script += block;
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
    for number in 1..=12 {
        assert!(read(&format!("shared/data/part {number}.csv.gz")).starts_with(b"\x1f\x8b"));
    }
    assert!(
        fs::read_dir(srv.path().join("shared/logs"))
            .unwrap()
            .count()
            > 0
    );
    for host in ["node1", "node2"] {
        let log = String::from_utf8(read(&format!("home/{host}/job/{host}.log"))).unwrap();
        assert!(
            log.contains("[x] Done") && !log.contains("warning"),
            "{log}"
        );
    }
    let summary = "sent 12, done 12, dead 0, cancelled 0, unaccounted for 0";
    for text in [summary, "\nnode1 ", "\nnode2 ", "Deleted queue compress "] {
        assert!(ended.stdout.contains(text), "{text}: {ended}");
    }
}
