//! Finds a file that seems to belong to an input or a base file, and that stays behind, such as an index or subtitles.

use crate::output_file::is_extra_file;
use std::collections::HashMap;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

/// For how many inputs the job's list is searched, which takes time in a long list.
const MAX_SEARCHES: usize = 100;

/// The names of how many directories are kept.
const MAX_LISTINGS: usize = 100;

/// How many files are examined beside one file, and how many are named.
const MAX_NEIGHBOURS: usize = 20;
const MAX_NAMED: usize = 3;

#[derive(Default)]
pub(super) struct Companions {
    searches: usize,
    /// The sorted names in each directory, as they were when its first input was examined.
    listings: HashMap<PathBuf, Vec<OsString>>,
}

impl Companions {
    /// Returns the first files in `directory` that are named like one of the `files` of an input. Leaves out a file that
    /// `is_own`, because it travels or is the output, and one that `is_listed`, given all such files, as another input or
    /// its output. Once it has returned any, it returns no more.
    pub(super) fn find(
        &mut self,
        directory: &Path,
        files: &[PathBuf],
        is_own: impl Fn(&Path) -> bool,
        is_listed: impl Fn(&Path, &[PathBuf]) -> bool,
    ) -> Vec<PathBuf> {
        if self.searches >= MAX_SEARCHES {
            return Vec::new();
        }
        if self.listings.len() >= MAX_LISTINGS {
            self.listings.clear();
        }

        let mut neighbours: Vec<_> = files
            .iter()
            .flat_map(|file| self.named_like(directory, file))
            .collect();
        neighbours.sort();
        neighbours.dedup();

        let stays = |other: &&PathBuf| {
            let path = directory.join(other);
            !is_own(other) && path.is_file() && !is_extra_file(&path)
        };
        let staying: Vec<_> = neighbours.iter().filter(stays).collect();
        self.searches += usize::from(!staying.is_empty());

        let unlisted = staying
            .into_iter()
            .filter(|other| !is_listed(other, &neighbours));
        let found: Vec<_> = unlisted.take(MAX_NAMED).cloned().collect();
        if !found.is_empty() {
            self.searches = MAX_SEARCHES;
        }
        found
    }

    /// Returns the other entries beside `file` whose name is that of `file` with a suffix or with another extension.
    fn named_like(&mut self, directory: &Path, file: &Path) -> Vec<PathBuf> {
        let (Some(name), Some(stem), Some(parent)) =
            (file.file_name(), file.file_stem(), file.parent())
        else {
            return Vec::new();
        };
        let listing = self.listings.entry(parent.to_owned()).or_insert_with(|| {
            let entries = fs::read_dir(Path::new(".").join(directory).join(parent))
                .into_iter()
                .flatten()
                .flatten();
            let mut names: Vec<_> = entries.map(|entry| entry.file_name()).collect();
            names.sort();
            names
        });

        let next_byte = |other: &OsString, start: &[u8]| {
            other
                .as_encoded_bytes()
                .strip_prefix(start)?
                .first()
                .copied()
        };
        let is_companion = |other: &&OsString| {
            let has_suffix = next_byte(other, name.as_encoded_bytes())
                .is_some_and(|byte| b".-_".contains(&byte));
            *other != name
                && (has_suffix || next_byte(other, stem.as_encoded_bytes()) == Some(b'.'))
        };

        let first = listing.partition_point(|other| other.as_os_str() < stem);
        let with_stem = listing[first..].iter().take_while(|other| {
            other
                .as_encoded_bytes()
                .starts_with(stem.as_encoded_bytes())
        });
        with_stem
            .filter(is_companion)
            .take(MAX_NEIGHBOURS)
            .map(|other| file.with_file_name(other))
            .collect()
    }
}
