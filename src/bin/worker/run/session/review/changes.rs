//! Warns about inputs that `--resume` skips although their files have changed since the inputs succeeded.

use super::fingerprints::{FileState, Fingerprint, Fingerprints, NameHash};
use crate::consume::CommandArgs;
use std::collections::HashMap;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Write as _};
use std::mem;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use wq_base::counted;
use wq_base::output::Report;
use wq_job::broker::Broker;
use wq_job::destination::current_redirection;
use wq_job::record::Record;
use wq_job::record::source::Source;
use wq_job::record::word::{Word, display};
use wq_job::shown_command::or_placeholder;
use wq_job::store::Job;
use wq_ledger::matching::Match;
use wq_options::name::Name;
use wq_queue::task::line;
use wq_sender::ListRecord;
use wq_template::{OutputTemplate, Syntax};

/// For how many of a list's inputs the files are always examined. Beyond this number only a sample is, because a system
/// call for each of a million inputs would take longer than the rest of the run. The gap between sampled inputs doubles
/// after every [`CHECKS_PER_STEP`] inputs of the sample.
const FULLY_CHECKED: u64 = 20_000;
const CHECKS_PER_STEP: u64 = 1_000;

/// The file in the job's state directory that lists the changed files, one per line.
const LISTING: &str = "changed";

/// The maximum number of files that the warning about changed files names.
const MAX_NAMED: usize = 3;

/// The maximum number of file names in one input that are checked for changes. One input can name several files,
/// because each of its columns or lines may be a file name.
const MAX_NAMES_PER_INPUT: usize = 8;

/// The maximum length in bytes of one component of a path.
const MAX_COMPONENT: usize = 255;

pub struct Changes {
    files: InputFiles,
    fingerprints: Fingerprints,
    skipped: Sample,
    started: Sample,
    /// The files of each sampled input that is to run and has not succeeded yet, by position.
    unfinished: HashMap<u64, Vec<NamedFile>>,
    /// For each file that an input of this run names, whether it had changed before that input could start.
    changed_before_run: HashMap<NameHash, bool>,
    users: HashMap<NameHash, Users>,
    /// The skipped inputs with changed files that no warning has named yet.
    changed: Vec<ChangedInput>,
    /// The first output of a skipped input that is gone, until a note has named it.
    gone_output: Option<PathBuf>,
    remedy: Remedy,
}

/// Finds and examines the files that an input may name.
struct InputFiles {
    /// The commands' working directory, or `None` if it is a relative `--workdir` on the remote hosts.
    base: Option<PathBuf>,
    /// Whether each input is a group of lines (`-n`).
    has_groups: bool,
    has_hosts: bool,
    syntax: Syntax,
    output: Option<OutputTemplate>,
}

/// A file that an input may name, with the hash under which its fingerprint is stored.
struct NamedFile {
    path: PathBuf,
    name: NameHash,
}

/// The sampled inputs that name a file in one of their columns.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Users {
    /// The hash of the only input, which the list may repeat.
    One(NameHash),
    /// A change of such a file, which may be a database, says nothing about any of its inputs.
    Several,
}

struct ChangedInput {
    files: Vec<PathBuf>,
    /// Whether the input is nothing but the file's name, on one line.
    is_name: bool,
}

/// What the warning needs to tell the user how to redo an input.
#[derive(Default)]
struct Remedy {
    /// A command line that starts a new job with this call's command, up to its list.
    new_job: String,
    has_output: bool,
    /// The file that receives the names of the changed files if there are too many for the warning.
    listing: PathBuf,
}

/// Chooses the inputs whose files are examined.
#[derive(Default)]
struct Sample {
    seen: u64,
    taken: u64,
}

impl Changes {
    /// Creates the check for a new job, which only takes fingerprints. `line` describes the current command line.
    pub fn new(line: &Record, command: &CommandArgs) -> Self {
        Self {
            files: InputFiles::new(line, command),
            fingerprints: Fingerprints::default(),
            skipped: Sample::default(),
            started: Sample::default(),
            unfinished: HashMap::new(),
            changed_before_run: HashMap::new(),
            users: HashMap::new(),
            changed: Vec::new(),
            gone_output: None,
            remedy: Remedy::default(),
        }
    }

