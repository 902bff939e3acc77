//! Hosts that run a real sshd as a user without privileges.
//!
//! Each has its own namespaces, with no network but loopback, so the shared broker is reachable only through
//! ssh. All share one home and one working directory.

use crate::env::{self, Running};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use ring::digest::{SHA256, digest};
use std::collections::HashMap;
use std::fs;
use std::io::Write as _;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use tempfile::TempDir;

const NAMESPACES: [&str; 7] = [
    "--map-root-user",
    "--net",
    "--mount",
    "--uts",
    "--pid",
    "--fork",
    "--kill-child",
];

/// Sets up host `$1` with the command `$2`, prints its process ID as seen from outside, and waits.
const BOOT: &str = r#"
read -r pid _ < /proc/self/stat
mount -t proc proc /proc
hostname "$1"
ip link set lo up
mount --bind "$1.passwd" /etc/passwd
eval "$2"
echo "$pid"
cat"#;

const WORKER: &str = env!("CARGO_BIN_EXE_worker");

/// The name under which a host caches this build.
static BUILD: LazyLock<String> = LazyLock::new(|| {
    let hash = BASE64_URL_SAFE_NO_PAD.encode(digest(&SHA256, &fs::read(WORKER).unwrap()));
    format!("{}-{hash:.16}", env!("CARGO_PKG_VERSION"))
});

/// What a host has that others lack.
#[derive(Clone, Copy)]
pub struct Setup<'a> {
    pub shell: &'a str,
    /// A shell command, which may change the host's mounts.
    pub script: &'a str,
    /// Options for sshd.
    pub sshd: &'a str,
}

pub const PLAIN: Setup = Setup {
    shell: "/bin/sh",
    script: "",
    sshd: "",
};

pub struct Hosts {
    /// The first process of each host, and its ID.
    inits: HashMap<String, (Running, String)>,
    directory: TempDir,
    pub queue: String,
}

impl Hosts {
    /// Plain hosts with these names, or `None` if this user may not create namespaces. They have the worker
    /// already, because copying it takes two seconds of CPU time.
    pub fn new(names: &[&str]) -> Option<Self> {
        let hosts = Self::without_worker(names)?;
        let cache = hosts.path("home/.cache/work-queue").join(&*BUILD);
        fs::create_dir_all(&cache).unwrap();
        symlink(WORKER, cache.join("worker")).unwrap();
        Some(hosts)
    }

    /// Hosts to which the launcher must copy itself.
    pub fn without_worker(names: &[&str]) -> Option<Self> {
        if !env::may_unshare(&NAMESPACES) {
            return None;
        }
        let is_installed = fs::exists("/usr/sbin/sshd").unwrap();
        assert!(
            is_installed,
            "sshd is not installed; run scripts/setup test"
        );
        let mut hosts = Self {
            inits: HashMap::new(),
            directory: tempfile::tempdir().unwrap(),
            queue: env::unique("launch"),
        };
        let mut setup = Command::new(env::root().join("scripts/lib/ssh-setup"));
        setup.arg(hosts.directory.path());
        env::spawn(setup).ended().expect(0);
        // The default key exchange takes ten times as long.
        hosts.configure("KexAlgorithms curve25519-sha256");
        for name in ["home", "work"] {
            fs::create_dir(hosts.path(name)).unwrap();
        }
        for name in names {
            hosts.add(name, PLAIN);
        }
        Some(hosts)
    }

    pub fn add(&mut self, name: &str, setup: Setup) {
        let sshd = self.boot(name, setup);
        self.configure(&format!("Host {name}\nUser me\nProxyCommand {sshd}"));
    }

    /// Starts a host that ssh does not know yet. Returns the shell command that serves one login on stdin and stdout.
    pub fn boot(&mut self, name: &str, setup: Setup) -> String {
        let home = self.path("home");
        let passwd = format!("me:x:1000:1000::{}:{}\n", home.display(), setup.shell);
        self.write(&format!("{name}.passwd"), &passwd);
        let mut command = Command::new("unshare");
        command
            .args(NAMESPACES)
            .args(["sh", "-ec", BOOT, "sh", name, setup.script]);
        command.env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin");
        command
            .current_dir(self.directory.path())
            .stdin(Stdio::piped());
        let mut first = env::spawn(command);
        let pid = first.line();
        self.inits.insert(name.to_owned(), (first, pid));
        format!(
            "{} unshare --map-user=1000 --map-group=1000 /usr/sbin/sshd -i -E /dev/null -f {} {}",
            self.enter(name),
            self.path("sshd_config").display(),
            setup.sshd
        )
    }

