//! Warns once if an input is about to run although a job with a similar command line has done it.

use super::spellings::Spellings;
use std::io;
use std::path::{Path, PathBuf};
use wq_ledger::matching::{Digest, Match, digest_of};
use wq_ledger::{DigestFile, Journal, Ledger, Order};
use wq_queue::task::line;

/// The texts that explain, in a warning, why an input runs again although another job has done it.
pub struct Explanation {
    /// The explanation to print if the input is spelled exactly as in the earlier job. `None` means no warning: that
    /// job's successes are being skipped, so the input runs only because the new list has it more often.
    pub same_spelling: Option<String>,
    pub other_spelling: String,
}

#[derive(Default)]
pub struct Repeats {
    sources: Vec<Source>,
    /// A warning to print as soon as any input is about to run. It is set if it is unknown which inputs an earlier job
    /// has done, so that any input might be a repeat.
    unconditional: Option<String>,
    spellings: Spellings,
}

struct Source {
    /// The state directory of the earlier job, which has its outcomes and the hashes of its inputs.
    path: PathBuf,
    explanation: Explanation,
    /// The first 64 bits of the hash of each input that has succeeded in the earlier job, sorted. They are read from
    /// disk on first use, and `None` until then.
    successes: Option<Vec<u64>>,
}

impl Repeats {
    pub fn new(spellings: Spellings) -> Self {
        Self {
            spellings,
            ..Self::default()
        }
    }

    /// Adds the job whose state directory is `path` to the jobs that are searched for inputs that would run again.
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

    /// Returns a warning if the input `body` is about to run although an earlier job has done it. Warns only once.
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
        let others = self.spellings.of(body).into_iter();
        let others: Vec<_> = others
            .map(|spelling| (key(&digest_of(&spelling)), spelling))
            .collect();

        self.sources.iter_mut().find_map(|source| {
            let (earlier, explanation) = if source.has(own) {
                (String::new(), source.explanation.same_spelling.as_ref()?)
            } else {
                let (_, spelling) = others.iter().find(|(key, _)| source.has(*key))?;
                (format!(" as `{}`", line(spelling)), &source.explanation.other_spelling)
            };
            Some(format!(
                "input `{}` has succeeded before{earlier}, and runs again; other inputs may run again too; \
                 {explanation}",
                line(body)
            ))
        })
    }
}

impl Source {
    fn has(&mut self, key: u64) -> bool {
        // A job that cannot be read counts as having no successes.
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

/// Returns the first half of `digest`, which is precise enough for a warning.
fn key(digest: &Digest) -> u64 {
    u64::from_le_bytes(digest.first_chunk().copied().unwrap_or_default())
}
