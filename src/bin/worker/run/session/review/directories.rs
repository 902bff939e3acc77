//! Remembers where the directories of a list have led, to notice a changed link or a directory that was swapped.

use crate::run::job::place::Identity;
use crate::run::job::store::{Job, file_name};
use std::collections::HashMap;
use std::fs;
use std::path::{Path, PathBuf};

const FILE: &str = "directories.json";

/// A call looks at so many directories, and a job remembers twice as many. A file in any other directory is judged
/// by the closest directory above it that is remembered.
const MAX_DIRECTORIES: usize = 64;

/// Stored data. For each directory as an input names it, a digest of that name and a digest of what it has led to.
#[derive(Default, PartialEq)]
pub struct Remembered(Vec<(String, String)>);

/// The directories as they are during this call.
pub struct Directories {
    /// The commands' working directory.
    base: PathBuf,
    /// A name that is no directory has no fingerprint.
    seen: Vec<(PathBuf, Option<String>)>,
    /// The fingerprints of remembered directories, by the digests of their names.
    fingerprints: HashMap<String, Option<String>>,
}

impl Remembered {
    pub fn of(job: &Job) -> Self {
        let bytes = fs::read(job.file(FILE)).unwrap_or_default();
        Self(serde_json::from_slice(&bytes).unwrap_or_default())
    }

    fn fingerprint(&self, key: &str) -> Option<&String> {
        self.0.iter().find(|(it, _)| it == key).map(|(_, it)| it)
    }
}

impl Directories {
    pub fn new(base: PathBuf) -> Self {
        Self {
            base,
            seen: Vec::new(),
            fingerprints: HashMap::new(),
        }
    }

    /// Looks at the directories above `file`, from the top.
    pub fn add(&mut self, file: &Path) {
        let is_seen = |seen: &[(PathBuf, _)], path: &Path| seen.iter().any(|(it, _)| it == path);
        if self.seen.len() >= MAX_DIRECTORIES {
            return;
        }
        let new = file
            .ancestors()
            .skip(1)
            .take_while(|it| !is_seen(&self.seen, it));
        let new: Vec<_> = new.collect();
        for directory in new
            .into_iter()
            .rev()
            .take(MAX_DIRECTORIES - self.seen.len())
        {
            let fingerprint = fingerprint(&self.base.join(directory));
            self.seen.push((directory.to_owned(), fingerprint));
        }
    }

    /// Whether `file` lies in another directory than a file of this name did `earlier`.
    pub fn has_changed(&mut self, file: &Path, earlier: &Remembered) -> bool {
        let closest = file.ancestors().skip(1).find_map(|directory| {
            let key = key(directory);
            earlier.fingerprint(&key).map(|old| (directory, key, old))
        });
        closest.is_some_and(|(directory, key, old)| {
            let entry = self.fingerprints.entry(key);
            entry
                .or_insert_with(|| fingerprint(&self.base.join(directory)))
                .as_ref()
                != Some(old)
        })
    }

    /// Stores the directories of this call, and then older ones. They only serve a warning, so errors are ignored.
    pub fn remember(&self, job: &Job) {
        let seen = self.seen.iter();
        let seen = seen.filter_map(|(path, fingerprint)| Some((key(path), fingerprint.clone()?)));
        let (mut now, earlier) = (Remembered(seen.collect()), Remembered::of(job));
        for (key, old) in &earlier.0 {
            let current = self.fingerprints.get(key).cloned().flatten();
            if now.fingerprint(key).is_none() && now.0.len() < 2 * MAX_DIRECTORIES {
                now.0.push((key.clone(), current.unwrap_or(old.clone())));
            }
        }
        if now != earlier {
            let _ = fs::write(
                job.file(FILE),
                serde_json::to_vec(&now.0).unwrap_or_default(),
            );
        }
    }
}

fn key(directory: &Path) -> String {
    file_name(&directory.to_string_lossy())
}

/// Some network file systems make up their inode numbers, so an inode counts only beside a time of creation.
fn fingerprint(directory: &Path) -> Option<String> {
    let (real, identity) = (directory.canonicalize().ok()?, Identity::of(directory)?);
    let birth = identity
        .created
        .map(|time| format!("{} {}", identity.inode, time.as_nanos()));
    Some(file_name(&format!(
        "{}\0{}",
        real.display(),
        birth.unwrap_or_default()
    )))
}
