//! Keeps or removes the directories of other attempts to make an output.

use super::file_info::FileInfo;
use super::inventory::{Inventory, loss_by_count};
use super::mark::Mark;
use super::rules::{self, Disposal, Loss, Remains};
use super::target::{Survey, Target};
use super::warning::Warning;
use super::{shown, staging};
use std::fmt;
use std::path::{Path, PathBuf};

/// Files from a failed attempt that the user must deal with before the input can run again.
pub(super) enum Obstacle {
    /// An attempt's directory, which may hold the only copy of an input file.
    Kept(PathBuf),
    /// The output, which may be incomplete: a command wrote directly to it instead of to `{out}`, and then failed.
    StrayOutput(PathBuf),
    /// A file that has the name of one of the attempt's extra files.
    InTheWay(PathBuf),
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kept(directory) => write!(
                f,
                "a file of its input is gone, so what the command wrote is kept in `{}`, and may be \
                 incomplete; put the missing files back, or empty that directory",
                shown(directory)
            ),
            Self::StrayOutput(output) => write!(
                f,
                "`{}` may be incomplete, because the command wrote that file instead of {{out}}; \
                 move it away or delete it",
                shown(output)
            ),
            Self::InTheWay(file) => write!(
                f,
                "an extra file would replace `{}`, which may be yours or another output's; move the older extra \
                 files away, or give each output a directory of its own",
                shown(file)
            ),
        }
    }
}

/// The directories of earlier attempts that hold nothing of value. They are judged before a new command starts, because
/// that command may remove its input, and are removed after it, because they may belong to attempts on other hosts.
pub(super) struct Leftovers {
    worthless: Vec<PathBuf>,
}

impl Leftovers {
    /// Judges the attempts that have ended. Fails if one of them keeps the input from running.
    pub fn inspect(
        target: &Target<'_>,
        now: &Survey,
        warnings: &mut Vec<Warning>,
    ) -> Result<Self, Obstacle> {
        let mut worthless = Vec::new();
        for directory in staging::list(&target.path) {
            if staging::is_locked(&directory) {
                continue;
            }

            let mark = Mark::of(&directory);
            if matches!(mark, Some(Mark::Stray(time)) if Some(time) == modified(&target.path)) {
                return Err(Obstacle::StrayOutput(target.path.clone()));
            }

            match disposal_of(&directory, target, now) {
                Disposal::Delete => worthless.push(directory),
                Disposal::Keep if matches!(mark, Some(Mark::Kept(_))) => {}
                Disposal::Keep => warnings.push(Warning::KeptAttempt(keep(&directory, target))),
                Disposal::KeepAndBlock => return Err(block(&directory, target)),
            }
        }
        Ok(Self { worthless })
    }

    /// Removes the directories that were found to be worthless.
    pub fn remove(&self) {
        for directory in &self.worthless {
            // An attempt that was just starting had not taken its lock yet.
            if !staging::is_locked(directory) {
                staging::evict(directory);
            }
        }
    }
}

/// Ends the other attempts after the output has been committed.
pub(super) fn supersede_all(target: &Target<'_>, now: &Survey) {
    if staging::remove_hidden_directory_if_unused(&target.path) {
        return;
    }

    for directory in staging::list(&target.path) {
        if staging::is_locked(&directory) {
            staging::supersede(&directory);
        } else if disposal_of(&directory, target, now) == Disposal::Delete {
            staging::evict(&directory);
        }
    }
    staging::remove_hidden_directory_if_unused(&target.path);
}

/// Keeps an attempt's `directory` for good, and returns the path under which the user finds it.
pub(super) fn keep(directory: &Path, target: &Target<'_>) -> PathBuf {
    as_typed(&staging::set_mark(directory, Mark::Kept(0)), target)
}

/// Keeps an attempt's `directory` for good, and lets it block the input until its files are back.
pub(super) fn block(directory: &Path, target: &Target<'_>) -> Obstacle {
    let kept = match Mark::of(directory) {
        Some(Mark::Started(sources)) => staging::set_mark(directory, Mark::Kept(sources)),
        _ => directory.to_owned(),
    };
    Obstacle::Kept(as_typed(&kept, target))
}

/// Returns when the directory entry `path` was last modified.
pub(super) fn modified(path: &Path) -> Option<i128> {
    FileInfo::of_entry(path).map(|entry| entry.version.modified)
}

/// Applies the rule for deleting to the `directory` of another attempt.
fn disposal_of(directory: &Path, target: &Target<'_>, now: &Survey) -> Disposal {
    let loss_since = |sources| match Inventory::load(&staging::inventory_of(directory)) {
        Some(inventory) => inventory.loss(now, &target.path),
        None => loss_by_count(sources, now),
    };
    let loss = match Mark::of(directory) {
        Some(Mark::Stray(_)) | None => return Disposal::Delete,
        Some(Mark::Started(sources)) => loss_since(sources),
        // The user was told that the directory is kept, so it stays even if the input files seem to be back.
        Some(Mark::Kept(0)) => Loss::Content,
        Some(Mark::Kept(sources)) => loss_since(sources).max(Loss::Content),
    };

    rules::dispose(Remains {
        has_files: staging::has_files(directory),
        loss,
        is_output_complete: false,
    })
}

/// Spells the path of an attempt's `directory` as the user has spelled the output's directory.
fn as_typed(directory: &Path, target: &Target<'_>) -> PathBuf {
    staging::attempts_of(&target.path).join(directory.file_name().unwrap_or_default())
}