    /// Creates the check for a call that continues `job`, and compares files with `fingerprints`.
    pub fn since(
        fingerprints: Fingerprints,
        line: &Record,
        command: &CommandArgs,
        job: &Job,
        broker: &Broker,
    ) -> Self {
        Self {
            fingerprints,
            remedy: Remedy::new(line, job, broker),
            ..Self::new(line, command)
        }
    }

    pub fn observe(&mut self, record: &ListRecord, found: Match) {
        match found {
            Match::Done | Match::Inherited => self.check_skipped(record),
            Match::New | Match::Unfinished => self.await_success(record),
        }
    }

    /// Remembers the skipped input `record` for the warning if a file that it names has changed since it succeeded.
    fn check_skipped(&mut self, record: &ListRecord) {
        // In a long list, only a sample of the skipped inputs is checked.
        let is_sampled = self.skipped.offer(record.number);
        if !is_sampled {
            return;
        }

        if self.gone_output.is_none() {
            self.gone_output = self.files.gone_output(&record.body);
        }

        let mut changed_files = Vec::new();
        for file in self.files_of(record) {
            let has_changed = self.check_file(&file, record);
            if has_changed {
                changed_files.push(file.path);
            }
        }

        if let Some(file) = changed_files.first() {
            let is_name =
                file.as_os_str().as_bytes() == record.body && !record.body.contains(&b'\n');
            self.changed.push(ChangedInput {
                files: changed_files,
                is_name,
            });
        }
    }

    /// Returns the files that the input `record` may name, and counts it among their users.
    fn files_of(&mut self, record: &ListRecord) -> Vec<NamedFile> {
        let files = self.files.named_by(&record.body);
        let body = Path::new(OsStr::from_bytes(&record.body));

        for file in files.iter().filter(|file| file.path != body) {
            let only_user = Users::One(NameHash::of(body));
            let users = self.users.entry(file.name).or_insert(only_user);
            if *users != only_user {
                *users = Users::Several;
            }
        }
        files
    }

    /// Returns whether `file`, which the skipped input `record` names, has changed since that input succeeded. A file
    /// without a fingerprint counts as unchanged, and gets a fingerprint for the next run.
    fn check_file(&mut self, file: &NamedFile, record: &ListRecord) -> bool {
        let earlier = self.fingerprints.get(file.name);
        if earlier.is_some() {
            self.fingerprints.adopt(file.name);
        }

        // If an input of this run names the file too, use the comparison that was made before that input started.
        if let Some(&has_changed) = self.changed_before_run.get(&file.name) {
            return has_changed;
        }
        if let Some(earlier) = earlier {
            let state = self.files.state(&file.path);
            if let Some(upgraded) = state.upgrade_of(earlier) {
                self.fingerprints.set(file.name, upgraded);
            }
            return state.differs_from(earlier);
        }

        // There is no fingerprint if the input has succeeded in an earlier release, on an added worker, or in a run
        // that had no list.
        if self.may_store(file, record) {
            let current = self.files.fingerprint(&file.path);
            self.fingerprints.set(file.name, current);
        }
        false
    }

    fn await_success(&mut self, record: &ListRecord) {
        let is_sampled = self.started.offer(record.number);
        if !is_sampled {
            return;
        }

        // A skipped input further down the list may name the same file, which this input's command may edit by then.
        let files = self.files_of(record);
        for file in &files {
            let earlier = self.fingerprints.get(file.name);
            let compare =
                || earlier.is_some_and(|old| self.files.state(&file.path).differs_from(old));
            self.changed_before_run
                .entry(file.name)
                .or_insert_with(compare);

            if self.may_store(file, record) {
                self.fingerprints.set(file.name, Fingerprint::UNKNOWN);
            }
        }

        self.unfinished.insert(record.number, files);
    }

