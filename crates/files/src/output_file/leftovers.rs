//! Keeps or removes the directories of other attempts to make an output.

use super::file_info::FileInfo;
use super::inventory::{Inventory, loss_by_count};
use super::mark::Mark;
use super::rules::{self, Fate, Loss, Remains};
use super::target::{Survey, Target};
use super::warning::Warning;
use super::{shown, staging};
use std::fmt;
use std::path::{Path, PathBuf};

/// Why an input fails without a retry.
pub(super) enum Obstacle {
    /// An attempt may have taken files from its input, so another attempt would make an output that lacks them.
    LostFiles,
    /// The output, which may be incomplete: a command wrote directly to it instead of to `{out}`, and then failed.
    StrayOutput(PathBuf),
    /// A file that has the name of one of the attempt's extra files.
    InTheWay(PathBuf),
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::LostFiles => f.write_str(
                "a file of its input is gone, perhaps into `.wq-…` beside the output; put it back before the next call",
            ),
            Self::StrayOutput(output) => write!(
                f,
                "`{}` may be incomplete, because the command wrote that file instead of {{out}}; \
                 move it away or delete it",
                shown(output)
            ),
            Self::InTheWay(file) => write!(
                f,
                "an extra file would replace `{}`, which is yours or another output's; move it away, or give each \
                 output a directory of its own",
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
    pub(super) fn inspect(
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

            let remains = remains_of(&directory, target, now);
            if rules::fate_of_attempt(remains) == Fate::Delete {
                worthless.push(directory);
                continue;
            }
            if mark == Some(Mark::Kept(0)) {
                continue;
            }

            warnings.push(keep(&directory, Mark::Kept(0), target));
            // The input has already failed for an attempt that was marked as kept, but not for one that was killed.
            let was_killed = matches!(mark, Some(Mark::Started(_)));
            if remains.loss == Loss::Name && was_killed && !target.settings.works_on_copies {
                return Err(Obstacle::LostFiles);
            }
        }
        Ok(Self { worthless })
    }

    /// Removes the directories that were found to be worthless.
    pub(super) fn remove(&self) {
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
        } else if rules::fate_of_attempt(remains_of(&directory, target, now)) == Fate::Delete {
            staging::evict(&directory);
        }
    }
    staging::remove_hidden_directory_if_unused(&target.path);
}

/// Keeps an attempt's `directory` for good under this `mark`, and returns the warning that tells the user.
pub(super) fn keep(directory: &Path, mark: Mark, target: &Target<'_>) -> Warning {
    Warning::KeptAttempt(as_typed(&staging::set_mark(directory, mark), target))
}

/// Returns when the directory entry `path` was last modified.
pub(super) fn modified(path: &Path) -> Option<i128> {
    FileInfo::of_entry(path).map(|entry| entry.version.modified)
}

/// Gathers the facts about the `directory` of another attempt.
fn remains_of(directory: &Path, target: &Target<'_>, now: &Survey) -> Remains {
    let loss_since = |sources| match Inventory::load(&staging::inventory_of(directory)) {
        Some(inventory) => inventory.loss(now, &target.path),
        None => loss_by_count(sources, now),
    };
    let loss = match Mark::of(directory) {
        Some(Mark::Stray(_)) | None => Loss::Nothing,
        Some(Mark::Started(sources)) => loss_since(sources),
        // The user was told that the directory is kept, so it stays even if the input files seem to be back.
        Some(Mark::Kept(0)) => Loss::Content,
        Some(Mark::Kept(sources)) => loss_since(sources).max(Loss::Content),
    };

    Remains {
        has_files: staging::has_files(directory),
        loss,
    }
}

/// Spells the path of an attempt's `directory` as the user has spelled the output's directory.
pub(super) fn as_typed(directory: &Path, target: &Target<'_>) -> PathBuf {
    staging::attempts_of(&target.path).join(directory.file_name().unwrap_or_default())
}
