//! Looks where the directories of a list lead, to notice a changed link or a directory that was swapped.

use super::previous::Seen;
use crate::run::job::place::Identity;
use crate::run::job::store::file_name;
use std::collections::HashMap;
use std::path::{Path, PathBuf};

/// A call looks at so many directories, and a job remembers twice as many. A file in any other directory is judged
/// by the closest directory above it that is remembered.
const MAX_DIRECTORIES: usize = 64;

/// The directories as they are during this call.
pub struct Directories {
    /// The commands' working directory.
    base: PathBuf,
    /// A name that is no directory has no fingerprint.
    seen: Vec<(PathBuf, Option<String>)>,
    /// The fingerprints of remembered directories, by the digests of their names.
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

    /// The directories to remember: those of this call, and then older ones. Also returns whether any has changed.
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

/// Stays the same when the directory is renamed, if its time of creation is known. An inode number alone would not do,
/// because some network file systems make them up.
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
