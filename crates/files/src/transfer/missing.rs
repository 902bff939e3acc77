//! Finds the file of the user's that a command has failed to find on a host. The host collects the command's complaints,
//! and the user's machine looks for the files that they name.

use super::names::{below_directory, template_for};
use crate::output_file::enumerated;
use memchr::memmem;
use std::collections::BTreeSet;
use std::path::{Component, Path, PathBuf};
use wq_base::quoted;
use wq_template::Syntax;

/// The system's words for a missing file, without the first letter, which some programs write in lower case.
const NO_SUCH_FILE: &str = "o such file";

/// What tar writes between a name and the error.
const TAR_ACTIONS: [&str; 2] = [": Cannot open", ": Cannot stat"];

const QUOTES: [char; 5] = ['\'', '"', '`', '‘', '’'];

/// How many bytes of complaints are kept, and how many of one line.
const MAX_COMPLAINTS: usize = 8 * 1024;
const MAX_LINE: usize = 1024;

const MAX_NAMED: usize = 3;

/// The lines of a command's stderr that say that a file does not exist.
#[derive(Debug, Default)]
pub struct Complaints {
    lines: Vec<u8>,
    open_line: Vec<u8>,
}

impl Complaints {
    pub fn push(&mut self, stderr: &[u8]) {
        for part in stderr.split_inclusive(|byte| b"\r\n".contains(byte)) {
            let room = MAX_LINE - self.open_line.len();
            self.open_line.extend(part.iter().take(room));

            if part.ends_with(b"\n") || part.ends_with(b"\r") {
                self.end_line();
            }
        }
    }

    pub fn finish(mut self) -> Vec<u8> {
        self.end_line();
        self.lines
    }

    fn end_line(&mut self) {
        let fits = self.lines.len() + self.open_line.len() < MAX_COMPLAINTS;
        if fits && is_complaint(&self.open_line) {
            self.lines.extend(self.open_line.trim_ascii_end());
            self.lines.push(b'\n');
        }
        self.open_line.clear();
    }
}

/// What has travelled for one input.
pub(super) struct Journey<'a> {
    /// The user's working directory.
    pub directory: &'a Path,
    pub syntax: &'a Syntax,
    pub body: &'a [u8],
    pub has_output: bool,
    pub sent: Vec<PathBuf>,
}

impl Journey<'_> {
    /// Returns the files that have stayed behind, and of which a line of `stderr` says that there is no such file.
    pub(super) fn missed(&self, stderr: &str) -> Vec<PathBuf> {
        let lines = stderr.lines().filter(|line| is_complaint(line.as_bytes()));

        let names: BTreeSet<_> = lines
            .flat_map(subjects)
            .filter_map(|name| self.stayed_behind(name))
            .collect();
        names.into_iter().take(MAX_NAMED).collect()
    }

    /// Names the missed files, and says how to send them.
    pub(super) fn describe(&self, names: &[PathBuf]) -> String {
        format!(
            "{}, which did not travel; {}",
            enumerated(names),
            self.remedy(names)
        )
    }

    pub(super) fn remedy(&self, names: &[PathBuf]) -> String {
        let options: Option<Vec<_>> = names.iter().map(|name| self.option_for(name)).collect();
        match options {
            Some(options) => self.advice_to_add(&options.join(" ")),
            None => {
                "run the job in a directory above all files, and name them without `..`".to_owned()
            }
        }
    }

    /// The advice includes `--force`, because a further base file makes no output outdated.
    pub(super) fn advice_to_add(&self, options: &str) -> String {
        if self.has_output {
            format!("add {options}, once with --force")
        } else {
            format!("add {options}")
        }
    }

    /// Returns the option that sends the file `name`, unless that file is outside the working directory.
    fn option_for(&self, name: &Path) -> Option<String> {
        let name = below_directory(name)?;
        Some(match template_for(&name, self.syntax, self.body) {
            Some(template) => format!("--transferfile {}", quoted(&template)),
            None => format!("--basefile {}", quoted(name.as_os_str().as_encoded_bytes())),
        })
    }

    /// Returns the path that `text` means, if that exists here and has not travelled.
    fn stayed_behind(&self, text: &str) -> Option<PathBuf> {
        let path = Path::new(text);
        let name = match below_directory(path) {
            Some(name) => name,
            // A host learns nothing about other files outside the working directory.
            None if path.starts_with(Component::ParentDir) => self
                .syntax
                .named_paths(self.body)
                .into_iter()
                .find(|named| named == path)?,
            None => return None,
        };

        let overlaps = |other: &PathBuf| name.starts_with(other) || other.starts_with(&name);
        let has_stayed = !self.sent.iter().any(overlaps) && self.directory.join(&name).exists();
        has_stayed.then_some(name)
    }
}

