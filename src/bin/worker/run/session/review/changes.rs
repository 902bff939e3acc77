//! Warns about inputs that `--resume` skips although their files have changed since the previous run.

use super::directories::Directories;
use super::previous::{Previous, Seen, write_private};
use crate::run::job::ledger::matching::Match;
use crate::run::job::record::Record;
use crate::run::job::record::source::Source;
use crate::run::job::store::Job;
use crate::template::Syntax;
use std::cell::RefCell;
use std::collections::HashMap;
use std::ffi::OsStr;
use std::fs::Metadata;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use work_queue::base::{counted, quoted};
use work_queue::new_task::ListRecord;
use work_queue::output::Report;
use work_queue::task::line;

/// How many of the inputs that `--resume` skips are each checked for a changed file. Beyond this number only a sample
/// is checked, because a system call for each of a million inputs would take longer than the rest of the run. The gap
/// between sampled inputs doubles after every [`CHECKS_PER_STEP`] checks.
const FULLY_CHECKED: u64 = 20_000;
const CHECKS_PER_STEP: u64 = 1_000;

/// The file in the job's state directory that lists the changed files, one per line.
const LISTING: &str = "changed";

/// The maximum number of files that the warning about changed files names.
const MAX_NAMED: usize = 3;

/// The maximum number of file names in one input that are checked for changes. One input can name several files,
/// because each of its columns or lines may be a file name.
const MAX_NAMES_PER_INPUT: usize = 8;

pub struct Changes {
    /// The commands' working directory, or `None` if it is a relative `--workdir` on the remote hosts.
    base: Option<PathBuf>,
    /// Whether each input is a group of lines (`-n`).
    has_groups: bool,
    syntax: Syntax,
    directories: Directories,
    /// What the previous run of each job with this command line has seen, the latest job first.
    previous_calls: Vec<Option<Previous>>,
    /// The index in `previous_calls` of the job that is being resumed.
    continued: usize,
    /// Maps the position of each input that a newer job has done to that job's index in `previous_calls`.
    done_by: HashMap<u64, u32>,
    inputs: u64,
    sample: Sample,
    /// For each input that the resumed job had before, whether the new input list has it too.
    is_listed: Vec<bool>,
    /// The changed files that have not been reported in a warning yet, at most one for each input that `--resume`
    /// skips.
    changed: Vec<PathBuf>,
    /// The file that receives all names in `changed` if there are too many for the warning.
    listing: Option<PathBuf>,
}

/// Chooses which of the skipped inputs are checked for changed files.
#[derive(Default)]
struct Sample {
    skipped: u64,
    checked: u64,
    /// The number of skipped inputs at which the next check is due.
    next: u64,
}

impl Changes {
    /// Creates the check that warns if `--resume` skips an input whose file has changed. `line` describes the current
    /// command line. The check finds nothing until [`Self::compare_with`] has loaded the data of earlier runs.
    pub fn new(line: &Record) -> Self {
        let (workdir, command) = (line.workdir(), line.work().command_args());
        let base = workdir.map_or(Some(".".into()), |it| it.is_absolute().then_some(it));
        Self {
            directories: Directories::new(base.clone().unwrap_or_default()),
            base,
            syntax: command.map_or(Syntax::Standard, |it| it.input_syntax()),
            has_groups: line.source.as_ref().and_then(Source::group).is_some(),
            previous_calls: Vec::new(),
            continued: 0,
            done_by: HashMap::new(),
            inputs: 0,
            sample: Sample::default(),
            is_listed: Vec::new(),
            changed: Vec::new(),
            listing: None,
        }
    }

    /// Loads the end time and the input directories of the previous run of each of the `jobs`, to compare files
    /// against. `jobs[continued]` is the job being resumed, which has had `inputs` inputs. `done_by` maps an input's
    /// position to the index of a newer job that has done it. Call this before the resumed job writes any outcome,
    /// because the modification time of its file of outcomes serves as the end of its previous run.
    pub fn compare_with(
        &mut self,
        jobs: &[&Job],
        continued: usize,
        inputs: u64,
        done_by: HashMap<u64, u32>,
    ) {
        self.previous_calls = jobs.iter().copied().map(Previous::of).collect();
        self.continued = continued;
        self.done_by = done_by;
        self.is_listed = vec![false; inputs.try_into().unwrap_or(0)];
        self.listing = jobs.get(continued).map(|job| job.file(LISTING));
    }

