//! Logins, host files and settings as people have them.

use super::hosts::{Hosts, PLAIN, Setup};
use crate::env::{self, Admin};
use std::fs;
use std::process::Command;

fn ssh(hosts: &Hosts, arguments: &str) -> Command {
    let mut command = Command::new(hosts.path("bin/ssh"));
    command.args(arguments.split(' '));
    command
}

#[test]
#[ignore = "needs sshd"]
fn a_name_that_looks_like_a_mistake_may_be_an_alias() {
    let Some(hosts) = Hosts::new(&["a"]) else {
        return;
    };
    let config = std::fs::read_to_string(hosts.path("ssh_config")).unwrap();
    hosts.write("ssh_config", &config.replace("Host a\n", "Host 10 n1:22\n"));
    hosts.send(&["1", "2"]);
    let launcher = hosts.launch("-S 10,n1:22 --max-tasks 1", "true");
    let ended = launcher.ended().expect(0).says("stopped: 2 done");
    assert!(!ended.stderr.contains("copying the worker"), "{ended}");
    hosts.configure("Host 4 n2:22\nProxyCommand false");
    let ended = hosts.launch("-S 4,n2:22", "true").ended().expect(69);
    ended
        .says("slots before its name")
        .says("write a port as in");
}

#[test]
#[ignore = "needs sshd"]
fn an_open_shared_connection_is_enough_and_needs_no_forwarding() {
    let Some(mut hosts) = Hosts::new(&[]) else {
        return;
    };
    let sshd = "-o AllowTcpForwarding=no";
    hosts.add("mfa", Setup { sshd, ..PLAIN });
    let socket = hosts.path("master");
    hosts.configure(&format!(
        "ControlMaster auto\nControlPath {}\nPubkeyAuthentication no",
        socket.display()
    ));
    let _master = env::spawn(ssh(&hosts, "-N -o PubkeyAuthentication=yes mfa"));
    env::wait_for("the master", || socket.exists().then_some(()));
    hosts.send(&["1"]);
    let mut launcher = hosts.launch("-S mfa", "touch $1; sleep 600");
    hosts.wait_for_file("1");
    launcher.kill();
    hosts.wait_until_idle("mfa", Some("sshd"));
    hosts.wait_for_ready(1);
    let listening = env::spawn(ssh(&hosts, "mfa ss -Hltn")).ended().expect(0);
    assert_eq!(listening.stdout, "");
}

#[test]
#[ignore = "needs sshd"]
fn a_host_file_gives_each_host_one_worker_with_all_its_slots() {
    let Some(hosts) = Hosts::new(&["n08", "n09"]) else {
        return;
    };
    hosts.write(
        "work/hosts",
        "\u{feff}# the lab\r\nn[08-09]  # both\r\n\r\n2/n09,\r\n",
    );
    hosts.send(&["1", "2", "3", "4"]);
    let script = r#"touch "$(hostname).$GPU"; until [ -e go ]; do sleep 0.05; done"#;
    let launcher = hosts.launch("--slf hosts --process-slot-var GPU --until-done", script);
    for name in ["n08.0", "n09.0", "n09.1", "n09.2"] {
        hosts.wait_for_file(name);
    }
    hosts.write("work/go", "");
    launcher.ended().expect(0);

    hosts.write("work/hosts", "n08\nn09 slots=4\n");
    hosts
        .launch("--slf hosts", "true")
        .ended()
        .expect(78)
        .says("line 2: `slots=4`");
    for line in ["-S n08 n09 -- true", "run -S n08 n09 true ::: a"] {
        env::spawn(hosts.command(line))
            .ended()
            .expect(2)
            .says("'node[1-3]'");
    }
}

#[test]
#[ignore = "needs sshd"]
fn hosts_get_a_directory_variables_and_new_task() {
    let Some(hosts) = Hosts::without_worker(&["a"]) else {
        return;
    };
    let script = r#"#!/bin/sh
echo "$1 $PWD $TOKEN $(cat /proc/[0-9]*/cmdline | grep -c "s3[c]ret")"
case $AMQP_URL in *connection_timeout=3600000*) ;; *) echo "new_task would not wait for a slow reader" ;; esac
[ "$1" = second ] || new_task --quiet second"#;
    hosts.write("tools/job", script);
    hosts.send(&["first"]);
    let launch = |options: &str| {
        let mut command = hosts.command(&format!(
            "-S a --quiet --until-done --pass-url {options} -- job {{}}"
        ));
        let path = format!(
            "{}:{}:/usr/bin:/bin",
            hosts.path("bin").display(),
            hosts.path("tools").display()
        );
        command.env("PATH", path).env("TOKEN", "s3cret 'x'");
        env::spawn(command).ended()
    };
    launch("--env TOKEN").expect(69).says("--env PATH");
    let ended = launch("--env TOKEN,PATH --workdir new/dir").expect(0);
    let rest = format!("{} s3cret 'x' 0", hosts.path("home/new/dir").display());
    assert_eq!(ended.stdout, format!("first {rest}\nsecond {rest}\n"));
}

