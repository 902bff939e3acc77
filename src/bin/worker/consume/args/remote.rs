//! The options of `worker -S`.

use clap::{ArgGroup, Args, ValueHint};
use std::ffi::OsString;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use wq_base::{Fault, Kind, decode, read_bounded};
use wq_ssh::{Host, HostList, merged, parse_workdir};

/// The advice that is shown if the hosts after `-S` were given as several words instead of one.
pub const HOST_LIST_TIP: &str = "-S takes one word; write -S node1,node2 or -S 'node[1-3]'";

/// The size limit of `--sshloginfile`. It is large because a scheduler's host file has a line for each CPU.
const MAX_FILE_KIB: u64 = 4096;

#[derive(Args, Debug)]
#[command(group = ArgGroup::new("hosts").multiple(true))]
pub struct RemoteArgs {
    /// Run this worker on each of HOSTS through ssh, as in `node1,8/node2`
    ///
    /// HOSTS are separated by commas or spaces, and `node[01-03,07]` is a range. `8/node2` gives node2 eight slots,
    /// and `:` is this machine. The worker copies itself to each host. There it runs in a directory with the same
    /// path as the current directory, with the same options and TASK_ variables. If the broker is on this machine's
    /// loopback address, the hosts reach it through ssh. If the connection to a host is lost, the worker tries to
    /// reconnect for as long as the job lasts.
    #[arg(short = 'S', long, value_name = "HOSTS", group = "hosts", value_hint = ValueHint::Hostname)]
    sshlogin: Vec<HostList>,

    /// Like -S, with the hosts in FILE; `#` starts a comment
    #[arg(long, visible_alias = "slf", value_name = "FILE", group = "hosts", value_hint = ValueHint::FilePath)]
    sshloginfile: Vec<PathBuf>,

    /// With -S: work in DIR on the hosts, and create it if necessary
    ///
    /// A relative DIR starts at each host's home directory. `.` stands for the current directory's path relative to
    /// your home: if you are in `~/a/b`, each host works in its own `~/a/b`.
    #[arg(long, alias = "wd", value_name = "DIR", requires = "hosts", value_parser = parse_workdir, value_hint = ValueHint::DirPath)]
    pub(super) workdir: Option<OsString>,

    /// With -S: give the hosts this machine's value of the variable NAME; may be repeated
    #[arg(long, value_name = "NAME", requires = "hosts", value_delimiter = ',', value_parser = variable_name)]
    pub(super) env: Vec<String>,
}

impl RemoteArgs {
    /// Whether the workers are started through the launcher, which also enters a directory for them.
    pub fn has_hosts(&self) -> bool {
        !self.sshlogin.is_empty() || !self.sshloginfile.is_empty() || self.workdir.is_some()
    }

    /// Makes the workers run their commands in `directory`. Without hosts, one worker runs on this machine.
    pub fn set_workdir(&mut self, directory: PathBuf) {
        self.workdir = Some(directory.into());
    }

    /// Adds the variable `name` to those of `--env`.
    pub fn add_variable(&mut self, name: &str) {
        self.env.push(name.to_owned());
    }

    /// Whether the argument `word` looks like a further host for `-S`, because it differs from the last host of `-S`
    /// only in a final number. Such arguments arise when the shell expands `-S node{1..3}` into several words.
    pub fn is_next_host(&self, word: &str) -> bool {
        let stem = |name: &str| {
            name.trim_end_matches(|c: char| c.is_ascii_digit())
                .to_owned()
        };
        let last = self.sshlogin.last().and_then(|list| list.0.last());
        last.is_some_and(|host| stem(&host.name) == stem(word) && stem(word) != word)
    }

    /// Returns the hosts of `-S` and `--sshloginfile`, without duplicates.
    pub(super) fn hosts(&self) -> Result<Vec<Host>, Fault> {
        let mut hosts: Vec<Host> = self
            .sshlogin
            .iter()
            .flat_map(|list| list.0.clone())
            .collect();

        for path in &self.sshloginfile {
            hosts.extend(read_hosts(path).map_err(|why| {
                let text = format!("cannot use --sshloginfile {}: {why}", path.display());
                Fault::new(Kind::Config, text)
            })?);
        }
        if hosts.is_empty() {
            hosts.push(Host::local());
        }
        Ok(merged(hosts))
    }
}

fn read_hosts(path: &Path) -> Result<Vec<Host>, String> {
    let bytes = read_bounded(path, MAX_FILE_KIB).map_err(|error| error.to_string())?;
    let mut text = Vec::new();
    decode(&bytes[..])
        .and_then(|mut decoded| decoded.read_to_end(&mut text))
        .map_err(|error| error.to_string())?;
    let text = String::from_utf8_lossy(&text).replace("\r\n", "\n");

    let mut hosts = Vec::new();
    for (number, line) in (1..).zip(text.split(['\n', '\r'])) {
        let line = line.split('#').next().unwrap_or_default();
        hosts.extend(HostList::parse(line).map_err(|why| format!("line {number}: {why}"))?);
    }

    if hosts.is_empty() {
        return Err("it names no host".to_owned());
    }
    Ok(hosts)
}

fn variable_name(name: &str) -> Result<String, &'static str> {
    if name.is_empty() || name == "_" || name.contains('=') {
        return Err(
            "it must be the name of a variable; to set one, write NAME=VALUE worker --env NAME",
        );
    }
    Ok(name.to_owned())
}
