//! What the previous runs of a job have seen of its input files. Only the warning about changed files uses this data,
//! so errors are ignored.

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

/// The maximum number of ranges of input positions that a job stores to remember which inputs were absent from its
/// latest input list. Beyond the limit, the lowest ranges are forgotten, as if their inputs had been in that list.
const MAX_ABSENCES: usize = 1000;

/// What a run has seen of the job's input files, as stored so that the next run can detect changes.
#[derive(Clone, Default, Deserialize, PartialEq, Serialize)]
pub struct Seen {
    /// A pair for each directory that is named in an input: the hash of its path, and a fingerprint that changes if the
    /// directory at that path is replaced.
    pub directories: Vec<(String, String)>,
    /// The ranges of input positions that were absent from the job's latest input list, in order. Each comes with the
    /// end time of the last run whose list had those inputs.
    absences: Vec<(Range<u64>, SystemTime)>,
}

pub struct Previous {
    pub seen: Seen,
    /// When the job's previous run ended.
    ended: SystemTime,
}

impl Previous {
    /// Loads what the previous run of `job` stored about its input files, and when that run ended. The end is taken
    /// from the modification time of the job's file of outcomes, so call this before writing to that file. That time is
    /// used because it is later than every success, even in a run that was killed, and because it comes from a file
    /// system's clock, as the times of the input files do.
    pub fn of(job: &Job) -> Option<Self> {
        let written = Journal::modified(job.path()).ok()?;
        // A time without a fraction suggests a file system that rounds down to whole seconds, so a second is added
        // below.
        let is_rounded = written.duration_since(UNIX_EPOCH).ok()?.subsec_nanos() == 0;
        let bytes = fs::read(job.file(FILE)).unwrap_or_default();
        Some(Self {
            seen: serde_json::from_slice(&bytes).unwrap_or_default(),
            ended: written.checked_add(Duration::from_secs(is_rounded.into()))?,
        })
    }

    /// Returns the end time of the job's last run whose input list had the input at `position`. Without a position,
    /// returns the end time of the previous run.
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
    /// Builds the data that the job's next run needs to detect changed input files. `is_listed` says for each earlier
    /// input, from position 1 on, whether this run's list had it. `has_moved` says that a directory with input files
    /// was replaced. In that case, any input that this run's list lacked counts as changed when a later list has it
    /// again.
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