    pub fn observe(&mut self, record: &ListRecord, found: Match) {
        self.inputs += 1;
        if self.inputs <= FULLY_CHECKED && self.base.is_some() {
            for file in self.files(&record.body) {
                self.directories.add(&file);
            }
        }
        let index = usize::try_from(record.number.wrapping_sub(1)).unwrap_or(usize::MAX);
        if let Some(is_listed) = self.is_listed.get_mut(index) {
            *is_listed = true;
        }
        let is_skipped = matches!(found, Match::Done | Match::Inherited(_));
        if !is_skipped || !self.sample.takes_next() {
            return;
        }
        let (job, position) = match (found, self.done_by.get(&record.number).copied()) {
            (Match::Inherited(job), _) | (_, Some(job)) => (job as usize, None),
            _ => (self.continued, Some(record.number)),
        };
        let mut files = self.files(&record.body).into_iter();
        let changed = files.find(|file| self.has_changed(file, job, position));
        self.changed.extend(changed);
    }

    pub fn warn(&mut self, report: &Report) {
        let changed = std::mem::take(&mut self.changed);
        let Sample {
            skipped, checked, ..
        } = self.sample;
        if !changed.is_empty() {
            report.warn_always(&format!(
                "skipping {}{} whose file is new or has changed since the previous call: {}; \
                 to redo such an input, run the command on it in a new job, without --resume",
                if checked < skipped { "at least " } else { "" },
                counted(changed.len() as u64, "input"),
                self.describe(&changed),
            ));
        } else if checked < skipped {
            report.detail(&format!(
                "only {checked} of the {skipped} skipped inputs were checked for changed files"
            ));
        }
    }

    /// Formats the first `files` for the warning. If there are more, writes all their names to the listing file.
    fn describe(&self, files: &[PathBuf]) -> String {
        let names: Vec<_> = files.iter().map(|it| it.as_os_str().as_bytes()).collect();
        let shown = names
            .iter()
            .take(MAX_NAMED)
            .map(|name| format!("`{}`", line(name)));
        let shown = shown.collect::<Vec<_>>().join(", ");
        if names.len() <= MAX_NAMED {
            return shown;
        }
        let content = [names.join(&b'\n'), vec![b'\n']].concat();
        match self
            .listing
            .as_ref()
            .filter(|path| write_private(path, &content))
        {
            Some(path) => format!(
                "{shown} and the others in {}",
                quoted(path.as_os_str().as_bytes())
            ),
            None => format!("{shown} and others"),
        }
    }

    /// Stores which directories and inputs this run has seen, so that the next run of `job` can detect changed files.
    pub fn remember(&self, job: &Job) {
        let previous = self
            .previous_calls
            .get(self.continued)
            .and_then(Option::as_ref);
        let earlier = previous.map(|it| it.seen.clone()).unwrap_or_default();
        let (directories, has_moved) = self.directories.after(&earlier);
        let seen = Seen::after_call(directories, previous, &self.is_listed, has_moved);
        if seen != earlier {
            seen.save(job);
        }
    }

    /// Returns the files that an input or one of its columns may name.
    fn files(&self, body: &[u8]) -> Vec<PathBuf> {
        let (terminator, files) = (
            body.last().filter(|_| self.has_groups),
            RefCell::new(Vec::new()),
        );
        let add = |name: &[u8]| {
            let mut files = files.borrow_mut();
            files.push(PathBuf::from(OsStr::from_bytes(name)));
            files.len() >= MAX_NAMES_PER_INPUT
        };
        let mut lines = body.split(|byte| Some(byte) == terminator);
        lines.any(|line| self.syntax.any_path(line, add));
        files.into_inner()
    }

    fn has_changed(&mut self, file: &Path, job: usize, position: Option<u64>) -> bool {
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
        times.any(|time| time > previous.listed_at(position))
            || self.directories.has_changed(file, &previous.seen)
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

/// Returns when a file was last created, moved or modified. This uses the ctime, because a copy can preserve the
/// modification time. For a directory, returns the creation time, because its ctime changes whenever an entry does.
fn change_time(metadata: &Metadata) -> Option<SystemTime> {
    if metadata.is_dir() {
        return metadata.created().ok();
    }
    let seconds = metadata.ctime().try_into().ok()?;
    let changed = UNIX_EPOCH.checked_add(Duration::new(
        seconds,
        metadata.ctime_nsec().try_into().ok()?,
    ));
    // Creating a hard link, as some backups do, changes the ctime. So a file with several links counts as changed only
    // if its modification or creation time is recent too.
    if metadata.nlink() > 1 {
        return changed.min(metadata.modified().ok().max(metadata.created().ok()));
    }
    changed.filter(|_| metadata.is_file() || metadata.is_symlink())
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
