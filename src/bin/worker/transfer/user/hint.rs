//! Finds the file of the user's that a command has failed to find on a host.

use crate::transfer::names::below_directory;
use std::path::{Path, PathBuf};

/// How programs say that a file is missing, in lower case.
const SIGNS: [&str; 7] = [
    "no such file",
    "not found",
    "cannot open",
    "can't open",
    "could not open",
    "not exist",
    "cannot find",
];

/// Returns a file or directory in `directory` that a line of `stderr` reports as missing, and that is not among the
/// names that were `sent`.
pub(super) fn missed_file(stderr: &[u8], directory: &Path, sent: &[PathBuf]) -> Option<PathBuf> {
    let text = String::from_utf8_lossy(stderr);
    let complaints = text.lines().filter(|line| {
        let line = line.to_lowercase();
        SIGNS.iter().any(|sign| line.contains(sign))
    });

    let is_separator = |c: char| c.is_whitespace() || "'\"`‘’:,()[]".contains(c);
    let words = complaints.flat_map(|line| line.split(is_separator));

    let has_travelled = |name: &PathBuf| {
        let overlaps = |other: &PathBuf| name.starts_with(other) || other.starts_with(name);
        sent.iter().any(overlaps)
    };
    words
        .filter_map(|word| below_directory(Path::new(word.trim_end_matches('.'))))
        .find(|name| !has_travelled(name) && directory.join(name).exists())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn only_a_file_that_is_reported_missing_and_exists_here_is_suggested() {
        let directory = tempfile::tempdir().unwrap();
        for name in ["x.py", "input"] {
            fs::write(directory.path().join(name), "").unwrap();
        }

        for (stderr, missed) in [
            (
                "python3: can't open file 'x.py': [Errno 2] No such file",
                Some("x.py"),
            ),
            (
                "bash: line 1: ./x.py: No such file or directory",
                Some("x.py"),
            ),
            ("x.py: line 3: syntax error", None),
            ("input: section not found", None),
            ("y.py: No such file or directory", None),
        ] {
            let found = missed_file(stderr.as_bytes(), directory.path(), &["input".into()]);
            assert_eq!(found, missed.map(PathBuf::from), "{stderr}");
        }
    }
}
