//! The other names under which an earlier list may have had the same file.

use std::ffi::OsStr;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::{Path, PathBuf};

const MAX_PATH: usize = 4096;

#[derive(Default)]
pub struct Spellings {
    /// The paths of the commands' working directory: as typed and, if that differs, with symbolic links resolved.
    directories: Vec<PathBuf>,
    /// Each directory that seems to have moved: where it is now, and where it was.
    moves: Vec<(PathBuf, PathBuf)>,
}

impl Spellings {
    pub fn new(typed: PathBuf, real: PathBuf) -> Self {
        let mut directories = vec![typed, real];
        directories.dedup();
        Self {
            directories,
            moves: Vec::new(),
        }
    }

    /// Records that the working directory was at `old` before a rename, so that input files are also recognized under
    /// their old paths. The renamed directory may be the working directory itself or one of its ancestors.
    pub fn add_move(&mut self, old: &Path) {
        let Some(new) = self.directories.last() else {
            return;
        };

        let mut pairs = new.ancestors().zip(old.ancestors());
        let renamed = pairs.find(|(new, old)| new.file_name() != old.file_name());
        self.moves
            .extend(renamed.map(|(new, old)| (new.to_owned(), old.to_owned())));
    }

    /// Returns the names that a glob, `find .` or `find "$PWD"` would give to the file `name`, apart from `name`
    /// itself.
    pub fn of(&self, name: &[u8]) -> Vec<Vec<u8>> {
        if !(1..MAX_PATH).contains(&name.len()) {
            return Vec::new();
        }
        let Some(directory) = self.directories.first() else {
            return Vec::new();
        };

        let absolute = without_detours(&directory.join(OsStr::from_bytes(name)));
        let relative = self
            .directories
            .iter()
            .find_map(|directory| absolute.strip_prefix(directory).ok());

        // The path of a file in the working directory may start with any name of that directory, `./`, or nothing.
        let mut paths = match relative {
            Some(relative) => {
                let starts = self
                    .directories
                    .iter()
                    .map(PathBuf::as_path)
                    .chain([".", ""].map(Path::new));
                starts.map(|start| start.join(relative)).collect()
            }
            None => vec![absolute.clone()],
        };

        // If a directory has moved, the file also had a path below the old directory.
        for (new, old) in &self.moves {
            paths.extend(absolute.strip_prefix(new).map(|rest| old.join(rest)));
        }

        // Joining an empty name appends a slash, with which a directory may be listed.
        let with_slash = paths.into_iter().flat_map(|path| [path.join(""), path]);
        let names = with_slash.map(|path| path.into_os_string().into_vec());
        names.filter(|other| other != name).collect()
    }
}

/// Returns `path` without `.`, `..` and doubled slashes. Only `..` needs the file system, because it may follow a link.
fn without_detours(path: &Path) -> PathBuf {
    let detour = path.ancestors().find(|ancestor| ancestor.ends_with(".."));
    let resolved = detour.and_then(|detour| {
        let rest = path.strip_prefix(detour).ok()?;
        Some(detour.canonicalize().ok()?.join(rest))
    });
    resolved.as_deref().unwrap_or(path).components().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn has(spellings: &Spellings, name: &str, other: &str) -> bool {
        spellings.of(name.as_bytes()).contains(&other.into())
    }

    #[test]
    fn a_file_has_a_relative_and_an_absolute_name() {
        let spellings = Spellings::new("/link".into(), "/d".into());
        let names = ["a", "./a", "/d/a", "/link/a", "a/", "./a/", "/d/a/"];
        for name in names {
            for other in names {
                assert_eq!(
                    has(&spellings, name, other),
                    name != other,
                    "{name} {other}"
                );
            }
        }
        assert!(has(&spellings, "/in//a", "/in/a") && has(&spellings, "/dev/../d/a", "a"));
    }

    #[test]
    fn an_absolute_name_moves_with_the_directory_that_was_renamed() {
        let mut spellings = Spellings::new("/new/app".into(), "/new/app".into());
        spellings.add_move(Path::new("/old/app"));
        assert!(has(&spellings, "/new/inbox/a", "/old/inbox/a"));
    }
}
