//! `worker broker` without a real RabbitMQ: which directory it uses, and what a start writes and reports.

use crate::env::{self, Ended};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::Command;
use tempfile::TempDir;

const PASSWORD: &str = "not-to-be-shown";

/// A home whose RabbitMQ runs a script and exits.
struct Home(TempDir);

impl Home {
    fn new(prefix: &str, script: &str) -> Self {
        let home = tempfile::Builder::new().prefix(prefix).tempdir().unwrap();
        let rabbitmq = home.path().join(".local/rabbitmq/lib/rabbitmq");
        fs::create_dir_all(rabbitmq.join("plugins/rabbit-9.9.9")).unwrap();

        for (program, script) in [
            (rabbitmq.join("sbin/rabbitmq-server"), script),
            (
                home.path().join(".local/rabbitmq/bin/epmd"),
                "exec sleep 600",
            ),
        ] {
            fs::create_dir(program.parent().unwrap()).unwrap();
            fs::write(&program, format!("#!/bin/sh\n{script}\n")).unwrap();
            fs::set_permissions(program, fs::Permissions::from_mode(0o755)).unwrap();
        }
        Self(home)
    }

    /// Creates a directory as release 0.3.0 left it, after `--listen 0.0.0.0` on the host `name`.
    fn with_old_directory(&self, name: &str) -> PathBuf {
        let path = self.0.path().join(".local/state/work-queue/broker");
        let path = path.join(name);
        fs::create_dir_all(path.join("data")).unwrap();
        let state = json!({
            "address": { "socket": "0.0.0.0:0", "host": name },
            "password": PASSWORD,
            "installation": { "prefix": "/gone", "script": "/gone/server", "version": "9.9.1" },
        });
        fs::write(path.join("state.json"), state.to_string()).unwrap();
        fs::write(path.join("data/tasks"), vec![1; 3_000_000]).unwrap();
        fs::write(path.join("broker.pid"), "4242\n").unwrap();
        path
    }

    fn run(&self, arguments: &[&str]) -> Ended {
        let mut command = env::command("worker");
        command.arg("broker").args(arguments);
        command.env("HOME", self.0.path());
        command.env_remove("XDG_STATE_HOME");
        let ended = env::spawn(command).ended();
        assert!(!ended.to_string().contains(PASSWORD), "{ended}");
        ended
    }

    fn status(&self) -> Value {
        let ended = self.run(&["status", "--log-format", "json"]).expect(69);
        ended.events("broker").remove(0)
    }
}

fn host() -> String {
    let names = rustix::system::uname();
    names.nodename().to_string_lossy().into_owned()
}

#[test]
#[ignore = "needs a local disk"]
fn a_directory_of_0_3_0_is_found_under_a_new_host_name() {
    let home = Home::new("home", "");
    assert_eq!(home.status()["version"], Value::Null);
    assert!(!home.0.path().join(".local/state").exists());

    let old = home.with_old_directory("laptop.home");
    // The `worker broker stop` of 0.3.0 leaves an empty directory with the new name.
    fs::create_dir(old.with_file_name(host())).unwrap();
    let text = home.run(&["status"]).expect(69).stdout;
    for part in ["stopped", "9.9.1", old.to_str().unwrap(), "3.0 MB"] {
        assert!(text.contains(part), "{part}\n{text}");
    }
    assert_eq!(home.status()["address"], format!("{}:0", host()));
    home.run(&[]).expect(69).says(old.to_str().unwrap());

    // Once it has been used, it stays this machine's broker.
    let second = home.with_old_directory(&host());
    assert_eq!(home.status()["directory"], old.to_str().unwrap());
    home.run(&["stop"]).expect(0).says(second.to_str().unwrap());
}

#[test]
fn the_directory_of_another_machine_is_named_and_never_opened() {
    let other = json!({ "host": "login2", "id": "other", "hardware": "other" });
    for name in ["login2".to_owned(), host()] {
        let home = Home::new("home", "");
        let foreign = home.with_old_directory(&name);
        fs::write(foreign.join("machine.json"), other.to_string()).unwrap();
        for arguments in [&["status"][..], &["stop"], &[]] {
            let ended = home.run(arguments).says("another machine");
            ended.says(foreign.to_str().unwrap());
        }
        assert_eq!(fs::read_dir(&foreign).unwrap().count(), 4);
    }
}

#[test]
fn a_broker_that_runs_elsewhere_is_left_alone() {
    let home = Home::new("home", "");
    let foreign = home.with_old_directory("login2");
    let lock = fs::File::open(foreign.join("broker.pid")).unwrap();
    rustix::fs::flock(&lock, rustix::fs::FlockOperation::LockExclusive).unwrap();
    let ended = home.run(&["stop"]).expect(0);
    ended.says("not running").says("another machine");
}

