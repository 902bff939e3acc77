//! Finds a file that seems to belong to an input or a base file, and that stays behind, such as an index or subtitles.

use crate::output_file::is_extra_file;
use std::collections::HashMap;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

/// How many inputs are examined. The inputs of one job are mostly alike.
const MAX_INPUTS: usize = 100;

/// How many files are examined beside one file, and how many are named.
const MAX_NEIGHBOURS: usize = 20;
const MAX_NAMED: usize = 3;

#[derive(Default)]
pub(super) struct Companions {
    examined: usize,
    /// The sorted names in each directory, as they were when its first input was examined.
    listings: HashMap<PathBuf, Vec<OsString>>,
}

impl Companions {
    /// Returns the first files in `directory` that are named like one of the `files` of an input, and for which
    /// `is_expected` does not hold, given all such files. Once it has returned any, it returns no more.
    pub fn find(
        &mut self,
        directory: &Path,
        files: &[PathBuf],
        is_expected: impl Fn(&Path, &[PathBuf]) -> bool,
    ) -> Vec<PathBuf> {
        if self.examined >= MAX_INPUTS {
            return Vec::new();
        }
        self.examined += 1;

        let neighbours: Vec<_> = files
            .iter()
            .flat_map(|file| self.named_like(directory, file))
            .collect();
        let stays = |other: &&PathBuf| {
            let path = directory.join(other);
            path.is_file() && !is_extra_file(&path) && !is_expected(other, &neighbours)
        };
        let found: Vec<_> = neighbours
            .iter()
            .filter(stays)
            .take(MAX_NAMED)
            .cloned()
            .collect();

        if !found.is_empty() || self.examined == MAX_INPUTS {
            self.examined = MAX_INPUTS;
            self.listings.clear();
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
