//! `worker -S`. `scripts/check/broker-and-hosts` has the slow checks.

/// What `-S` accepts and refuses before it connects.
mod command_line;

/// What a job exits with after losses, and whatever its commands print.
mod exit_codes;

/// Hosts that cannot be started, are lost or hang, and a launcher that is stopped.
mod failures;

/// The fixture: hosts with a real sshd.
pub mod hosts;

/// Hosts that join a job, leave it and come back, and the files that they make.
mod growing;

/// What runs on the hosts, and how its output arrives.
mod jobs;

/// Links that fall silent, and a launcher that is suspended.
mod silence;

/// Logins, host files and settings as people have them.
mod sites;

/// `--transfer`, on hosts that share no disk with the user.
mod transfer;

/// Who may use the tunnel to the broker.
mod tunnel;
