//! Warns about skipped inputs whose files have changed since the previous call.

use super::directories::{Directories, Remembered};
use crate::run::job::ledger::Journal;
use crate::run::job::ledger::matching::Match;
use crate::run::job::record::Record as JobRecord;
use crate::run::job::source::Source;
use crate::run::job::store::Job;
use std::collections::HashMap;
use std::ffi::OsStr;
use std::fs::Metadata;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use work_queue::base::counted;
use work_queue::new_task::Record;
use work_queue::output::Report;
use work_queue::task::line;

/// So many skipped inputs are all checked. A system call for each of a million inputs would take longer than the
/// rest of the call, so the distance between further checks doubles after every [`CHECKS_PER_STEP`].
const FULLY_CHECKED: u64 = 20_000;
const CHECKS_PER_STEP: u64 = 1_000;

/// So many inputs are named in the warning.
const MAX_NAMED: usize = 3;

const MAX_PATH: usize = 4096;

/// So many lines of a group are looked at.
const MAX_NAMES_PER_INPUT: usize = 8;

pub struct Changes {
    /// The commands' working directory, unless that is only known on the hosts.
    base: Option<PathBuf>,
    /// An input is a group of lines.
    has_groups: bool,
    directories: Directories,
    /// The previous call of each job of the line, the latest first.
    previous_calls: Vec<Option<PreviousCall>>,
    /// The index of the continued job among those jobs.
    continued: usize,
    /// The index of the newer job that has done the input at a position.
    done_by: HashMap<u64, u32>,
    inputs: u64,
    sample: Sample,
    /// The number of changed inputs and the first names, until the warning is printed.
    changed: u64,
    names: Vec<String>,
}

struct PreviousCall {
    ended: SystemTime,
    directories: Remembered,
}

/// Chooses the skipped inputs that are checked.
#[derive(Default)]
struct Sample {
    skipped: u64,
    checked: u64,
    /// The number of skipped inputs at which the next check is due.
    next: u64,
}

impl Changes {
    /// For a call of this `line`, which has no previous call until [`Self::compare_with`] is called.
    pub fn new(line: &JobRecord) -> Self {
        let workdir = line.workdir();
        let base = workdir.map_or(Some(".".into()), |it| it.is_absolute().then_some(it));
        Self {
            directories: Directories::new(base.clone().unwrap_or_default()),
            base,
            has_groups: line.source.as_ref().and_then(Source::group).is_some(),
            previous_calls: Vec::new(),
            continued: 0,
            done_by: HashMap::new(),
            inputs: 0,
            sample: Sample::default(),
            changed: 0,
            names: Vec::new(),
        }
    }

    /// Call this before the ledger of the `continued` job is written. The numbers are indexes of `jobs`.
    pub fn compare_with(&mut self, jobs: &[&Job], continued: usize, done_by: HashMap<u64, u32>) {
        self.previous_calls = jobs.iter().copied().map(PreviousCall::of).collect();
        self.continued = continued;
        self.done_by = done_by;
    }

    pub fn observe(&mut self, record: &Record, found: Match) {
        self.inputs += 1;
        if self.inputs <= FULLY_CHECKED && self.base.is_some() {
            for file in self.files(&record.body) {
                self.directories.add(file);
            }
        }
        let is_skipped = matches!(found, Match::Done | Match::Inherited(_));
        if !is_skipped || !self.sample.takes_next() {
            return;
        }
        let job = match found {
            Match::Inherited(job) => job as usize,
            _ => self
                .done_by
                .get(&record.number)
                .map_or(self.continued, |job| *job as usize),
        };
        if let Some(file) = self
            .files(&record.body)
            .find(|file| self.has_changed(file, job))
        {
            self.changed += 1;
            if self.names.len() < MAX_NAMED {
                self.names
                    .push(format!("`{}`", line(file.as_os_str().as_bytes())));
            }
        }
    }

