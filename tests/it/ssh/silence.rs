//! Links that fall silent, and a launcher that is suspended. With a stopped sshd, nothing passes in either
//! direction. `scripts/check/outages` drops real packets, and for minutes.

use super::hosts::Hosts;
use crate::env::{self, Running};
use rustix::process::Signal;
use std::fs;
use std::process::Stdio;
use std::thread;
use std::time::Duration;

/// Logs its start, then ticks until the file `go` exists. It would log a TERM, too.
const TICKING: &str = r#"trap 'echo "term $1" >> starts; exit 1' TERM
echo "$1" >> starts; touch "$(hostname)"
until [ -e go ]; do hostname >> "ticks.$1"; sleep 0.05; done"#;

/// Makes a host overdue after 2 s of silence. A tunnelled connection would have missed its heartbeats by then.
const QUICK: &str = "--until-done --heartbeat 1s";

/// Starts a job, and returns when each host runs a task.
fn busy(names: &[&str], tasks: &[&str], options: &str) -> Option<(Hosts, Running)> {
    let hosts = Hosts::new(names)?;
    hosts.send(tasks);
    let launcher = hosts.launch(&format!("-S {} {options}", names.join(",")), TICKING);
    for name in names {
        hosts.wait_for_file(name);
    }
    Some((hosts, launcher))
}

fn starts(hosts: &Hosts) -> String {
    let text = fs::read_to_string(hosts.path("work/starts")).unwrap();
    let mut lines: Vec<_> = text.lines().collect();
    lines.sort_unstable();
    lines.join(" ")
}

/// Fails if a task has ticked on one host after it had begun to tick on another.
fn assert_no_overlap(hosts: &Hosts, task: &str) {
    let text = fs::read_to_string(hosts.path(&format!("work/ticks.{task}"))).unwrap();
    let mut places: Vec<_> = text.lines().collect();
    places.dedup();
    assert!(places.len() <= 2, "{places:?}");
}

#[test]
#[ignore = "real time, needs sshd"]
fn work_outlives_the_silence_of_all_hosts_and_its_own_timeout() {
    let options = format!("{QUICK} --timeout 9s --retries 0 --log-format json");
    let Some((hosts, mut launcher)) = busy(&["a", "b"], &["1", "2"], &options) else {
        return;
    };
    // Both fall silent at once, because a task uses up its timeout until its host is suspended.
    for host in ["a", "b"] {
        hosts.signal(host, "STOP", "sshd");
    }
    let notices = [(); 2].map(|()| launcher.message(": silent for"));
    for text in ["a: silent for", "b: silent for"] {
        assert!(notices.iter().any(|it| it.contains(text)), "{notices:?}");
    }
    // The notices take 6 s, so this outlasts the timeout.
    thread::sleep(Duration::from_secs(4));
    hosts.write("work/go", "");
    for host in ["a", "b"] {
        hosts.signal(host, "CONT", "sshd");
    }
    let ended = launcher.ended().expect(0).says("a: back after");
    assert_eq!(starts(&hosts), "1 2", "{ended}");
    let counts = [
        "host_silent",
        "host_returned",
        "host_lost",
        "failed",
        "disconnected",
    ];
    assert_eq!(
        counts.map(|name| ended.events(name).len()),
        [2, 2, 0, 0, 0],
        "{ended}"
    );
}

#[test]
#[ignore = "needs sshd"]
fn a_silent_host_keeps_its_tasks_while_the_others_are_busy() {
    let Some((hosts, mut launcher)) = busy(&["a", "b"], &["1", "2", "3"], QUICK) else {
        return;
    };
    hosts.signal("b", "STOP", "sshd");
    launcher.message("b: silent for");
    hosts.signal("b", "CONT", "sshd");
    launcher.message("b: back after");
    hosts.write("work/go", "");
    launcher.ended().expect(0);
    assert_eq!(starts(&hosts), "1 2 3");
}

