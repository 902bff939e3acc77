//! Whatever a process inherits, it works, or it ends with an error that names the way out.

use crate::env::{self, Shell, replay};

fn check(transcript: &str) {
    let mut shell = Shell::new();
    replay(&mut shell, transcript);
    shell.delete_jobs();
}

/// Returns a shell in which `$user` runs a program under an unused account, unless this test lacks root.
fn shell_with_user(offset: u32) -> Option<Shell> {
    if !rustix::process::geteuid().is_root() {
        env::report_skipped(
            env::shared().version(),
            "only root can switch to another user",
        );
        return None;
    }

    let id = 50_000 + std::process::id() % 5000 * 3 + offset;
    let mut shell = Shell::new();
    shell.run(&format!(
        "cp $(which worker) .; chown {id} .; user='setpriv --reuid {id} --regid {id} --clear-groups'"
    ));
    Some(shell)
}

#[test]
fn ignored_and_blocked_signals_change_nothing() {
    for how in ["ignore", "block"] {
        check(&format!(
            "
$ env --{how}-signal worker run 'echo {{}} >> ran' ::: a && wc -l < ran
1
$ env --{how}-signal worker run -S : echo ::: a
a
$ env --{how}-signal worker run --retries 0 --timeout 100ms sleep ::: 600
[exit 1]
$ new_task x && env --{how}-signal worker -- sh -c 'kill $PPID'
"
        ));
    }
}

#[test]
fn a_limit_on_the_size_of_files_is_an_error_like_a_full_disk() {
    check(
        "
$ (ulimit -f 100; worker run seq ::: 50000 2>&1 > out)
error: cannot write to stdout: File too large…
[exit 74]
",
    );
}

#[test]
fn a_command_that_waits_at_the_limit_on_the_size_of_files_says_so_even_if_quiet() {
    check(
        "
$ (ulimit -S -f 100; exec worker run --quiet head -c {} /dev/zero ::: 30M > /dev/null 2> log) &
$ until grep -s blocked log; do sleep 0.1; done; prlimit --pid $! --fsize=unlimited && wait $!
…File too large…the command is blocked until there is room
",
    );
}

#[test]
fn an_error_about_a_directory_names_its_variable() {
    check(
        "
$ XDG_STATE_HOME=/dev/null worker run echo ::: a 2>&1
error: …set XDG_STATE_HOME
[exit 74]
$ XDG_STATE_HOME=/dev/null worker broker 2>&1
error: …set XDG_STATE_HOME
[exit 74]
",
    );
}

#[test]
fn a_call_starts_its_helpers_after_its_executable_was_replaced() {
    check(
        "
$ mkfifo list; upgrade() { { rm worker; touch worker; echo a; } > list; }
$ cp $(which worker) .; upgrade & ./worker run -S : echo :::: list
a
",
    );
}

#[test]
#[ignore = "needs root"]
fn a_umask_does_not_lock_the_user_out_of_the_state() {
    let Some(mut shell) = shell_with_user(0) else {
        return;
    };
    replay(
        &mut shell,
        "$ (umask 177; $user ./worker run touch ::: file) && stat -c %a file\n600",
    );
}

#[test]
#[ignore = "needs root"]
fn under_any_limit_on_processes_a_job_finishes_or_is_refused_with_advice() {
    let Some(mut shell) = shell_with_user(1) else {
        return;
    };

    // Only the second attempt succeeds.
    let job = "./worker run -j 8 --backoff 1ms '[ $TASK_ATTEMPT = {} ]' ::: 1 1 1 1 1 1 1 2";
    let mut successes = 0;
    for limit in 1..100 {
        let output = shell.run(&format!("$user prlimit --nproc={limit} {job}"));
        assert!(!output.stderr.contains("panicked"), "{limit}: {output:?}");
        assert!(
            output.code == 0 || output.stderr.contains("ulimit -u"),
            "{limit}: {output:?}"
        );

        successes += u32::from(output.code == 0);
        if successes == 3 {
            break;
        }
    }

    assert_eq!(successes, 3);
    shell.run("$user ./worker jobs --delete-older-than 0 --yes");
}

#[test]
#[ignore = "needs root"]
fn a_job_that_barely_fits_a_limit_on_processes_runs_with_a_warning() {
    let Some(mut shell) = shell_with_user(2) else {
        return;
    };

    replay(
        &mut shell,
        "
$ $user prlimit --nproc=8 ./worker run --dry-run echo ::: a
echo a
$ job() { $user prlimit --nproc=$1 ./worker run --quiet -j 2 --backoff 1ms '[ $TASK_ATTEMPT = {} ]' ::: 2 2>&1; }
$ job 34
warning: the limit on processes leaves little room…
$ job 74 > log && ! grep ulimit log
$ $user ./worker jobs --delete-older-than 0 --yes
",
    );
}
