//! `strace` makes the syncs of one file fail.

use super::User;
use crate::env::{self, Ended};

/// The input `slow` waits for the file `go`.
const LINE: &str = "run --resume -q $name -j 1 --prefetch 1 -k --joblog log \
    'echo {} >> ran; until [ {} != slow -o -e go ]; do sleep 0.02; done; echo row {}'";

/// Runs `script`. In it, `job INPUT...` is a call that appends to `out`, and `broken PATH FAULT INPUT...` is the same call
/// while each sync of `PATH` has the `FAULT`. `broken_worker PATH FAULT ARGUMENT...` is any other call. The input `a` is
/// done at the start.
fn with_job(user: &User, script: &str) -> Ended {
    env::require_program("strace");
    user.bash(&format!(
        r#"name=sync-$$
        job() {{ worker {LINE} ::: "$@" >> out; }}
        broken_worker() {{
            strace -f -o trace -P "$(realpath "$1")" -e trace=fsync,syncfs -e inject=fsync,syncfs:$2 "$0" "${{@:3}}"
        }}
        broken() {{ broken_worker "$1" $2 {LINE} ::: "${{@:3}}" >> out; }}
        job a || exit; {script}"#
    ))
}

#[test]
#[ignore = "needs strace"]
fn inputs_whose_stdout_is_not_synced_run_again_and_print_once() {
    let user = User::new();
    let script = "broken out error=EDQUOT a b c; echo $? $(cat out); job a b c; echo $? $(cat out)";
    let ended = with_job(&user, script);

    assert_eq!(ended.stdout, "74 row a\n0 row a row b row c\n", "{ended}");
    assert_eq!(user.ran(), "a b b c c");
    ended
        .says("cannot sync stdout: ")
        .says("0 done, 1 done earlier, 2 not safely on the disk");
}

#[test]
#[ignore = "needs strace"]
fn a_failed_sync_of_another_result_or_of_the_ledger_leaves_the_inputs_unfinished() {
    for path in ["log", ".", "../state/work-queue/jobs/*/*/ledger"] {
        let user = User::new();
        let script =
            format!("broken {path} error=EIO a b; echo $?; rm ran; job a b; echo $? $(cat out)");
        let ended = with_job(&user, &script);

        assert_eq!(ended.stdout, "74\n0 row a row b\n", "{path}: {ended}");
        assert_eq!(user.ran(), "b", "{path}: {ended}");
        ended.says("row b");
    }
}

#[test]
#[ignore = "needs strace"]
fn a_sync_that_is_not_supported_is_no_failure() {
    for path in ["out", "log", ".", "../state/work-queue/jobs/*/*/ledger"] {
        let user = User::new();
        let script = format!("broken {path} error=EINVAL a b && grep -q INJECTED trace && job a b");
        with_job(&user, &script).expect(0);
        assert_eq!(user.ran(), "a b", "{path}");
    }
}

#[test]
#[ignore = "needs strace"]
fn a_failed_sync_in_the_background_is_final() {
    let user = User::new();
    let script = "broken out error=EIO a b slow &
        until grep -qs INJECTED trace; do sleep 0.02; done; touch go
        wait $!; echo $? $(grep -c 'fsync(' trace) $(cat out); job a b slow; echo $? $(cat out)";
    let ended = with_job(&user, script);

    assert_eq!(
        ended.stdout, "74 1 row a\n0 row a row b row slow\n",
        "{ended}"
    );
}

#[test]
#[ignore = "needs strace"]
fn the_successes_of_an_added_worker_do_not_count_after_its_sync_has_failed() {
    let user = User::new();
    let script = "job a slow b & run=$!; until grep -qs slow ran; do sleep 0.02; done
        broken_worker added error=EIO --job $name >> added &
        until grep -qs INJECTED trace; do sleep 0.02; done; touch go
        wait $!; added=$?; wait $run; echo $added $?; job a slow b; echo $? $(cat out)";
    let ended = with_job(&user, script);

    assert_eq!(ended.stdout, "74 1\n0 row a row slow row b\n", "{ended}");
}

#[test]
#[ignore = "needs strace"]
fn a_run_waits_for_a_slow_sync_and_says_so() {
    let ended = with_job(&User::new(), "broken . delay_enter=4000000 a b");
    ended
        .expect(0)
        .says("waiting until the results are on the disk");
}