    /// Whether the hash of the name `file` may be stored. A column that has never named a file may be a password, which
    /// is easier to guess from a hash of its own than from the hash of the whole input.
    fn may_store(&self, file: &NamedFile, record: &ListRecord) -> bool {
        file.path.as_os_str().as_bytes() == record.body
            || self.fingerprints.has_entry(file.name)
            || self.files.fingerprint(&file.path).exists()
    }

    /// Stores the fingerprints of the files of the input at `position`, as its command has left them.
    pub fn on_success(&mut self, position: u64) {
        let Some(files) = self.unfinished.remove(&position) else {
            return;
        };

        let mut entries = Vec::new();
        for NamedFile { path, name } in files {
            let fingerprint = self.files.fingerprint(&path);
            // `await_success` has made an entry for each name that may be stored without a file.
            if fingerprint.exists() || self.fingerprints.has_entry(name) {
                entries.push((name, fingerprint));
            }
        }

        self.fingerprints.append(entries.into_iter());
    }

    /// Reports the changed files that were found since the last call, and renews their fingerprints.
    pub fn warn(&mut self, report: &Report) {
        if let Some(output) = self.gone_output.take() {
            report.note(&format!(
                "`{}` is gone, but --resume skips what has succeeded; to make deleted outputs again, run the line \
                 without --resume",
                output.display()
            ));
        }

        let mut changed = mem::take(&mut self.changed);
        let is_shared = |file: &Path| self.users.get(&NameHash::of(file)) == Some(&Users::Several);
        changed.retain_mut(|input| {
            input.files.retain(|file| !is_shared(file));
            !input.files.is_empty()
        });

        let Sample { seen, taken } = self.skipped;
        if changed.is_empty() {
            if taken < seen {
                report.detail(&format!(
                    "only {taken} of the {seen} skipped inputs were checked for changed files"
                ));
            }
            return;
        }

        report.warn_always(&format!(
            "skipping {}{} whose file is new or has changed: {}",
            if taken < seen { "at least " } else { "" },
            counted(changed.len() as u64, "input"),
            self.remedy.describe(&changed),
        ));

        for file in changed.iter().flat_map(|input| &input.files) {
            let fingerprint = self.files.fingerprint(file).reported();
            self.fingerprints.set(NameHash::of(file), fingerprint);
        }
    }

    pub fn save(&mut self, job: &Job) {
        self.fingerprints.save(job);
    }
}

impl InputFiles {
    /// Returns the `--output` file of the input `body`, if that file does not exist.
    fn gone_output(&self, body: &[u8]) -> Option<PathBuf> {
        let output = self.output.as_ref()?.path(body).ok()?;
        let is_gone = self
            .base
            .as_ref()?
            .join(&output)
            .symlink_metadata()
            .is_err();
        is_gone.then_some(output)
    }

    fn new(line: &Record, command: &CommandArgs) -> Self {
        let base = match line.workdir() {
            None => Some(".".into()),
            workdir => workdir.filter(|workdir| workdir.is_absolute()),
        };

        Self {
            base,
            has_groups: line.source.as_ref().and_then(Source::group).is_some(),
            has_hosts: line.work().has_hosts(),
            output: command.output(),
            syntax: command.input_syntax(),
        }
    }

    /// Returns the files that an input or one of its columns may name.
    fn named_by(&self, body: &[u8]) -> Vec<NamedFile> {
        if self.base.is_none() {
            return Vec::new();
        }

        let is_possible = |path: &PathBuf| path.iter().all(|part| part.len() <= MAX_COMPONENT);
        let terminator = if self.has_groups { body.last() } else { None };

        let lines = body.split(|byte| Some(byte) == terminator);
        let paths = lines.flat_map(|line| self.syntax.named_paths(line));
        paths
            .filter(is_possible)
            .take(MAX_NAMES_PER_INPUT)
            .map(NamedFile::new)
            .collect()
    }

    fn fingerprint(&self, file: &Path) -> Fingerprint {
        self.state(file).fingerprint
    }

