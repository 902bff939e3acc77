//! What a directory holds at one moment.

use std::collections::BTreeMap;
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use wq_base::disk::entries_below;

/// The entries below a directory, by their relative paths. A directory sorts before its entries.
#[derive(Default)]
pub(super) struct Contents(pub BTreeMap<PathBuf, Metadata>);

/// What a command has done to a directory.
#[derive(Default)]
pub(super) struct Changes {
    /// The new entries, without those inside a new directory.
    pub created: Vec<PathBuf>,
    pub changed: Vec<PathBuf>,
    pub removed: Vec<PathBuf>,
}

impl Contents {
    /// Lists all that can be read below `root`. Links are not followed.
    pub(super) fn of(root: &Path) -> Self {
        let entries = entries_below(root).filter_map(|entry| {
            let metadata = entry.path().symlink_metadata().ok()?;
            Some((entry.relative_path().to_owned(), metadata))
        });
        Self(entries.collect())
    }

    /// Returns how these contents differ from the `earlier` ones taken together.
    pub(super) fn changes_since(&self, earlier: &[&Self]) -> Changes {
        let is_new = |path: &Path| {
            self.0.contains_key(path)
                && !earlier.iter().any(|contents| contents.0.contains_key(path))
        };

        let mut changes = Changes::default();
        for (path, now) in &self.0 {
            let mut versions = earlier.iter().filter_map(|contents| contents.0.get(path));
            if versions.any(|before| is_same(before, now)) || self.is_in_cache(path) {
                continue;
            }

            if !is_new(path) {
                changes.changed.push(path.clone());
            } else if !path.parent().is_some_and(is_new) {
                changes.created.push(path.clone());
            }
        }
        changes.created.retain(|path| !self.holds_only_caches(path));

        for contents in earlier {
            let removed = contents.0.keys().filter(|path| !self.0.contains_key(*path));
            changes
                .removed
                .extend(removed.filter(|path| !contents.is_in_cache(path)).cloned());
        }
        changes
    }

    /// Whether `path` is, or contains, anything but a directory.
    pub(super) fn has_files(&self, path: &Path) -> bool {
        self.entries_from(path).any(|(_, entry)| !entry.is_dir())
    }

    /// Returns the entry at `root`, and all entries inside it.
    fn entries_from(&self, root: &Path) -> impl Iterator<Item = (&PathBuf, &Metadata)> {
        let following = self.0.range(root.to_owned()..);
        following.take_while(move |(path, _)| path.starts_with(root))
    }

    /// Whether `path` is a directory of a cache, or lies in one. A cache is never a command's work.
    fn is_in_cache(&self, path: &Path) -> bool {
        let mut directories = path
            .ancestors()
            .filter(|directory| directory.file_name().is_some());
        directories.any(|directory| {
            directory.ends_with("__pycache__")
                || self.0.contains_key(&directory.join("CACHEDIR.TAG"))
        })
    }

    /// Whether `directory` has been created only to hold a cache, as `.cache` may be.
    fn holds_only_caches(&self, directory: &Path) -> bool {
        let inside = || self.entries_from(directory);

        inside().any(|(path, _)| self.is_in_cache(path))
            && inside().all(|(path, entry)| entry.is_dir() || self.is_in_cache(path))
    }
}

/// Whether an entry is unchanged. The time of a directory does not count, because a temporary file changes it.
pub(super) fn is_same(before: &Metadata, now: &Metadata) -> bool {
    let content = |file: &Metadata| (file.ino(), file.len(), file.mtime(), file.mtime_nsec());
    before.mode() == now.mode() && (now.is_dir() || content(before) == content(now))
}
