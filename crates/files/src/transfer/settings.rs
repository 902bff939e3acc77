//! The options that decide what travels.

use super::names::below_directory;
use crate::output_file::{ExtraFiles, OutputSettings, shown};
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use wq_base::command_text::{Destination, Part};
use wq_template::{OutputTemplate, Syntax};

/// The characters that end the first word of a shell line.
const WORD_ENDS: &[u8] = b" \t\n;&|<>()";

/// The characters with which a shell may turn a word into something other than its own text.
const EXPANSIONS: &[u8] = b"$~=*?[{'\"`\\";

#[derive(Clone, Debug)]
pub struct TransferSettings {
    /// The syntax of the inputs, which decides what their columns are.
    pub syntax: Syntax,
    pub output: Option<OutputSettings>,
    pub extra_files: Option<ExtraFiles>,
    /// The command's program, if a relative path names it.
    pub program: Option<PathBuf>,
    pub base_files: Vec<PathBuf>,
    /// The templates of `--transferfile`.
    pub companions: Vec<OutputTemplate>,
    pub output_use: OutputUse,
    pub command: Vec<OsString>,
}

/// How the command seems to write its output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutputUse {
    /// The command has the placeholder `{out}`.
    Placeholder,
    /// The command creates the file under its own name, which must therefore be free.
    OwnName,
    /// The command appends to the file with `>>`, so the older file must travel.
    Appending,
}

impl OutputUse {
    pub fn of(command: &[OsString], template: &OutputTemplate) -> Self {
        if command.iter().any(|word| template.is_written_by(word)) {
            Self::Placeholder
        } else if template.is_appended_to_by(&command.join(" ".as_ref())) {
            Self::Appending
        } else {
            Self::OwnName
        }
    }
}

impl TransferSettings {
    /// Returns the program of a command that runs without a shell, if a relative path names it.
    pub fn program_of_command(command: &[OsString]) -> Option<PathBuf> {
        relative_program(command.first()?.as_bytes())
    }

    /// Returns the first word of a shell `line`, if that word is a plain relative path.
    pub fn program_of_line(line: &OsStr) -> Option<PathBuf> {
        let line = line.as_bytes().trim_ascii();
        let word = line.split(|byte| WORD_ENDS.contains(byte)).next()?;

        if word.iter().any(|byte| EXPANSIONS.contains(byte)) {
            return None;
        }
        relative_program(word)
    }

    /// Returns a usage error if a template of `--transferfile` is invalid, or if the program or a base file is not below
    /// the working directory.
    pub fn mistake(&self) -> Option<String> {
        if !self
            .companions
            .iter()
            .all(OutputTemplate::depends_only_on_input)
        {
            return Some("--transferfile cannot have `{#}`, `{%}` or `{out}`".to_owned());
        }

        let outside = self.base().find(|path| below_directory(path).is_none())?;
        Some(format!(
            "{} cannot travel, because --transfer copies only what is below the working directory; make a \
             link to it there, and name the link by its relative path",
            self.describe_base(outside)
        ))
    }

    /// Names `path`, which is the program or a base file, for a message on stderr.
    pub(super) fn describe_base(&self, path: &Path) -> String {
        if self.program.as_deref() == Some(path) {
            Part::Program.describe(path.as_os_str().as_bytes(), 1, Destination::Stderr)
        } else {
            format!("`{}`", shown(path))
        }
    }

    /// Returns the names that `--transferfile` gives for the input `body`, whether or not such files exist.
    pub(super) fn companions_of(&self, body: &[u8]) -> Vec<PathBuf> {
        let names = self.companions.iter().map(|template| template.path(body));
        names.flatten().collect()
    }

    /// Returns what each host gets once: the program and the base files.
    pub(super) fn base(&self) -> impl Iterator<Item = &PathBuf> {
        self.program.iter().chain(&self.base_files)
    }
}

fn relative_program(word: &[u8]) -> Option<PathBuf> {
    let path = Path::new(OsStr::from_bytes(word));
    if word.contains(&b'/') && path.is_relative() {
        return Some(path.to_owned());
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_plain_relative_path_at_the_start_of_a_line_travels() {
        for (line, program) in [
            (" ./encode {} | wc", Some("./encode")),
            ("bin/x>{out}", Some("bin/x")),
            ("encode {}", None),
            ("/opt/encode {}", None),
            ("~/bin/encode {}", None),
            ("$HOME/encode {}", None),
            ("TMPDIR=a/b encode {}", None),
            ("./{}", None),
        ] {
            let found = TransferSettings::program_of_line(line.as_ref());
            assert_eq!(found, program.map(PathBuf::from), "{line}");
        }
    }
}
