//! Turns the configuration and the environment of `worker -S` into what each host runs.

use crate::gate::Gate;
use crate::host::Host;
use crate::install::Installer;
use crate::protocol::{Assignment, MAX_SUSPENSION, Predecessor};
use crate::{BrokerAccess, LaunchConfig};
use anyhow::Result;
use std::ffi::OsString;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{env, io};
use uuid::Uuid;
use wq_amqp::connector::Connector;
use wq_amqp::is_listening;
use wq_amqp::login::try_login;
use wq_base::command_text::{Destination, Part};
use wq_base::output::Report;
use wq_base::output::marked::MARK_VARIABLE;
use wq_base::{
    Endpoint, Fault, Kind, WhenInterrupted, read_bounded, split_urls, working_directory,
};
use wq_files::transfer::Server;
use wq_slots::sink::{Hosted, JobSettings};

/// The size limit of `--cacert`. For comparison, a system's whole CA bundle has about 220 KiB.
const MAX_CACERT_KIB: u64 = 4096;

/// The maximum number of simultaneous logins through a proxy. By default, the sshd of a jump host starts to drop
/// connections beyond ten unfinished logins.
const PROXY_LOGINS: usize = 8;

/// RabbitMQ's default heartbeat. A connection uses the shorter of the broker's and the client's heartbeat.
const BROKER_HEARTBEAT: Duration = Duration::from_secs(60);

/// The minimum time for which a host keeps running commands without hearing from `worker -S`. With a shorter time, the
/// commands could be suspended even though the network works.
const MIN_LEASE: Duration = Duration::from_millis(1750);

/// The settings from which the worker on every host of `-S` is started.
pub(super) struct HostSetup {
    /// Copies this executable to the hosts and starts it there. `None` if no host needs ssh.
    pub installer: Option<Installer>,
    pub proxy_logins: Gate,
    /// The unique text that distinguishes the workers' own messages from the output of their commands.
    pub mark: String,
    /// The job's settings under `worker run -S`, or `None` for a plain `worker -S`. They become [`Hosted::run`].
    pub run: Option<JobSettings>,
    /// Serves the files of `--transfer`.
    pub files: Option<Arc<Server>>,
    connect_timeout: Duration,
    heartbeat: Duration,
    has_several_hosts: bool,
    /// The URLs of the broker's nodes, with passwords.
    nodes: Vec<(String, Endpoint)>,
    options: Vec<OsString>,
    command: Vec<OsString>,
    workdir: Option<OsString>,
    /// The path of this process's working directory as the shell shows it, with symbolic links unresolved.
    directory: PathBuf,
    environment: Vec<(OsString, OsString)>,
    cacert: Option<Vec<u8>>,
}

/// Returns each of the broker's `urls` together with its endpoint.
fn parse_nodes(urls: &str) -> Result<Vec<(String, Endpoint)>, Fault> {
    split_urls(urls)
        .into_iter()
        .map(|url| Ok((url.to_owned(), Endpoint::parse(url)?)))
        .collect()
}

/// Returns the cache directory that the workers' `environment` sets.
fn cache_directory(environment: &[(OsString, OsString)]) -> Option<&str> {
    let (_, path) = environment
        .iter()
        .find(|(name, _)| name == "XDG_CACHE_HOME")?;
    path.to_str()
}

impl HostSetup {
    pub(crate) fn new(config: &LaunchConfig, report: &Report) -> Result<Self> {
        let LaunchConfig { hosts, broker, .. } = config;

        let environment = environment(config.variables, report);
        let installer = if hosts.iter().all(Host::is_local) {
            None
        } else {
            Some(Installer::new(cache_directory(&environment))?)
        };

        Ok(Self {
            installer,
            proxy_logins: Gate::new(PROXY_LOGINS),
            mark: format!("<{}>", Uuid::now_v7()),
            run: None,
            files: None,
            connect_timeout: broker.connect_timeout,
            heartbeat: broker.heartbeat,
            has_several_hosts: hosts.len() > 1,
            nodes: parse_nodes(&broker.urls)?,
            options: config.options.clone(),
            command: config.command.to_vec(),
            workdir: config.workdir.clone(),
            directory: working_directory()?,
            environment,
            cacert: broker.cacert.as_deref().map(read_cacert).transpose()?,
        })
    }

    /// Returns how long a host may be silent before another worker takes over its tasks. This is two heartbeat
    /// intervals, the same time for which the broker tolerates a silent connection.
    pub(crate) fn silence_timeout(&self) -> Duration {
        self.heartbeat * 2
    }

