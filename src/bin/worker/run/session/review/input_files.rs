//! Finds and examines the files that an input names.

use super::file_state::{FileState, Fingerprint};
use crate::consume::CommandArgs;
use std::fs::File;
use std::path::{Path, PathBuf};
use wq_base::group::split_group;
use wq_job::record::Record;
use wq_ledger::matching::Grouping;
use wq_template::{OutputTemplate, Syntax};

/// If this many lines at its start name no file, a group counts as data, and its other lines are not looked up.
const MAX_MISSES_IN_GROUP: usize = 8;

pub struct InputFiles {
    /// The commands' working directory, or `None` if it is a relative `--workdir` on the remote hosts.
    base: Option<PathBuf>,
    grouping: Grouping,
    /// Whether the job was started with `--resume`, and is thus likely to be continued.
    keeps_ledger: bool,
    has_hosts: bool,
    syntax: Syntax,
    output: Option<OutputTemplate>,
}

impl InputFiles {
    pub fn new(line: &Record, command: &CommandArgs) -> Self {
        let base = match line.workdir() {
            None => Some(PathBuf::new()),
            workdir => workdir.filter(|workdir| workdir.is_absolute()),
        };

        Self {
            base,
            grouping: line.grouping(),
            keeps_ledger: line.keeps_ledger,
            has_hosts: line.work().has_hosts(),
            output: command.output(),
            syntax: command.input_syntax(),
        }
    }

    fn has_groups_of_lines(&self) -> bool {
        matches!(self.grouping, Grouping::Stdin(_))
    }

    /// Returns the inputs of the task `body`. Those of a group of arguments are reviewed one by one.
    pub fn inputs<'a>(&self, body: &'a [u8]) -> Vec<&'a [u8]> {
        match self.grouping {
            Grouping::Arguments => split_group(body),
            Grouping::None | Grouping::Stdin(_) => vec![body],
        }
    }

    /// Returns the fingerprint of the file `name`, as a command has left it.
    pub fn fingerprint(&self, name: &Path) -> Fingerprint {
        let Some(state) = self.state(name) else {
            return Fingerprint::ABSENT;
        };

        // Reading the files of a group may take far longer than its command.
        if self.grouping == Grouping::Arguments && !self.keeps_ledger {
            state.fingerprint_without_content()
        } else {
            state.fingerprint()
        }
    }

    /// Returns the `--output` file of the input `body`, if that file does not exist.
    pub fn gone_output(&self, body: &[u8]) -> Option<PathBuf> {
        let output = self.output.as_ref()?.path(body).ok()?;
        let is_gone = self
            .base
            .as_ref()?
            .join(&output)
            .symlink_metadata()
            .is_err();
        is_gone.then_some(output)
    }

    /// Returns the values of the input `body` that may name files: the input, its columns, or the lines of a group.
    pub fn names(&self, body: &[u8]) -> impl Iterator<Item = PathBuf> {
        let terminator = if self.has_groups_of_lines() {
            body.last()
        } else {
            None
        };
        let lines = body.split(move |byte| Some(byte) == terminator);
        lines.flat_map(|line| self.syntax.named_paths(line))
    }

    /// Returns the existing files that the input `body` names, each with its name.
    pub fn existing(&self, body: &[u8]) -> Vec<(PathBuf, FileState)> {
        let mut files = Vec::new();
        let mut misses = 0;
        for name in self.names(body) {
            match self.state(&name) {
                Some(state) => files.push((name, state)),
                None => misses += 1,
            }
            if self.has_groups_of_lines() && files.is_empty() && misses == MAX_MISSES_IN_GROUP {
                break;
            }
        }
        files
    }

    pub fn state(&self, name: &Path) -> Option<FileState> {
        let path = self.base.as_ref()?.join(name);
        let mut metadata = path.metadata().ok()?;

        // A command on another host may just have edited the file. NFS refreshes its cache when a file is opened.
        if self.has_hosts && metadata.is_file() {
            metadata = File::open(&path)
                .and_then(|file| file.metadata())
                .unwrap_or(metadata);
        }
        Some(FileState { path, metadata })
    }
}
