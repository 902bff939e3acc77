//! The broker's limit on open files. Each job keeps three to six files open until it is deleted, and a broker that
//! runs out of files hangs, and damages the stream that it was creating.

use crate::damage::{Unusable, with_remedy};
use crate::names::{DATA_DIRECTORY, NODE_NAME};
use procfs_core::FromRead as _;
use procfs_core::process::{LimitValue, Limits};
use rustix::process::{Resource, getrlimit};
use std::fs;
use std::path::Path;
use wq_base::private_broker::runs_here;
use wq_base::{Fault, Kind};

/// The limit on open files to request for the broker. More than 65,536 would cost memory, because Erlang's port table
/// would grow beyond its default size. On macOS the value is lower, because macOS refuses a limit that high.
const WANTED_LIMIT: u64 = if cfg!(target_os = "macos") {
    10_240
} else {
    65_536
};

/// Returns the soft limit on open files to set for a broker that this process starts, or `None` if the limit that the
/// broker would inherit is already at least as high.
pub(super) fn raised_limit() -> Option<u64> {
    let limit = getrlimit(Resource::Nofile);
    let wanted = limit.maximum.unwrap_or(u64::MAX).min(WANTED_LIMIT);
    (limit.current? < wanted).then_some(wanted)
}

/// The minimum number of file descriptors that the broker must have free. With fewer, it cannot even delete a queue.
const MIN_FREE: u64 = 4;

/// Fails if the running broker has run out of file descriptors, since every command would then hang.
pub(super) fn check_not_exhausted(directory: &Path) -> Result<(), Fault> {
    match OpenFiles::of(directory) {
        Some(files) if files.open + MIN_FREE > files.limit => Err(exhausted(directory, files)),
        _ => Ok(()),
    }
}

fn exhausted(directory: &Path, files: OpenFiles) -> Fault {
    if files.limit_after_restart() > files.limit {
        let text = format!(
            "the private broker has run out of its {} open files; stop it with the command below, and its next start \
             has a higher limit:",
            files.limit
        );
        return Fault::new(Kind::Unreachable, text)
            .with_commands(vec!["worker broker stop".to_owned()]);
    }

    let text = format!(
        "the private broker has run out of its {} open files, of which each old job keeps some. {}. \
         Otherwise",
        files.limit,
        files.remedy()
    );
    with_remedy(Kind::Unreachable, &text, directory, Unusable::Data)
}

/// The number of files that a running broker has open, and its limit.
#[derive(Clone, Copy, Debug)]
pub struct OpenFiles {
    pub open: u64,
    pub limit: u64,
}

impl OpenFiles {
    /// Reads the number of open files and the limit of the broker in `directory` from `/proc`. Returns `None` if the
    /// broker is not running on this machine, or if the system is not Linux.
    pub(super) fn of(directory: &Path) -> Option<Self> {
        let pid_file = directory
            .join(DATA_DIRECTORY)
            .join(format!("{NODE_NAME}.pid"));
        let id = fs::read_to_string(pid_file).ok()?;
        if !runs_here(directory) {
            return None;
        }
        let process = Path::new("/proc").join(id.trim());

        let limits = Limits::from_file(process.join("limits")).ok()?;
        let LimitValue::Value(limit) = limits.max_open_files.soft_limit else {
            return None;
        };
        Some(Self {
            open: fs::read_dir(process.join("fd")).ok()?.count() as u64,
            limit,
        })
    }

    /// Whether the broker has too few free file descriptors for a new job, which is so in two cases. Either less than
    /// an eighth of its limit is left, which connections and resumed jobs need. Or it uses more than half of the limit
    /// that it would have after a restart, when RabbitMQ 4 opens two files per queue instead of one.
    pub(super) fn are_scarce(self) -> bool {
        self.open > self.limit - self.limit / 8 || self.open > self.limit_after_restart() / 2
    }

    /// Whether the broker is within a quarter of the point at which its file descriptors [are scarce](Self::are_scarce).
    pub(super) fn are_nearly_scarce(self) -> bool {
        let open = self.open + self.open / 3;
        Self { open, ..self }.are_scarce()
    }

    fn limit_after_restart(self) -> u64 {
        let own = raised_limit().or(getrlimit(Resource::Nofile).current);
        own.unwrap_or(u64::MAX).max(self.limit)
    }

    /// Returns a sentence that tells the user how to give the broker a higher limit on open files.
    pub fn remedy(self) -> &'static str {
        if self.limit_after_restart() > self.limit {
            "Run `worker broker stop`, after which the broker starts with a higher limit"
        } else {
            "Have the hard limit (`ulimit -Hn`) raised and run `worker broker stop`"
        }
    }
}