    /// Returns how long a host may go on running commands after contact with it is lost. This time ends shortly before
    /// another worker could get the host's tasks, so that no task runs in two places at once.
    pub(crate) fn lease(&self) -> Duration {
        let takeover = if self.is_tunnelled() {
            self.silence_timeout().min(MAX_SUSPENSION)
        } else {
            // The broker closes a connection, and requeues its tasks, after two heartbeat intervals of silence. One
            // interval may already have passed when the network fails, so rely on only one interval.
            self.heartbeat.min(BROKER_HEARTBEAT)
        };
        MIN_LEASE.max(takeover * 7 / 8)
    }

    /// Returns the connect timeout for ssh. An explicit `--connect-timeout` comes first, then the value `configured`
    /// for the host in the user's ssh configuration, and then this program's default.
    pub(crate) fn connect_timeout(&self, configured: Option<Duration>) -> Duration {
        match configured {
            Some(timeout) if !self.has_option("connect-timeout") => timeout,
            _ => self.connect_timeout,
        }
    }

    /// Builds a connector for this process's own connections to the broker. It reuses the parsed URLs, because the
    /// password file may be a pipe that cannot be read again.
    pub(crate) fn connector(
        &self,
        broker: &BrokerAccess,
        name: String,
        interrupt: WhenInterrupted,
    ) -> Result<Connector, Fault> {
        let endpoints = self.nodes.iter().map(|(_, node)| node.clone()).collect();
        (broker.make_connector)(endpoints, name, interrupt)
    }

    pub(crate) fn has_option(&self, name: &str) -> bool {
        let flag = format!("--{name}");
        self.options
            .iter()
            .any(|option| option.to_string_lossy().split('=').next() == Some(&flag))
    }

    /// Whether any broker node has a loopback address, so that the hosts must reach it through the ssh tunnel.
    pub(crate) fn has_tunnel(&self) -> bool {
        self.nodes.iter().any(|(_, node)| node.is_loopback())
    }

    /// Whether all broker nodes have loopback addresses, so that the hosts reach the broker only through the ssh
    /// tunnel.
    pub(crate) fn is_tunnelled(&self) -> bool {
        self.nodes.iter().all(|(_, node)| node.is_loopback())
    }

    pub(crate) fn sends_receipts(&self) -> bool {
        let run = self.run.as_ref();
        run.is_some_and(|run| Hosted::needs_receipts(self.is_tunnelled(), run))
    }

    /// Returns a function that connects to the tunnelled broker node with the index `node`.
    pub(crate) fn dialer(&self, node: usize) -> impl FnOnce() -> io::Result<TcpStream> + use<> {
        let node = self.nodes.get(node).filter(|(_, node)| node.is_loopback());
        let address = node.map(|(_, node)| (node.host.clone(), node.port));
        move || TcpStream::connect(address.ok_or(io::ErrorKind::InvalidInput)?)
    }

    /// Returns the connection error if all broker nodes are reached through the tunnel and none of them is
    /// listening.
    pub(crate) fn check_tunnel_targets(&self) -> Option<Fault> {
        let is_down = |(_, node): &(_, Endpoint)| !is_listening(node, self.connect_timeout);
        let (_, node) = self.nodes.first()?;
        if !self.is_tunnelled() || !self.nodes.iter().all(is_down) {
            return None;
        }

        try_login(node).err()
    }

    /// Builds the message that tells the agent (this program's helper process on `host`) how to run the worker there.
    pub(crate) fn assignment(&self, host: &Host, predecessor: Option<Predecessor>) -> Assignment {
        let mark = (MARK_VARIABLE.into(), self.mark.clone().into());
        Assignment {
            directories: self.directories(host),
            creates_directory: self.workdir.is_some(),
            arguments: self.arguments(host),
            environment: self.environment.iter().cloned().chain([mark]).collect(),
            nodes: self
                .nodes
                .iter()
                .map(|(url, node)| (self.url_for_hosts(url), node.is_loopback()))
                .collect(),
            is_remote: !host.is_local(),
            sends_tasks: self.has_option("pass-url"),
            gets_notices: self.run.is_some(),
            transfers: self.files.is_some(),
            stdin: self.cacert.clone(),
            lease: self.lease(),
            predecessor,
        }
    }

