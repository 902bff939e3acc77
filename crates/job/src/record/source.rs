//! Where a job's list has come from, and how it was read. The inputs themselves are not recorded.

use super::word::{Word, display};
use serde::{Deserialize, Serialize};
use std::ffi::{OsStr, OsString};
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use wq_base::quoted;
use wq_options::GivenOption;
use wq_options::name::{Name, is_one_of};
use wq_options::scope::{Scope, within};

/// The options whose value names a file from which inputs are read.
const FILE_OPTIONS: [Name; 3] = [Name::File, Name::Csv, Name::ArgFile];

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Source {
    options: Vec<Word>,
    /// The part of the command line that gives the inputs, such as `:::: FILE`, quoted for a shell. Literal or piped
    /// inputs are not recorded, and appear as `<INPUTS>` or `<LIST>`. A shell rejects those placeholders, so a
    /// suggested command line cannot be run with them by mistake.
    lists: String,
    files: Vec<Stamp>,
}

/// The size and modification time that an input file had when the job opened it.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
struct Stamp {
    path: Word,
    size: u64,
    modified: (i64, i64),
}

impl Stamp {
    fn new(directory: &Path, path: &Path) -> Option<Self> {
        let metadata = directory.join(path).metadata().ok();
        metadata.filter(fs::Metadata::is_file).map(|file| Self {
            path: path.into(),
            size: file.len(),
            modified: (file.mtime(), file.mtime_nsec()),
        })
    }
}

/// Whether `word` starts a list of inputs on a command line.
pub fn is_separator(word: &OsStr) -> bool {
    [":::", ":::+", "::::", "::::+"]
        .iter()
        .any(|separator| word == *separator)
}

/// Describes the lists that follow the command in `words`. Returns them as words for a shell, with `<INPUTS>` in place
/// of literal inputs, and the paths of the files that they name.
fn describe_lists(words: &[OsString]) -> (Vec<String>, Vec<PathBuf>) {
    let mut description = Vec::new();
    let mut files = Vec::new();

    // `::::` is followed by file names, and `:::` by the inputs themselves.
    let mut are_files = false;
    for word in words.iter().skip_while(|word| !is_separator(word)) {
        if is_separator(word) {
            description.push(word.to_string_lossy().into_owned());
            are_files = word.as_encoded_bytes().starts_with(b"::::");
            if !are_files {
                description.push("<INPUTS>".to_owned());
            }
        } else if are_files {
            description.push(display(&[word.clone().into()]));
            files.push(word.into());
        }
    }
    (description, files)
}

impl Source {
    /// Describes the list of a call with the `given` options, whose `words` are the command and any lists after it.
    /// Relative paths are resolved against `directory`, the working directory.
    pub fn new(given: &[GivenOption], words: &[OsString], directory: &Path) -> Self {
        let options = list_options(given);

        // `paths` collects every file from which inputs are read, so that a later change to one can be detected.
        let file_options = options
            .iter()
            .filter(|option| is_one_of(option, &FILE_OPTIONS));
        let mut paths: Vec<PathBuf> = file_options.map(|option| option.value().into()).collect();

        let (mut lists, list_files) = describe_lists(words);
        paths.extend(list_files);

        let names_no_source = lists.is_empty() && paths.is_empty();
        let reads_stdin = names_no_source || paths.contains(&"-".into());
        if reads_stdin {
            let stdin_path = stdin_file(directory);
            lists.push(describe_stdin(stdin_path.as_deref()));
            paths.extend(stdin_path);
        }

        Self {
            options: options
                .into_iter()
                .map(|option| option.word.into())
                .collect(),
            lists: lists.join(" "),
            files: paths
                .iter()
                .filter_map(|path| Stamp::new(directory, path))
                .collect(),
        }
    }

    pub fn options(&self) -> &[Word] {
        &self.options
    }

    pub fn lists(&self) -> &str {
        &self.lists
    }

    /// Returns the options that say how a list is split into inputs, wherever it comes from.
    pub fn reading_options(&self) -> Vec<GivenOption> {
        let options = self.options.iter().map(Word::to_option);
        options
            .filter(|option| !is_one_of(option, &FILE_OPTIONS))
            .collect()
    }

    /// Returns a key that is equal for lists that are split into inputs in the same way. It ignores the options that
    /// only admit further rows, so that a job which gains one of them does not repeat its finished inputs.
    pub fn reading(&self) -> (bool, Vec<Word>) {
        let is_csv = self
            .options
            .iter()
            .any(|word| Name::Csv.matches(&word.to_option()));

        let mut options = self.reading_options();
        options.retain(|option| !is_one_of(option, &[Name::CsvHeader, Name::CsvQuotes]));
        // Further lines would change the groups.
        if self.group().is_none() {
            Name::KeepEmpty.remove_from(&mut options);
        }

        (
            is_csv,
            options
                .into_iter()
                .map(|option| option.word.into())
                .collect(),
        )
    }

    /// Whether both lists are the rows of a CSV file with the same name.
    pub fn has_csv_file_of(&self, other: &Self) -> bool {
        let (is_csv, _) = self.reading();
        is_csv
            && !self.files.is_empty()
            && self.options == other.options
            && self.lists == other.lists
    }

    /// Returns the value of `-n`, the maximum number of lines that are grouped into one input.
    pub fn group(&self) -> Option<u32> {
        let mut options = self.options.iter().map(Word::to_option);
        let size = options.find(|option| Name::Group.matches(option))?;
        size.value().to_str()?.parse().ok()
    }

    /// Returns a file of the list that has changed since the list was opened. `directory` is the job's working
    /// directory.
    pub(crate) fn changed_file(&self, directory: &Path) -> Option<PathBuf> {
        let has_changed = |old: &&Stamp| {
            Stamp::new(directory, &old.path.to_path()).is_some_and(|new| new != **old)
        };
        Some(self.files.iter().find(has_changed)?.path.to_path())
    }
}

/// Returns the `given` options that say how a list is read, followed by the options that combine several lists.
fn list_options(given: &[GivenOption]) -> Vec<GivenOption> {
    let combines_lists = |option: &&GivenOption| is_one_of(option, &[Name::ArgFile, Name::Link]);

    let mut options = within(given, &[Scope::List]);
    options.extend(given.iter().filter(combines_lists).cloned());
    options
}

/// Returns the shell redirection that reads a list from `path`, or from a placeholder if the file is not known.
fn describe_stdin(path: Option<&Path>) -> String {
    match path {
        Some(path) => format!("< {}", quoted(path.as_os_str().as_encoded_bytes())),
        None => "< <LIST>".to_owned(),
    }
}

/// Returns the path of stdin if it is a regular file. This reads `/proc`, so it works only on Linux.
fn stdin_file(directory: &Path) -> Option<PathBuf> {
    let path = fs::read_link("/proc/self/fd/0")
        .ok()
        .filter(|path| path.is_file())?;
    Some(path.strip_prefix(directory).unwrap_or(&path).to_owned())
}
