//! The system's limit on the size of a command line.

use nix::unistd::{SysconfVar, sysconf};
use std::env;
use wq_template::ARGUMENT_OVERHEAD;

/// The limit of xargs. It is also the lowest limit that Linux may have, and its limit for one argument, such as a shell line.
pub const COMMON_ARGUMENT_LIMIT: usize = 128 << 10;

/// The usual limit of Linux, which the hosts of a job can be expected to have too.
const MAX_LIMIT: usize = 2 << 20;

/// Returns how many bytes a command's arguments can take at most, beside the environment of this process.
pub fn room_for_arguments() -> usize {
    let limit = sysconf(SysconfVar::ARG_MAX).ok().flatten();
    let limit = limit
        .and_then(|limit| usize::try_from(limit).ok())
        .unwrap_or(COMMON_ARGUMENT_LIMIT);

    let sizes = env::vars_os()
        .map(|(name, value)| name.len() + "=".len() + value.len() + ARGUMENT_OVERHEAD);
    limit.min(MAX_LIMIT).saturating_sub(sizes.sum())
}
