//! Moves the files that a command has created beside `{out}` to the output's directory, for `--extra-files keep`.

use super::file_info::FileInfo;
use super::stamp::{Role, Stamp};
use super::target::{Survey, Target};
use super::{name_digest, parent, shown, tree};
use std::io;
use std::path::{Path, PathBuf};

/// How many nanoseconds after its output a command is assumed to have written its last extra file, such as an index.
const MAX_LAG: i128 = 60_000_000_000;

/// What happens to the files that a command creates beside `{out}`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum ExtraFiles {
    Keep,
    Delete,
}

/// The extra files of a successful attempt, which are stamped and synced, and whose final names are free or may be
/// replaced.
pub(super) struct Extras<'a> {
    target: &'a Target<'a>,
    files: &'a [PathBuf],
    replaces_files: bool,
}

impl<'a> Extras<'a> {
    /// Prepares to move `files`. Fails if one of them would replace a file that no earlier attempt at this output has
    /// made.
    pub fn prepare(
        target: &'a Target<'a>,
        files: &'a [PathBuf],
        survey: &Survey,
    ) -> io::Result<Self> {
        let mut extras = Self {
            target,
            files,
            replaces_files: false,
        };

        for file in files {
            let is_stamped = extras.stamp(file);
            tree::sync_all(file)?;

            let destination = extras.destination(file);
            let Some(existing) = FileInfo::of_entry(&destination) else {
                continue;
            };
            let is_earlier_version = if is_stamped {
                extras.has_own_stamp(&destination, &existing)
            } else {
                extras.seems_own(&destination, &existing, survey)
            };
            if !is_earlier_version {
                return Err(io::Error::other(format!(
                    "its extra file would replace `{}`, which was edited or does not belong to this output; move \
                     that file away, or give each output a directory of its own",
                    shown(&destination)
                )));
            }
            extras.replaces_files = true;
        }
        Ok(extras)
    }

    /// Moves the files to their final names. What they replace goes into the attempt's `directory`.
    pub fn commit(&self, directory: &Path) -> io::Result<()> {
        // The output's name proves that its set of files is complete, so it must not outlast a part of that set.
        if self.replaces_files {
            tree::set_aside(&self.target.path, directory)?;
            tree::sync(parent(&self.target.path))?;
        }

        for file in self.files {
            let destination = self.destination(file);
            if self.replaces_files {
                tree::set_aside(&destination, directory)?;
            }
            tree::replace(file, &destination)?;
        }
        tree::sync(parent(&self.target.path))
    }

    fn destination(&self, file: &Path) -> PathBuf {
        self.target
            .path
            .with_file_name(file.file_name().unwrap_or_default())
    }

    /// Stamps the extra file at `path`, and returns whether that was possible.
    fn stamp(&self, path: &Path) -> bool {
        let Some(file) = FileInfo::of_entry(path) else {
            return false;
        };

        let stamp = Stamp {
            role: Role::Extra,
            maker: name_digest(&self.target.path),
            own: file.version,
            inputs: Vec::new(),
        };
        stamp.write(path, &file)
    }

    fn has_own_stamp(&self, path: &Path, file: &FileInfo) -> bool {
        let Some(stamp) = Stamp::read(path, Role::Extra) else {
            return false;
        };

        // A directory may hold the user's later work, so the rule for an output that is a directory applies.
        let is_unedited = if file.is_directory() {
            self.target.settings.is_forced
        } else {
            stamp.own == file.version
        };
        stamp.maker == name_digest(&self.target.path) && is_unedited
    }

    /// Whether the existing `file` at `path` seems to belong to an older version of the output, where no stamp can show
    /// that. It must be named after that output, be hardly newer than it, and not be an input file.
    fn seems_own(&self, path: &Path, file: &FileInfo, survey: &Survey) -> bool {
        let Some(output) = &survey.output else {
            return false;
        };
        let stem = self.target.path.file_stem().unwrap_or_default();
        let name = path.file_name().unwrap_or_default();

        let is_input = survey
            .sources
            .iter()
            .any(|source| source.file.identity == file.identity);
        let is_later = file.version.modified > output.version.modified + MAX_LAG;
        name.as_encoded_bytes().starts_with(stem.as_encoded_bytes())
            && !file.is_directory()
            && !is_input
            && !is_later
    }
}
