//! The broker's limit on open files. Each job keeps three to six files open until it is deleted, and a broker that
//! runs out of files hangs, and damages the stream that it was creating.

use super::damage::{DATA_DIRECTORY, Unusable, with_remedy};
use super::node::NODE_NAME;
use rustix::process::{Resource, getrlimit};
use std::fs;
use std::path::Path;
use work_queue::base::private_broker::runs_here;
use work_queue::base::{Fault, Kind};

/// Erlang's table of ports has this size anyway, while a higher limit would take memory. macOS refuses it.
const WANTED_LIMIT: u64 = if cfg!(target_os = "macos") {
    10_240
} else {
    65_536
};

/// The soft limit for a broker that this process starts, unless the inherited limit is at least as high.
pub(super) fn raised_limit() -> Option<u64> {
    let limit = getrlimit(Resource::Nofile);
    let wanted = limit.maximum.unwrap_or(u64::MAX).min(WANTED_LIMIT);
    (limit.current? < wanted).then_some(wanted)
}

/// With fewer free files, the broker cannot serve even a deletion.
const MIN_FREE: u64 = 4;

/// Fails if the running broker has run out of files, since every command would then hang.
pub(super) fn check_not_exhausted(directory: &Path) -> Result<(), Fault> {
    let is_exhausted = |files: &OpenFiles| files.open + MIN_FREE > files.limit;
    OpenFiles::of(directory)
        .filter(is_exhausted)
        .map_or(Ok(()), |files| Err(exhausted(directory, files)))
}

fn exhausted(directory: &Path, files: OpenFiles) -> Fault {
    if files.limit_after_restart() > files.limit {
        let text = format!(
            "the private broker has run out of its {} open files; after this line, it starts with a higher limit:",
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

/// The files of a running broker.
#[derive(Clone, Copy, Debug)]
pub struct OpenFiles {
    pub open: u64,
    pub limit: u64,
}

impl OpenFiles {
    /// Only Linux can tell.
    pub(super) fn of(directory: &Path) -> Option<Self> {
        let pid_file = directory
            .join(DATA_DIRECTORY)
            .join(format!("{NODE_NAME}.pid"));
        let id = fs::read_to_string(pid_file).ok();
        let process = Path::new("/proc").join(id.filter(|_| runs_here(directory))?.trim());
        let limits = fs::read_to_string(process.join("limits")).ok()?;
        let mut lines = limits.lines();
        let limit = lines.find_map(|line| line.strip_prefix("Max open files"))?;
        Some(Self {
            open: fs::read_dir(process.join("fd")).ok()?.count() as u64,
            limit: limit.split_whitespace().next()?.parse().ok()?,
        })
    }

    /// An eighth of the limit stays free for connections and for resumed jobs. After a restart, RabbitMQ 4 opens two
    /// files of each queue instead of one, so half of the limit that it would have then stays free too.
    pub(super) fn are_scarce(self) -> bool {
        self.open > self.limit - self.limit / 8 || self.open > self.limit_after_restart() / 2
    }

    fn limit_after_restart(self) -> u64 {
        let own = raised_limit().or(getrlimit(Resource::Nofile).current);
        own.unwrap_or(u64::MAX).max(self.limit)
    }

    /// The sentence on how the broker gets a higher limit.
    pub fn remedy(self) -> &'static str {
        if self.limit_after_restart() > self.limit {
            "Run `worker broker stop`, after which it starts with a higher limit"
        } else {
            "Have the hard limit (`ulimit -Hn`) raised and run `worker broker stop`"
        }
    }
}
