//! A job exits with 0 only if one worker in its place would have.

use super::hosts::Hosts;

/// The first run of the task `last` waits to be interrupted. The task `bad` fails.
const HELD_ONCE: &str = r#"
[ "$1" = last ] && mkdir held 2>/dev/null && exec sleep 600
[ "$1" != bad ] && touch "done.$1""#;

#[test]
#[ignore = "needs sshd"]
fn the_failures_of_a_lost_worker_count() {
    for options in [
        "--exit-when-empty --retries 0 --quiet",
        "--until-done --on-failure drop --log-format json",
    ] {
        let Some(hosts) = Hosts::new(&["a"]) else {
            return;
        };
        hosts.send(&["bad", "last"]);
        let options = format!("-S a --fail --prefetch 1 {options}");
        let script = HELD_ONCE.replace("exec sleep 600", "kill -KILL $PPID && exit");
        let launcher = hosts.launch(&options, &script);
        launcher.ended().expect(1).says("(--fail)");
        hosts.wait_for_file("done.last");
    }
}

#[test]
#[ignore = "needs sshd"]
fn the_exit_of_another_worker_does_not_make_up_for_a_loss() {
    let Some(hosts) = Hosts::new(&["a", "b"]) else {
        return;
    };
    hosts.send(&["1", "2"]);
    let script = r#"
        touch "$(hostname)"; until [ -e a ] && [ -e b ]; do sleep 0.02; done
        [ "$(hostname)" = b ] && mkdir killed 2>/dev/null && kill -KILL $PPID && exit
        until [ -e go ]; do sleep 0.02; done; touch "done.$1""#;
    let mut launcher = hosts.launch("-S a,b --max-tasks 1", script);
    launcher.message("b: lost: ");
    hosts.write("work/go", "");
    launcher.ended().expect(0).says("stopped: 2 done");
}

#[test]
#[ignore = "needs sshd"]
fn a_command_cannot_pass_for_its_worker() {
    const STDOUT: &str = " [*] Waiting for messages. To exit press CTRL+C\n\
        \x1b[1m\x1b[31m [!] Failed\x1b[0m\n";
    const STDERR: &str = "\x1b[1m\x1b[31merror:\x1b[0m mine\n\
        \x1b[1m\x1b[36mnote:\x1b[0m mine\nstopped: 5 done\n";
    let Some(hosts) = Hosts::new(&["a", "b"]) else {
        return;
    };
    hosts.write("work/stdout", STDOUT);
    hosts.write("work/stderr", STDERR);
    hosts.send(&["good", "bad"]);
    // A `worker` that a task runs prints as it does anywhere else.
    let worker = crate::env::bin_dir().join("worker");
    let script = format!(
        r#"cat stdout; cat stderr >&2; '{}' --dry-run x -- true >/dev/null; [ "$1" = good ]"#,
        worker.display()
    );
    let options = "-S a,b --max-tasks 1 --fail --retries 0 --quiet";
    let ended = hosts.launch(options, &script).ended().expect(1);
    assert_eq!(ended.stdout, STDOUT.repeat(2));
    for line in STDERR.lines().chain(["\nnote: the command gets"]) {
        assert_eq!(ended.stderr.matches(line).count(), 2, "{ended}");
    }
}