#[test]
#[ignore = "needs sshd"]
fn a_suspended_launcher_suspends_the_commands() {
    // Ctrl+Z does not wait for the end of the lease.
    for (signal, options) in [
        (Signal::STOP, QUICK),
        (Signal::TSTP, "--until-done --heartbeat 10m"),
    ] {
        let Some((hosts, launcher)) = busy(&["a"], &["1"], options) else {
            return;
        };
        launcher.signal(signal);
        hosts.wait_until_stopped("a", "sh");
        env::wait_for("the launcher to stop", || {
            let stat = fs::read_to_string(format!("/proc/{}/stat", launcher.id()));
            stat.unwrap().contains(") T ").then_some(())
        });
        hosts.write("work/go", "");
        launcher.signal(Signal::CONT);
        launcher.ended().expect(0).says("stopped: 1 done\n");
        assert_eq!(starts(&hosts), "1");
    }
}

#[test]
#[ignore = "needs sshd"]
fn a_silence_of_25_seconds_touches_no_command() {
    let Some((hosts, mut launcher)) = busy(&["a"], &["1"], "--until-done") else {
        return;
    };
    let ticks = || fs::metadata(hosts.path("work/ticks.1")).map_or(0, |file| file.len());
    hosts.signal("a", "STOP", "sshd");
    // The length of the outage is the subject.
    thread::sleep(Duration::from_secs(25));
    let before = ticks();
    env::wait_for("a tick", || (ticks() > before).then_some(()));
    hosts.signal("a", "CONT", "sshd");
    launcher.message("a: back after");
    hosts.write("work/go", "");
    launcher.ended().expect(0);
}

#[test]
#[ignore = "needs sshd"]
fn a_suspended_host_is_named_beside_failures_and_as_the_silent_consumer() {
    let Some(hosts) = Hosts::new(&["a", "b"]) else {
        return;
    };
    hosts.send(&["1", "2"]);
    let script = r#"exec 9> "lock.$1"; flock -n 9 || exit; touch "$(hostname)"
        until [ -e "go.$(hostname)" ]; do sleep 0.05; done"#;
    let mut launcher = hosts.launch("-S a,b --until-done --heartbeat 4s --retries 0", script);
    hosts.wait_for_file("a");
    hosts.wait_for_file("b");
    hosts.refuse_logins("b");
    let _pipes = hosts.open_agent_pipes("b");
    hosts.signal("b", "STOP", "sshd");
    hosts.write("work/go.a", "");
    launcher.message("b: its commands are suspended now");
    let ended = launcher.ended_within(Duration::from_secs(120)).expect(1);
    let ended = ended
        .says("b: its worker does not reply")
        .says("b: its suspended commands keep their locks until")
        .says("b: its suspended commands may hold a lock that the failed task needs")
        .says("b: 1 attempt failed while");
    for text in ["foreign", "--management"] {
        assert!(!ended.stderr.contains(text), "{ended}");
    }
}

#[test]
#[ignore = "needs sshd"]
fn the_tasks_of_a_silent_host_outlast_the_launcher_until_their_commands_are_suspended() {
    for signal in [Signal::INT, Signal::KILL] {
        let Some(hosts) = Hosts::new(&["a"]) else {
            return;
        };
        // The kernel would hang up on a stopped sshd in the process group of an orphaned ssh.
        let config = fs::read_to_string(hosts.path("ssh_config")).unwrap();
        hosts.write(
            "ssh_config",
            &config.replace("ProxyCommand", "ProxyCommand setsid"),
        );
        hosts.send(&["1"]);
        let launcher = hosts.launch("-S a --until-done --heartbeat 6s", TICKING);
        hosts.wait_for_file("a");
        let mut other = hosts.launch("--log-format json", TICKING);
        other.event("waiting");
        let _pipes = hosts.open_agent_pipes("a");
        hosts.signal("a", "STOP", "sshd");
        launcher.signal(signal);
        other.event("received");
        hosts.wait_until_stopped("a", "sh");
        assert_no_overlap(&hosts, "1");
    }
}

#[test]
#[ignore = "needs sshd"]
fn a_host_that_returns_too_late_never_continues_its_commands() {
    let Some((hosts, mut launcher)) = busy(&["a"], &["1"], &format!("{QUICK} --log-format json"))
    else {
        return;
    };
    // Any worker of the queue can take over.
    let mut other = hosts.command("--log-format json -- sh -c");
    other.args([TICKING, "sh", "{}"]);
    let mut other = env::spawn(other);
    hosts.refuse_logins("a");
    // The host learns that its session has ended only when these are closed.
    let pipes = hosts.open_agent_pipes("a");
    hosts.signal("a", "STOP", "sshd");
    assert_eq!(launcher.event("host_lost")["host"], "a");
    other.event("received");
    drop(pipes);
    hosts.wait_until_idle("a", None);
    // The event precedes the start of the command.
    env::wait_for("the second start", || (starts(&hosts) != "1").then_some(()));
    assert_eq!(starts(&hosts), "1 1");
    assert_no_overlap(&hosts, "1");
}

