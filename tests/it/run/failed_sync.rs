//! `strace` makes the syncs of one file fail.

use super::User;
use crate::env::Ended;

const LINE: &str = "run --resume -q $name -k --joblog log 'echo {} >> ran; echo row {}'";

/// Runs `script`. In it, `job INPUT...` is a call that appends to `out`, and `broken PATH ERROR INPUT...` is the same call
/// while each sync of `PATH` fails with `ERROR`. The input `a` is done at the start.
fn with_job(user: &User, script: &str) -> Ended {
    user.bash(&format!(
        r#"name=sync-$$
        job() {{ worker {LINE} ::: "$@" >> out; }}
        broken() {{
            strace -f -o trace -P "$(realpath "$1")" -e trace=fsync,syncfs -e inject=fsync,syncfs:error=$2 \
                "$0" {LINE} ::: "${{@:3}}" >> out
        }}
        job a || exit; {script}"#
    ))
}

#[test]
#[ignore = "needs strace"]
fn inputs_whose_stdout_is_not_synced_run_again_and_print_once() {
    let user = User::new();
    let script = "broken out EDQUOT a b c; echo $? $(cat out); job a b c; echo $? $(cat out)";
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
        let script = format!("broken {path} EIO a b; echo $?; rm ran; job a b; echo $?");
        let ended = with_job(&user, &script);

        assert_eq!(ended.stdout, "74\n0\n", "{path}: {ended}");
        assert_eq!(user.ran(), "b", "{path}: {ended}");
    }
}

#[test]
#[ignore = "needs strace"]
fn a_sync_that_is_not_supported_is_no_failure() {
    for path in ["out", "log", ".", "../state/work-queue/jobs/*/*/ledger"] {
        let user = User::new();
        let script = format!("broken {path} EINVAL a b && grep -q INJECTED trace && job a b");
        with_job(&user, &script).expect(0);
        assert_eq!(user.ran(), "a b", "{path}");
    }
}
