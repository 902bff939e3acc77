//! Puts a new output and its extra files in the place of the older ones.

use super::mark::Mark;
use super::rules::Fate;
use super::staging::{self, Staging};
use super::target::Target;
use super::warning::Warning;
use super::{leftovers, new_id, parent, shown, tree};
use std::io;
use std::path::{Path, PathBuf};

pub(super) struct Replacement<'a> {
    pub target: &'a Target<'a>,
    pub staging: &'a Staging,
    pub old_output: Fate,
    pub old_extras: Vec<(PathBuf, Fate)>,
    pub new_extras: &'a [PathBuf],
}

/// The steps of a replacement so far.
#[derive(Default)]
struct Progress {
    moves: Vec<(PathBuf, PathBuf)>,
    /// The directory for the files that are set aside, and the first of those files.
    kept: Option<(PathBuf, PathBuf)>,
}

impl Replacement<'_> {
    /// Syncs the new files and gives them their final names, the output last. Returns a warning if older files were set
    /// aside. If any step fails, all files return to where they were.
    pub(super) fn commit(&self) -> io::Result<Option<Warning>> {
        tree::sync_all(self.staging.path())?;
        for file in self.new_extras {
            tree::sync_all(file)?;
        }

        let mut progress = Progress::default();
        if let Err(error) = self.move_files(&mut progress) {
            for (from, to) in progress.moves.iter().rev() {
                let _ = tree::move_to_free_name(to, from);
            }
            return Err(error);
        }

        Ok(progress.kept.map(|(directory, file)| Warning::SetAside {
            copies: self.count_kept_copies(&file),
            file,
            directory: leftovers::as_typed(&directory, self.target),
        }))
    }

    fn count_kept_copies(&self, file: &Path) -> usize {
        let name = file.file_name().unwrap_or_default();
        let has_copy = |directory: &PathBuf| {
            Mark::of(directory) == Some(Mark::Kept(0)) && directory.join(name).exists()
        };
        staging::list(&self.target.path)
            .into_iter()
            .filter(has_copy)
            .count()
    }

    fn move_files(&self, progress: &mut Progress) -> io::Result<()> {
        let output = &self.target.path;

        // An existing output proves that its extra files are complete, so it must be moved away before any of them. A
        // link can be checked only under its final name, so the old output must be able to return.
        let is_link = self.staging.path().is_symlink();
        let must_leave_first =
            is_link || self.old_output == Fate::SetAside || !self.old_extras.is_empty();
        if must_leave_first && output.symlink_metadata().is_ok() {
            self.move_away(output, self.old_output, progress)?;
        }
        for (file, fate) in &self.old_extras {
            self.move_away(file, *fate, progress)?;
        }
        if let Some((directory, _)) = &progress.kept {
            tree::sync(directory)?;
            tree::sync(parent(directory))?;
        }

        // Another input's attempt may have taken a name since the check.
        for file in self.new_extras {
            let destination = output.with_file_name(file.file_name().unwrap_or_default());
            tree::move_to_free_name(file, &destination)?;
            progress.moves.push((file.clone(), destination));
        }
        if !progress.moves.is_empty() {
            tree::sync(parent(output))?;
        }

        let new_output = self.staging.path();
        if output.is_dir() && !tree::is_empty(output) {
            return tree::exchange(new_output, output);
        }
        tree::replace(new_output, output)?;
        progress.moves.push((new_output.to_owned(), output.clone()));

        if is_link { self.check_link() } else { Ok(()) }
    }

    /// Fails if the new output, a symbolic link under its final name, leads nowhere once the attempt's directory is gone.
    fn check_link(&self) -> io::Result<()> {
        let output = &self.target.path;
        let is_dangling = match output.metadata() {
            Ok(_) => tree::contains(self.staging.directory(), output),
            Err(error) => error.kind() != io::ErrorKind::PermissionDenied,
        };
        if !is_dangling {
            return Ok(());
        }

        Err(io::Error::other(format!(
            "under that name, its link to `{}` leads nowhere; link to a lasting file by its absolute path",
            shown(&output.read_link()?)
        )))
    }

    /// Moves an older `file` into a directory that is kept, or into the attempt's directory, which is deleted.
    fn move_away(&self, file: &Path, fate: Fate, progress: &mut Progress) -> io::Result<()> {
        if fate == Fate::SetAside && progress.kept.is_none() {
            let directory = staging::create_marked(&self.target.path, Mark::Kept(0))?;
            progress.kept = Some((directory, file.to_owned()));
        }

        let destination = match (fate, &progress.kept) {
            (Fate::SetAside, Some((kept, _))) => kept.join(file.file_name().unwrap_or_default()),
            _ => self.staging.directory().join(new_id()),
        };
        tree::replace(file, &destination)?;

        progress.moves.push((file.to_owned(), destination));
        Ok(())
    }
}