#[test]
#[ignore = "needs sshd"]
fn a_reset_that_only_the_launcher_sees_starts_no_second_copy_early() {
    let Some((hosts, mut launcher)) = busy(&["a"], &["1"], "--until-done --heartbeat 5s") else {
        return;
    };
    let mut other = hosts.command("--log-format json -- sh -c");
    other.args([TICKING, "sh", "{}"]);
    let mut other = env::spawn(other);
    other.event("waiting");
    hosts.refuse_logins("a");
    // The agent's pipes stay open, as if sshd had noticed nothing.
    let _pipes = hosts.open_agent_pipes("a");
    hosts.signal("a", "KILL", "sshd");
    launcher.message("a: lost");
    other.event("received");
    hosts.wait_until_stopped("a", "sh");
    assert_no_overlap(&hosts, "1");
}

#[test]
#[ignore = "needs sshd"]
fn the_tasks_of_a_killed_launcher_are_requeued_after_their_commands_end() {
    let Some(hosts) = Hosts::new(&["a"]) else {
        return;
    };
    hosts.send(&["1"]);
    let stubborn = TICKING.replace("; exit 1", "");
    // The command must get to log the TERM before it is killed, even on a busy machine.
    let mut launcher = hosts.launch("-S a --kill-after 3s", &stubborn);
    hosts.wait_for_file("a");
    let mut other = hosts.launch("--log-format json", TICKING);
    other.event("waiting");
    launcher.kill();
    other.event("received");
    hosts.wait_until_idle("a", None);
    assert_eq!(starts(&hosts).matches("term").count(), 1);
    assert_no_overlap(&hosts, "1");
}

#[test]
#[ignore = "needs sshd"]
fn the_tasks_of_a_launcher_that_fails_are_requeued_after_their_commands_end() {
    let Some(hosts) = Hosts::new(&["a"]) else {
        return;
    };
    hosts.send(&["1"]);
    let stubborn = TICKING.replace("; exit 1", "");
    let script = stubborn.replace("sleep 0.05", "[ -e print ] && echo; sleep 0.05");
    let mut command = hosts.command("-S a --kill-after 2s -- sh -c");
    command.args([&script, "sh", "{}"]);
    command.stdout(Stdio::piped());
    let mut launcher = env::launch_reporting_stderr(&mut command);
    hosts.wait_for_file("a");
    let mut other = hosts.launch("--log-format json", TICKING);
    other.event("waiting");
    drop(launcher.stdout.take());
    hosts.write("work/print", "");
    other.event("received");
    hosts.wait_until_idle("a", None);
    assert!(!launcher.wait().unwrap().success());
    assert_no_overlap(&hosts, "1");
}

#[test]
#[ignore = "needs sshd"]
fn verbose_names_what_the_launcher_waits_for() {
    let Some((hosts, launcher)) = busy(&["a"], &["1"], "--until-done --verbose") else {
        return;
    };
    hosts.write("work/go", "");
    let ended = launcher.ended().expect(0);
    let ended = ended.says("a: waiting for ssh to log in");
    ended.says("a: its worker runs as process ");
}

#[test]
#[ignore = "needs sshd"]
fn no_task_is_acknowledged_before_its_output_is_printed() {
    let Some(hosts) = Hosts::new(&["a"]) else {
        return;
    };
    hosts.send(&["1", "2"]);
    let mut command = hosts.command("-S a -j 2 -- sh -c");
    command.args(["head -c 200000 /dev/zero; echo; touch $0", "{}"]);
    command.stdout(Stdio::piped());
    let mut launcher = env::launch_reporting_stderr(&mut command);
    hosts.wait_for_file("1");
    hosts.wait_for_file("2");
    // Nobody reads the output, so the worker cannot answer. This returns long after both tasks have ended.
    env::spawn(hosts.command("status")).ended().expect(0);
    launcher.kill().unwrap();
    launcher.wait().unwrap();
    hosts.wait_for_ready(2);
}
