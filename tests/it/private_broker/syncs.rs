//! Symbolic links in the broker's data make its rounds of syncs meet the paths that a test has prepared.

use super::owner::{Owner, START_DEADLINE};
use crate::env::{self, Ended};
use std::process::Command;

/// `link PATH NAME` makes every round sync `PATH`, until `unlink NAME`. `health` waits for a whole round, and prints
/// whether a failed sync is reported. A round changes the file `synced` twice when it begins.
const FUNCTIONS: &str = r#"
broker=$XDG_STATE_HOME/work-queue/broker/$(uname -n)
link() { ln -s "$PWD/$1" "$broker/data/$2" && touch -h -d tomorrow "$broker/data/$2" || exit; }
unlink() { rm "$broker/data/$1"; }

changed() { stat -c %Z "$broker/synced" 2> /dev/null; }
health() {
    for _ in 1 2 3 4; do
        local before=$(changed)
        while [ "$(changed)" = "$before" ]; do new_task --quiet -u "$(worker broker)" task || exit; sleep 0.2; done
    done
    worker broker status 2>&1 | grep -q 'failed to sync' && echo failed || echo healthy
}
"#;

fn run(script: &str) -> Ended {
    let owner = Owner::new();
    let path = std::env::var("PATH").unwrap();

    let mut command = Command::new("bash");
    command.args(["-c", &format!("{FUNCTIONS}{script}")]);
    command.env("PATH", format!("{}:{path}", env::bin_dir().display()));
    env::spawn(owner.adopt(command)).ended_within(START_DEADLINE)
}

#[test]
#[ignore = "slow"]
fn paths_that_vanish_or_change_their_type_are_no_failure() {
    let ended = run(r"worker broker > /dev/null || exit
        touch file; link file/below below; for name in $(seq 500); do link changing $name; done
        until [ -e done ]; do mkdir changing; rmdir changing; touch changing; rm changing; done &
        health; touch done; wait
        worker broker stop; grep -h 'cannot sync' state/*/broker/*/log/*.log");
    assert_eq!(ended.stdout, "healthy\n", "{ended}");
}

#[test]
#[ignore = "slow"]
fn a_file_that_cannot_be_opened_is_reported_until_a_round_succeeds() {
    let ended = run(r"worker broker > /dev/null || exit
        ln -s loop loop; link loop loop; health
        unlink loop; health");
    assert_eq!(ended.stdout, "failed\nhealthy\n", "{ended}");
}

#[test]
#[ignore = "needs strace"]
fn a_sync_that_the_disk_has_failed_is_reported_although_later_rounds_succeed() {
    env::require_program("strace");
    if std::env::var_os("BROKER_SERIES").is_some() {
        let why = "strace cannot match the paths of a broker in a chroot";
        return env::report_skipped(env::shared().version(), why);
    }

    // The broker waits for strace at each system call. In a session of its own, strace does not wait behind the other tests.
    let ended = run(r"touch broken
        setsid strace -f --seccomp-bpf -o trace -P $PWD/broken -e trace=fsync -e inject=fsync:error=EIO worker broker > url &
        until [ -s url ]; do sleep 0.05; done
        link broken broken; health
        unlink broken; health
        worker broker stop; wait");
    assert_eq!(ended.stdout, "failed\nfailed\n", "{ended}");
}
