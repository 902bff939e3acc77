//! A user who has no broker but the private one.

use crate::env::{self, Cleanup, Ended, HeavyTest, Running};
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

/// Longer than a command waits for RabbitMQ.
pub const START_DEADLINE: Duration = Duration::from_secs(180);

/// The limit on open files that most shells have.
pub const USUAL_LIMIT: &str = "ulimit -Sn 1024";

/// Where `worker` looks for RabbitMQ in a home directory.
const HOME_PREFIX: &str = ".local/rabbitmq";

/// `worker`, after the shell has set a `limit`.
pub fn worker_under(limit: &str) -> Command {
    let script = format!(r#"{limit}; exec "$0" "$@""#);
    env::wrapped(&["sh", "-ec", &script], &env::command("worker"))
}

/// Stops the private broker in the state directory `state` when the test ends.
pub fn stop_afterwards(state: &Path) -> Cleanup {
    let mut stop = env::command("worker");
    Cleanup::new(stop.args(["broker", "stop"]).env("XDG_STATE_HOME", state))
}

/// A home and working directory, whose broker is stopped on drop. That is of the series in `BROKER_SERIES`.
pub struct Owner {
    _stop: Cleanup,
    home: TempDir,
    /// The shell's commands that set the limit on open files for `worker`.
    pub limit: &'static str,
    _turn: HeavyTest,
}

impl Owner {
    pub fn new() -> Self {
        env::require_rabbitmq();
        let home = tempfile::tempdir_in("/tmp").unwrap();
        let owner = Self {
            _stop: stop_afterwards(&home.path().join("state")),
            home,
            limit: USUAL_LIMIT,
            _turn: HeavyTest::begin(),
        };

        match std::env::var("BROKER_SERIES") {
            Ok(series) => owner.install(&series),
            Err(_) => owner.link_home_installation(),
        }
        owner
    }

    /// Shares the RabbitMQ in the real home directory, which may be the only installation.
    fn link_home_installation(&self) {
        let real = Path::new(&std::env::var_os("HOME").unwrap_or_default()).join(HOME_PREFIX);
        if real.exists() {
            fs::create_dir(self.path(".local")).unwrap();
            std::os::unix::fs::symlink(real, self.path(HOME_PREFIX)).unwrap();
        }
    }

    fn install(&self, series: &str) {
        let mut command = Command::new(env::root().join("scripts/lib/broker-tree"));
        command.arg(series).arg(self.path(HOME_PREFIX));
        env::spawn(command).ended().expect(0);
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    /// A file in the broker's directory.
    pub fn file(&self, name: &str) -> PathBuf {
        let host = rustix::system::uname();
        let directory = self.path("state/work-queue/broker");
        directory.join(host.nodename().to_str().unwrap()).join(name)
    }

    /// `worker` with these space-separated arguments.
    pub fn command(&self, arguments: &str) -> Command {
        let mut command = worker_under(self.limit);
        command.args(arguments.split_whitespace());
        self.adopt(command)
    }

    /// Runs `command` as this user.
    pub fn adopt(&self, mut command: Command) -> Command {
        command.current_dir(self.home.path()).env_remove("AMQP_URL");
        command.env("HOME", self.home.path());
        command.env("XDG_STATE_HOME", self.path("state"));
        command
    }

    pub fn start(&self, arguments: &str) -> Running {
        env::spawn(self.command(arguments))
    }

    pub fn worker(&self, arguments: &str) -> Ended {
        self.start(arguments).ended_within(START_DEADLINE)
    }

    /// Runs `worker` after the shell has run `setup` with mounts of its own, if the user may have such.
    pub fn with_mounts(&self, setup: &str, arguments: &str) -> Option<Ended> {
        const NAMESPACES: [&str; 2] = ["--map-root-user", "--mount"];
        let script = format!(r#"{USUAL_LIMIT}; {setup}; exec "$0" {arguments}"#);
        let mut command = Command::new("unshare");
        command.args(NAMESPACES);
        command.args(["sh", "-ec", &script, env!("CARGO_BIN_EXE_worker")]);
        let run = || env::spawn(self.adopt(command)).ended_within(START_DEADLINE);
        env::may_unshare(&NAMESPACES).then(run)
    }

    pub fn state(&self) -> Value {
        serde_json::from_slice(&fs::read(self.file("state.json")).unwrap()).unwrap()
    }

    pub fn group(&self) -> Pid {
        let id = fs::read_to_string(self.file("broker.pid")).unwrap();
        Pid::from_raw(id.trim().parse().unwrap()).unwrap()
    }

    pub fn signal_broker(&self, signal: Signal) {
        kill_process_group(self.group(), signal).unwrap();
    }

    /// The value of an Erlang expression in the broker, without white space.
    pub fn eval(&self, expression: &str) -> String {
        let installation = &self.state()["installation"];
        let [script, prefix] = ["script", "prefix"].map(|it| installation[it].as_str().unwrap());
        let mut command = Command::new(Path::new(script).with_file_name("rabbitmqctl"));
        let port = fs::read_to_string(self.file("epmd.port")).unwrap();
        command
            .args(["eval", &format!("{expression}.")])
            .current_dir(self.file(""))
            .env("HOME", self.file(""))
            .env("PATH", format!("{prefix}/bin:/usr/sbin:/usr/bin:/bin"))
            .env("LC_ALL", "C.UTF-8")
            .env("ERL_FLAGS", "+sbwt none +sbwtdcpu none +sbwtdio none")
            .env("ERL_EPMD_PORT", port)
            .env("RABBITMQ_NODENAME", "work-queue@localhost");
        let ended = env::spawn(command).ended_within(START_DEADLINE).expect(0);
        ended.stdout.split_whitespace().collect()
    }
}
