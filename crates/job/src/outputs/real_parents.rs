//! Resolves the directories of files. The results are cached, because the files of a list share a few directories.

use std::collections::HashMap;
use std::ffi::OsString;
use std::path::{self, Component, Path, PathBuf};

/// How many directories are cached.
const CAPACITY: usize = 1000;

/// The real paths of the latest directories, by their spelling.
#[derive(Default)]
pub(super) struct RealParents(HashMap<OsString, PathBuf>);

impl RealParents {
    /// Returns the real path of the directory of `file`, which starts at `workdir` if it is relative.
    pub(super) fn of(&mut self, file: &Path, workdir: &Path) -> Option<&Path> {
        let parent = file.parent()?.as_os_str();
        if !self.0.contains_key(parent) {
            if self.0.len() == CAPACITY {
                self.0.clear();
            }
            self.0
                .insert(parent.to_owned(), resolve(&workdir.join(parent)));
        }
        self.0.get(parent).map(PathBuf::as_path)
    }
}

/// Returns the absolute path of `directory` without links and `..`. The directory need not exist.
pub(super) fn resolve(directory: &Path) -> PathBuf {
    let directory = path::absolute(directory).unwrap_or_else(|_| directory.to_owned());
    let mut existing = directory.ancestors().filter_map(|ancestor| {
        Some((
            ancestor.canonicalize().ok()?,
            directory.strip_prefix(ancestor).ok()?,
        ))
    });
    let (mut real, rest) = existing.next().unwrap_or((PathBuf::new(), &directory));

    for component in rest.components() {
        if component == Component::ParentDir {
            real.pop();
        } else {
            real.push(component);
        }
    }
    real
}
