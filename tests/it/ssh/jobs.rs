//! What runs on the hosts, and how its output arrives.

use super::hosts::{Hosts, PLAIN, Setup};
use crate::env::{self, Terminal};
use crate::run::User;
use std::ffi::OsStr;
use std::io::{BufRead as _, BufReader};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::process::Stdio;
use std::time::Duration;
use std::{fs, thread};

/// Holds a task back until both hosts have one.
const MEET: &str = r#"touch "$(hostname)"; until [ -e a ] && [ -e b ]; do sleep 0.02; done"#;

#[test]
#[ignore = "needs sshd"]
fn every_login_shell_runs_the_same_job_from_one_copy() {
    const SHELLS: [&str; 4] = ["bash", "zsh", "fish", "tcsh"];
    let Some(mut hosts) = Hosts::without_worker(&[]) else {
        return;
    };
    for name in SHELLS {
        env::require_program(name);
        let shell = &format!("/usr/bin/{name}");
        let sshd = "-o SetEnv=TASK_OWN=remote";
        hosts.add(
            name,
            Setup {
                shell,
                sshd,
                ..PLAIN
            },
        );
    }
    for script in [".bashrc", ".zshenv", ".config/fish/config.fish", ".tcshrc"] {
        hosts.write(
            &format!("home/{script}"),
            "sh -c 'echo motd >&2; printf motd'\n",
        );
    }
    let word = OsStr::from_bytes(b"a'b\"c\\ $HOME `id` !x *\n\t\xff; #");
    let script = r#"printf '%s|' "$@" "$PWD" "$TASK_COLOUR" "$TASK_OWN" "$N" > "$(hostname)""#;
    let run = || {
        hosts.send(&SHELLS);
        let mut command =
            hosts.command("-S bash,zsh -S fish,tcsh --max-tasks 1 --process-slot-var N");
        command
            .args(["--", "sh", "-c", script, "sh", "", "-S"])
            .arg(word);
        command.env("TASK_COLOUR", word);
        let ended = env::spawn(command).ended().expect(0);
        assert!(
            !ended.stdout.contains("motd") && !ended.stderr.contains("motd"),
            "{ended}"
        );
        let builds = fs::read_dir(hosts.path("home/.cache/work-queue")).unwrap();
        let files = builds.flat_map(|build| fs::read_dir(build.unwrap().path()).unwrap());
        let files: Vec<_> = files
            .map(|file| file.unwrap().metadata().unwrap())
            .filter(|file| !file.is_symlink())
            .collect();
        assert_eq!(files.len(), 1);
        assert_eq!(files[0].permissions().mode() & 0o077, 0);
        (files[0].ino(), files[0].modified().unwrap())
    };
    assert_eq!(run(), run(), "the worker was copied again");
    let directory = hosts.path("work");
    let (word, path) = (word.as_bytes(), directory.as_os_str().as_bytes());
    let expected = [&b""[..], b"-S", word, path, word, b"", b"0", b""].join(&b'|');
    for name in SHELLS {
        assert_eq!(fs::read(directory.join(name)).unwrap(), expected, "{name}");
    }
}

