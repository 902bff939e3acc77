//! The command line of `ssh`, and the meaning of its messages.

use super::protocol::MAX_SUSPENSION;
use super::supervisor::Failure;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};
use std::time::Duration;

const CHANGED_KEY: &str = "REMOTE HOST IDENTIFICATION HAS CHANGED";

/// What the user's configuration says about a host.
#[derive(Default)]
pub(super) struct SshConfig {
    pub connect_timeout: Option<Duration>,
    pub has_proxy: bool,
}

impl SshConfig {
    /// Reads the configuration of `host` with `ssh -G`, which does not connect. Errors are ignored, because `ssh`
    /// reports them again when it connects.
    pub fn of(host: &str) -> Self {
        let mut command = Command::new("ssh");
        command.args(["-G", "-T", "--", host]).process_group(0);
        let output = command.stdin(Stdio::null()).output();
        let text = output.map(|output| output.stdout).unwrap_or_default();
        let mut config = Self::default();
        for line in String::from_utf8_lossy(&text).lines() {
            match line.split_once(' ') {
                Some(("connecttimeout", seconds)) => {
                    config.connect_timeout = seconds
                        .parse::<u32>()
                        .ok()
                        .map(|it| Duration::from_secs(it.into()));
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
    // The launcher decides when a silent host is lost. The long keepalive only ends an ssh whose launcher was
    // killed.
    let minutes = MAX_SUSPENSION.as_secs() / 60;
    let timeouts = format!(
        "ConnectTimeout={} ServerAliveInterval=60 ServerAliveCountMax={minutes}",
        connect_timeout.as_secs().max(1)
    );
    // These override settings for interactive logins. An open shared connection is still used.
    let overrides =
        "BatchMode=yes ControlMaster=no RemoteCommand=none ExitOnForwardFailure=no LogLevel=INFO";
    let mut command = Command::new("ssh");
    for option in timeouts.split(' ').chain(overrides.split(' ')) {
        command.arg("-o").arg(option);
    }
    // `BatchMode` does not reach the ssh for a jump host. This makes its prompts fail too.
    command
        .env("SSH_ASKPASS_REQUIRE", "force")
        .env("SSH_ASKPASS", "false");
    // Every login shell understands this command.
    command.args(["-T", "--", host, "exec /bin/sh"]);
    command
}

/// Returns a permanent failure if the stderr `lines` of ssh say that the host key has changed.
pub(super) fn changed_key(lines: &[String]) -> Option<Failure> {
    let text =
        "its host key has changed; if you expect that, remove the old one with `ssh-keygen -R`";
    let has_changed = lines.iter().any(|line| line.contains(CHANGED_KEY));
    has_changed.then(|| Failure::permanent(text.to_owned()))
}

/// Returns a permanent failure if the stderr `lines` of ssh say that the login was refused. Repeating the login
/// would not help, and might get this machine banned.
pub(super) fn refusal(lines: &[String], host: &str) -> Option<Failure> {
    let signs = [
        "Permission denied (",
        "Host key verification failed",
        "Too many auth",
    ];
    let line = lines
        .iter()
        .find(|line| signs.iter().any(|sign| line.contains(sign)))?;
    let line = line.trim_end_matches('.');
    let text = format!(
        "{line}; `ssh {host}` must work without a prompt, by a key or an open ControlMaster"
    );
    changed_key(lines).or(Some(Failure::permanent(text)))
}
