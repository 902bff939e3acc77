//! Says once that a call repeats what a similar job has done.

use crate::run::job::ledger::matching::{Digest, Match, digest_of};
use crate::run::job::ledger::{DigestFile, Journal, Ledger, Order};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use work_queue::task::line;

/// What follows the name of a repeated input in the warning.
pub struct Explanation {
    /// `None` if the job's successes are skipped anyway, unless the list has an input more often.
    pub same_spelling: Option<String>,
    pub other_spelling: String,
}

#[derive(Default)]
pub struct Repeats {
    sources: Vec<Source>,
    /// The warning for any input that runs, if a job cannot tell what it has done.
    unconditional: Option<String>,
    /// The names of the commands' directory, each with a slash at its end.
    directories: Vec<Vec<u8>>,
}

struct Source {
    /// The directory with the job's ledger.
    path: PathBuf,
    explanation: Explanation,
    /// The sorted starts of the digests. They are read only when an input is about to run.
    successes: Option<Vec<u64>>,
}

impl Repeats {
    /// An input may be spelt with one of the `directories` before it.
    pub fn new(directories: &[PathBuf]) -> Self {
        let with_slash = |path: &PathBuf| path.join("").as_os_str().as_bytes().to_vec();
        let mut directories: Vec<_> = directories.iter().map(with_slash).collect();
        directories.dedup();
        Self {
            directories,
            ..Self::default()
        }
    }

    /// Compares inputs with the successes of the job in `path`.
    pub fn compare_with(&mut self, path: &Path, explanation: Explanation) {
        self.sources.push(Source {
            path: path.to_owned(),
            explanation,
            successes: None,
        });
    }

    pub fn warn_before_any_work(&mut self, warning: String) {
        self.unconditional.get_or_insert(warning);
    }

    /// Returns the warning if the input `body` is the first that is repeated.
    pub fn check(&mut self, body: &[u8], found: Match) -> Option<String> {
        if !matches!(found, Match::New | Match::Unfinished) {
            return None;
        }
        let warning = self.unconditional.take().or_else(|| self.find(body))?;
        self.sources.clear();
        Some(warning)
    }

    fn find(&mut self, body: &[u8]) -> Option<String> {
        if self.sources.is_empty() {
            return None;
        }
        let own = key(&digest_of(body));
        let others = spellings(body, &self.directories).into_iter();
        let others: Vec<_> = others.map(|it| (key(&digest_of(&it)), it)).collect();
        self.sources.iter_mut().find_map(|source| {
            let (earlier, explanation) = if source.has(own) {
                (String::new(), source.explanation.same_spelling.as_ref()?)
            } else {
                let (_, spelling) = others.iter().find(|(key, _)| source.has(*key))?;
                (format!(" as `{}`", line(spelling)), &source.explanation.other_spelling)
            };
            Some(format!(
                "input `{}` has succeeded before{earlier}, and runs again, as other inputs may; {explanation}",
                line(body)
            ))
        })
    }
}

impl Source {
    fn has(&mut self, key: u64) -> bool {
        // A job that cannot be read has nothing to show.
        let read = || successes(&self.path).unwrap_or_default();
        let successes = self.successes.get_or_insert_with(read);
        successes.binary_search(&key).is_ok()
    }
}

fn successes(path: &Path) -> io::Result<Vec<u64>> {
    let mut ledger = Ledger::new(Order::AsFinished);
    Journal::read(path, "", &mut ledger)?;
    let mut keys: Vec<u64> = DigestFile::read(path, |digests| {
        let done = (1..)
            .zip(digests)
            .filter(|(position, _)| ledger.has_succeeded(*position));
        done.map(|(_, digest)| key(&digest)).collect()
    })?;
    keys.sort_unstable();
    Ok(keys)
}

/// Half a digest is enough for a warning.
fn key(digest: &Digest) -> u64 {
    u64::from_le_bytes(digest.first_chunk().copied().unwrap_or_default())
}

/// The other names that a glob, `find .` or `find "$PWD"` gives to the file `name`.
fn spellings(name: &[u8], directories: &[Vec<u8>]) -> Vec<Vec<u8>> {
    const MAX_PATH: usize = 4096;
    if name.is_empty() || name.len() > MAX_PATH {
        return Vec::new();
    }
    let prefixes = || {
        directories
            .iter()
            .map(Vec::as_slice)
            .chain([&b"./"[..], b""])
    };
    let bare = prefixes()
        .find_map(|prefix| name.strip_prefix(prefix))
        .unwrap_or(name);
    let bare = bare.strip_suffix(b"/").unwrap_or(bare);
    let all =
        prefixes().flat_map(|prefix| [[prefix, bare].concat(), [prefix, bare, b"/"].concat()]);
    all.filter(|other| other != name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_has_a_relative_and_an_absolute_name() {
        let names = ["a", "./a", "/d/a", "a/", "./a/", "/d/a/"];
        for name in names {
            let mut found = spellings(name.as_bytes(), &[b"/d/".to_vec()]);
            let mut others = names.map(str::as_bytes).to_vec();
            others.retain(|other| *other != name.as_bytes());
            found.sort_unstable();
            others.sort_unstable();
            assert_eq!(found, others, "{name}");
        }
    }
}
