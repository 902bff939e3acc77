//! The command line of `ssh`, and the meaning of its messages.

use crate::child::withhold_variables;
use crate::protocol::MAX_SUSPENSION;
use crate::supervisor::Failure;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};
use std::time::Duration;

const CHANGED_KEY: &str = "REMOTE HOST IDENTIFICATION HAS CHANGED";

/// What the user's ssh configuration says about a host.
#[derive(Default)]
pub(super) struct SshConfig {
    pub connect_timeout: Option<Duration>,
    pub has_proxy: bool,
}

impl SshConfig {
    /// Reads the configuration of `host` with `ssh -G`, which does not connect. Errors are ignored, because `ssh`
    /// reports them again when it connects.
    pub(crate) fn of(host: &str) -> Self {
        let mut command = Command::new("ssh");
        command.args(["-G", "-T", "--", host]).process_group(0);
        withhold_variables(&mut command);
        let output = command.stdin(Stdio::null()).output();
        let text = output.map_or_default(|output| output.stdout);

        let mut config = Self::default();
        for line in String::from_utf8_lossy(&text).lines() {
            match line.split_once(' ') {
                Some(("connecttimeout", seconds)) => {
                    config.connect_timeout = seconds
                        .parse::<u32>()
                        .ok()
                        .map(|seconds| Duration::from_secs(seconds.into()));
                }
                Some(("proxyjump" | "proxycommand", _)) => config.has_proxy = true,
                _ => {}
            }
        }
        config
    }
}

/// Builds the `ssh` command that runs `sh` on `host`.
pub(super) fn command(host: &str, connect_timeout: Duration) -> Command {
    // The keepalive limit of ssh can be long, because this program detects unresponsive hosts itself. The limit only
    // serves to end an `ssh` that is left behind after this process was killed.
    let minutes = MAX_SUSPENSION.as_secs() / 60;
    let timeouts = format!(
        "ConnectTimeout={} ServerAliveInterval=60 ServerAliveCountMax={minutes}",
        connect_timeout.as_secs().max(1)
    );

    // Override settings that the user may have configured for interactive logins. An open shared connection
    // (`ControlMaster`) is still used.
    let overrides =
        "BatchMode=yes ControlMaster=no RemoteCommand=none ExitOnForwardFailure=no LogLevel=INFO";

    let mut command = Command::new("ssh");
    for option in timeouts.split(' ').chain(overrides.split(' ')) {
        command.arg("-o").arg(option);
    }

    // The second `ssh` that connects to a jump host does not inherit `BatchMode`, and so might ask for a password. Make
    // such prompts fail by setting the askpass program to `false`.
    command
        .env("SSH_ASKPASS_REQUIRE", "force")
        .env("SSH_ASKPASS", "false");

    // The user's login shell may be any shell, but all of them understand `exec /bin/sh`.
    command.args(["-T", "--", host, "exec /bin/sh"]);
    command
}

/// Returns a permanent failure if the stderr `lines` of ssh say that the host key has changed.
pub(super) fn changed_key(lines: &[String]) -> Option<Failure> {
    let text =
        "its host key has changed; if you expect that, remove the old one with `ssh-keygen -R`";
    if lines.iter().any(|line| line.contains(CHANGED_KEY)) {
        return Some(Failure::permanent(text.to_owned()));
    }
    None
}

/// Returns a failure if the stderr `lines` of ssh say that the login was refused. The failure is permanent, because
/// repeating the login would not help, and might get this machine banned.
pub(super) fn refusal(lines: &[String], host: &str) -> Option<Failure> {
    let signs = [
        "Permission denied (",
        "Host key verification failed",
        "Too many auth",
    ];
    // The server's banner comes before the messages of ssh.
    let line = lines
        .iter()
        .rfind(|line| signs.iter().any(|sign| line.contains(sign)))?;

    let line = line.trim_end_matches('.');
    let text = format!(
        "{line}; `ssh {host}` must work without a prompt, by a key or an open ControlMaster"
    );
    changed_key(lines).or(Some(Failure::permanent(text)))
}
