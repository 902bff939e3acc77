//! What the previous calls of a job have seen of its files. It only serves a warning, so errors are ignored.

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

/// A job remembers so many ranges of inputs that its latest list did not have. Any older range counts as listed.
const MAX_ABSENCES: usize = 1000;

/// Stored data.
#[derive(Clone, Default, Deserialize, PartialEq, Serialize)]
pub struct Seen {
    /// For each directory as an input names it, a digest of that name and a digest of what it has led to.
    pub directories: Vec<(String, String)>,
    /// The positions that the latest list did not have, in order, each with the end of the last call that had them.
    absences: Vec<(Range<u64>, SystemTime)>,
}

pub struct Previous {
    pub seen: Seen,
    /// When the previous call has ended.
    ended: SystemTime,
}

impl Previous {
    /// Call this before the job's ledger is written. The ledger's last write follows every success, even in a call
    /// that was killed. Its time comes from the clock of a file system, as the times of the inputs do.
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

    /// When the last call has ended whose list had the input at `position`. Without a position, that is the previous call.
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
    /// What a call leaves to the next call. `is_listed` says for each earlier position, from 1 on, whether its list had
    /// that input. If `has_moved`, a directory leads elsewhere now, so every file that was not listed counts as new.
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
