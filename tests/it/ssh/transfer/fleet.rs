//! A user, and hosts that see neither the user's directory nor each other's home.

use super::link::Link;
use crate::env::{self, Ended, Running};
use crate::ssh::hosts::{Hosts, PLAIN, Setup};
use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

/// Hides the user's directory, and gives the host a home of `$size` bytes, which has only the worker.
const OWN_DISKS: &str = r#"mount -t tmpfs none work
mkdir "$1.home"
mount -t tmpfs -o "size=$size" none "$1.home"
cp -a home/. "$1.home"
mount --bind "$1.home" home"#;

/// The sizes of files, by their relative paths. A directory has the size 0.
type Files = BTreeMap<String, u64>;

pub struct Fleet {
    links: HashMap<String, Link>,
    pub hosts: Hosts,
}

impl Fleet {
    /// Hosts with these names, or `None` if this user may not create namespaces.
    pub fn new(names: &[&str]) -> Option<Self> {
        let mut fleet = Self {
            links: HashMap::new(),
            hosts: Hosts::new(&[])?,
        };
        fs::create_dir(fleet.hosts.path("board")).unwrap();

        for name in names {
            fleet.add(name, "100m");
        }
        Some(fleet)
    }

    /// Adds a host whose home has this `size`.
    pub fn add(&mut self, name: &str, size: &str) {
        let script = &format!("size={size}\n{OWN_DISKS}");
        let link = Link::to(self.hosts.boot(name, Setup { script, ..PLAIN }));

        let address = format!("HostName 127.0.0.1\nPort {}", link.port);
        self.hosts
            .configure(&format!("Host {name}\nUser me\n{address}"));
        self.links.insert(name.to_owned(), link);
    }

    pub fn link(&self, host: &str) -> &Link {
        &self.links[host]
    }

    /// The user's shell, which runs `script` in the working directory.
    pub fn shell(&self, script: &str) -> Command {
        let worker = self.hosts.command("");
        let mut shell = Command::new("sh");
        shell.args(["-ec", &format!("umask 022; {script}")]);
        shell.current_dir(self.hosts.path("work"));
        shell.stdin(Stdio::null());
        for (name, value) in worker.get_envs() {
            match value {
                Some(value) => shell.env(name, value),
                None => shell.env_remove(name),
            };
        }

        let ssh = self.hosts.path("bin");
        let path = format!(
            "{}:{}:/usr/bin:/bin",
            ssh.display(),
            env::bin_dir().display()
        );
        shell.env("PATH", path).env_remove("TASK_QUEUE");
        shell.env("XDG_STATE_HOME", self.hosts.path("state"));
        shell.env("XDG_CACHE_HOME", self.hosts.path("cache"));
        shell
    }

    /// Runs a `script` that must succeed, and returns its stdout.
    pub fn sh(&self, script: &str) -> String {
        env::spawn(self.shell(script)).ended().expect(0).stdout
    }

    /// Starts `worker` with these `arguments`, which a shell splits.
    pub fn start(&self, arguments: &str) -> Running {
        env::spawn(self.shell(&format!("exec worker {arguments}")))
    }

    pub fn worker(&self, arguments: &str) -> Ended {
        self.start(arguments).ended()
    }

    /// Writes a shell script into the working directory. Its `$BOARD` is the only directory that all machines share.
    pub fn script(&self, name: &str, body: &str) {
        let board = self.hosts.path("board");
        let script = format!(
            "#!/bin/sh\nexport LC_ALL=C\nBOARD={}\n{body}\n",
            board.display()
        );
        self.hosts.write(&format!("work/{name}"), &script);
    }

    /// Creates a file in `$BOARD`.
    pub fn post(&self, name: &str) {
        self.hosts.write(&format!("board/{name}"), "");
    }

    /// Waits until a command has created a file in `$BOARD`.
    pub fn wait_for_post(&self, name: &str) {
        let path = self.hosts.path("board").join(name);
        env::wait_for(name, || path.exists().then_some(()));
    }

    /// What the user's `directory` holds, including hidden files.
    pub fn files_here(&self, directory: &str) -> Files {
        files_in(&self.hosts.path("work").join(directory))
    }

    /// The names of [`Self::files_here`], separated by spaces.
    pub fn listing(&self, directory: &str) -> String {
        let names: Vec<_> = self.files_here(directory).into_keys().collect();
        names.join(" ")
    }

    /// What jobs have put on `host`, apart from the worker.
    pub fn files_on(&self, host: &str) -> Files {
        let cached_worker = format!(".cache/work-queue/{}-", env!("CARGO_PKG_VERSION"));
        let mut files = files_in(&self.hosts.path_on(host, "home"));
        files.retain(|path, _| !path.starts_with(&cached_worker));
        files.retain(|path, _| ![".cache", ".cache/work-queue"].contains(&path.as_str()));
        files
    }

    #[track_caller]
    pub fn assert_hosts_are_clean(&self) {
        for host in self.links.keys() {
            assert_eq!(self.files_on(host), Files::new(), "on {host}");
        }
    }
}

impl Drop for Fleet {
    fn drop(&mut self) {
        let _ = self
            .shell("worker jobs --delete-older-than 0s --yes")
            .output();
    }
}

/// The bytes that a call with JSON events has sent and received.
pub fn traffic(ended: &Ended) -> [u64; 2] {
    let job = &ended.events("job")[0];
    ["bytes_sent", "bytes_received"].map(|name| job[name].as_u64().unwrap_or(0))
}

/// Whether some bytes of a file with this `name` are among `files`, in any directory.
pub fn has_part_of(files: &Files, name: &str) -> bool {
    files
        .iter()
        .any(|(path, size)| Path::new(path).ends_with(name) && *size > 0)
}

/// Lists all below `root`, while other processes may change it.
fn files_in(root: &Path) -> Files {
    let mut files = Files::new();
    let mut pending = vec![root.to_owned()];

    while let Some(directory) = pending.pop() {
        for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
            let Ok(file) = entry.metadata() else {
                continue;
            };

            let path = entry.path();
            let name = path.strip_prefix(root).unwrap().display().to_string();
            if file.is_dir() {
                files.insert(name, 0);
                pending.push(path);
            } else {
                files.insert(name, file.len());
            }
        }
    }
    files
}