    pub fn warn(&mut self, report: &Report) {
        let (count, names) = (
            std::mem::take(&mut self.changed),
            std::mem::take(&mut self.names),
        );
        let Sample {
            skipped, checked, ..
        } = self.sample;
        let is_partial = checked < skipped;
        if count > 0 {
            report.warn_always(&format!(
                "skipping {}{} whose file is new or has changed since the previous call: {}{}; \
                 a name that has succeeded counts as done; to redo such inputs, run the command on them without --resume and -q",
                if is_partial { "at least " } else { "" },
                counted(count, "input"),
                names.join(", "),
                if count > names.len() as u64 { " and more" } else { "" },
            ));
        } else if is_partial {
            report.detail(&format!(
                "only {checked} of the {skipped} skipped inputs were checked for changed files"
            ));
        }
    }

    pub fn remember(&self, job: &Job) {
        self.directories.remember(job);
    }

    /// The files that an input may name.
    fn files<'a>(&self, body: &'a [u8]) -> impl Iterator<Item = &'a Path> + use<'a> {
        let terminator = body.last().copied().filter(|_| self.has_groups);
        let names = body.split(move |byte| Some(*byte) == terminator);
        let names = names.filter(|name| !name.is_empty() && name.len() < MAX_PATH);
        names
            .take(MAX_NAMES_PER_INPUT)
            .map(|name| Path::new(OsStr::from_bytes(name)))
    }

    fn has_changed(&mut self, file: &Path, job: usize) -> bool {
        let (Some(base), Some(Some(previous))) = (&self.base, self.previous_calls.get(job)) else {
            return false;
        };
        let path = base.join(file);
        let Ok(own) = path.symlink_metadata() else {
            return false;
        };
        let target = own.is_symlink().then(|| path.metadata().ok()).flatten();
        let mut times = [Some(own), target]
            .into_iter()
            .flatten()
            .filter_map(|it| change_time(&it));
        times.any(|time| time > previous.ended)
            || self.directories.has_changed(file, &previous.directories)
    }
}

impl PreviousCall {
    /// The ledger's last write follows every success, even in a call that was killed. Its time comes from a file
    /// system's clock, as those of the inputs do.
    fn of(job: &Job) -> Option<Self> {
        let written = Journal::modified(job.path()).ok()?;
        // A file system that keeps only whole seconds has rounded the time down.
        let is_rounded = written.duration_since(UNIX_EPOCH).ok()?.subsec_nanos() == 0;
        Some(Self {
            ended: written.checked_add(Duration::from_secs(is_rounded.into()))?,
            directories: Remembered::of(job),
        })
    }
}

impl Sample {
    fn takes_next(&mut self) -> bool {
        self.skipped += 1;
        if self.skipped < self.next {
            return false;
        }
        self.checked += 1;
        let doublings = (self.checked + 1)
            .saturating_sub(FULLY_CHECKED)
            .div_ceil(CHECKS_PER_STEP);
        self.next = self.skipped + (1 << doublings.min(32));
        true
    }
}

/// When a file was last created, moved or modified. Unlike the time of modification, no copy can preserve it.
/// A directory changes with each of its entries, so only its creation counts.
fn change_time(metadata: &Metadata) -> Option<SystemTime> {
    if metadata.is_dir() {
        return metadata.created().ok();
    }
    let since_1970 = Duration::new(
        metadata.ctime().try_into().ok()?,
        metadata.ctime_nsec().try_into().ok()?,
    );
    UNIX_EPOCH
        .checked_add(since_1970)
        .filter(|_| metadata.is_file() || metadata.is_symlink())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_list_is_checked_to_its_end_at_a_bounded_cost() {
        let mut sample = Sample::default();
        let checked: Vec<_> = (1..=10_000_000).filter(|_| sample.takes_next()).collect();
        assert!(checked.iter().copied().take(20_000).eq(1..=20_000));
        assert!(checked.len() < 35_000 && checked.last() > Some(&9_990_000));
    }
}
