//! The limit on open files, which must grow with the number of slots.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use wq_base::{Fault, Kind};

/// The file descriptors that a slot needs. While a command starts, the slot holds both ends of three pipes. Later it
/// holds one end of each pipe, a process descriptor, and files for long output or process states.
const PER_SLOT: u64 = 8;

/// Descriptors for the worker itself: its standard streams, its connections and their event loops, the
/// watchdog, and a reserve for commands that are starting.
const PER_WORKER: u64 = 48;

/// Raises the process's limit on open files, so that it suffices for `slots` concurrent commands plus `other_files`.
pub(super) fn raise_limit(slots: usize, other_files: u64) -> Result<(), Fault> {
    let reserved = PER_WORKER + other_files;
    let needed = reserved + PER_SLOT * slots as u64;

    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: Some(needed),
        ..limit
    };
    // `None` means unlimited.
    let is_enough = limit.current.is_none_or(|current| current >= needed);
    if is_enough || setrlimit(Resource::Nofile, raised).is_ok() {
        return Ok(());
    }

    let allowed = limit.maximum.or(limit.current).unwrap_or_default();
    let fits = allowed.saturating_sub(reserved) / PER_SLOT;
    let fewer_slots = match fits {
        0 => String::new(),
        _ => format!("use at most --concurrency {fits}, or "),
    };
    let text = format!(
        "--concurrency {slots} needs {needed} open files, and the system allows {allowed}: \
         {fewer_slots}raise the limit (`ulimit -n`, or LimitNOFILE= of a systemd unit)"
    );
    Err(Fault::new(Kind::Config, text))
}
