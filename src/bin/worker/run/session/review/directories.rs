//! Fingerprints the directories of a list's files, to detect a changed link or a replaced directory.

use super::previous::Seen;
use crate::run::job::record::place::Identity;
use crate::run::job::store::file_name;
use std::collections::HashMap;
use std::path::{Path, PathBuf};

/// The maximum number of directories of input files that one run fingerprints, so that the next run can detect a
/// replaced directory. With those of earlier runs, a job stores up to twice this number. For a file whose directory has
/// no fingerprint, the closest ancestor that has one is checked instead.
const MAX_DIRECTORIES: usize = 64;

/// The current fingerprints of the directories that contain the input files, for detecting a replaced directory.
pub struct Directories {
    /// The commands' working directory.
    base: PathBuf,
    /// Each inspected path with its fingerprint, which is `None` if the path cannot be read.
    seen: Vec<(PathBuf, Option<String>)>,
    /// A cache of the current fingerprints of directories that earlier runs have stored, keyed by the hashes of their
    /// names.
    fingerprints: HashMap<String, Option<String>>,
}

impl Directories {
    pub fn new(base: PathBuf) -> Self {
        Self {
            base,
            seen: Vec::new(),
            fingerprints: HashMap::new(),
        }
    }

    /// Fingerprints the directories above `file`, from the top down.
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

    /// Whether the closest directory above `file` that was seen `earlier` has since been replaced by a different
    /// directory.
    pub fn has_changed(&mut self, file: &Path, earlier: &Seen) -> bool {
        let closest = file.ancestors().skip(1).find_map(|directory| {
            let key = key(directory);
            find(&earlier.directories, &key).map(|old| (directory, key, old))
        });
        closest.is_some_and(|(directory, key, old)| {
            let entry = self.fingerprints.entry(key);
            entry
                .or_insert_with(|| fingerprint(&self.base.join(directory)))
                .as_ref()
                != Some(old)
        })
    }

    /// Returns the directory fingerprints to store for the next run, with this run's directories before the `earlier`
    /// ones. Also returns whether any of the `earlier` directories has been replaced.
    pub fn after(&self, earlier: &Seen) -> (Vec<(String, String)>, bool) {
        let seen = self.seen.iter();
        let seen = seen.filter_map(|(path, fingerprint)| Some((key(path), fingerprint.clone()?)));
        let mut now: Vec<_> = seen.collect();
        let mut has_changed = false;
        for (key, old) in &earlier.directories {
            if find(&now, key).is_none() && now.len() < 2 * MAX_DIRECTORIES {
                let current = self.fingerprints.get(key).cloned().flatten();
                now.push((key.clone(), current.unwrap_or(old.clone())));
            }
            has_changed |= find(&now, key).is_some_and(|current| current != old);
        }
        (now, has_changed)
    }
}

fn find<'a>(directories: &'a [(String, String)], key: &str) -> Option<&'a String> {
    let found = directories.iter().find(|(other, _)| other == key);
    found.map(|(_, fingerprint)| fingerprint)
}

fn key(directory: &Path) -> String {
    file_name(&directory.to_string_lossy())
}

/// Returns a fingerprint that changes if `directory` is replaced by another directory. It is made of the inode and the
/// creation time, and so survives a rename. Without a creation time, the resolved path is used instead, because some
/// network file systems invent inode numbers.
fn fingerprint(directory: &Path) -> Option<String> {
    let Identity { inode, created, .. } = Identity::of(directory)?;
    Some(file_name(&match created {
        Some(time) => format!("{inode} {}", time.as_nanos()),
        None => directory
            .canonicalize()
            .ok()?
            .to_string_lossy()
            .into_owned(),
    }))
}