#[test]
#[ignore = "needs sshd"]
fn a_line_takes_its_functions_to_the_host_and_is_logged() {
    let Some(hosts) = Hosts::new(&["a"]) else {
        return;
    };
    let name = env::unique("line");
    let mut command = hosts.command(&format!(
        "run -S a -q {name} --joblog log outer ::: x ::: y"
    ));
    command.env("BASH_FUNC_outer%%", r#"() { inner "$2$1"; }"#);
    command.env("BASH_FUNC_inner%%", r#"() { echo "$1 on $(hostname)"; }"#);
    command.env("XDG_STATE_HOME", hosts.path("state"));
    let ended = env::spawn(command).ended();
    env::spawn(hosts.command(&format!("delete --yes -q {name}"))).ended();
    assert_eq!(ended.expect(0).stdout, "yx on a\n");
    let log = fs::read_to_string(hosts.path("work/log")).unwrap();
    assert!(
        log.contains("\n1\ta\t") && log.ends_with("\touter x y\n"),
        "{log}"
    );
}

#[test]
#[ignore = "needs sshd"]
fn a_host_goes_by_the_name_that_was_given() {
    let Some(mut hosts) = Hosts::new(&[]) else {
        return;
    };
    let script = "hostname other";
    hosts.add("alias", Setup { script, ..PLAIN });
    hosts.send(&["x"]);
    let mut launcher = hosts.launch("-S me@alias --retries 0", "exit 2");
    while launcher.line() != " [!] Failed (attempt 1: exit code 2; dead letter; on me@alias) x" {}
    // A worker runs tasks before it listens to requests.
    let roster = format!("{}.control.workers", hosts.queue);
    Admin::new(env::shared(), "roster").wait_for_consumers_of(&roster, 1);
    env::spawn(hosts.command("stop --worker alias"))
        .ended()
        .expect(0);
    launcher.ended().expect(0);
}

#[test]
#[ignore = "needs sshd"]
fn one_home_gets_one_compressed_copy_and_loses_its_unused_ones() {
    let names = ["a", "b", "c"];
    let Some(hosts) = Hosts::without_worker(&names) else {
        return;
    };
    let cache = hosts.path("home/.cache/work-queue");
    for (name, age) in [
        ("0.1.0-unused", "40 days ago"),
        ("0.1.0-recent", "20 days ago"),
    ] {
        hosts.write(&format!("home/.cache/work-queue/{name}/worker"), "");
        let mut touch = Command::new("touch");
        touch
            .args(["-d", age])
            .args([cache.join(name).join("worker"), cache.join(name)]);
        env::spawn(touch).ended().expect(0);
    }
    // This ssh counts what it sends.
    fs::rename(hosts.path("bin/ssh"), hosts.path("bin/real")).unwrap();
    let (real, sent) = (hosts.path("bin/real"), hosts.path("sent"));
    let script = format!(
        "#!/bin/bash\nexec {} \"$@\" < <(tee -a {})\n",
        real.display(),
        sent.display()
    );
    hosts.write("bin/ssh", &script);
    hosts.send(&names);
    let ended = hosts
        .launch("-S a,b,c --max-tasks 1", "true")
        .ended()
        .expect(0)
        .says("stopped: 3 done");
    assert_eq!(
        ended.stderr.matches("copying the worker").count(),
        1,
        "{ended}"
    );
    let whole = fs::metadata(env!("CARGO_BIN_EXE_worker")).unwrap().len();
    assert!(fs::metadata(sent).unwrap().len() < whole / 2);
    assert!(!cache.join("0.1.0-unused").exists() && cache.join("0.1.0-recent").exists());
}

#[test]
#[ignore = "needs sshd"]
fn a_changed_key_and_a_login_script_are_named() {
    let Some(mut hosts) = Hosts::new(&["changed"]) else {
        return;
    };
    let key = fs::read_to_string(hosts.path("user_key.pub")).unwrap();
    let known = fs::read_to_string(hosts.path("known_hosts")).unwrap();
    hosts.write("known_hosts", &format!("changed {key}!changed,{known}"));
    hosts.configure("StrictHostKeyChecking no");
    let shell = "/bin/bash";
    hosts.add("fish", Setup { shell, ..PLAIN });
    hosts.write("home/.bashrc", "exec fish\n");
    let ended = hosts
        .launch("-S changed,fish --heartbeat 5s", "true")
        .ended()
        .expect(69);
    ended
        .says("changed: not started: its host key has changed")
        .says("~/.bashrc");
}

#[test]
#[ignore = "needs sshd"]
fn logins_through_a_proxy_take_turns_and_get_the_users_timeout() {
    let Some(hosts) = Hosts::new(&[]) else {
        return;
    };
    // This ssh logs its timeout and the logins that are under way.
    let script = r#"#!/bin/sh
[ "$1" != -G ] || exec printf 'connecttimeout 77\nproxyjump gate\n'
touch login.$$; echo "$2 $(ls login.* | wc -l)" >> log; sleep 0.5; rm login.$$; exit 255"#;
    hosts.write("bin/ssh", script);
    hosts.launch("-S n[1-20]", "true").ended().expect(69);
    let log = fs::read_to_string(hosts.path("work/log")).unwrap();
    let counts = log.lines().map(|line| {
        line.strip_prefix("ConnectTimeout=77 ")
            .unwrap()
            .parse::<u32>()
    });
    assert!(
        (2..=8).contains(&counts.map(Result::unwrap).max().unwrap()),
        "{log}"
    );
}
