//! The progress of a job is true, and showing it does not hold the job up.

use super::User;
use crate::env::{self, Terminal};
use std::time::Duration;

/// The input `b` fails at its first attempt, once the file `go` exists.
const TASK: &str = r#"[ "$1" = a ] && exit
until [ -e go ]; do sleep 0.05; done
[ "$TASK_ATTEMPT" = 2 ]"#;

/// Runs `test` on a vhost that allows four connections. That leaves two beside those of a running job.
fn with_four_connections(test: impl FnOnce(&User)) {
    let (broker, mut user, vhost) = (env::shared(), User::new(), env::unique("limited"));
    broker.add_limited_vhost(&vhost, "guest", 100);
    let limit = |count: u32| {
        let limits = format!(r#"{{"max-connections":{count}}}"#);
        broker.ctl(&["set_vhost_limits", "-p", &vhost, &limits]);
    };
    user.url = broker.url_with("guest:guest", &format!("/{vhost}"));
    user.write("task", TASK);

    limit(4);
    test(&user);

    limit(100);
    drop(user);
    broker.delete_vhost(&vhost);
}

#[test]
fn the_bar_is_not_full_while_an_input_waits_for_its_retry() {
    let user = User::new();
    user.write("task", TASK);
    user.write("go", "");

    let run = user.command("run -j 2 --backoff 1h sh task ::: a b");
    let mut terminal = Terminal::run(&run, 100, 24);
    env::wait_for("the third second", || {
        let screen = terminal.screen();
        assert!(!screen.contains("100%"), "{screen}");

        let (before, _) = screen.rsplit_once("s so far")?;
        let seconds: u32 = before.rsplit(' ').next()?.parse().ok()?;
        (seconds >= 3).then_some(())
    });
    terminal.shows("50%  1 done, 0 failed, 1 to retry");

    terminal.interrupt();
    assert_eq!(terminal.ended().0, 75);
}

#[test]
#[ignore = "slow"]
fn the_line_in_a_log_leaves_its_connections_to_the_job() {
    with_four_connections(|user| {
        let script = r#""$0" run --progress -j 1 --retries 1 sh task ::: a b 2> log & run=$!
            sockets() { ls -l /proc/$run/fd | grep -c socket:; }
            sleep 30; before=$(sockets)
            until grep -q 'so far' log; do sleep 0.2; done
            echo "$(($(sockets) - before)) more sockets, $(grep -c warning log) warnings"
            touch go; wait $run"#;
        let command = user.wrapped(&["bash", "-c", script], &user.command(""));
        let ended = env::spawn(command).ended_within(Duration::from_secs(150));

        assert_eq!(ended.expect(0).stdout, "0 more sockets, 0 warnings\n");
    });
}

#[test]
#[ignore = "slow"]
fn the_bar_leaves_its_connections_to_the_job_at_a_limit() {
    with_four_connections(|user| {
        let run = user.command("run -j 1 --retries 1 sh task ::: a b");
        let terminal = Terminal::run(&run, 200, 24);
        let screen = terminal.shows("no connection to spare");
        assert!(!screen.contains("warning"), "{screen}");
        user.write("go", "");

        let (code, screen) = terminal.ended();
        assert_eq!(code, 0, "{screen}");
    });
}
