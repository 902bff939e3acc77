//! Starts the worker on a host, as the `Assignment` from `worker -S` describes.

use super::files::{self, Files};
use super::{admission, notices};
use crate::host_setup::is_setting;
use crate::protocol::Assignment;
use anyhow::{Context as _, Result};
use crossbeam_channel::Sender;
use std::ffi::OsString;
use std::io::{Seek as _, Write as _};
use std::net::{Ipv4Addr, TcpListener};
use std::path::{self, Path};
use std::process::{Child, Stdio};
use std::{env, fs};
use url::Url;
use wq_base::helper::{Role, own_executable};
use wq_base::{Endpoint, Scheme};
use wq_slots::sink::Notice;

pub(super) struct Started {
    pub worker: Child,
    /// The index and the local listening socket of each broker node that the worker reaches through the ssh tunnel.
    pub listeners: Vec<(usize, TcpListener)>,
    pub notices: Option<Sender<Notice>>,
    pub files: Option<Files>,
}

/// Starts the worker that `assignment` describes, and listens on a local port for each tunnelled broker node. This also
/// changes the working directory of this process.
pub(super) fn start(assignment: &Assignment) -> Result<Started> {
    let BrokerRoutes { urls, listeners } = route_to_broker(assignment)?;
    if assignment.is_remote && !listeners.is_empty() {
        admission::check_host()?;
    }

    let executable = env::current_exe()?;
    let mut command = Role::Dependent.command()?;
    command.arg(own_executable()?).args(&assignment.arguments);

    // The `TASK_` variables of `worker -S` replace those of this host.
    for (name, _) in env::vars_os().filter(|(name, _)| is_setting(name)) {
        command.env_remove(name);
    }
    command.envs(assignment.environment.iter().cloned());
    command.env("AMQP_URL", urls.join(","));
    if assignment.sends_tasks {
        command.env("PATH", path_with_new_task(assignment, &executable));
    }

    // The worker inherits the working directory of this process.
    let working_directory = enter_directory(assignment)?;
    command.env("PWD", working_directory);

    command.stdin(Stdio::null());
    if let Some(content) = &assignment.stdin {
        let mut file = tempfile::tempfile().context("cannot create a temporary file in TMPDIR")?;
        file.write_all(content)?;
        file.rewind()?;
        command.stdin(file);
    }
    command.stdout(Stdio::piped()).stderr(Stdio::piped());

    // Add the pipes for the notices of `worker run` and for `--transfer`. The worker's ends must stay open until the
    // worker has started and inherited them.
    let (_notice_reader, notices) = if assignment.gets_notices {
        let (reader, sender) = notices::attach(&mut command)?;
        (Some(reader), Some(sender))
    } else {
        (None, None)
    };
    let (files, _worker_pipe_ends) = files::attach(assignment, &mut command)?.unzip();

    Ok(Started {
        worker: command.spawn().context("cannot start the worker")?,
        listeners,
        notices,
        files,
    })
}

/// How the worker reaches the broker's nodes.
struct BrokerRoutes {
    urls: Vec<String>,
    /// The index and the local listening socket of each tunnelled node.
    listeners: Vec<(usize, TcpListener)>,
}

/// Listens on a local port for each tunnelled broker node, and points that node's URL to the port.
fn route_to_broker(assignment: &Assignment) -> Result<BrokerRoutes> {
    let mut urls = Vec::new();
    let mut listeners = Vec::new();
    for (node, (url, is_tunnelled)) in assignment.nodes.iter().enumerate() {
        if *is_tunnelled {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))
                .context("cannot listen on 127.0.0.1")?;
            let port = listener.local_addr()?.port();
            urls.push(through_tunnel(url, port).context("invalid URL")?);
            listeners.push((node, listener));
        } else {
            urls.push(url.clone());
        }
    }
    Ok(BrokerRoutes { urls, listeners })
}

/// Returns the worker's `PATH` with the directory of `executable` appended, so that commands can call `new_task`. That
/// directory contains `new_task` whether this program was installed on the host or copied there by `-S`.
fn path_with_new_task(assignment: &Assignment, executable: &Path) -> OsString {
    let given = assignment
        .environment
        .iter()
        .find(|(name, _)| name == "PATH");
    let path = given
        .map(|(_, path)| path.clone())
        .or_else(|| env::var_os("PATH"));

    let directory = executable.parent().unwrap_or(executable).as_os_str();
    [&path.unwrap_or_else(|| "/usr/bin:/bin".into()), directory].join(":".as_ref())
}

/// Makes the first usable path of `assignment.directories` the working directory, and returns its absolute path.
fn enter_directory(assignment: &Assignment) -> Result<OsString> {
    let first = assignment
        .directories
        .first()
        .context("no directory is given")?;
    let shown = first.to_string_lossy();

    if assignment.creates_directory {
        fs::create_dir_all(first).with_context(|| format!("cannot create {shown}"))?;
    }

    let try_one = |name: &OsString| {
        let directory = path::absolute(name)?;
        env::set_current_dir(&directory).map(|()| directory.into_os_string())
    };
    try_one(first).or_else(|error| {
        let other = assignment.directories[1..]
            .iter()
            .find_map(|name| try_one(name).ok());
        other.with_context(|| {
            format!("cannot enter {shown}: {error}; --workdir names another directory, and `worker run --transfer` needs none")
        })
    })
}

/// Rewrites the `url` of a broker node to point to `port` on localhost, where the ssh tunnel listens. TLS still
/// verifies the certificate against the node's original host name.
fn through_tunnel(url: &str, port: u16) -> Option<String> {
    let node = Endpoint::parse(url).ok()?;
    let mut url = Url::parse(url).ok()?;
    url.set_host(Some("127.0.0.1")).ok()?;
    url.set_port(Some(port)).ok()?;

    if node.scheme == Scheme::Tls && node.server_name.is_none() {
        let query = url.query().unwrap_or_default().trim_end_matches('&');
        let query = format!("{query}&server_name_indication={}", node.host);
        url.set_query(Some(query.trim_start_matches('&')));
    }
    Some(url.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tunnel_changes_only_the_address() {
        for (url, server_name) in [
            ("amqp://", None),
            ("amqp://me:a%2Fb@[::1]:99/jobs?heartbeat=5", None),
            ("amqps://localhost", Some("localhost")),
            ("amqps://[::1]?heartbeat=5&", Some("::1")),
            ("amqps://localhost?server_name_indication=mq", Some("mq")),
        ] {
            let node = Endpoint::parse(url).unwrap();
            let tunnelled = Endpoint::parse(&through_tunnel(url, 7).unwrap()).unwrap();
            let expected = Endpoint {
                host: "127.0.0.1".to_owned(),
                port: 7,
                server_name: server_name.map(str::to_owned),
                ..node
            };
            assert_eq!(tunnelled, expected, "{url}");
        }
    }
}