    /// Whether the broker URL that `--pass-url` gives to the tasks' commands needs a long connect timeout. It does if
    /// the commands connect through the ssh tunnel, because the tunnel stalls while this process's stdout is blocked.
    /// Returns `false` if the URL already sets a timeout, or if the broker has another node to try.
    fn commands_need_long_timeout(&self) -> bool {
        let needs_no_timeout =
            |node: &Endpoint| node.is_loopback() && node.options.connect_timeout.is_none();
        self.has_option("pass-url")
            && matches!(&self.nodes[..], [(_, node)] if needs_no_timeout(node))
    }

    fn url_for_hosts(&self, url: &str) -> String {
        if !self.commands_need_long_timeout() {
            return url.to_owned();
        }

        let url = url.trim_end_matches(['?', '&']);
        let separator = if url.contains('?') { '&' } else { '?' };
        format!(
            "{url}{separator}connection_timeout={}",
            MAX_SUSPENSION.as_millis()
        )
    }

    /// Returns the paths that `host` tries as its working directory, in order. Without `--workdir`, they are this
    /// process's working directory as the shell shows it, and then with symbolic links resolved, because either path
    /// may be the one that exists on the host.
    fn directories(&self, host: &Host) -> Vec<OsString> {
        let home = env::var_os("HOME").filter(|_| !host.is_local());
        let below_home = home.and_then(|home| self.directory.strip_prefix(home).ok());

        match (&self.workdir, below_home) {
            (Some(name), Some(path)) if name == "." => vec![Path::new(".").join(path).into()],
            (Some(name), _) if name != "." => vec![name.clone()],
            // Under `--transfer` the commands run in scratch directories, so the worker stays where the login has put it.
            (None, _) if self.files.is_some() => vec![".".into()],
            _ => {
                let physical = self.directory.canonicalize().ok();
                [self.directory.clone()]
                    .into_iter()
                    .chain(physical)
                    .map(Into::into)
                    .collect()
            }
        }
    }

    /// Returns the command line of the worker on `host`: the user's options, some added options, and the command.
    fn arguments(&self, host: &Host) -> Vec<OsString> {
        // A hidden option tells the worker about its host.
        let hosted = Hosted {
            alias: (!host.is_local()).then(|| host.name.clone()),
            slots: host.slots,
            shares: host.shares,
            is_tunnelled: self.is_tunnelled(),
            has_peers: self.has_several_hosts,
            run: self.run.clone(),
        };
        let hosted = serde_json::to_string(&hosted).unwrap_or_default();

        let mut arguments = self.options.clone();
        arguments.push(format!("--internal-hosted={hosted}").into());
        if self.cacert.is_some() {
            // The host lacks the file, so the worker gets its content on stdin.
            arguments.push("--cacert=/dev/stdin".into());
        }
        if self.commands_need_long_timeout() && !self.has_option("connect-timeout") {
            // The long timeout that was added to the URL is meant only for the tasks' commands, so give the worker the
            // normal timeout explicitly.
            arguments
                .push(format!("--connect-timeout={}ms", self.connect_timeout.as_millis()).into());
        }

        arguments.push("--".into());
        arguments.extend_from_slice(&self.command);
        arguments
    }
}

/// Whether the environment variable `name` starts with `TASK_`. `worker -S` copies all such variables to every host.
pub(super) fn is_setting(name: &OsString) -> bool {
    name.as_encoded_bytes().starts_with(b"TASK_")
}

/// Returns the environment for the hosts: all `TASK_` variables, and the variables in `names`. A name may also
/// refer to an exported bash function.
fn environment(names: &[String], report: &Report) -> Vec<(OsString, OsString)> {
    let mut variables: Vec<_> = env::vars_os()
        .filter(|(name, _)| is_setting(name))
        .collect();

    for (position, name) in (1..).zip(names) {
        let forms = [name.clone(), format!("BASH_FUNC_{name}%%")];
        let found = forms
            .into_iter()
            .find_map(|name| Some((name.clone().into(), env::var_os(name)?)));
        match found {
            Some(variable) => variables.push(variable),
            None => report.warn_always(&no_such_variable(name, position)),
        }
    }
    variables
}

/// Returns the warning for the `name` at this `position` among those of `--env`. After `--env $KEY`, the name is a key.
fn no_such_variable(name: &str, position: usize) -> String {
    let option = if Part::Name.may_quote(name.as_bytes(), Destination::Stderr) {
        format!("--env {name}")
    } else {
        format!("name {position} of --env")
    };
    format!("{option}: there is no such variable; is it exported?")
}

fn read_cacert(path: &Path) -> Result<Vec<u8>, Fault> {
    read_bounded(path, MAX_CACERT_KIB).map_err(|error| {
        let text = format!("cannot read --cacert {}: {error}", path.display());
        Fault::new(Kind::Config, text)
    })
}
