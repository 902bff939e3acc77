//! Moves the files that a command has created beside `{out}` to the output's directory, for `--extra-files keep`.

use super::file_info::FileInfo;
use super::stamp::{Role, Stamp};
use super::target::Target;
use super::{name_digest, parent, tree};
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

/// The extra files of a successful attempt.
pub(super) struct Extras<'a> {
    pub target: &'a Target<'a>,
    /// The attempt's directory.
    pub directory: &'a Path,
    pub files: &'a [PathBuf],
    /// The first extra file of the output that this attempt replaces.
    pub first_replaced_extra: Option<OsString>,
}

impl Extras<'_> {
    /// Returns a file that has the final name of an extra file, and may not be replaced.
    pub fn file_in_the_way(&self) -> Option<PathBuf> {
        let mut destinations = self.files.iter().map(|file| self.destination(file));
        destinations.find(|path| {
            FileInfo::of_entry(path).is_some_and(|file| !self.is_earlier_version(path, &file))
        })
    }

    /// Stamps the files, which allows a later attempt at this output to replace them.
    pub fn stamp(&self) {
        for (index, path) in self.files.iter().enumerate() {
            if let Some(file) = FileInfo::of_entry(path) {
                let stamp = Stamp {
                    role: Role::Extra,
                    maker: name_digest(&self.target.path),
                    own: file.version,
                    inputs: Vec::new(),
                    next: self.name(index + 1),
                };
                stamp.write(path, &file);
            }
        }
    }

    /// Returns the name of the file at `index`.
    pub fn name(&self, index: usize) -> Option<OsString> {
        Some(self.files.get(index)?.file_name()?.to_owned())
    }

    /// Gives the files their final names, and then lets `publish_output` do the same for the output. If any step fails,
    /// all files return to where they were.
    pub fn commit(&self, publish_output: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        if self.files.is_empty() && self.first_replaced_extra.is_none() {
            return publish_output();
        }

        let mut moves = Vec::new();
        let result = self.move_files(&mut moves).and_then(|()| publish_output());

        if result.is_err() {
            for (from, to) in moves.iter().rev() {
                let _ = tree::move_to_free_name(to, from);
            }
        }
        result
    }

    /// Moves the earlier versions into the attempt's directory, and the new files out of it. Notes each move in `moves`.
    fn move_files(&self, moves: &mut Vec<(PathBuf, PathBuf)>) -> io::Result<()> {
        for file in self.files {
            tree::sync_all(file)?;
        }

        for earlier in self.earlier_versions() {
            let aside = tree::set_aside(&earlier, self.directory)?;
            moves.push((earlier, aside));
        }

        // Another input's attempt may have taken a name since the check.
        for file in self.files {
            let destination = self.destination(file);
            tree::move_to_free_name(file, &destination)?;
            moves.push((file.clone(), destination));
        }
        tree::sync(parent(&self.target.path))
    }

    /// Lists the existing files that must make way for the new extra files: the extra files of earlier attempts and, if
    /// there are any, the earlier output.
    fn earlier_versions(&self) -> Vec<PathBuf> {
        let mut earlier = Vec::from_iter(self.paths_in_stamp_chains());
        earlier.retain(|path| {
            FileInfo::of_entry(path).is_some_and(|file| self.is_earlier_version(path, &file))
        });

        // An existing output proves that its extra files are complete, so it must be moved away before any of them.
        if !earlier.is_empty() && self.target.path.symlink_metadata().is_ok() {
            earlier.insert(0, self.target.path.clone());
        }
        earlier
    }

    /// Returns the paths at which extra files of earlier attempts may be.
    fn paths_in_stamp_chains(&self) -> BTreeSet<PathBuf> {
        // Start from the names of the new files, and from the first extra file of the earlier output.
        let mut pending: Vec<_> = self
            .files
            .iter()
            .map(|file| self.destination(file))
            .collect();
        pending.extend(
            self.first_replaced_extra
                .iter()
                .map(|name| self.destination(name.as_ref())),
        );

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

    fn is_earlier_version(&self, path: &Path, file: &FileInfo) -> bool {
        let Some(stamp) = Stamp::read(path, Role::Extra) else {
            return false;
        };

        // A directory may hold the user's later work, so the rule for an output that is a directory applies.
        let is_replaceable = if file.is_directory() {
            self.target.settings.is_forced
        } else {
            stamp.own == file.version
        };
        stamp.maker == name_digest(&self.target.path) && is_replaceable
    }
}
