//! What a directory holds at one moment.

use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// The entries below a directory, by their relative paths. A directory sorts before its entries.
pub(super) struct Contents(pub BTreeMap<PathBuf, Metadata>);

impl Contents {
    /// Lists all that can be read below `root`. Links are not followed.
    pub fn of(root: &Path) -> Self {
        let mut entries = BTreeMap::new();
        let mut pending = vec![PathBuf::new()];

        while let Some(directory) = pending.pop() {
            let listing = fs::read_dir(root.join(&directory));
            for entry in listing.into_iter().flatten().flatten() {
                let Ok(metadata) = entry.metadata() else {
                    continue;
                };

                let path = directory.join(entry.file_name());
                if metadata.is_dir() {
                    pending.push(path.clone());
                }
                entries.insert(path, metadata);
            }
        }
        Self(entries)
    }

    /// Returns the entries that `earlier` lacks, without those inside a new directory.
    pub fn created_since(&self, earlier: &Self) -> Vec<PathBuf> {
        let is_new = |path: &Path| self.0.contains_key(path) && !earlier.0.contains_key(path);
        let created = self.0.keys().filter(|path| is_new(path));
        created
            .filter(|path| !path.parent().is_some_and(is_new))
            .cloned()
            .collect()
    }

    /// Returns the entries of `earlier` that are different or gone.
    pub fn changed_since(&self, earlier: &Self) -> Vec<PathBuf> {
        let mut changed = Vec::new();
        for (path, before) in &earlier.0 {
            if !self.0.get(path).is_some_and(|now| is_same(before, now)) {
                changed.push(path.clone());
            }
        }
        changed
    }
}

/// Whether an entry is unchanged. The time of a directory does not count, because a temporary file changes it.
pub(super) fn is_same(before: &Metadata, now: &Metadata) -> bool {
    let content = |file: &Metadata| (file.ino(), file.len(), file.mtime(), file.mtime_nsec());
    before.mode() == now.mode() && (now.is_dir() || content(before) == content(now))
}

/// Returns the number of bytes in the file at `path`, or in all files below it.
pub(super) fn size_of_tree(path: &Path) -> u64 {
    let entries = Contents::of(path)
        .0
        .into_values()
        .chain(path.symlink_metadata());
    entries
        .filter(Metadata::is_file)
        .map(|file| file.len())
        .sum()
}
