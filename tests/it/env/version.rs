//! Broker versions, and notices for tests that do not apply to a broker or machine.

use super::Broker;
use amiquip::{AmqpValue, Connection};
use std::fmt;
use std::io::Write as _;
use std::process::Command;

/// A version of RabbitMQ: major, minor, patch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version(pub u32, pub u32, pub u32);

impl Version {
    /// The first number of each part counts, so that `4.3.0-rc.1` is 4.3.0.
    fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split('.').map(|part| {
            let digits = part.split(|c: char| !c.is_ascii_digit()).next()?;
            digits.parse().ok()
        });
        let mut next = || parts.next().flatten();
        Some(Self(next()?, next()?, next()?))
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.0, self.1, self.2)
    }
}

impl Broker {
    /// The version that the broker announces to clients.
    pub fn version(&self) -> Version {
        let connection = Connection::insecure_open(&self.url).unwrap();
        let printed = connection.server_properties().get("version").cloned();
        connection.close().unwrap();
        match printed {
            Some(AmqpValue::LongString(ref text)) => Version::parse(text),
            _ => None,
        }
        .unwrap_or_else(|| panic!("the broker announced no version: {printed:?}"))
    }
}

/// Prints why part of a test is skipped on this broker, even if the test passes.
pub fn report_skipped(version: Version, why: &str) {
    let why: Vec<&str> = why.lines().map(str::trim).collect();
    tell(&format!(
        "left out on RabbitMQ {version}: {}",
        why.join(" ")
    ));
}

/// Fails unless the program is installed, so that a missing program cannot pass for a result.
#[track_caller]
pub fn require_program(name: &str) {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path).any(|directory| directory.join(name).is_file());
    assert!(found, "{name} is not installed; run scripts/setup test");
}

/// Whether this user may run `unshare` with these arguments.
pub fn may_unshare(arguments: &[&str]) -> bool {
    require_program("unshare");
    let tried = Command::new("unshare").args(arguments).arg("true").output();
    let may = tried.unwrap().status.success();
    if !may {
        tell("left out on this machine: the user may not create such namespaces");
    }
    may
}

/// Whether this user may run `scripts/lib/power-cut`.
pub fn may_cut_power() -> bool {
    let mut check = Command::new(super::root().join("scripts/lib/power-cut"));
    let may = check.arg("--check").status().unwrap().success();
    if !may {
        tell("left out on this machine: a simulated power cut needs root and loop devices");
    }
    may
}

/// Whether this user may mount a file system through FUSE, in a namespace.
pub fn may_mount_fuse() -> bool {
    let mount =
        "mount -ci -t fuse -o fd=3,rootmode=40000,user_id=0,group_id=0 trial /tmp 3<> /dev/fuse";
    may_unshare(&["--mount", "sh", "-c", mount])
}

/// Whether the tests run as root, and so can act as other users.
pub fn is_root() -> bool {
    let is_root = rustix::process::geteuid().is_root();
    if !is_root {
        tell("left out on this machine: it needs root");
    }
    is_root
}

pub fn tell(what: &str) {
    let test = std::thread::current();
    let line = format!("{}: {what}\n", test.name().unwrap_or("a test"));
    // The test runner would capture `eprintln!`.
    std::io::stderr().write_all(line.as_bytes()).unwrap();
}
