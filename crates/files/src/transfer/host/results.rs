//! Decides, without I/O, which files of a successful command return, and whether its work would vanish on the host.

use super::contents::{Changes, Contents};
use crate::output_file::{ExtraFiles, describe_undecided, enumerated, is_of_system, shown};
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
}

impl Results<'_> {
    /// Chooses the files that return for an input with this `output`.
    pub(super) fn select(mut self, output: Option<&Path>) -> Result<Selection, TransferError> {
        let Some(output) = output else {
            return self.check_unchanged();
        };

        let mut beside_out = self.out.changes_since(&[]).created;
        let (mut selection, is_empty) = self.take_output(output, &mut beside_out)?;

        if self.settings.extra_files == Some(ExtraFiles::Delete) {
            return Ok(selection);
        }

        let extras = self.take_extras(output, &mut beside_out);
        let written = [&self.changes.changed[..], &self.changes.created].concat();
        let lost = self.with_content(&beside_out, &written);

        if self.settings.extra_files == Some(ExtraFiles::Keep) {
            self.check_all_kept(&lost)?;
            selection.from_out.extend(extras.from_out);
            selection.from_work.extend(extras.from_work);
        } else {
            // A local run would leave even an empty directory beside the output's own name.
            let keepable = [self.with_content(&extras.from_out, &[]), extras.from_work].concat();
            check_nothing_undecided(&keepable, &lost)?;
        }

        // An empty output without extra files only marks that the command has run, so its real work is whatever else it has done.
        let has_extras = selection.from_out.len() + selection.from_work.len() > 1;
        if is_empty && !has_extras {
            fail_if_work_vanishes(&[beside_out, written, self.changes.removed].concat())?;
        }
        Ok(selection)
    }

    /// Returns those of the names `beside_out` and the paths `in_work` that need a decision of the user's. As without
    /// `--transfer`, empty directories and the system's own files do not.
    fn with_content(&self, beside_out: &[PathBuf], in_work: &[PathBuf]) -> Vec<PathBuf> {
        let beside_out = beside_out.iter().filter(|name| self.out.has_files(name));
        let in_work = in_work.iter().filter(|path| self.work.has_files(path));

        let paths = beside_out.chain(in_work);
        paths.filter(|path| !is_of_system(path)).cloned().collect()
    }

    /// Fails if the command has written files that would be `lost` despite `--extra-files keep`.
    fn check_all_kept(&self, lost: &[PathBuf]) -> Result<(), TransferError> {
        if lost.is_empty() {
            return Ok(());
        }

        let changed = self.with_content(&[], &self.changes.changed);
        let reason = if changed.is_empty() {
            format!(
                "the command has written {}, but `--extra-files keep` brings back only files beside the output whose \
                 names begin with its stem; rename the files, remove them before the command ends, or make the output a \
                 directory",
                enumerated(lost)
            )
        } else {
            format!(
                "the command has changed {} on the host, but `--extra-files keep` brings back no input or base file; \
                 let the command change a copy, or leave out --transfer",
                enumerated(&changed)
            )
        };
        Err(TransferError::Impossible(reason))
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

    /// Takes the files that `--extra-files keep` brings back out of the changes and of `beside_out`: those beside the
    /// `output`, in either place, whose names begin with its stem.
    fn take_extras(&mut self, output: &Path, beside_out: &mut Vec<PathBuf>) -> Selection {
        let from_out = beside_out
            .extract_if(.., |name| is_extra_of(name.as_os_str(), output))
            .collect();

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

        Selection {
            from_out,
            from_work: returning.into_iter().collect(),
        }
    }
}

/// Fails if a command without `--extra-files` has written further files. `keep` would bring back those that are
/// `keepable`, but not those that would be `lost`.
fn check_nothing_undecided(keepable: &[PathBuf], lost: &[PathBuf]) -> Result<(), TransferError> {
    let error = match (keepable, lost) {
        ([], []) => return Ok(()),
        (_, []) => describe_undecided(keepable),
        _ => format!(
            "the command has created or changed {} on the host, and only its output comes back; write all results to \
             {{out}}, which may be a directory, or discard such changes with `--extra-files delete`",
            enumerated(&[keepable, lost].concat())
        ),
    };
    Err(TransferError::HasExtraFiles(error))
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