    fn state(&self, file: &Path) -> FileState {
        let path = self.base.as_deref().unwrap_or(Path::new("")).join(file);
        let metadata = match path.metadata() {
            // A command on another host may just have edited the file. NFS refreshes its cache when a file is opened.
            Ok(cached) if self.has_hosts && cached.is_file() => {
                File::open(&path).map_or(Ok(cached), |file| file.metadata())
            }
            metadata => metadata,
        };
        FileState::of(metadata)
    }
}

impl NamedFile {
    fn new(path: PathBuf) -> Self {
        let name = NameHash::of(&path);
        Self { path, name }
    }
}

impl Remedy {
    fn new(line: &Record, job: &Job, broker: &Broker) -> Self {
        // The list of the new job has one name per line, however this call's list is separated.
        let mut options = line.typed_options();
        options.retain(|word| !Name::Null.matches(&word.to_option()));
        options.push(Word::Text("--".to_owned()));

        Self {
            new_job: format!(
                "{} {} {}",
                broker.hint("run"),
                display(&options),
                or_placeholder(&line.command)
            ),
            has_output: line.output().is_some(),
            listing: job.file(LISTING),
        }
    }

    /// Names a file of each `changed` input, and says how to redo those inputs.
    fn describe(&self, changed: &[ChangedInput]) -> String {
        let files = changed.iter().filter_map(|input| input.files.first());
        let files: Vec<&Path> = files.map(PathBuf::as_path).collect();
        let (names, list) = self.name_files(&files);

        let advice = if self.has_output {
            "--output remakes the file of such an input only in a new job, without --resume"
        } else {
            "to redo such an input, run the command on it in a new job, without --resume and -q"
        };
        match list {
            Some(list) if changed.iter().all(|input| input.is_name) => {
                format!(
                    "{names}; {advice}: {} {list}{}",
                    self.new_job,
                    current_redirection()
                )
            }
            _ => format!("{names}; {advice}"),
        }
    }

    /// Returns `files` as a text for the warning, and as a list for a command line. If there are too many, both refer
    /// to the listing, and there is no list if the listing cannot be written.
    fn name_files(&self, files: &[&Path]) -> (String, Option<String>) {
        let first = files.iter().take(MAX_NAMED);
        let names: Vec<_> = first
            .map(|file| format!("`{}`", line(file.as_os_str().as_bytes())))
            .collect();
        let names = names.join(", ");

        if files.len() <= MAX_NAMED {
            let words: Vec<Word> = files.iter().copied().map(Word::from).collect();
            return (names, Some(format!("::: {}", display(&words))));
        }
        if self.write_listing(files).is_err() {
            return (format!("{names} and others"), None);
        }

        let listing = display(&[self.listing.as_path().into()]);
        (
            format!("{names} and the others in {listing}"),
            Some(format!(":::: {listing}")),
        )
    }

    fn write_listing(&self, files: &[&Path]) -> io::Result<()> {
        let mut content = Vec::new();
        for file in files {
            content.extend_from_slice(file.as_os_str().as_bytes());
            content.push(b'\n');
        }

        let mut options = File::options();
        options.write(true).create(true).truncate(true).mode(0o600);
        options.open(&self.listing)?.write_all(&content)
    }
}

impl Sample {
    /// Counts the input at `position` in the job, and returns whether it joins the sample. Going by the position lets
    /// each call choose nearly the same inputs, even if the list has shifted.
    fn offer(&mut self, position: u64) -> bool {
        let beyond = (self.taken + 1).saturating_sub(FULLY_CHECKED);
        let is_taken = u64::from(position.trailing_zeros()) >= beyond.div_ceil(CHECKS_PER_STEP);

        self.seen += 1;
        self.taken += u64::from(is_taken);
        is_taken
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_list_is_checked_to_its_end_at_a_bounded_cost() {
        let mut sample = Sample::default();
        let checked: Vec<_> = (1..=10_000_000)
            .filter(|position| sample.offer(*position))
            .collect();
        assert!(checked.iter().copied().take(20_000).eq(1..=20_000));
        assert!(checked.len() < 35_000 && checked.last() > Some(&9_990_000));
    }
}
