//! Hosts that cannot be started, are lost or hang, and a launcher that is stopped.

use super::hosts::{Hosts, PLAIN, Setup};
use crate::env::{self, Running};
use rustix::process::Signal;
use std::os::unix::process::CommandExt as _;
use std::process::Stdio;

/// Runs until the file `go` exists.
const HELD: &str = r#"touch "$(hostname)"; until [ -e go ]; do sleep 0.05; done; touch "done.$1""#;

/// Starts a job of two tasks, and returns when the hosts `a` and `b` each run one.
fn busy(options: &str) -> Option<(Hosts, Running)> {
    let hosts = Hosts::new(&["a", "b"])?;
    hosts.send(&["1", "2"]);
    let mut command = hosts.command(&format!("-S a,b {options}"));
    command
        .args(["--", "sh", "-c", HELD, "sh", "{}"])
        .process_group(0);
    let launcher = env::spawn(command);
    hosts.wait_for_file("a");
    hosts.wait_for_file("b");
    Some((hosts, launcher))
}

fn assert_finished(hosts: &Hosts) {
    for task in ["1", "2"] {
        assert!(hosts.path(&format!("work/done.{task}")).exists(), "{task}");
    }
}

fn assert_requeued(hosts: &Hosts) {
    hosts.wait_until_idle("a", None);
    hosts.wait_until_idle("b", None);
    hosts.wait_for_ready(2);
}

#[test]
#[ignore = "needs sshd"]
fn each_unusable_host_is_named_once_with_the_reason() {
    let Some(mut hosts) = Hosts::new(&["good"]) else {
        return;
    };
    hosts.write(
        "work/sub/job",
        "#!/bin/sh\nuntil [ -e go ]; do sleep 0.05; done\n",
    );
    hosts.configure("Host down\nProxyCommand sh -c 'read banner; echo No route to host >&2'");
    let known = std::fs::read_to_string(hosts.path("known_hosts")).unwrap();
    hosts.write("known_hosts", &format!("!new,{known}"));
    let cases = [
        ("down", "", "", "Connection closed"),
        ("new", "", "", "Host key verification failed"),
        (
            "password",
            "",
            "-o PubkeyAuthentication=no",
            "must work without a prompt",
        ),
        (
            "readonly",
            "mount -t tmpfs -o ro none home",
            "",
            "XDG_CACHE_HOME",
        ),
        (
            "full",
            "mount -t tmpfs -o size=64k none home",
            "",
            "No space left on device); choose",
        ),
        (
            "noexec",
            "mount -t tmpfs -o noexec none home",
            "",
            "noexec; choose",
        ),
        ("nodir", "mount -t tmpfs none work", "", "cannot enter"),
        (
            "noprogram",
            "mount -t tmpfs none work/sub",
            "",
            "cannot run `./job`",
        ),
    ];
    for (name, script, sshd, _) in &cases[1..] {
        hosts.add(
            name,
            Setup {
                script,
                sshd,
                ..PLAIN
            },
        );
    }
    let launch = |options: String| {
        let mut command = hosts.command(&format!("{options} -- ./job"));
        command.current_dir(hosts.path("work/sub"));
        env::spawn(command)
    };
    hosts.send(&["x"]);
    let bad = cases.map(|case| case.0).join(",");
    let alone = launch(format!("-S {bad}")).ended().expect(69);
    let alone = alone.says("error: no host could be started");
    for (name, _, _, reason) in cases {
        let prefix = format!("warning: {name}: not started: ");
        let lines: Vec<_> = alone
            .stderr
            .lines()
            .filter(|line| line.starts_with(&prefix))
            .collect();
        assert!(
            matches!(lines[..], [line] if line.contains(reason)),
            "{name}: {alone}"
        );
    }

    // This host accepts the login, and then hangs.
    hosts.write("hang", "#!/bin/sh\nexec cat 3>&1 >/dev/null\n");
    let shell = hosts.path("hang").display().to_string();
    hosts.add(
        "hung",
        Setup {
            shell: &shell,
            ..PLAIN
        },
    );
    let mut command = hosts.command("-S hung,down,good --exit-when-empty --heartbeat 10m -- ./job");
    command.current_dir(hosts.path("work/sub"));
    let mut launcher = env::spawn(command);
    launcher.message("down: not started");
    hosts.write("work/sub/go", "");
    launcher.ended().expect(0).says("stopped: 1 done");
}

#[test]
#[ignore = "needs sshd"]
fn a_banner_is_not_the_cause_of_a_failure() {
    let Some(mut hosts) = Hosts::new(&[]) else {
        return;
    };
    hosts.write("banner", "Permission denied (to strangers)\nWelcome\n");
    let banner = format!("-o Banner={}", hosts.path("banner").display());
    let no_keys = format!("{banner} -o PubkeyAuthentication=no");
    let old_cipher = format!("{banner} -o Ciphers=3des-cbc");
    for (name, shell, sshd) in [
        ("closed", "/bin/false", &banner),
        ("password", "/bin/sh", &no_keys),
        ("cipher", "/bin/sh", &old_cipher),
    ] {
        hosts.add(
            name,
            Setup {
                shell,
                sshd,
                ..PLAIN
            },
        );
    }

    let ended = hosts
        .launch("-S closed,password,cipher", "true")
        .ended()
        .expect(69);

    ended
        .says("closed: not started: the login has ended with exit code 1")
        .says("no matching cipher")
        .says("password: not started: me@password: Permission denied");
}

