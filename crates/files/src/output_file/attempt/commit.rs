//! Commits the result of a successful command: stamps it, and gives it its final name.

use super::{Attempt, AttemptEnd};
use crate::output_file::extras::{Extras, names_to_decide};
use crate::output_file::file_info::{FileInfo, Version, is_older};
use crate::output_file::maker::Prefix;
use crate::output_file::origin::plain_names;
use crate::output_file::replacement::Replacement;
use crate::output_file::rules::{self, Decision, Found, Loss};
use crate::output_file::settings::ExtraFiles;
use crate::output_file::stamp::{CONSUMED, Role, Stamp};
use crate::output_file::target::{Source, Survey};
use crate::output_file::warning::Warning;
use crate::output_file::{leftovers, parent, shown, staging, tree};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::PathBuf;
use wq_base::outdated::{Cause, Resolution};

impl Attempt<'_> {
    /// Stamps the command's result, gives it its final name, and cleans up. A stamp records how a file was made. Extra
    /// files are whatever else the command has created beside `{out}`. If they are kept, they are committed too.
    pub(super) fn commit(
        &self,
        after: &Survey,
        warnings: &mut Vec<Warning>,
    ) -> Result<AttemptEnd, CommitError> {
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

        let undecided = names_to_decide(&extras);
        if self.target.settings.extra_files.is_none() && !undecided.is_empty() {
            return Err(CommitError::Undecided(undecided));
        }

        // The old output is judged as it is now, because the user may have edited it while the command ran.
        let old_output = self.target.facts_about(after.output.as_ref(), &self.before);
        let keeps_extras = self.target.settings.extra_files == Some(ExtraFiles::Keep);
        let kept_extras = Extras {
            target: self.target,
            files: if keeps_extras { &extras } else { &[] },
            old_output,
            inputs: after,
        };
        let replacement = Replacement {
            target: self.target,
            staging: &self.staging,
            old_output: rules::fate_of_old_output(old_output),
            old_extras: kept_extras.older_files().map_err(CommitError::InTheWay)?,
            new_extras: kept_extras.files,
        };

        // A stamp allows a later attempt to replace an extra file. So the extra files are stamped only if no input file
        // is lost: otherwise one of them may be an input file that the command has moved.
        let loss = self.inventory.evident_loss(after, &self.target.path);
        if loss == Loss::Nothing {
            kept_extras.stamp();
        }

        // The stamps form a chain: the output's stamp names the first extra file, whose stamp names the next.
        let first_extra = kept_extras.name(0);
        let has_grown = self.has_grown_input(&result, after);
        let is_stamped = self.stamp(&result, after, loss, first_extra, has_grown);

        // An output may be the marker of an edit in place, and must not reach the disk before that edit.
        for input in self.edited_inputs(after) {
            let _ = tree::sync(&input.path).and_then(|()| tree::sync(parent(&input.path)));
        }

        self.check_for_new_directory(after).map_err(cannot_store)?;
        warnings.extend(replacement.commit().map_err(cannot_store)?);

        // Remove the directories of this attempt and of the other attempts. This precedes the last sync, so that the
        // sync covers the removals too.
        staging::remove(self.staging.directory());
        self.leftovers.remove();
        leftovers::supersede_all(self.target, after);
        tree::sync(parent(&self.target.path)).map_err(cannot_store)?;

        self.target.settings.sizes.on_output(result.version.size);

        // Without a stamp, the new output may already count as outdated.
        if !is_stamped && self.judge_unforced() == Decision::Make {
            warnings.push(Warning::NeverUpToDate(self.target.path.clone()));
        }
        Ok(self.end_after_commit(has_grown))
    }

    fn end_after_commit(&self, has_grown: bool) -> AttemptEnd {
        if has_grown {
            return AttemptEnd::Overtaken {
                may_be_shared: self.target.settings.template.has_columns(),
            };
        }

        match self.found {
            Found::Nothing | Found::EmptyDirectory => AttemptEnd::Created,
            _ => AttemptEnd::Replaced,
        }
    }

    /// Stamps the command's `result`, and returns whether that was possible.
    fn stamp(
        &self,
        result: &FileInfo,
        after: &Survey,
        loss: Loss,
        first_extra: Option<OsString>,
        has_grown: bool,
    ) -> bool {
        // A command that has had copies cannot have touched an input file, so any change must make the input run again.
        let works_on_copies = self.target.settings.works_on_copies;
        let survey = if works_on_copies { &self.before } else { after };

        let files = plain_names(self.before.input_files().chain(survey.input_files()));
        let mut details = self.target.details(result, survey, &files);
        if result.is_directory() {
            details.tree = Some(tree::digest(self.path()));
        }

        let mut inputs = self.before.input_versions();
        if !works_on_copies {
            // A command that edits its input must not run twice. After growth, the stamp keeps the earlier versions, so that
            // the details are read.
            let left = self.versions_after_command(result, after, loss);
            if has_grown {
                inputs.extend(left.last().filter(|last| **last == CONSUMED));
                details.grown = Some(left);
            } else {
                inputs = left;
            }
        }

        let stamp = Stamp {
            role: Role::Output,
            maker: self.target.maker(after, Prefix::Any),
            own: result.version,
            inputs,
            next: first_extra,
        };
        let is_stamped = stamp.write(self.path(), result);
        if is_stamped {
            details.write(self.path());
        }
        is_stamped
    }

    /// Returns the versions of the input files, and a sign if `result` may be the only copy of anything.
    fn versions_after_command(
        &self,
        result: &FileInfo,
        after: &Survey,
        loss: Loss,
    ) -> Vec<Version> {
        // A consumed file keeps its version from before the command.
        let mut version_by_position = BTreeMap::new();
        for input in self.before.input_files().chain(after.input_files()) {
            version_by_position.insert(input.index, input.file.version);
        }
        let mut versions: Vec<_> = version_by_position.into_values().collect();

        // A log that was truncated or moved has lost its content, unlike a file that has grown or was saved anew.
        let has_lost_content = self.changes(result, after).any(|(old, new)| {
            new.file.version.size < old.file.version.size / 2 || old.file.version == result.version
        });
        if loss == Loss::Name || has_lost_content {
            versions.push(CONSUMED);
        }
        versions
    }

    fn edited_inputs<'b>(&'b self, after: &'b Survey) -> impl Iterator<Item = &'b Source> {
        let versions = self.before.input_versions();
        after
            .input_files()
            .filter(move |input| !versions.contains(&input.file.version))
    }

    /// Fails if a directory with the output's name has appeared or was filled during the attempt.
    fn check_for_new_directory(&self, after: &Survey) -> io::Result<()> {
        let is_directory = after.output.is_some_and(|found| found.is_directory());
        if is_directory && self.found != Found::Directory && !tree::is_empty(&self.target.path) {
            return Err(io::Error::other("a directory with that name has appeared"));
        }
        Ok(())
    }

    /// Whether an input file was still being written while the command made its `result`. Any other change may be
    /// the command's own edit, unless the command has had copies.
    fn has_grown_input(&self, result: &FileInfo, after: &Survey) -> bool {
        let settings = self.target.settings;
        let is_empty = result.is_file() && result.version.size == 0;
        if is_empty || Cause::Growth.resolve(settings.on_change) == Resolution::Accept {
            return false;
        }

        self.changes(result, after).any(|(old, new)| {
            let has_grown = old.file.birth() == new.file.birth()
                && old.file.version.size < new.file.version.size;
            (has_grown || settings.works_on_copies)
                && !settings.sharing.is_shared(self.target.body, &new.path)
        })
    }

    /// Returns each input file that has changed while the command ran, as it was before and after. An empty `result`
    /// that is not older than the file is a marker, which shows that the command itself has edited the file.
    fn changes<'b>(
        &'b self,
        result: &'b FileInfo,
        after: &'b Survey,
    ) -> impl Iterator<Item = (&'b Source, &'b Source)> {
        let is_empty = result.is_file() && result.version.size == 0;

        after.input_files().filter_map(move |new| {
            let mut earlier = self.before.input_files();
            let old = earlier.find(|old| old.index == new.index)?;

            let is_marked =
                is_empty && !is_older(result.version.modified, new.file.version.modified);
            (old.file.version != new.file.version && !is_marked).then_some((old, new))
        })
    }
}

pub(super) enum CommitError {
    /// This file has the name of an extra file.
    InTheWay(PathBuf),
    /// The user has not said what happens to the extra files with these names.
    Undecided(Vec<PathBuf>),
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