#[test]
fn a_failed_start_quotes_the_cause() {
    let log = "2026-01-31 04:31:36.774433+00:00 [error] <0.132.0>";
    for (output, cause) in [
        (
            "erts_mmap: Failed to create",
            ": erts_mmap: Failed to create",
        ),
        (
            &format!("{log} Cannot set {PASSWORD}\n{log} BOOT FAILED\nKernel pid terminated"),
            ": Cannot set ***",
        ),
        (
            "BOOT FAILED\nError during startup: {error,\n  timeout}\nKernel pid terminated",
            ": Error during startup: {error, timeout};",
        ),
        (
            "banner\nBOOT FAILED\n====\nException during startup:\n\nerror:enospc\nCrash dump",
            ": Exception during startup: error:enospc",
        ),
    ] {
        let home = Home::new("home", &format!("echo '{output}'"));
        home.with_old_directory(&host());
        home.run(&[]).expect(69).says(cause).says("output.log");
    }
    let home = Home::new("Ada Lovelace", "");
    home.with_old_directory(&host());
    home.run(&[]).expect(69).says("a path with a space");
}

#[test]
fn only_a_start_that_may_have_failed_on_the_data_advises_moving_it() {
    let advises = |output: &str, has_data: bool| {
        let home = Home::new("home", &format!("echo '{output}'"));
        let directory = home.with_old_directory(&host());
        if !has_data {
            fs::remove_dir_all(directory.join("data")).unwrap();
        }
        home.run(&[]).expect(69).stderr.contains("\n  mv ")
    };
    assert!(advises("{case_clause,eof}", true));
    assert!(!advises("{case_clause,eof}", false));
    assert!(!advises("failed_to_prepare_configuration", true));
    assert!(!advises("Killed", true));
    assert!(!advises("{cannot_listen,eaddrinuse}", true));
}

#[test]
fn data_without_its_password_is_not_opened() {
    let home = Home::new("home", "");
    let directory = home.with_old_directory(&host());
    fs::remove_file(directory.join("state.json")).unwrap();
    home.run(&[])
        .expect(74)
        .says("lacks state.json")
        .says("  mv ");
}

#[test]
fn a_start_bounds_memory_and_log_and_keeps_the_users_own_file() {
    let home = Home::new("home", "");
    let directory = home.with_old_directory(&host());
    fs::write(directory.join("advanced.config"), "[].").unwrap();
    home.run(&[]).expect(69);
    let read = |name| fs::read_to_string(directory.join(name)).unwrap();
    assert_eq!(read("advanced.config"), "[].");
    let memory = wq_base::system::memory("/".as_ref()).unwrap();
    for setting in [
        &format!("total_memory_available_override_value = {}\n", memory.total),
        "log.file.rotation.size = ",
    ] {
        assert!(read("rabbitmq.conf").contains(setting), "{setting}");
    }
}

#[test]
#[ignore = "needs namespaces"]
fn brokers_that_start_together_get_different_ports() {
    const NAMESPACES: [&str; 2] = ["--map-root-user", "--net"];
    if !env::may_unshare(&NAMESPACES) {
        return;
    }

    // Like RabbitMQ in its first seconds, this broker knows its ports but does not listen on them.
    let slow_start = r#"cd "$(dirname "$0")/../../../../.."
        echo $ERL_EPMD_PORT $RABBITMQ_DIST_PORT $(sed -n 's/^listeners.*://p' "$RABBITMQ_CONFIG_FILE") >> ports
        while [ -e starting ]; do sleep 0.05; done"#;
    let home = Home::new("home", slow_start);

    // Other programs leave just the nine ports that three brokers need.
    let occupy = "import socket, subprocess, sys
held = [socket.create_server(('127.0.0.1', port)) for port in range(16009, 20000)]
sys.exit(subprocess.call(sys.argv[1:]))";
    let start_three = r#"touch ports starting
        for user in 1 2 3; do
            (XDG_STATE_HOME=$PWD/$user "$0" broker; touch ended) &
            until [ $(wc -l < ports) = $user ] || [ -e ended ]; do sleep 0.05; done
        done
        rm starting; wait; tr ' ' '\n' < ports | sort -u | wc -l"#;

    let mut command = Command::new("unshare");
    command.args(NAMESPACES);
    command.args(["sh", "-ec", r#"ip link set lo up; ulimit -Sn 4096; "$@""#]);
    command.args(["sh", "python3", "-c", occupy]);
    command.args(["sh", "-c", start_three, env!("CARGO_BIN_EXE_worker")]);
    command
        .current_dir(home.0.path())
        .env("HOME", home.0.path());

    let ended = env::spawn(command).ended().expect(0);
    assert_eq!(ended.stdout, "9\n", "{ended}");
}

#[test]
fn an_erlang_that_cannot_run_is_quoted_and_not_blamed_on_the_data() {
    let home = Home::new("home", "sleep 0.1; echo no version is selected; exit 126");
    fs::write(
        home.0.path().join(".local/rabbitmq/bin/epmd"),
        "#!/bin/sh\n",
    )
    .unwrap();
    home.with_old_directory(&host());

    let ended = home
        .run(&[])
        .expect(69)
        .says("exited: no version is selected")
        .says("cannot run Erlang");
    assert!(!ended.stderr.contains("  mv "), "{ended}");
}

#[test]
fn an_installation_that_has_never_started_is_not_remembered() {
    let home = Home::new("home", "echo broken");
    home.run(&[]).expect(69).says("starting RabbitMQ 9.9.9");

    let plugins = home.0.path().join(".local/rabbitmq/lib/rabbitmq/plugins");
    fs::rename(plugins.join("rabbit-9.9.9"), plugins.join("rabbit-9.1.0")).unwrap();
    home.run(&[])
        .says("starting RabbitMQ 9.1.0")
        .says("RabbitMQ has exited: broken");
}
