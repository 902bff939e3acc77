//! The worker as PID 1 of a container, where it inherits its commands' orphans.

use crate::env::{self, Admin, Broker, Running, Scratch};
use rustix::process::{Pid, Signal, kill_process};
use std::fs;
use std::process::Command;

/// `leave` creates an orphan that writes its PID once reparented. `look` waits until the orphan is
/// reaped. `spy` checks that neither worker process exposes its environment.
const SCRIPT: &str = r#"
case $1 in
leave) sh -c 'until read -r _ < "$0"; do sleep 0.01; done
              grep -q "^PPid:.1$" /proc/$$/status && echo $$ > "$1"' "$2" "$3" > /dev/null 2>&1 & ;;
look) echo go > "$2"
      until read -r pid < "$3"; do sleep 0.01; done 2> /dev/null
      while [ -e "/proc/$pid" ]; do sleep 0.01; done ;;
spy) ! grep -q PATH /proc/$PPID/environ && ! grep -q PATH /proc/1/environ ;;
esac"#;

/// Starts a worker as PID 1 of a new namespace. Returns `None` if namespaces are not permitted.
fn spawn_as_pid_1(arguments: &[&str]) -> Option<Running> {
    env::require_program("setpriv");
    let mut namespace = vec!["--pid", "--fork", "--kill-child", "--mount-proc"];
    if !rustix::process::geteuid().is_root() {
        namespace.extend(["--user", "--map-root-user"]);
    }
    if !env::may_unshare(&namespace) {
        return None;
    }
    let mut command = Command::new("unshare");
    // Drop root's capabilities, as a container does.
    command
        .args(&namespace)
        .args(["setpriv", "--bounding-set=-all"]);
    command.arg(env!("CARGO_BIN_EXE_worker"));
    command.args(arguments);
    Some(env::spawn(command))
}

/// The children of a process.
fn children(pid: u32) -> Vec<u32> {
    let text = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children"));
    let text = text.unwrap_or_default();
    text.split_whitespace().flat_map(str::parse).collect()
}

/// Waits until `pid` has exactly one child and returns it.
fn child(pid: u32) -> u32 {
    env::wait_for("a single child", || match children(pid)[..] {
        [child] => Some(child),
        _ => None,
    })
}

/// The arguments that select the test's queue and JSON events.
fn on<'a>(admin: &'a Admin, broker: &'a Broker) -> [&'a str; 6] {
    let url = &broker.url;
    let queue = &admin.queue;
    ["--url", url, "--queue", queue, "--log-format", "json"]
}

#[test]
#[ignore = "needs namespaces"]
fn pid_1_reaps_orphans_and_hides_its_environment() {
    let broker = env::shared();
    let admin = Admin::new(broker, "orphans");
    let go = Scratch::path("go");
    let orphan = Scratch::path("orphan");
    for body in ["leave", "look", "spy"] {
        env::new_task(broker, &admin.queue, &[body]).expect(0);
    }
    let end = [
        "--exit-when-empty",
        "--retries",
        "0",
        "--timeout",
        "30s",
        "--",
        "sh",
        "-c",
        SCRIPT,
        "sh",
        "{}",
        go.as_str(),
        orphan.as_str(),
    ];
    if let Some(worker) = spawn_as_pid_1(&[&on(&admin, broker)[..], &end].concat()) {
        let ended = worker.ended().expect(0);
        assert_eq!(ended.bodies("done"), ["leave", "look", "spy"]);
    }
}

#[test]
#[ignore = "needs namespaces"]
fn pid_1_forwards_signals_and_the_exit_code() {
    let broker = env::shared();
    let admin = Admin::new(broker, "first");
    env::new_task(broker, &admin.queue, &["running"]).expect(0);
    let arguments = [&on(&admin, broker)[..], &["--", "sleep", "1"]].concat();
    let Some(mut worker) = spawn_as_pid_1(&arguments) else {
        return;
    };
    worker.event("received");
    let first_process = Pid::from_raw(i32::try_from(child(worker.id())).unwrap()).unwrap();
    kill_process(first_process, Signal::TERM).unwrap();
    let ended = worker.ended().expect(0);
    assert_eq!(ended.bodies("done"), ["running"]);
    assert_eq!(ended.events("stopped")[0]["reason"], "signal");
    let arguments = ["--url", "amqp://127.0.0.1:1", "--retry-for", "0s"];
    let arguments = [&arguments[..], &["--", "true"]].concat();
    spawn_as_pid_1(&arguments).unwrap().ended().expect(69);
}

#[test]
#[ignore = "needs namespaces"]
fn neither_process_shows_the_password() {
    let url = "amqp://me:open-sesame@127.0.0.1:1";
    let Some(mut worker) = spawn_as_pid_1(&["--url", url, "--", "true"]) else {
        return;
    };
    worker.message("retrying");
    let first_process = child(worker.id());
    for pid in [first_process, child(first_process)] {
        let line = fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap();
        assert!(
            line.contains("me:***@") && !line.contains("sesame"),
            "{line}"
        );
    }
}

#[test]
#[ignore = "needs namespaces"]
fn pid_1_forwards_usr1_which_adds_a_slot() {
    let broker = env::shared();
    let admin = Admin::new(broker, "first-usr1");
    env::new_task(broker, &admin.queue, &["--each", "1", "2"]).expect(0);
    let arguments = [&on(&admin, broker)[..], &["--", "sleep", "600"]].concat();
    let Some(mut worker) = spawn_as_pid_1(&arguments) else {
        return;
    };
    worker.event_of("received", "1");
    let first_process = Pid::from_raw(i32::try_from(child(worker.id())).unwrap()).unwrap();
    kill_process(first_process, Signal::USR1).unwrap();
    worker.event_of("received", "2");
}