/// Whether `line` says that a file which the command needs does not exist.
fn is_complaint(line: &[u8]) -> bool {
    let has = |text: &str| memmem::find(line, text.as_bytes()).is_some();

    // A command may remove an older file in any case, as a local run would have.
    has(NO_SUCH_FILE) && !has("cannot remove") && !line.starts_with(b"rm: ")
}

/// Returns the texts in `line` that may be the name of which it says that there is no such file.
fn subjects(line: &str) -> Vec<&str> {
    let Some((before, after)) = line.split_once(NO_SUCH_FILE) else {
        return Vec::new();
    };

    // Python and Node.js quote the name afterwards.
    if let Some(name) = after.split(QUOTES).nth(1) {
        return vec![name];
    }

    // Others write `PROGRAM: NAME: No such file`, `cannot open 'NAME' (No such file)`, or `open NAME: no such file`.
    let before = before
        .trim_end_matches(['N', 'n'])
        .trim_end_matches("[Errno 2] ");
    let before = before.trim_end_matches([':', ' ', '(']);
    let before = TAR_ACTIONS
        .iter()
        .fold(before, |text, action| text.trim_end_matches(action));
    let part = before.rsplit(": ").next().unwrap_or_default();

    // A single quote character is an apostrophe, as in `can't read NAME`.
    match part.rsplit(QUOTES).collect::<Vec<_>>()[..] {
        [_, name, _, ..] => vec![name],
        _ => [part].into_iter().chain(part.rsplit(' ').next()).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn a_file_is_missed_only_if_it_exists_here_and_has_not_travelled() {
        let directory = tempfile::tempdir().unwrap();
        for name in ["x.py", "input", "a b", "grep", "file"] {
            fs::write(directory.path().join(name), "").unwrap();
        }
        let journey = Journey {
            directory: directory.path(),
            syntax: &Syntax::Standard,
            body: b"input",
            has_output: false,
            sent: vec!["input".into()],
        };

        for (stderr, missed) in [
            (
                "python3: can't open file 'x.py': [Errno 2] No such file or directory",
                Some("x.py"),
            ),
            (
                "FileNotFoundError: [Errno 2] No such file or directory: 'x.py'",
                Some("x.py"),
            ),
            (
                "Error: ENOENT: no such file or directory, open 'x.py'",
                Some("x.py"),
            ),
            (
                "java.io.FileNotFoundException: x.py (No such file or directory)",
                Some("x.py"),
            ),
            (
                "bash: line 1: ./x.py: No such file or directory",
                Some("x.py"),
            ),
            ("open x.py: no such file or directory", Some("x.py")),
            ("grep: a b: No such file or directory", Some("a b")),
            (
                "ls: cannot access 'a b': No such file or directory",
                Some("a b"),
            ),
            (
                "sed: can't read x.py: No such file or directory",
                Some("x.py"),
            ),
            (
                "tar: x.py: Cannot open: No such file or directory",
                Some("x.py"),
            ),
            ("grep: y.py: No such file or directory", None),
            ("cannot read file 'y.py': No such file or directory", None),
            ("rm: cannot remove 'x.py': No such file or directory", None),
            ("input: No such file or directory", None),
            ("x.py: section not found", None),
        ] {
            assert_eq!(
                journey.missed(stderr),
                Vec::from_iter(missed.map(PathBuf::from)),
                "{stderr}"
            );
        }
    }

    #[test]
    fn a_complaint_is_found_across_reads_and_before_long_output() {
        let mut complaints = Complaints::default();
        complaints.push(b"start\ncat: a: No su");
        complaints.push(b"ch file\n");
        complaints.push(&b"progress\r".repeat(100_000));

        assert_eq!(complaints.finish(), b"cat: a: No such file\n");
    }
}