#[test]
#[ignore = "needs sshd"]
fn a_banner_is_not_the_cause_if_ssh_exits_after_closing_its_streams() {
    let Some(hosts) = Hosts::new(&[]) else {
        return;
    };
    let ssh = "#!/bin/sh
        [ \"$1\" != -G ] || exit
        echo 'Permission denied (to strangers)' >&2; exec <&- >&- 2>&-; sleep 0.1; exit 1";
    hosts.write("bin/ssh", ssh);

    let ended = hosts.launch("-S closed", "true").ended().expect(69);
    ended.says("the login has ended with exit code 1");
}

#[test]
#[ignore = "needs sshd"]
fn a_cut_connection_costs_no_task_and_the_host_returns() {
    let Some((hosts, mut launcher)) = busy("--until-done --heartbeat 10m") else {
        return;
    };
    // The host's tasks do not wait for the end of its lease, because the next login finds its worker gone.
    hosts.signal("b", "KILL", "sshd");
    launcher.message("warning: b: lost: ");
    launcher.message("note: b: working again");
    hosts.write("work/go", "");
    launcher.ended().expect(0).says("stopped: 2 done");
    assert_finished(&hosts);
    hosts.wait_until_idle("b", None);
}

#[test]
#[ignore = "needs sshd"]
fn a_frozen_host_costs_no_task() {
    let Some((hosts, launcher)) = busy("--until-done --heartbeat 3s") else {
        return;
    };
    hosts.signal("b", "STOP", "");
    // Further logins hang too.
    hosts.write("hang", "#!/bin/sh\nexec sleep 600\n");
    hosts.write(
        "b.passwd",
        &format!("me:x:1000:1000::/:{}\n", hosts.path("hang").display()),
    );
    hosts.write("work/go", "");
    launcher.ended().expect(0).says("b: lost: no response for ");
    assert_finished(&hosts);
}

#[test]
#[ignore = "needs sshd"]
fn a_frozen_worker_counts_as_silent() {
    let Some((hosts, launcher)) = busy("--until-done") else {
        return;
    };
    hosts.freeze_worker("b");
    launcher.signal(Signal::INT);
    hosts.write("work/go", "");
    launcher
        .ended()
        .expect(75)
        .says("b: lost: no response for ");
    hosts.wait_until_idle("b", None);
}

#[test]
#[ignore = "needs sshd"]
fn a_killed_launcher_leaves_nothing_behind() {
    let Some((hosts, mut launcher)) = busy("--until-done --heartbeat 10m") else {
        return;
    };
    launcher.kill();
    assert_requeued(&hosts);
}

#[test]
#[ignore = "needs sshd"]
fn ctrl_c_drains_all_hosts() {
    let Some((hosts, mut launcher)) = busy("--until-done") else {
        return;
    };
    // A terminal signals the whole process group.
    let group = rustix::process::Pid::from_raw(launcher.id().try_into().unwrap());
    rustix::process::kill_process_group(group.unwrap(), Signal::INT).unwrap();
    launcher.message("stopping after the running tasks");
    hosts.write("work/go", "");
    let ended = launcher.ended().expect(75).says("stopped: 2 done\n");
    for line in ["error:", "stopping after"] {
        assert_eq!(ended.stderr.matches(line).count(), 1, "{ended}");
    }
    assert_finished(&hosts);
}

#[test]
#[ignore = "needs sshd"]
fn a_second_ctrl_c_stops_all_hosts() {
    let Some((hosts, mut launcher)) = busy("-j 1") else {
        return;
    };
    launcher.signal(Signal::INT);
    launcher.message("stopping after");
    // A worker that has yet to handle the first signal would count both as one.
    env::wait_for("both workers to drain", || {
        let status = env::spawn(hosts.command("status")).ended();
        (status.stdout.matches("draining").count() == 2).then_some(())
    });
    launcher.signal(Signal::INT);
    launcher.ended().expect(130).says("2 returned");
    assert_requeued(&hosts);
}

#[test]
#[ignore = "needs sshd"]
fn a_closed_stdout_stops_all_hosts() {
    let Some(hosts) = Hosts::new(&["a"]) else {
        return;
    };
    let mut command = hosts.command("-S a -- true");
    command.stdout(Stdio::piped());
    let mut launcher = env::launch_reporting_stderr(&mut command);
    drop(launcher.stdout.take());
    let status = env::wait_for("the exit", || launcher.try_wait().unwrap());
    assert_eq!(status.code(), Some(74));
    hosts.wait_until_idle("a", None);
}
