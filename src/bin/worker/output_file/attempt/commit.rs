//! Commits the result of a successful command: stamps it, and gives it its final name.

use super::{Attempt, Output};
use crate::output_file::extras::Extras;
use crate::output_file::file_info::{FileInfo, Version};
use crate::output_file::rules::{Decision, Disposal, Found, Loss};
use crate::output_file::settings::ExtraFiles;
use crate::output_file::stamp::{Role, Stamp};
use crate::output_file::target::Survey;
use crate::output_file::warning::Warning;
use crate::output_file::{leftovers, parent, shown, staging, tree};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::PathBuf;

/// Stands in a stamp for the files that the command has taken out of an input directory.
const TAKEN_FILES: Version = Version {
    size: 0,
    modified: 0,
};

impl Attempt<'_> {
    /// Stamps the command's result, gives it its final name, and cleans up. A stamp records how a file was made. Extra
    /// files are whatever else the command has created beside `{out}`. If they are kept, they are committed too.
    pub(super) fn commit(
        &self,
        after: &Survey,
        warnings: &mut Vec<Warning>,
    ) -> Result<(), CommitError> {
        let cannot_store = |error: io::Error| {
            CommitError::Other(format!(
                "cannot store its output `{}`: {error}",
                self.target
            ))
        };
        if self.staging.is_evicted() {
            let text = "{out} was removed with its directory, perhaps by another attempt";
            return Err(cannot_store(io::Error::other(text)));
        }

        let extras = self.staging.extra_files().map_err(cannot_store)?;
        let Some(result) = FileInfo::of_entry(self.path()) else {
            return Err(CommitError::Other(describe_missing_result(&extras)));
        };

        let kept_extras = self.extras_to_keep(&extras, after);
        if let Some(file) = kept_extras.file_in_the_way() {
            return Err(CommitError::InTheWay(file));
        }

        // A stamp allows a later attempt to replace an extra file. So the extra files are stamped only if no input file
        // is lost: otherwise one of them may be an input file that the command has moved.
        let loss = self.inventory.evident_loss(after, &self.target.path);
        if loss == Loss::Nothing {
            kept_extras.stamp();
        }

        // The stamps form a chain: the output's stamp names the first extra file, whose stamp names the next.
        let first_extra = kept_extras.name(0);
        let is_stamped = self.stamp(&result, after, loss, first_extra);

        self.rename_into_place(&kept_extras, after)
            .map_err(cannot_store)?;

        // Remove the directories of this attempt and of the other attempts. This precedes the last sync, so that the
        // sync covers the removals too.
        self.dispose_of_extras(&extras, after, warnings);
        self.leftovers.remove();
        leftovers::supersede_all(self.target, after);
        tree::sync(parent(&self.target.path)).map_err(cannot_store)?;

        self.target.settings.sizes.on_output(result.version.size);
        warnings.extend(self.changed_input(&result, after));

        // Without a stamp, the new output may already count as outdated.
        if !is_stamped && self.judge_unforced() == Decision::Make {
            warnings.push(Warning::NeverUpToDate(self.target.path.clone()));
        }
        Ok(())
    }

    /// Returns the extra files that are committed with the output: all of `extras` under `--extra-files keep`, and
    /// otherwise none.
    fn extras_to_keep<'b>(&'b self, extras: &'b [PathBuf], after: &Survey) -> Extras<'b> {
        // An existing output is replaced together with its own extra files, whose chain starts in its stamp.
        let first_replaced_extra = if after.output.is_some() {
            Stamp::read(&self.target.path, Role::Output).and_then(|stamp| stamp.next)
        } else {
            None
        };

        let keeps_extras = self.target.settings.extra_files == Some(ExtraFiles::Keep);
        Extras {
            target: self.target,
            directory: self.staging.directory(),
            files: if keeps_extras { extras } else { &[] },
            first_replaced_extra,
        }
    }

    /// Stamps the command's `result`, and returns whether that was possible.
    fn stamp(
        &self,
        result: &FileInfo,
        after: &Survey,
        loss: Loss,
        first_extra: Option<OsString>,
    ) -> bool {
        let inputs = if self.target.settings.works_on_copies {
            // The command cannot have edited an input file, so any change must make the output outdated.
            self.versions_to_stamp(&self.before, loss)
        } else {
            // A command that edits its input must not run twice.
            self.versions_to_stamp(after, loss)
        };

        let stamp = Stamp {
            role: Role::Output,
            maker: self.target.settings.command_digest,
            own: result.version,
            inputs,
            next: first_extra,
        };
        stamp.write(self.path(), result)
    }

    /// Returns the versions of the input files in `survey`, and of the files that the command has consumed. A consumed
    /// file in a stamp shows that the output cannot be made again.
    fn versions_to_stamp(&self, survey: &Survey, loss: Loss) -> Vec<Version> {
        // A consumed file keeps its version from before the command.
        let mut version_by_position = BTreeMap::new();
        for input in self.before.input_files().chain(survey.input_files()) {
            version_by_position.insert(input.index, input.file.version);
        }
        let mut versions: Vec<_> = version_by_position.into_values().collect();

        // If a file is gone although all input files remain, it was taken out of an input directory.
        let is_any_file_gone = loss == Loss::Name;
        let all_inputs_remain = versions.len() == survey.input_files().count();
        if is_any_file_gone && all_inputs_remain {
            versions.push(TAKEN_FILES);
        }
        versions
    }

    /// Syncs the result and renames it, after the `extras` that are to be kept.
    fn rename_into_place(&self, extras: &Extras<'_>, after: &Survey) -> io::Result<()> {
        let output = &self.target.path;
        tree::sync_all(self.path())?;

        // A directory that has appeared or was filled during the attempt is not the one that `--force` may replace.
        let is_directory = after.output.is_some_and(|found| found.is_directory());
        let replaces_directory = is_directory && self.found == Found::Directory;
        if is_directory && !replaces_directory && !tree::is_empty(output) {
            return Err(io::Error::other("a directory with that name has appeared"));
        }

        let rename = || {
            if replaces_directory && output.exists() {
                tree::exchange(self.path(), output)
            } else {
                tree::replace(self.path(), output)
            }
        };
        extras.commit(rename)
    }

    /// Removes the attempt's directory after the commit, unless its `extras` may be the only copy of an input file.
    fn dispose_of_extras(&self, extras: &[PathBuf], after: &Survey, warnings: &mut Vec<Warning>) {
        let choice = self.target.settings.extra_files;
        if extras.is_empty() || choice == Some(ExtraFiles::Keep) {
            staging::remove(self.staging.directory());
            return;
        }

        let has_files = extras
            .iter()
            .any(|extra| !extra.is_dir() || staging::has_files(extra));
        let disposal = self.dispose(after, Output::Complete, warnings);

        if choice.is_none() && has_files && disposal == Disposal::Delete {
            let names = extras.iter().filter_map(|extra| extra.file_name());
            warnings.push(Warning::ExtrasDeleted(names.map(PathBuf::from).collect()));
        }
    }

    /// Returns a warning if an input file has changed while the command ran. An empty `result` is a marker that the
    /// command has run, which shows that the command itself has edited the file.
    fn changed_input(&self, result: &FileInfo, after: &Survey) -> Option<Warning> {
        if result.is_file() && result.version.size == 0 {
            return None;
        }

        let changed = after.input_files().find(|input| {
            let earlier = self
                .before
                .input_files()
                .find(|earlier| earlier.index == input.index);
            earlier.is_some_and(|earlier| earlier.file.version != input.file.version)
        })?;
        Some(Warning::InputChanged {
            input: changed.path.clone(),
            output: self.target.path.clone(),
        })
    }
}

pub(super) enum CommitError {
    /// This file has the name of an extra file.
    InTheWay(PathBuf),
    Other(String),
}

fn describe_missing_result(extras: &[PathBuf]) -> String {
    match extras.first().and_then(|extra| extra.file_name()) {
        Some(name) => format!(
            "the command succeeded, but created `{}` instead of {{out}}",
            shown(name.as_ref())
        ),
        None => "the command succeeded, but did not create {out}".to_owned(),
    }
}
