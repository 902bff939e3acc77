//! What the previous calls of a job have seen of its files. Only a warning uses this data, so errors are ignored.

use crate::run::job::ledger::Journal;
use crate::run::job::store::Job;
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io::Write as _;
use std::ops::Range;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const FILE: &str = "seen.json";

/// The maximum number of remembered ranges of inputs that the latest list did not have. Inputs in any earlier range
/// count as listed.
const MAX_ABSENCES: usize = 1000;

/// What a call has seen of the job's files, as stored for the next call.
#[derive(Clone, Default, Deserialize, PartialEq, Serialize)]
pub struct Seen {
    /// For each directory named in an input, a digest of its name and the fingerprint of the directory that the name
    /// led to.
    pub directories: Vec<(String, String)>,
    /// The ranges of positions that the latest list did not have, in order. Each comes with the end time of the last
    /// call that listed it.
    absences: Vec<(Range<u64>, SystemTime)>,
}

pub struct Previous {
    pub seen: Seen,
    /// When the previous call has ended.
    ended: SystemTime,
}

impl Previous {
    /// Loads the previous call of `job`. Call this before the job's ledger is written, because the ledger's
    /// modification time serves as the end of that call. That time follows every success, even in a call that was
    /// killed, and it comes from a file system's clock, as the times of the inputs do.
    pub fn of(job: &Job) -> Option<Self> {
        let written = Journal::modified(job.path()).ok()?;
        // A file system that keeps only whole seconds has rounded the time down.
        let is_rounded = written.duration_since(UNIX_EPOCH).ok()?.subsec_nanos() == 0;
        let bytes = fs::read(job.file(FILE)).unwrap_or_default();
        Some(Self {
            seen: serde_json::from_slice(&bytes).unwrap_or_default(),
            ended: written.checked_add(Duration::from_secs(is_rounded.into()))?,
        })
    }

    /// Returns the end time of the last call whose list had the input at `position`. Without a position, returns the
    /// end time of the previous call.
    pub fn listed_at(&self, position: Option<u64>) -> SystemTime {
        let absences = &self.seen.absences;
        let absence = position.and_then(|position| {
            let next = absences.get(absences.partition_point(|(range, _)| range.end <= position));
            next.filter(|(range, _)| range.contains(&position))
        });
        absence.map_or(self.ended, |(_, time)| *time)
    }
}

impl Seen {
    /// Builds the data to store for the next call. `is_listed` says for each earlier position, from 1 on, whether this
    /// call's list had that input. If `has_moved`, a directory name leads elsewhere now, so every file that was not
    /// listed counts as new.
    pub fn after_call(
        directories: Vec<(String, String)>,
        previous: Option<&Previous>,
        is_listed: &[bool],
        has_moved: bool,
    ) -> Self {
        let mut absences: Vec<(Range<u64>, SystemTime)> = Vec::new();
        for (position, _) in (1..).zip(is_listed).filter(|(_, it)| !**it) {
            let previous = previous.filter(|_| !has_moved);
            let time = previous.map_or(UNIX_EPOCH, |it| it.listed_at(Some(position)));
            match absences.last_mut() {
                Some((range, last)) if range.end == position && *last == time => range.end += 1,
                _ => absences.push((position..position + 1, time)),
            }
            if absences.len() > 2 * MAX_ABSENCES {
                absences.drain(..MAX_ABSENCES);
            }
        }
        absences.drain(..absences.len().saturating_sub(MAX_ABSENCES));
        Self {
            directories,
            absences,
        }
    }

    pub fn save(&self, job: &Job) {
        write_private(
            &job.file(FILE),
            &serde_json::to_vec(self).unwrap_or_default(),
        );
    }
}

/// Writes a file that only its owner may read, without waiting for the disk. Returns whether that has worked.
pub fn write_private(path: &Path, content: &[u8]) -> bool {
    let mut options = File::options();
    let file = options
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(path);
    file.and_then(|mut file| file.write_all(content)).is_ok()
}
