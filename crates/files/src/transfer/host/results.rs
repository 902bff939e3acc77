//! Decides, without I/O, which files of a successful command return, and whether its work would vanish on the host.

use super::contents::{Changes, Contents};
use crate::output_file::{ExtraFiles, describe_undecided, enumerated, shown};
use crate::transfer::error::TransferError;
use crate::transfer::names::{below_directory, is_extra_of};
use crate::transfer::settings::{OutputUse, TransferSettings};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// What a command has left.
pub(super) struct Results<'a> {
    pub settings: &'a TransferSettings,
    /// The working directory, and what the command has done to it.
    pub work: &'a Contents,
    pub changes: Changes,
    /// The directory of `{out}`.
    pub out: &'a Contents,
    /// Whether a path in the working directory is one that the input names, or a base file.
    pub is_input: &'a dyn Fn(&Path) -> bool,
}

/// The files that return.
#[derive(Default)]
pub(super) struct Selection {
    /// The names in the directory of `{out}`.
    pub from_out: Vec<PathBuf>,
    /// The paths in the working directory.
    pub from_work: Vec<PathBuf>,
    /// The warning about files that stay behind, if one is due.
    pub warning: Option<String>,
}

impl Results<'_> {
    /// Chooses the files that return for an input with this `output`.
    pub(super) fn select(mut self, output: Option<&Path>) -> Result<Selection, TransferError> {
        let Some(output) = output else {
            return self.check_unchanged();
        };

        let mut beside_out = self.out.changes_since(&[]).created;
        let (mut selection, is_empty) = self.take_output(output, &mut beside_out)?;

        match self.settings.extra_files {
            Some(ExtraFiles::Delete) => return Ok(selection),
            Some(ExtraFiles::Keep) => self.take_extras(output, &mut beside_out, &mut selection)?,
            None => self.check_for_extras(output, &beside_out)?,
        }

        // An empty output only marks that the command has run, so its real work is whatever else it has done.
        let Changes {
            created,
            changed,
            removed,
        } = self.changes;
        let written = [beside_out, created, changed.clone()].concat();
        if is_empty {
            let has_extras = selection.from_out.len() + selection.from_work.len() > 1;
            let lost = if has_extras { changed } else { written.clone() };
            fail_if_work_vanishes(&[lost, removed].concat())?;
        }

        if !written.is_empty() {
            selection.warning = Some(format!(
                "the command has also written {}, and such changes stay on the host and are deleted",
                enumerated(&written)
            ));
        }
        Ok(selection)
    }

    /// Fails if the command has written files that the `output` may need: those `beside_out`, and those that
    /// `--extra-files keep` would bring back from beside the output's own name.
    fn check_for_extras(&self, output: &Path, beside_out: &[PathBuf]) -> Result<(), TransferError> {
        let has_content = |name: &&PathBuf| {
            let mut files = self.out.0.iter().filter(|(_, file)| !file.is_dir());
            files.any(|(path, _)| path.starts_with(name))
        };
        let beside_own_name = self
            .changes
            .created
            .iter()
            .filter(|path| self.is_extra(path, output));

        let extras: Vec<_> = beside_out
            .iter()
            .filter(has_content)
            .chain(beside_own_name)
            .cloned()
            .collect();
        if extras.is_empty() {
            return Ok(());
        }
        Err(TransferError::HasExtraFiles(describe_undecided(&extras)))
    }

    /// Whether `path`, in the working directory, is beside the own name of `output` and begins with its stem.
    fn is_extra(&self, path: &Path, output: &Path) -> bool {
        let is_beside = below_directory(output).is_some_and(|own| own.parent() == path.parent());
        let has_stem = path
            .file_name()
            .is_some_and(|name| is_extra_of(name, output));
        is_beside && has_stem && !(self.is_input)(path)
    }

    /// Fails if the work of a command without `--output` would vanish with its directory.
    fn check_unchanged(self) -> Result<Selection, TransferError> {
        let Changes {
            created,
            changed,
            removed,
        } = self.changes;
        let touched = [created, changed, removed].concat();

        if touched.is_empty() || self.settings.extra_files == Some(ExtraFiles::Delete) {
            return Ok(Selection::default());
        }
        Err(TransferError::Impossible(format!(
            "the command has created, changed or removed {} on the host, and nothing comes back without --output; \
             name the result with --output, or discard such changes with `--extra-files delete`",
            enumerated(&touched)
        )))
    }

    /// Finds the `output` at `{out}` or under its own name, and takes it out of the changes and of `beside_out`. Also
    /// returns whether it is an empty file.
    fn take_output(
        &mut self,
        output: &Path,
        beside_out: &mut Vec<PathBuf>,
    ) -> Result<(Selection, bool), TransferError> {
        let name = PathBuf::from(output.file_name().unwrap_or_default());
        let own_name = below_directory(output);
        let is_written = |path: &&PathBuf| {
            (self.settings.output_use == OutputUse::OwnName && !(self.is_input)(path))
                || self.changes.created.contains(path)
                || self.changes.changed.contains(path)
        };

        let mut selection = Selection::default();
        let under_own_name = own_name
            .as_ref()
            .filter(is_written)
            .and_then(|path| self.work.0.get_key_value(path));
        let file = match (self.out.0.get(&name), under_own_name) {
            (Some(file), _) => {
                beside_out.retain(|other| *other != name);
                selection.from_out.push(name);
                file
            }
            (None, Some((path, file))) => {
                selection.from_work.push(path.clone());
                file
            }
            (None, None) => {
                let created = [&beside_out[..], &self.changes.created].concat();
                return Err(TransferError::Failed(describe_missing(output, &created)));
            }
        };

        // Whatever else has happened under the output's name is replaced with it.
        if let Some(own_name) = &own_name {
            let Changes {
                created,
                changed,
                removed,
            } = &mut self.changes;
            for paths in [created, changed, removed] {
                paths.retain(|path| !path.starts_with(own_name));
            }
        }
        Ok((selection, file.is_file() && file.len() == 0))
    }

    /// Moves the files that `--extra-files keep` brings back into `selection`: those beside the `output`, in either
    /// place, whose names begin with its stem. Fails if the set would be incomplete.
    fn take_extras(
        &mut self,
        output: &Path,
        beside_out: &mut Vec<PathBuf>,
        selection: &mut Selection,
    ) -> Result<(), TransferError> {
        let has_own_name = !selection.from_work.is_empty();
        let own_name = below_directory(output);
        let is_beside_own_name = |path: &Path| {
            own_name
                .as_ref()
                .is_some_and(|own| own.parent() == path.parent())
        };
        let has_stem = |path: &Path| {
            path.file_name()
                .is_some_and(|name| is_extra_of(name, output))
        };

        let (kept, mut lost): (Vec<_>, Vec<_>) =
            beside_out.drain(..).partition(|name| has_stem(name));
        selection.from_out.extend(kept);

        let has_free_name = |path: &Path| {
            path.file_name()
                .is_some_and(|name| !self.out.0.contains_key(Path::new(name)))
        };
        let written = self.changes.created.iter().chain(&self.changes.changed);
        let returning: BTreeSet<_> = written
            .filter(|path| self.is_extra(path, output) && has_free_name(path))
            .cloned()
            .collect();
        for paths in [&mut self.changes.created, &mut self.changes.changed] {
            paths.retain(|path| !returning.contains(path));
        }
        selection.from_work.extend(returning);

        // Beside its own name a command may write anything, so only an empty set shows that files are missing.
        if has_own_name && selection.from_work.len() == 1 {
            lost.extend(
                self.changes
                    .created
                    .iter()
                    .filter(|path| is_beside_own_name(path))
                    .cloned(),
            );
        }
        if lost.is_empty() {
            return Ok(());
        }

        Err(TransferError::Impossible(format!(
            "the command has written {}, but `--extra-files keep` brings back only names that begin with the output's \
             stem; rename the files, or make the output a directory",
            enumerated(&lost)
        )))
    }
}

/// Fails if a command with an empty output has `touched` files that do not come back.
fn fail_if_work_vanishes(touched: &[PathBuf]) -> Result<(), TransferError> {
    if touched.is_empty() {
        return Ok(());
    }

    Err(TransferError::Impossible(format!(
        "the command has created, changed or removed {} on the host, and only its empty output would come back; make \
         the command write its result to {{out}}, or discard such changes with `--extra-files delete`",
        enumerated(touched)
    )))
}

fn describe_missing(output: &Path, created: &[PathBuf]) -> String {
    let output = shown(output);
    if created.is_empty() {
        return format!("the command succeeded, but did not create `{output}`");
    }
    format!(
        "the command succeeded, but created {} instead of `{output}`",
        enumerated(created)
    )
}