#[test]
#[ignore = "needs sshd"]
fn the_output_is_that_of_one_worker() {
    let Some(hosts) = Hosts::without_worker(&["a", "b"]) else {
        return;
    };
    hosts.send(&["good", "bad"]);
    let script = format!(r#"{MEET}; echo 'warning: mine' >&2; printf '%s' "$1"; [ "$1" = good ]"#);
    let options = "-S a,b --until-done --fail --on-failure dead-letter --circuit-breaker off";
    let ended = hosts.launch(options, &script).ended().expect(1);
    let stdout = ended.stdout.replace("; on b)", "; on a)");
    let mut lines: Vec<_> = stdout.lines().collect();
    lines.sort_unstable();
    let expected = [
        " [!] Failed (attempt 1: exit code 1; dead letter; on a) bad",
        " [*] Waiting for messages. To exit press CTRL+C",
        " [x] Done",
        " [x] Received bad",
        " [x] Received good",
        "bad",
        "good",
    ];
    assert_eq!(lines, expected, "{ended}");
    let (queue, hint) = (&hosts.queue, format!("`worker -q {} dead`", hosts.queue));
    let expected = format!(
        "warning: mine\nwarning: mine\n\
         stopped: 1 done, 1 failed attempt, 1 dead-lettered (see {hint})\n\
         error: queue `{queue}` is finished, with 1 dead letter (--fail); see {hint}\n"
    );
    let (copying, stderr) = ended.stderr.split_once('\n').unwrap();
    assert!(copying.contains("copying the worker ("), "{ended}");
    assert_eq!(stderr, expected);
}

#[test]
#[ignore = "needs sshd"]
fn a_launcher_in_the_background_does_not_suggest_ctrl_c() {
    let Some(hosts) = Hosts::new(&["a"]) else {
        return;
    };
    hosts.send(&["x"]);

    let launcher = hosts.command("-S a --max-tasks 1 -- true {}");
    let in_background = ["bash", "-mc", r#""$@" & wait $!"#, "bash"];
    let mut shell = User::new().wrapped(&in_background, &launcher);
    shell.current_dir(hosts.path("work"));

    let (code, screen) = Terminal::run(&shell, 80, 24).ended();
    assert_eq!(code, 0, "{screen}");
    assert!(screen.contains(" [*] Waiting for messages.\n"), "{screen}");
}

#[test]
#[ignore = "needs sshd"]
fn lines_are_never_torn() {
    let Some(hosts) = Hosts::new(&["a", "b"]) else {
        return;
    };
    hosts.send(&["x", "y"]);
    // Both print the start of a line, and finish it only after the other has started one.
    let script = format!(
        r#"printf "$1"; printf "$1" >&2; {MEET}; echo "$1" >&2; head -c 5000000 /dev/zero | tr '\0' "$1"; echo"#
    );
    let ended = hosts
        .launch("-S a,b --quiet --max-tasks 1", &script)
        .ended()
        .expect(0);
    let sorted = |text: &str| {
        let mut lines: Vec<_> = text.lines().collect();
        lines.sort_unstable();
        lines.join(" ")
    };
    assert_eq!(sorted(&ended.stderr), "xx yy");
    let expected = ["x", "y"].map(|letter| letter.repeat(5_000_001)).join(" ");
    env::assert_same(sorted(&ended.stdout).as_bytes(), expected);
}

#[test]
#[ignore = "needs sshd"]
fn the_output_of_a_task_stays_together() {
    let Some(hosts) = Hosts::new(&["a", "b"]) else {
        return;
    };
    hosts.send(&["w", "x", "y", "z"]);
    let script = format!(r#"{MEET}; yes "$1" | head -n 500000"#);
    let options = "-S a,b -j 2 --quiet --max-tasks 2";
    let ended = hosts.launch(options, &script).ended().expect(0);
    let mut runs: Vec<_> = ended.stdout.lines().collect();
    assert_eq!(runs.len(), 2_000_000);
    runs.dedup();
    assert_eq!(runs.len(), 4);
}

#[test]
#[ignore = "needs sshd"]
fn few_tasks_finish_ahead_of_a_slow_reader() {
    const TASKS: usize = 300;
    let Some(hosts) = Hosts::new(&[]) else {
        return;
    };
    hosts.send(&["x"; TASKS]);
    // Without ssh, all buffers are our own. Each task prints 50 KB.
    let mut command = hosts.command("-S : -j 2 --quiet --exit-when-empty -- sh -c");
    command.arg("echo >> started; head -c 50000 /dev/zero; echo");
    command.stdout(Stdio::piped());
    let mut launcher = env::launch_reporting_stderr(&mut command);
    let mut printed = 0;
    for line in BufReader::new(launcher.stdout.take().unwrap()).split(b'\n') {
        assert_eq!(line.unwrap().len(), 50_000);
        printed += 1;
        let started = fs::read(hosts.path("work/started")).unwrap().len();
        assert!(
            started < printed + 40,
            "{started} started, {printed} printed"
        );
        // This makes the reader slower than the commands.
        thread::sleep(Duration::from_millis(10));
    }
    assert_eq!((launcher.wait().unwrap().code(), printed), (Some(0), TASKS));
}

#[test]
#[ignore = "needs sshd"]
fn slots_are_per_host_and_warnings_name_it() {
    let Some(hosts) = Hosts::new(&["a", "b"]) else {
        return;
    };
    hosts.send(&["1", "2", "3", "4", "5", "6"]);
    let script = r#"touch "$(hostname).$WORKER_SLOT"; sleep 600"#;
    let mut launcher = hosts.launch("-S a,3/b,1/: -j 2 --log-format json -I {}", script);
    let this = rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .into_owned();
    for slot in ["a.2", "b.3", &format!("{this}.1")] {
        hosts.wait_for_file(slot);
    }
    launcher.event("received");
    drop(launcher);
    let ended = hosts
        .launch("-S a --ack never --max-tasks 1", "true")
        .ended();
    ended.says("warning: a: --ack never");
}

#[test]
#[ignore = "needs sshd"]
fn the_password_is_in_no_argument_and_no_file() {
    const PASSWORD: &str = "s3cretPassw0rd";
    let Some(hosts) = Hosts::new(&["a"]) else {
        return;
    };
    // The worker stays while it cannot reach its broker, here a port that this test holds.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("amqp://me:{PASSWORD}@{}", silent.local_addr().unwrap());
    let launcher = hosts.launch(&format!("-S a --pass-url --url {url}"), "true");
    // The launcher's own connection sends nothing.
    let mut connections = silent.incoming().flatten();
    let _worker =
        connections.find(|connection| connection.peek(&mut [0]).is_ok_and(|count| count > 0));
    for process in fs::read_dir("/proc").unwrap().flatten() {
        let arguments = fs::read(process.path().join("cmdline")).unwrap_or_default();
        let arguments = String::from_utf8_lossy(&arguments);
        assert!(!arguments.contains(PASSWORD), "{arguments}");
    }
    let mut grep = std::process::Command::new("grep");
    grep.args(["-rl", PASSWORD]).arg(hosts.path(""));
    env::spawn(grep).ended().expect(1);
    assert!(!launcher.stopped().stderr.contains(PASSWORD));
}

#[test]
#[ignore = "needs sshd"]
fn a_host_that_cannot_run_the_copy_uses_its_own_worker_of_the_same_version() {
    let Some(mut hosts) = Hosts::new(&[]) else {
        return;
    };
    let noexec = "mkdir -p home/.cache home/.cargo/bin; mount -t tmpfs -o noexec none home/.cache";
    hosts.write("other/worker", "#!/bin/sh\necho worker 0.0.1\n");
    for (name, bin) in [("same", env::bin_dir()), ("other", hosts.path("other"))] {
        let script = &format!("{noexec}; mount --bind '{}' home/.cargo/bin", bin.display());
        hosts.add(name, Setup { script, ..PLAIN });
    }
    hosts.send(&["x"]);
    let ended = hosts
        .launch("-S same,other --quiet --max-tasks 1", "hostname")
        .ended();
    assert_eq!(ended.stdout, "same\n", "{ended}");
    let ended = ended
        .expect(0)
        .says("other: not started: cannot run a copy");
    ended.says("Permission denied").says("noexec");
}

#[test]
#[ignore = "needs sshd"]
fn local_credential_files_work_on_a_host_that_lacks_them() {
    let Some(mut hosts) = Hosts::new(&[]) else {
        return;
    };
    let tls = env::Tls::shared();
    hosts.write("local/password", "guest\n");
    fs::copy(tls.path("ca.pem"), hosts.path("local/ca.pem")).unwrap();
    let script = "mount -t tmpfs none local";
    hosts.add("a", Setup { script, ..PLAIN });
    env::new_task(&tls.0.plain(), &hosts.queue, &["x"]).expect(0);
    let url = tls.0.url.replace("guest:guest", "guest:wrong");
    let files = "--cacert ../local/ca.pem --password-file ../local/password";
    let options = format!("-S a --url {url} {files} --quiet --max-tasks 1 --retry-for 10s");
    let ended = hosts.launch(&options, r#"echo "$1""#).ended();
    assert_eq!(ended.expect(0).stdout, "x\n");
}

#[test]
#[ignore = "needs sshd"]
fn a_run_on_hosts_keeps_the_order_and_is_resumed_on_others() {
    let Some(hosts) = Hosts::new(&["a", "b"]) else {
        return;
    };
    let run = |options: &str, words: &[&str]| {
        let mut command = hosts.command(options);
        command
            .args(words)
            .env("XDG_STATE_HOME", hosts.path("state"));
        env::spawn(command).ended()
    };
    let script = "if [ $1 = 3 ]; then [ -e fixed ] && hostname; else sleep 0.$((5 - $1)); printf '%s\\0' $1; fi";
    let options = format!("run -q {} -k -j 2 --retries 0 -S a,b", hosts.queue);
    let first = run(
        &options,
        &["sh", "-c", script, "sh", ":::", "1", "2", "3", "4"],
    );
    let first = first
        .expect(1)
        .says("3 done, 1 failed")
        .says("input `3` failed (attempt 1");
    assert_eq!(first.stdout.trim_end(), "1\x002\x004\x00");
    hosts.write("work/fixed", "");
    assert_eq!(run("run --resume -S b", &[]).expect(0).stdout, "b\n");
}
