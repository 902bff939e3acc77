//! Stamps the files that a command has created beside `{out}`, and finds the older files that they replace.

use super::file_info::{FileInfo, Version};
use super::rules::{self, Facts, Fate, Found};
use super::stamp::{Role, Stamp};
use super::target::{Survey, Target};
use super::{enumerated, name_digest, staging, tree};
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

/// The extra files that a successful attempt keeps.
pub(super) struct Extras<'a> {
    pub target: &'a Target<'a>,
    pub files: &'a [PathBuf],
    pub old_output: Facts,
    pub inputs: &'a Survey,
}

impl Extras<'_> {
    /// Stamps the files, which allows a later attempt at this output to replace them.
    pub(super) fn stamp(&self) {
        for (index, path) in self.files.iter().enumerate() {
            if let Some(file) = FileInfo::of_entry(path) {
                let stamp = Stamp {
                    role: Role::Extra,
                    maker: name_digest(&self.target.path),
                    own: version_of(path, &file),
                    inputs: Vec::new(),
                    next: self.name(index + 1),
                };
                stamp.write(path, &file);
            }
        }
    }

    /// Returns the name of the file at `index`.
    pub(super) fn name(&self, index: usize) -> Option<OsString> {
        Some(self.files.get(index)?.file_name()?.to_owned())
    }

    /// Returns the extra files of the old output, and whatever else has the name of a new extra file, each with its
    /// fate. Fails with the path of a file that must stay.
    pub(super) fn older_files(&self) -> Result<Vec<(PathBuf, Fate)>, PathBuf> {
        let mut older = Vec::new();
        for path in self.paths_in_stamp_chains() {
            let Some(file) = FileInfo::of_entry(&path) else {
                continue;
            };

            // The new files are sorted by name.
            let successor = self
                .files
                .binary_search_by_key(&path.file_name(), |new| new.file_name())
                .map(|index| &self.files[index]);
            let fate = match successor {
                _ if self.is_unchanged_extra(&path, &file) => self.fate_of_old_set(),
                Err(_) => continue,
                Ok(_) if self.must_stay(&path, &file) => return Err(path),
                Ok(new) if self.is_unstamped_extra(&path, &file, new) => self.fate_of_old_set(),
                // A remote host must not be able to displace a file of the user's.
                Ok(_) if self.is_from_host() && Stamp::read(&path, Role::Extra).is_none() => {
                    return Err(path);
                }
                Ok(_) => Fate::SetAside,
            };
            older.push((path, fate));
        }
        Ok(older)
    }

    fn is_from_host(&self) -> bool {
        self.target.settings.works_on_copies
    }

    fn fate_of_old_set(&self) -> Fate {
        // An empty output may be the marker of a set that is not empty.
        let found = match self.old_output.found {
            Found::EmptyFile => Found::File,
            other => other,
        };
        rules::fate_of_old_output(Facts {
            found,
            ..self.old_output
        })
    }

    /// Whether the `file` at `path` is what an earlier attempt at this output has put there.
    fn is_unchanged_extra(&self, path: &Path, file: &FileInfo) -> bool {
        let Some(stamp) = Stamp::read(path, Role::Extra) else {
            return false;
        };

        // `--force` replaces a directory as a whole, as it does an output.
        let is_forced_directory = file.is_directory() && self.target.settings.is_forced;
        stamp.maker == name_digest(&self.target.path)
            && (is_forced_directory || stamp.own.matches(version_of(path, file)))
    }

    /// Whether the `file` at `path` is an input file, contains one, or belongs to another output.
    fn must_stay(&self, path: &Path, file: &FileInfo) -> bool {
        let mut sources = self.inputs.sources.iter();
        if sources.any(|source| tree::contains(path, &source.path)) {
            return true;
        }

        if let Some(stamp) = Stamp::read(path, Role::Extra) {
            return stamp.maker != name_digest(&self.target.path);
        }

        // Without stamps, only its time shows that another input has just made the file.
        let is_new = file.version.modified >= self.target.settings.started_at;
        Stamp::read(path, Role::Output).is_some()
            || (is_new && self.old_output.found == Found::Nothing)
    }

    /// Whether the `file` at `path` counts as part of an old output that has no stamp. A directory does only if `new`,
    /// which replaces it, has all of its entries.
    fn is_unstamped_extra(&self, path: &Path, file: &FileInfo, new: &Path) -> bool {
        let has_unstamped_output =
            self.old_output.found != Found::Nothing && self.old_output.origin.is_none();
        let is_unstamped = Stamp::read(path, Role::Extra).is_none();
        has_unstamped_output
            && is_unstamped
            && (!file.is_directory() || tree::has_all_names_of(new, path))
    }

    /// Returns the paths at which extra files of earlier attempts may be.
    fn paths_in_stamp_chains(&self) -> BTreeSet<PathBuf> {
        // Start from the names of the new files, and from the first extra file of the earlier output.
        let mut pending: Vec<_> = self
            .files
            .iter()
            .map(|file| self.destination(file))
            .collect();
        if self.old_output.found != Found::Nothing {
            let first = Stamp::read(&self.target.path, Role::Output).and_then(|stamp| stamp.next);
            pending.extend(first.map(|name| self.destination(name.as_ref())));
        }

        // Each stamp names the next file of its set. Follow these chains, visiting each file once.
        let mut seen = BTreeSet::new();
        while let Some(path) = pending.pop() {
            let next = Stamp::read(&path, Role::Extra).and_then(|stamp| stamp.next);
            let is_first_visit = seen.insert(path);
            if is_first_visit {
                pending.extend(next.map(|name| self.destination(name.as_ref())));
            }
        }
        seen
    }

    fn destination(&self, file: &Path) -> PathBuf {
        self.target
            .path
            .with_file_name(file.file_name().unwrap_or_default())
    }
}

/// Returns the version that the stamp of the extra `file` at `path` records.
fn version_of(path: &Path, file: &FileInfo) -> Version {
    if file.is_directory() {
        tree::version(path)
    } else {
        file.version
    }
}

/// Returns the names of those `extras` that need a decision of the user's. Empty directories do not, and neither do the
/// system's own files.
pub(super) fn names_to_decide(extras: &[PathBuf]) -> Vec<PathBuf> {
    let with_content = extras
        .iter()
        .filter(|extra| !extra.is_dir() || staging::has_files(extra));
    let names = with_content.filter_map(|extra| extra.file_name().map(PathBuf::from));
    names.filter(|name| !is_of_system(name)).collect()
}

/// Whether `path` is one of the files that NFS and macOS put beside other files.
pub(crate) fn is_of_system(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().as_encoded_bytes();
    name.starts_with(b".nfs") || name.starts_with(b"._")
}

/// Returns the error for extra files with these `names`, about which the user has not decided.
pub(crate) fn describe_undecided(names: &[PathBuf]) -> String {
    format!(
        "the command has written {} beside its output; add `--extra-files keep` if the output needs such files, or \
         `--extra-files delete` if not",
        enumerated(names)
    )
}