    /// Appends to the settings of ssh.
    pub fn configure(&self, lines: &str) {
        let config = fs::File::options()
            .append(true)
            .open(self.path("ssh_config"));
        writeln!(config.unwrap(), "{lines}").unwrap();
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Like [`Self::path`], but among the mounts of `host`.
    pub fn path_on(&self, host: &str, name: &str) -> PathBuf {
        let pid = &self.inits[host].1;
        format!("/proc/{pid}/root{}", self.path(name).display()).into()
    }

    /// Writes an executable file.
    pub fn write(&self, name: &str, content: &str) {
        let path = self.path(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, content).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }

    /// Waits until a task has created this file in the working directory.
    pub fn wait_for_file(&self, name: &str) {
        env::wait_for(name, || self.path("work").join(name).exists().then_some(()));
    }

    pub fn send(&self, bodies: &[&str]) {
        env::new_task(env::shared(), &self.queue, &[&["--each"], bodies].concat()).expect(0);
    }

    /// `worker` with these space-separated options, and the settings in its environment.
    pub fn command(&self, options: &str) -> Command {
        let mut command = env::command("worker");
        let path = format!("{}:/usr/bin:/bin", self.path("bin").display());
        command.env("PATH", path).current_dir(self.path("work"));
        command
            .env("AMQP_URL", &env::shared().url)
            .env("TASK_QUEUE", &self.queue);
        command.args(options.split(' '));
        command
    }

    /// Starts `worker`, which runs `script` with the task in `$1`.
    pub fn launch(&self, options: &str, script: &str) -> Running {
        let mut command = self.command(options);
        command.args(["--", "sh", "-c", script, "sh", "{}"]);
        // A launcher stops only in a group that a shell could continue.
        command.process_group(0);
        env::spawn(command)
    }

    /// The ID and name of each process that logins have started on a host.
    pub fn processes(&self, host: &str) -> Vec<(String, String)> {
        let entries = fs::read_dir(format!("/proc/{}/root/proc", self.inits[host].1));
        let processes = entries.unwrap().flatten().filter_map(|entry| {
            let stat = fs::read_to_string(entry.path().join("stat")).ok()?;
            let (id, rest) = stat.split_once(" (")?;
            let (name, rest) = rest.rsplit_once(") ")?;
            let is_ours = id != "1" && name != "cat" && !rest.starts_with('Z');
            (is_ours && entry.file_name() == id).then(|| (id.to_owned(), name.to_owned()))
        });
        processes.collect()
    }

    /// Signals the host's processes whose name starts with `prefix`.
    pub fn signal(&self, host: &str, signal: &str, prefix: &str) {
        let found = self.processes(host).into_iter();
        let ids: Vec<_> = found
            .filter(|(_, name)| name.starts_with(prefix))
            .map(|(id, _)| id)
            .collect();
        assert!(!ids.is_empty(), "no {prefix} on {host}");
        let kill = format!(
            "{} sh -c 'kill -{signal} {}'",
            self.enter(host),
            ids.join(" ")
        );
        // Short-lived processes may be gone by now.
        Command::new("sh").args(["-c", &kill]).output().unwrap();
    }

    /// Waits until no process of the host is left, apart from those whose name starts with `except`.
    pub fn wait_until_idle(&self, host: &str, except: Option<&str>) {
        env::wait_until("the host's processes to end", || {
            let mut left = self.processes(host);
            left.retain(|(_, name)| except.is_none_or(|prefix| !name.starts_with(prefix)));
            left.is_empty().then_some(()).ok_or(format!("{left:?}"))
        });
    }

    /// Waits until a process of the host with this name is stopped, as by SIGSTOP.
    pub fn wait_until_stopped(&self, host: &str, name: &str) {
        env::wait_for("a stopped process", || {
            let mut named = self.processes(host).into_iter().filter(|it| it.1 == name);
            let stat =
                |id: &str| fs::read_to_string(self.proc_path(host, id, "stat")).unwrap_or_default();
            named
                .any(|(id, _)| stat(&id).contains(") T "))
                .then_some(())
        });
    }

    /// Opens the far ends of the agent's stdin and stdout.
    pub fn open_agent_pipes(&self, host: &str) -> [fs::File; 2] {
        let id = self.find(host, "--internal-agent");
        let open = |name| {
            fs::File::options()
                .read(true)
                .write(true)
                .open(self.proc_path(host, &id, name))
        };
        ["fd/0", "fd/1"].map(|name| open(name).unwrap())
    }

    /// Stops the host's worker, but not its agent.
    pub fn freeze_worker(&self, host: &str) {
        let id = self.find(host, "--internal-hosted");
        let kill = format!("{} sh -c 'kill -STOP {id}'", self.enter(host));
        Command::new("sh").args(["-c", &kill]).output().unwrap();
    }

    /// Makes further logins to the host fail.
    pub fn refuse_logins(&self, host: &str) {
        self.write(&format!("{host}.passwd"), "me:x:1000:1000::/:/bin/false\n");
    }

    pub fn wait_for_ready(&self, count: u32) {
        env::wait_until("the tasks in the queue", || {
            let status = env::spawn(self.command("status --log-format json")).ended();
            (status.events("status")[0]["waiting"] == count)
                .then_some(())
                .ok_or(status)
        });
    }

    /// The ID of the host's process that has this argument.
    fn find(&self, host: &str, argument: &str) -> String {
        let has_argument = |(id, _): &(String, String)| {
            let line = fs::read_to_string(self.proc_path(host, id, "cmdline"));
            line.is_ok_and(|line| line.contains(argument))
        };
        self.processes(host)
            .into_iter()
            .find(has_argument)
            .unwrap()
            .0
    }

    fn proc_path(&self, host: &str, id: &str, name: &str) -> String {
        format!("/proc/{}/root/proc/{id}/{name}", self.inits[host].1)
    }

    /// The command prefix that enters a host.
    fn enter(&self, host: &str) -> String {
        let pid = &self.inits[host].1;
        format!("nsenter --target {pid} --user --net --mount --uts --pid --preserve-credentials")
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        // `nsenter` stops when its child does, and would then outlive the host.
        for host in self.inits.keys() {
            let pattern = format!("^{} ", self.enter(host));
            let _ = Command::new("pkill")
                .args(["-CONT", "-f", &pattern])
                .output();
        }
        self.inits.clear();
        // `worker delete` refuses until the broker has noticed that the workers are gone.
        for _ in 0..20 {
            let deletion = self.command("delete --yes").output().unwrap();
            let is_missing =
                String::from_utf8_lossy(&deletion.stderr).contains("there is no queue");
            if deletion.status.success() || is_missing {
                break;
            }
        }
    }
}
